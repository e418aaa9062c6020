/** Reads and writes of sessions at their coordinator, on virtual time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import type { ReadOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { contextUpTo, EMPTY_CONTEXT, highestTimeUs } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import { ALL_REPLICAS, type Seen } from "../../../src/core/crdt/seen.js";
import { putOf } from "../../../src/sim/agreed/load.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { datacenters, KEY, messageIn, tallied, watchCrossings } from "./datacenter-cluster.js";

/** Neither anti-entropy nor hints bring a write to the replicas that have missed it. */
const QUIET = { limits: { syncIntervalMs: 3_000_000, hintRowsMax: 0 }, types: ["set", "counter", "siblings"] };

function clusterOf(options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed: "sessions", ...QUIET, ...options });
  cluster.startAll(3000);
  return cluster;
}

function write(cluster: SimCluster, at: string, op: Op, seen: Seen, more: Partial<WriteRequest> = {}) {
  const request = { bucket: "b", key: KEY, op, context: EMPTY_CONTEXT, level: "ONE", timeoutMs: 1000, seen } as const;
  return cluster.write(at, { ...request, ...more });
}

function written(...words: Parameters<typeof write>) {
  const outcome = write(...words);
  assert.ok(outcome.ok && outcome.seen !== undefined, outcome.ok ? "" : outcome.failure.detail);
  return { ...outcome, seen: outcome.seen };
}

/** Loses all writes and repairs between nodes while `work` runs. */
function withoutMerges<Result>(cluster: SimCluster, work: () => Result): Result {
  const { network } = cluster;
  const { depart } = network;
  const isKept = (frame: Uint8Array) => !["merge", "relay"].includes(messageIn({ frame }).message.kind);
  network.depart = (from, to, frames) => depart.call(network, from, to, frames.filter(isKept));
  const result = work();
  cluster.run(1500);
  network.depart = depart;
  return result;
}

/** Makes a write that only n1 gets. */
function writtenAlone(cluster: SimCluster, op: Op, more: Partial<WriteRequest> = {}): Seen {
  return withoutMerges(cluster, () => written(cluster, "n1", op, EMPTY_CONTEXT, more).seen);
}

function read(cluster: SimCluster, at: string, seen: Seen | undefined, bucket = "b", level: Level = "ONE") {
  return cluster.read(at, { bucket, key: KEY, level, timeoutMs: 1000, hedge: DEFAULT_HEDGE, readRepair: true, seen });
}

function said(outcome: Pick<ReadOutcome & { ok: true }, "ok" | "view" | "isReset"> | (ReadOutcome & { ok: false })) {
  if (!outcome.ok) return `${outcome.failure.kind}: ${/missing: ([^.]*)/.exec(outcome.failure.detail)?.[1]}`;
  const values = outcome.view.contents.map(({ value }) => Buffer.from(value).toString());
  return `${outcome.isReset ? "reset " : ""}${values.join() || "nothing"}`;
}

const askedIn = (outcome: ReadOutcome) => (outcome.ok ? outcome.replicas.map(({ node }) => node) : []);

test("a stale replica asks further and is repaired, so that the next read needs it alone", () => {
  const cluster = clusterOf();
  const seen = writtenAlone(cluster, putOf("mine"));
  assert.equal(said(read(cluster, "n2", undefined)), "nothing");
  assert.equal(said(read(cluster, "n2", seen)), "mine");
  cluster.run(100);
  assert.deepEqual(askedIn(read(cluster, "n2", seen)), ["n2"]);
  assert.equal(cluster.meter("n2").sum("murmur_session_catch_ups_total"), 1);
});

test("a read fails as behind and names the owner, whether that is known to be down or only silent", () => {
  const cluster = clusterOf();
  const seen = writtenAlone(cluster, putOf("mine"));
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  const beganMs = cluster.clock.nowMs();
  assert.equal(said(read(cluster, "n2", seen)), "behind: n1");
  assert.ok(cluster.clock.nowMs() - beganMs < 800, "the failure comes before the client's deadline");
  cluster.run(10_000);
  assert.equal(said(read(cluster, "n2", seen)), "behind: n1");
  assert.equal(said(read(cluster, "n2", seen, "b", "QUORUM")), "behind: n1");
  assert.equal(said(read(cluster, "n2", ALL_REPLICAS)), "behind: n1");
});

test("an owner that is down does not matter if another one has the state", () => {
  const cluster = clusterOf();
  const seen = writtenAlone(cluster, putOf("mine"));
  cluster.crash("n3");
  assert.equal(said(read(cluster, "n2", seen)), "mine");
});

test("a lost state is a reset, once its owner is rebuilt", () => {
  const cluster = clusterOf({ limits: { hintRowsMax: 0 } });
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  const { seen } = written(cluster, "n1", putOf("mine"), EMPTY_CONTEXT);
  cluster.crash("n1");
  cluster.wipe("n1");
  cluster.run(3000);
  cluster.network.heal();
  cluster.start("n1");
  assert.equal(said(read(cluster, "n2", seen)), "behind: n1");
  cluster.run(120_000);
  assert.equal(said(read(cluster, "n2", seen)), "reset nothing");
});

