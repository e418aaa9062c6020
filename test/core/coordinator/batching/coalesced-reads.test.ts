/** Identical reads share one request, and none gets the response of a request that was sent before it came. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import { CoalescedReads } from "../../../../src/core/coordinator/batching/coalesced-reads.js";
import { HotKeys } from "../../../../src/core/coordinator/diagnostics/hot-keys.js";
import type { ReadOutcome, ReadRequest } from "../../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { SimClock } from "../../../../src/sim/clock.js";
import { SimMeter } from "../../../../src/sim/meter.js";
import { SimCluster } from "../../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../../src/util/bytes.js";

const KEY = utf8("ada");
const BASE = { bucket: "b", key: KEY, timeoutMs: 1000, hedge: DEFAULT_HEDGE, readRepair: true } as const;
const QUORUM: ReadRequest = { ...BASE, level: "QUORUM" };
const ONE: ReadRequest = { ...BASE, level: "ONE" };
const FOUND: ReadOutcome = { ok: true, view: { contents: [], context: EMPTY_CONTEXT }, replicas: [], repaired: [] };

/** Owners that respond only when the test says so. */
class Fixture {
  readonly clock = new SimClock();
  readonly meter = new SimMeter();
  readonly asked: { readonly request: ReadRequest; readonly respond: (outcome: ReadOutcome) => void }[] = [];
  readonly reads: CoalescedReads;
  responded = 0;

  constructor(limits: { readonly hotKeyCacheMs?: number } = {}) {
    this.reads = new CoalescedReads({
      clock: this.clock,
      meter: this.meter,
      limits: { coalesceWaitMs: 5, hotKeyCacheMs: 0, ...limits },
      hotKeys: new HotKeys(this.clock),
      read: (request, done) => this.asked.push({ request, respond: done }),
    });
  }

  read(request: ReadRequest, times = 1): void {
    for (let time = 0; time < times; time++) this.reads.read(request, () => this.responded++);
  }

  respond(index: number): void {
    this.asked[index]?.respond(FOUND);
  }
}

describe("identical reads", () => {
  test("are of one cell: another cell of the same key is read by itself", () => {
    const fixture = new Fixture();
    const cells = [
      QUORUM,
      { ...QUORUM, sort: utf8("a") },
      { ...QUORUM, sort: utf8("b") },
      { ...QUORUM, key: utf8("ada\nx"), sort: utf8("y") },
      { ...QUORUM, key: utf8("ada"), sort: utf8("x\ny") },
    ];
    for (const cell of cells) fixture.read(cell);
    assert.equal(fixture.asked.length, cells.length);
    fixture.read({ ...QUORUM, sort: utf8("a") });
    assert.equal(fixture.asked.length, cells.length, "this one shares");
  });

  test("that come while one is running share the next one, and each is answered once", () => {
    const fixture = new Fixture();
    fixture.read(QUORUM, 10);
    assert.equal(fixture.asked.length, 1);
    fixture.respond(0);
    assert.deepEqual([fixture.responded, fixture.asked.length], [1, 2], "no read joins a running one");
    fixture.respond(1);
    assert.deepEqual([fixture.responded, fixture.asked.length], [10, 2]);
    assert.equal(fixture.meter.sum("murmur_reads_coalesced_total"), 8);
    fixture.read(QUORUM);
    assert.equal(fixture.asked.length, 3, "nothing is left over");
  });

  test("wait for a running one for `coalesceWaitMs` at most", () => {
    const fixture = new Fixture();
    fixture.read(QUORUM, 3);
    fixture.clock.runUntil(4.9);
    assert.equal(fixture.asked.length, 1);
    fixture.clock.runUntil(5);
    assert.equal(fixture.asked.length, 2);
    assert.equal(fixture.asked[1]?.request.timeoutMs, 995, "their time goes on while they wait");
    fixture.respond(1);
    assert.equal(fixture.responded, 2);
    fixture.respond(0);
    assert.equal(fixture.responded, 3);
  });

  test("have the same level, deadline, hedge policy and read repair", () => {
    const fixture = new Fixture();
    fixture.read(QUORUM);
    fixture.read(ONE);
    fixture.read({ ...QUORUM, timeoutMs: 999 });
    fixture.read({ ...QUORUM, readRepair: false });
    fixture.read({ ...QUORUM, hedge: { ...DEFAULT_HEDGE, after: { kind: "never" } } });
    fixture.read({ ...QUORUM, hedge: { ...DEFAULT_HEDGE, budgetPercent: DEFAULT_HEDGE.budgetPercent + 1 } });
    fixture.read({ ...QUORUM, bucket: "c" });
    assert.equal(fixture.asked.length, 7);
  });

  test("are identical if each request has its own copy of the same hedge policy", () => {
    const fixture = new Fixture();
    for (let time = 0; time < 10; time++) {
      fixture.read({ ...QUORUM, hedge: { ...DEFAULT_HEDGE, after: { kind: "after", ms: 10 } } });
    }
    assert.equal(fixture.asked.length, 1);
    fixture.respond(0);
    fixture.respond(1);
    assert.deepEqual([fixture.responded, fixture.asked.length], [10, 2]);
  });
});

