/** Lost updates of last-writer-wins registers: which are counted, once each, and what the list of them says. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS, type Level } from "../../../../src/core/config/limits.js";
import type { LostUpdateKind } from "../../../../src/core/coordinator/diagnostics/lost-updates.js";
import { type Context, EMPTY_CONTEXT, lastStampOf } from "../../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../../src/core/crdt/operation.js";
import { CLIENT, type Stamp } from "../../../../src/core/crdt/stamp.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../../src/util/bytes.js";

const KEY = utf8("ada");
const SETTLE_MS = 100;
const TOTAL = "murmur_lost_updates_total";

function clusterOf(options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed: "overwrites", ...options });
  cluster.startAll();
  return cluster;
}

interface KeyChange {
  readonly at?: string;
  readonly bucket?: string;
  readonly key?: Uint8Array;
  readonly context?: Context;
  readonly level?: Level;
  readonly ttlMs?: number;
  readonly stampUs?: number;
}

/** Writes a value, or deletes it if that is undefined. Returns the new context. */
function write(cluster: SimCluster, value: string | undefined, options: KeyChange = {}): Context {
  const { at = "n1", bucket = "b", key = KEY, context = EMPTY_CONTEXT, level = "QUORUM", ttlMs, stampUs } = options;
  const expiresAtMs = ttlMs === undefined ? undefined : cluster.clock.wallMs() + ttlMs;
  const op: Op =
    value === undefined
      ? { kind: "delete" }
      : { kind: "put", contentType: "text/plain", value: utf8(value), expiresAtMs };
  const outcome = cluster.write(at, { bucket, key, op, context, stampUs, level, timeoutMs: 1000 });
  assert.ok(outcome.ok);
  return outcome.context;
}

function read(cluster: SimCluster, at = "n1", level: Level = "QUORUM"): Context {
  const rest = { level, timeoutMs: 1000, hedge: DEFAULT_HEDGE, readRepair: true };
  const outcome = cluster.read(at, { bucket: "b", key: KEY, ...rest });
  assert.ok(outcome.ok);
  return outcome.view.context;
}

/** The lost updates that all nodes have counted, after all owners have responded. */
function counted(cluster: SimCluster): Partial<Record<LostUpdateKind, number>> {
  cluster.run(SETTLE_MS);
  const sum = (kind: LostUpdateKind) =>
    cluster.ids.reduce((all, id) => all + cluster.meter(id).value(TOTAL, { kind }), 0);
  const apart = sum("apart");
  return { stale: sum("stale"), blind: sum("blind"), beaten: sum("beaten"), ...(apart === 0 ? {} : { apart }) };
}

function stampOf(context: Context): Stamp {
  return lastStampOf(context) as Stamp;
}

test("a write whose context does not cover the value that it replaces is stale; one that read it first is not", () => {
  const cluster = clusterOf();
  const first = write(cluster, "one", { at: "n1" });
  const second = write(cluster, "two", { at: "n2", context: first });
  assert.deepEqual(counted(cluster), { stale: 0, blind: 0, beaten: 0 });
  const third = write(cluster, "three", { at: "n3", context: first });
  assert.deepEqual(counted(cluster), { stale: 1, blind: 0, beaten: 0 });
  const [noted, ...others] = cluster.member("n3").lostUpdates(undefined, 10);
  assert.deepEqual(others, []);
  assert.deepEqual([noted?.bucket, noted?.kind], ["b", "stale"]);
  assert.deepEqual(Buffer.from(noted?.key ?? []).toString(), "ada");
  assert.deepEqual(noted?.lost, { stamp: stampOf(second), node: "n2" });
  assert.deepEqual(noted?.kept, { stamp: stampOf(third), node: "n3" });
  write(cluster, "four", { at: "n1", context: read(cluster) });
  assert.deepEqual(counted(cluster), { stale: 1, blind: 0, beaten: 0 });
});

test("a write without a context is blind, and counted once, not once for each owner", () => {
  const cluster = clusterOf({ nodes: 5 });
  write(cluster, "one");
  write(cluster, "two", { at: "n4", level: "ALL" });
  assert.deepEqual(counted(cluster), { stale: 0, blind: 1, beaten: 0 });
  write(cluster, undefined, { at: "n4" });
  assert.deepEqual(counted(cluster), { stale: 0, blind: 2, beaten: 0 });
});