test("a read at LOCAL_ONE leaves its datacenter only for what it lacks", () => {
  const cluster = datacenters(2, "sessions", { ...QUIET, distanceMs: 20 });
  const seen = writtenAlone(cluster, putOf("mine"));
  assert.equal(said(read(cluster, "n2", seen, "b", "LOCAL_ONE")), "mine");
  cluster.run(500);
  assert.equal(cluster.meter("n2").sum("murmur_session_catch_ups_total"), 1);
  const crossings = watchCrossings(cluster);
  assert.equal(said(read(cluster, "n2", seen, "b", "LOCAL_ONE")), "mine");
  assert.deepEqual(tallied(crossings).frames, {});
});

test("a register's write needs no replica with the earlier one, and wins although that has a stamp from the future", () => {
  const cluster = clusterOf({ clock: (index) => ({ offsetMs: index === 0 ? 3000 : 0 }) });
  const first = written(cluster, "n1", putOf("first"), EMPTY_CONTEXT, { level: "ALL" });
  const second = written(cluster, "n2", putOf("second"), first.seen);
  assert.ok(highestTimeUs(second.context) > highestTimeUs(first.context));

  const other = clusterOf();
  const seen = writtenAlone(other, putOf("first"));
  other.crash("n1");
  assert.equal(said(read(other, "n3", written(other, "n2", { kind: "delete" }, seen).seen)), "nothing");
});

test("a register's write wins over one of the same millisecond that its coordinator has never seen", () => {
  const cluster = clusterOf();
  const timeUs = Math.floor(cluster.clock.wallMs()) * 1000;
  const { context } = written(cluster, "n2", putOf("second"), contextUpTo({ timeUs, actor: 2n ** 63n }));
  assert.ok(highestTimeUs(context) > timeUs);
});

test("a forged time moves no clock, and ends in a reset", () => {
  const cluster = clusterOf();
  const forged = contextUpTo({ timeUs: 2 ** 52, actor: 7n });
  assert.equal(said(read(cluster, "n1", forged)), "reset nothing");
  const { context, isReset, seen } = written(cluster, "n1", putOf("now"), forged);
  assert.ok(isReset && highestTimeUs(context) <= cluster.clock.wallMs() * 1000);
  assert.equal(said(read(cluster, "n2", seen)), "now");
});

test("changes of counters, sets and siblings are made on what the session has seen, or fail as behind", () => {
  const add = (element: string) => ({ kind: "edit-set", add: [element], remove: [] }) as const;
  const cases = [
    { bucket: "counter", first: { kind: "add", by: 1 }, next: { kind: "add", by: 2 }, expected: '{"value":3}' },
    { bucket: "set", first: add("a"), next: add("b"), expected: '{"value":["a","b"]}' },
    { bucket: "siblings", first: putOf("a"), next: { kind: "delete" }, expected: "nothing" },
  ] as const;
  for (const { bucket, first, next, expected } of cases) {
    const cluster = clusterOf();
    const seen = writtenAlone(cluster, first, { bucket });
    cluster.network.partition([["n1"], ["n2", "n3"]]);
    const refused = write(cluster, "n2", next, seen, { bucket });
    assert.deepEqual(refused.ok || [refused.failure.kind, refused.failure.mayHaveApplied], ["behind", false]);

    const whole = clusterOf();
    const after = written(whole, "n2", next, writtenAlone(whole, first, { bucket }), { bucket });
    assert.equal(whole.meter("n2").sum("murmur_session_catch_ups_total"), 1);
    if (after.view !== undefined) assert.equal(said({ ok: true, view: after.view }), expected);
    assert.equal(said(read(whole, "n3", after.seen, bucket)), expected);
  }
});

test("a session's put leaves the siblings that it has seen, unless it names their context", () => {
  const cluster = clusterOf();
  const first = written(cluster, "n1", putOf("a"), EMPTY_CONTEXT, { bucket: "siblings" });
  const second = written(cluster, "n2", putOf("b"), first.seen, { bucket: "siblings" });
  assert.equal(said(read(cluster, "n3", second.seen, "siblings")), "a,b");
});

test("the owner that makes a change gets what the session has seen, even if its repair is lost", () => {
  const cluster = clusterOf({ nodes: 4 });
  const owners = askedIn(read(cluster, "n1", undefined, "counter", "ALL"));
  const outsider = cluster.ids.find((id) => !owners.includes(id)) as string;
  const [nearest] = askedIn(read(cluster, outsider, undefined, "counter"));
  const farther = owners.find((id) => id !== nearest) as string;
  const add = (at: string, seen: Seen) => written(cluster, at, { kind: "add", by: 1 }, seen, { bucket: "counter" });
  add(farther, EMPTY_CONTEXT);
  cluster.run(100);
  const { view } = withoutMerges(cluster, () => add(outsider, add(farther, EMPTY_CONTEXT).seen));
  assert.equal(view && said({ ok: true, view }), '{"value":3}');
});