describe("the cache of hot keys", () => {
  function heated(hotKeyCacheMs: number): Fixture {
    const fixture = new Fixture({ hotKeyCacheMs });
    for (let read = 0; read < 500; read++) {
      fixture.read(ONE);
      fixture.respond(fixture.asked.length - 1);
    }
    return fixture;
  }

  test("is off by default", () => {
    assert.equal(heated(0).asked.length, 500);
  });

  test("answers a read of a hot key at ONE, from a read that began at most `hotKeyCacheMs` ago", () => {
    const fixture = heated(20);
    assert.equal(fixture.asked.length, 500, "until then it was not hot");
    fixture.clock.runUntil(20);
    fixture.read(ONE, 3);
    assert.deepEqual([fixture.asked.length, fixture.responded], [500, 503]);
    fixture.clock.runUntil(20.1);
    fixture.read(ONE);
    assert.equal(fixture.asked.length, 501);
  });

  test("keeps copies of at most 16 MiB of values, and drops the oldest", () => {
    const fixture = new Fixture({ hotKeyCacheMs: 1000 });
    const value = new Uint8Array(8 * 1024 * 1024).subarray(0, 6 * 1024 * 1024);
    const found = { ...FOUND, view: { contents: [{ contentType: "a/b", value }], context: EMPTY_CONTEXT } };
    const requests = ["a", "b", "c"].map((key) => ({ ...ONE, key: utf8(key) }));
    for (const request of requests) {
      for (let read = 0; read < 500; read++) {
        fixture.read(request);
        fixture.asked.at(-1)?.respond(found);
      }
    }

    const cachedBytes = requests.map((request) => {
      let bytes: number | undefined;
      fixture.reads.read(request, (outcome) => {
        if (outcome.ok) bytes = outcome.view.contents[0]?.value.buffer.byteLength;
      });
      return bytes;
    });
    assert.deepEqual(cachedBytes, [undefined, value.length, value.length]);
  });

  test("answers no read at other levels, and none of other keys", () => {
    const fixture = heated(1000);
    fixture.read(QUORUM);
    assert.equal(fixture.asked.length, 501);
    const cold = { ...ONE, key: utf8("bob") };
    fixture.read(cold);
    fixture.respond(501);
    fixture.read(cold);
    assert.equal(fixture.asked.length, 503);
  });
});

/**
 * One key, written by n2 and n3 alternately, read by n1 all the time. Counts reads that missed a write acknowledged
 * before them.
 */
function staleReads(read: (cluster: SimCluster, done: (outcome: ReadOutcome) => void) => void): number {
  const cluster = new SimCluster({ seed: "shared" });
  cluster.startAll();
  cluster.network.slow("n3", 6);
  let acknowledged = 0;
  let stale = 0;
  let responded = 0;
  const write = (number: number): void => {
    const value = utf8(String(number));
    const op = { kind: "put", contentType: "text/plain", value, expiresAtMs: undefined } as const;
    const request = { bucket: "b", key: KEY, op, context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: 1000 } as const;
    cluster.member(number % 2 === 0 ? "n2" : "n3").write(request, (outcome) => {
      assert.ok(outcome.ok);
      acknowledged = number;
      write(number + 1);
    });
  };
  write(1);
  for (let index = 0; index < 5000; index++) {
    cluster.clock.after(index * 0.1, () => {
      const floor = acknowledged;
      read(cluster, (outcome) => {
        assert.ok(outcome.ok);
        const [content] = outcome.view.contents;
        responded++;
        if (Number(content === undefined ? 0 : Buffer.from(content.value).toString()) < floor) stale++;
      });
    });
  }
  cluster.run(1000);
  assert.equal(responded, 5000);
  assert.ok(acknowledged > 50);
  return stale;
}

describe("a read that shares its request", () => {
  test("sees every write that was acknowledged before it came", () => {
    let shared = 0;
    const stale = staleReads((cluster, done) => {
      cluster.member("n1").read(QUORUM, done);
      shared = cluster.meter("n1").sum("murmur_reads_coalesced_total");
    });
    assert.equal(stale, 0);
    assert.ok(shared > 1000, `${shared} were shared`);
  });

  test("would miss writes if it joined a running read, and this test notices it", () => {
    let joined: ((outcome: ReadOutcome) => void)[] | undefined;
    const stale = staleReads((cluster, done) => {
      if (joined !== undefined) return void joined.push(done);
      const sharers = [done];
      joined = sharers;
      cluster.member("n1").read(QUORUM, (outcome) => {
        joined = undefined;
        for (const each of sharers) each(outcome);
      });
    });
    assert.ok(stale > 0);
  });
});
