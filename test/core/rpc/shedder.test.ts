import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { EventLoopLag, LoadShedder } from "../../../src/core/rpc/load-shedding.js";
import type { Request } from "../../../src/core/rpc/messages.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimMeter } from "../../../src/sim/meter.js";

const REQUESTS = {
  scan: { kind: "scan", bucket: "b", keysMax: 1, positions: [] },
  hint: { kind: "merge", cause: "hint", entries: [] },
  sync: { kind: "sync-blocks", placement: 0, blocks: [] },
  read: { kind: "read", storageKeys: [] },
  readRepair: { kind: "merge", cause: "read-repair", entries: [] },
  write: { kind: "merge", cause: "write", entries: [] },
  ping: { kind: "ping", actor: 1n, boundUs: 0, gossip: new Uint8Array(0) },
} as const satisfies Record<string, Request>;

const LIMITS = { shedLagMs: 100 };

function shedAt(standingMs: number): string[] {
  const shedder = new LoadShedder({ overdueMs: 0, standingMs }, LIMITS, new SimMeter());
  const names = Object.keys(REQUESTS) as (keyof typeof REQUESTS)[];
  return names.filter((name) => shedder.refusal(REQUESTS[name], 1000) === "overloaded");
}

describe("load shedding", () => {
  test("the more a node lags, the more it refuses: scans, repair, reads, writes, but never failure detection", () => {
    assert.deepEqual(shedAt(0), []);
    assert.deepEqual(shedAt(100), []);
    assert.deepEqual(shedAt(101), ["scan"]);
    assert.deepEqual(shedAt(201), ["scan", "hint", "sync"]);
    assert.deepEqual(shedAt(301), ["scan", "hint", "sync", "read"]);
    assert.deepEqual(shedAt(401), ["scan", "hint", "sync", "read", "readRepair", "write"]);
    assert.deepEqual(shedAt(1e9), ["scan", "hint", "sync", "read", "readRepair", "write"]);
  });

  test("a request is expired when its sender may have given up, except for failure detection", () => {
    const meter = new SimMeter();
    const shedder = new LoadShedder({ overdueMs: 500, standingMs: 0 }, LIMITS, meter);
    assert.equal(shedder.refusal(REQUESTS.read, 500), "expired");
    assert.equal(shedder.refusal(REQUESTS.write, 400), "expired");
    assert.equal(shedder.refusal(REQUESTS.read, 501), undefined);
    assert.equal(shedder.refusal(REQUESTS.ping, 1), undefined);
    assert.equal(meter.sum("murmur_expired_total", { work: "read" }), 1);
    assert.equal(meter.sum("murmur_expired_total", { work: "write" }), 1);
  });
});

describe("the lag of a node", () => {
  function paused(clock: ReturnType<SimClock["nodeClock"]>, world: SimClock, forMs: number): void {
    clock.pause();
    world.runUntil(world.nowMs() + forMs);
    clock.resume();
  }

  test("one pause counts until the next beat, and is no standing queue", () => {
    const world = new SimClock();
    const clock = world.nodeClock();
    const lag = new EventLoopLag(clock);
    lag.start();
    world.runUntil(1050);
    assert.equal(lag.overdueMs, 0);
    paused(clock, world, 5000);
    assert.equal(lag.overdueMs, 4950);
    world.runUntil(world.nowMs() + 1);
    assert.equal(lag.overdueMs, 0);
    assert.equal(lag.standingMs, 0, "one pause is not a load");
  });

  test("when several beats in a row are late, the standing lag is the least of them", () => {
    const world = new SimClock();
    const clock = world.nodeClock();
    const lag = new EventLoopLag(clock);
    lag.start();
    for (const forMs of [400, 300, 600]) {
      paused(clock, world, forMs);
      world.runUntil(world.nowMs());
    }
    assert.equal(lag.standingMs, 200);
    world.runUntil(world.nowMs() + 100);
    assert.equal(lag.standingMs, 0);
  });

  test("no timer runs after it is stopped", () => {
    const world = new SimClock();
    const lag = new EventLoopLag(world);
    lag.start();
    lag.stop();
    assert.equal(world.step(), false);
  });
});
