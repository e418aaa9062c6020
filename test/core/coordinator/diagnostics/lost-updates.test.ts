/** Lost updates that are found after the client has its response, or when a network partition ends. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import { LostUpdates, WriteLosses } from "../../../../src/core/coordinator/diagnostics/lost-updates.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { CLIENT } from "../../../../src/core/crdt/stamp.js";
import { SimMeter } from "../../../../src/sim/meter.js";

const BLIND_PUT = {
  context: EMPTY_CONTEXT,
  op: { kind: "put", contentType: "", value: new Uint8Array(), expiresAtMs: undefined },
} as const;

test("a write is not lost to one that its own node stamped after the client had its answer", () => {
  const ours = 1n;
  const theirs = 2n;
  for (const [timeUs, actor, expected] of [
    [20, ours, []],
    [15, ours, ["beaten"]],
    [20, theirs, ["beaten"]],
  ] as const) {
    const noted: string[] = [];
    const lostUpdates = { note: (_row: Uint8Array, kind: string) => void noted.push(kind), isMadeSince: () => true };
    const loss = new WriteLosses(
      { lostUpdates, hybridClock: { last: { timeUs: 15, actor: ours } } },
      new Uint8Array(),
      BLIND_PUT,
      3,
    );
    loss.begin({ timeUs: 10, actor: ours });
    loss.finish(true);
    loss.onResult({ status: "superseded", isReady: true, stamp: { timeUs, actor } }, { elapsedMs: 0 });
    assert.deepEqual(noted, expected);
  }
});

test("two values that come late from the same side of a network partition are not concurrent", () => {
  const meter = new SimMeter();
  const lostUpdates = new LostUpdates({
    self: "b1",
    meter,
    limits: DEFAULT_LIMITS,
    ring: { replicasOf: () => ["b1"], partitions: 1 },
    wallMs: () => 0,
    nodeOf: (actor) => `a${actor}`,
    wasCutOff: (node) => node !== "b1",
    cameFromClient: () => false,
    clockLeadMs: () => 0,
  });
  lostUpdates.onReplaced(new Uint8Array(64), { timeUs: 1, actor: 1n }, { timeUs: 2, actor: 2n });
  assert.equal(meter.value("murmur_lost_updates_total", { kind: "apart" }), 0);
});

test("a lost update keeps a copy of its row, not the frame in which that came", () => {
  const lostUpdates = new LostUpdates({
    self: "n1",
    meter: new SimMeter(),
    limits: DEFAULT_LIMITS,
    ring: { replicasOf: () => ["n1"], partitions: 1 },
    wallMs: () => 0,
    nodeOf: () => "n1",
    wasCutOff: () => false,
    cameFromClient: () => false,
    clockLeadMs: () => 0,
  });
  const frame = Buffer.alloc(1000);
  lostUpdates.note(frame.subarray(0, 64), "blind", { timeUs: 1, actor: 1n }, { timeUs: 2, actor: 2n });
  assert.equal(lostUpdates.last(undefined, 1)[0]?.key.buffer.byteLength, 64);
});

test("a late replica's newer value is a loss unless a running node has stamped it since the write began", () => {
  const [beganMs, nowMs] = [10_000, 11_000];
  const leadsMs: Readonly<Record<string, number>> = { n1: 0, n2: 500 };
  for (const [name, actor, stampMs, isStored, isLost] of [
    ["stamped afterwards", 1n, 10_002, true, false],
    ["stamped afterwards by a clock that is ahead", 2n, 11_400, true, false],
    ["stamped before by a clock that is ahead", 2n, 10_498, true, true],
    ["stamped by a clock that was just set ahead", 1n, 13_000, true, true],
    ["stamped by a node that is down", 4n, 10_002, true, true],
    ["stamped by a client", CLIENT, 10_002, true, true],
    ["stamped afterwards, while the write is only a hint", 1n, 10_002, false, true],
  ] as const) {
    const lostUpdates = new LostUpdates({
      self: "n9",
      meter: new SimMeter(),
      limits: DEFAULT_LIMITS,
      ring: { replicasOf: () => ["n9"], partitions: 1 },
      wallMs: () => nowMs,
      nodeOf: (each) => (each === CLIENT ? undefined : `n${each}`),
      wasCutOff: () => false,
      cameFromClient: () => false,
      clockLeadMs: (node) => leadsMs[node],
    });
    const own = { timeUs: beganMs * 1000, actor: 9n };
    const losses = new WriteLosses({ lostUpdates, hybridClock: { last: own } }, new Uint8Array(64), BLIND_PUT, 3);
    losses.begin(own);
    if (isStored) losses.onResult({ status: "ok", isReady: true, stamp: undefined }, { elapsedMs: 1 });
    losses.finish(true);
    const stamp = { timeUs: stampMs * 1000, actor };
    losses.onResult({ status: "superseded", isReady: true, stamp }, { elapsedMs: nowMs - beganMs });
    assert.equal(lostUpdates.last(undefined, 1).length, Number(isLost), name);
  }
});