test("to replace a tombstone, an expired value or the same value is no loss", () => {
  const cluster = clusterOf();
  write(cluster, undefined);
  write(cluster, "one", { ttlMs: 500 });
  write(cluster, "one", { at: "n2", ttlMs: 500 });
  cluster.run(600);
  write(cluster, "two");
  write(cluster, "two", { at: "n3" });
  assert.deepEqual(counted(cluster), { stale: 0, blind: 0, beaten: 0 });
});

test("a write that is stamped again counts the unread value that it replaces, but not itself", () => {
  const cluster = clusterOf({ clock: (index) => (index === 2 ? { offsetMs: 4000 } : {}) });
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  const ahead = write(cluster, "ahead", { at: "n3" });
  cluster.network.heal();
  const after = write(cluster, "after", { at: "n1", level: "ALL" });
  assert.ok(cluster.meter("n1").value("murmur_superseded_writes_total") > 0);
  assert.deepEqual(counted(cluster), { stale: 0, blind: 1, beaten: 0 });
  const [noted] = cluster.member("n1").lostUpdates(undefined, 10);
  assert.deepEqual([noted?.lost.stamp, noted?.kept.stamp], [stampOf(ahead), stampOf(after)]);
});

test("an acknowledged write that meets a higher stamp later is counted as beaten; a delete has nothing to lose", () => {
  for (const value of ["late", undefined]) {
    const cluster = clusterOf({ clock: (index) => (index === 2 ? { offsetMs: 4000 } : {}) });
    cluster.network.partition([["n1", "n2"], ["n3"]]);
    const ahead = write(cluster, "ahead", { at: "n3", level: "ONE" });
    cluster.network.heal();
    const late = write(cluster, value, { at: "n1", level: "ONE" });
    assert.deepEqual(counted(cluster), { stale: 0, blind: 0, beaten: value === undefined ? 0 : 1 });
    const [noted] = cluster.member("n1").lostUpdates(undefined, 10);
    if (value === undefined) assert.equal(noted, undefined);
    else assert.deepEqual([noted?.lost.stamp, noted?.kept.stamp], [stampOf(late), stampOf(ahead)]);
  }
});

test("of two values written on two sides of a network partition, the lost one is counted once, when they meet", () => {
  for (const [level, sides] of [
    [
      "ONE",
      [
        ["n1", "n2"],
        ["n3", "n4", "n5"],
      ],
    ],
    ["ONE", [["n1", "n2", "n3", "n4"], ["n5"]]],
  ] as const) {
    const cluster = clusterOf({ nodes: 5, replication: 5 });
    const before = write(cluster, "before", { level: "ALL" });
    cluster.network.partition(sides);
    cluster.run(2 * DEFAULT_LIMITS.peerSilenceMsMax);
    const lost = write(cluster, "lost", { at: "n1", level, context: before });
    cluster.run(100);
    const kept = write(cluster, "kept", { at: "n5", level, context: before });
    assert.deepEqual(counted(cluster), { stale: 0, blind: 0, beaten: 0 });
    cluster.network.heal();
    cluster.run(10_000);
    assert.deepEqual(counted(cluster), { stale: 0, blind: 0, beaten: 0, apart: 1 });
    const [noted] = cluster.ids.flatMap((id) => cluster.member(id).lostUpdates(undefined, 10));
    assert.deepEqual([noted?.lost.stamp, noted?.kept.stamp], [stampOf(lost), stampOf(kept)]);
  }
});

test("a write that an owner missed, because it was down or cut off, is no loss when it comes", () => {
  for (const away of ["crash", "cut"] as const) {
    const cluster = clusterOf();
    let context = write(cluster, "first", { level: "ALL" });
    cluster.run(DEFAULT_LIMITS.peerSilenceMsMax);
    if (away === "crash") cluster.crash("n3");
    else cluster.network.partition([["n1", "n2"], ["n3"]]);
    cluster.run(2 * DEFAULT_LIMITS.peerSilenceMsMax);
    for (const value of ["second", "third"]) context = write(cluster, value, { context });
    if (away === "crash") cluster.start("n3");
    else cluster.network.heal();
    cluster.run(10_000);
    assert.deepEqual(read(cluster, "n3", "ONE"), context);
    assert.deepEqual(counted(cluster), { stale: 0, blind: 0, beaten: 0 });
  }
});

test("a write over a value from just before a network partition is no loss for an owner on the other side", () => {
  const cluster = clusterOf();
  cluster.run(10_000);
  for (const id of cluster.ids) {
    const before = write(cluster, `before ${id}`, { level: "ALL", context: read(cluster) });
    cluster.network.partition([cluster.ids.filter((other) => other !== id), [id]]);
    cluster.run(10_000);
    write(cluster, `update ${id}`, { at: id === "n1" ? "n2" : "n1", context: before });
    cluster.network.heal();
    cluster.run(10_000);
  }
  assert.deepEqual(counted(cluster), { stale: 0, blind: 0, beaten: 0 });
});

test("a write is no loss for an owner if a neighbour of it has moved to the writer's side", () => {
  for (const [left, far] of [
    ["n1", "n2"],
    ["n2", "n3"],
    ["n3", "n1"],
  ] as const) {
    const cluster = clusterOf();
    const between = cluster.ids.find((id) => id !== left && id !== far) as string;
    write(cluster, "before", { level: "ALL" });
    cluster.network.partition([[left, between], [far]]);
    cluster.run(10_000);
    write(cluster, "seen", { at: left, context: read(cluster, left) });
    cluster.run(SETTLE_MS);
    cluster.network.heal();
    cluster.network.partition([[left], [between, far]]);
    cluster.run(10_000);
    write(cluster, "update", { at: far, context: read(cluster, far) });
    cluster.network.heal();
    cluster.run(10_000);
    assert.deepEqual(counted(cluster), { stale: 0, blind: 0, beaten: 0 });
  }
});

test("a write is no loss for an owner that only its writer could not reach", () => {
  for (const [near, far] of [
    ["n1", "n2"],
    ["n2", "n3"],
    ["n3", "n1"],
  ] as const) {
    const cluster = clusterOf();
    write(cluster, "before", { level: "ALL" });
    cluster.network.cut(near, far);
    cluster.network.cut(far, near);
    cluster.run(10 * DEFAULT_LIMITS.peerSilenceMsMax);
    write(cluster, "seen", { at: near });
    cluster.run(SETTLE_MS);
    write(cluster, "update", { at: far, context: read(cluster, far) });
    cluster.network.heal();
    cluster.run(10_000);
    assert.deepEqual(counted(cluster), { stale: 0, blind: 1, beaten: 0 });
  }
});

test("an owner that started during a network partition counts no loss, because it cannot know what was read before", () => {
  for (const [restarted, far] of [
    ["n1", "n2"],
    ["n2", "n3"],
    ["n3", "n1"],
  ] as const) {
    const cluster = clusterOf();
    const before = write(cluster, "before", { level: "ALL" });
    cluster.network.partition([cluster.ids.filter((id) => id !== far), [far]]);
    cluster.crash(restarted);
    cluster.start(restarted);
    cluster.run(10_000);
    write(cluster, "update", { at: far, level: "ONE", context: before });
    cluster.network.heal();
    cluster.run(10_000);
    assert.deepEqual(counted(cluster), { stale: 0, blind: 0, beaten: 0 });
  }
});

test("a lost value is counted even if the write that replaced it failed", () => {
  const cluster = clusterOf();
  write(cluster, "one");
  cluster.run(SETTLE_MS);
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  const op = { kind: "put", contentType: "text/plain", value: utf8("two"), expiresAtMs: undefined } as const;
  const rest = { context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: 300 } as const;
  assert.ok(!cluster.write("n1", { bucket: "b", key: KEY, op, ...rest }).ok);
  assert.deepEqual(counted(cluster), { stale: 0, blind: 1, beaten: 0 });
});

test("the list is bounded, the newest first, and blind writes do not push the others out", () => {
  const cluster = clusterOf({ limits: { lostUpdatesMax: 3 } });
  const seen = write(cluster, "one");
  write(cluster, "two");
  write(cluster, "three", { context: seen });
  for (let index = 0; index < 10; index++)
    write(cluster, `value ${index}`, { key: utf8(`key ${index % 2}`), bucket: "c" });
  counted(cluster);
  const kinds = (bucket?: string) =>
    cluster
      .member("n1")
      .lostUpdates(bucket, 10)
      .map(({ kind }) => kind);
  assert.deepEqual(kinds(), ["blind", "blind", "blind", "stale"]);
  assert.deepEqual(kinds("b"), ["stale"]);
  const keys = cluster
    .member("n1")
    .lostUpdates("c", 2)
    .map(({ key }) => Buffer.from(key).toString());
  assert.deepEqual(keys, ["key 1", "key 0"]);
});

test("in any history without faults, exactly the values that were replaced unread are counted", async () => {
  const step = fc.record({
    client: fc.nat({ max: 2 }),
    node: fc.constantFrom("n1", "n2", "n3"),
    action: fc.constantFrom("read", "aware", "aware", "blind", "delete"),
  });
  const history = fc.array(step, { maxLength: 15 });
  await fc.assert(
    fc.property(history, (steps) => {
      const cluster = clusterOf();
      const expected = { stale: 0, blind: 0, beaten: 0 };
      const seen = new Map<number, { context: Context; write: number }>();
      let last = 0;
      let isThere = false;
      for (const [index, { client, node, action }] of steps.entries()) {
        const known = action === "blind" || action === "delete" ? undefined : seen.get(client);
        if (action === "read") {
          const context = read(cluster, node);
          if (last > 0) seen.set(client, { context, write: last });
          continue;
        }
        if (isThere && known?.write !== last) expected[known === undefined ? "blind" : "stale"]++;
        const value = action === "delete" ? undefined : `value ${index}`;
        const context = write(cluster, value, { at: node, context: known?.context ?? EMPTY_CONTEXT });
        cluster.run(SETTLE_MS);
        last = index + 1;
        isThere = value !== undefined;
        seen.set(client, { context, write: last });
      }
      assert.deepEqual(counted(cluster), expected);
    }),
    { numRuns: 25 },
  );
});

test("a client's own timestamp is kept, loses to later writes, and starts no new incarnation of a store", () => {
  const cluster = clusterOf();
  const nowUs = cluster.clock.wallMs() * 1000;
  const stamps = [nowUs, nowUs + 5_000_000, nowUs + 1_000_000];
  for (const [index, stampUs] of stamps.entries()) {
    const context = write(cluster, `value ${index}`, { at: `n${index + 1}`, stampUs, level: "ALL" });
    assert.deepEqual(stampOf(context), { timeUs: stampUs, actor: CLIENT });
  }
  assert.equal(stampOf(read(cluster)).timeUs, nowUs + 5_000_000);
  assert.deepEqual(counted(cluster), { stale: 0, blind: 1, beaten: 1 });
  for (const id of cluster.ids) assert.equal(cluster.meter(id).value("murmur_incarnations_total"), 0);
  const later = write(cluster, "stamped by a node", { at: "n1", context: read(cluster, "n2") });
  assert.ok(stampOf(later).timeUs > nowUs + 5_000_000);
});

test("of two values with the same client timestamp all owners keep the same one, and a replay is no loss", () => {
  const cluster = clusterOf();
  const stampUs = cluster.clock.wallMs() * 1000;
  for (const value of ["b", "a", "b"]) write(cluster, value, { stampUs, at: value === "a" ? "n1" : "n2" });
  const { beaten, blind } = counted(cluster);
  assert.deepEqual([beaten, blind], [1, 0]);
  for (const id of cluster.ids) {
    const rest = { level: "ONE", timeoutMs: 1000, hedge: DEFAULT_HEDGE, readRepair: false } as const;
    const outcome = cluster.read(id, { bucket: "b", key: KEY, ...rest });
    assert.ok(outcome.ok);
    assert.equal(Buffer.from(outcome.view.contents[0]?.value ?? []).toString(), "b");
  }
});

test("a value that only a stalled replica has, from a clock that is ahead, still beats a write at QUORUM", () => {
  const cluster = clusterOf({ clock: (index) => (index === 2 ? { offsetMs: 400 } : {}) });
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  write(cluster, "ahead", { at: "n3", level: "ONE" });
  cluster.run(10);
  cluster.network.heal();
  cluster.network.pause("n3");
  write(cluster, "late", { at: "n1" });
  // By then the higher stamp is no longer in the future.
  cluster.run(500);
  cluster.network.resume("n3");
  assert.deepEqual(counted(cluster), { stale: 0, blind: 0, beaten: 1 });
});
