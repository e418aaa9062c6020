/** Puts whose client has chosen the stamp, at simulated nodes. test/sim/calls/ tries them with the real client. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { callStampOf } from "../../../src/core/coordinator/call-stamp.js";
import type { WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { contextUpTo, EMPTY_CONTEXT, highestTimeUs } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import { ReplacedStamps } from "../../../src/core/replica/replaced-stamps.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const TIMED = { bucket: "b", key: utf8("ada"), timeoutMs: 2000, level: "QUORUM", context: EMPTY_CONTEXT } as const;
const put = (value: string, expiresAtMs?: number): Op => ({
  kind: "put",
  contentType: "",
  value: utf8(value),
  expiresAtMs,
});

function clusterOf(options: Partial<SimClusterOptions> = {}) {
  const cluster = new SimCluster({ seed: "call stamps", bucket: { type: "register" }, ...options });
  cluster.startAll();
  cluster.run(5000);
  let actors = 0n;

  /** A call that begins now, by a clock that is ahead by `aheadMs`. The result makes its attempts. */
  const call = (op: Op, aheadMs = 0) => {
    const [beganMs, actor] = [cluster.clock.nowMs(), ++actors];
    const begunUs = Math.floor((cluster.clock.wallMs() + aheadMs) * 1000);
    return (more: Partial<WriteRequest> = {}, aboveUs?: number): WriteRequest => {
      const attempt = { begunUs, repeatedMs: Math.floor(cluster.clock.nowMs() - beganMs) || undefined };
      return { ...TIMED, op, attempt, callStamp: callStampOf(begunUs, actor, aboveUs, EMPTY_CONTEXT), ...more };
    };
  };
  const read = () => {
    const outcome = cluster.read("n1", { ...TIMED, level: "ALL", hedge: DEFAULT_HEDGE, readRepair: true });
    assert.ok(outcome.ok);
    return { ...outcome.view, text: outcome.view.contents.map(({ value }) => Buffer.from(value).toString()).join() };
  };
  const losses = () => cluster.ids.reduce((sum, id) => sum + cluster.meter(id).sum("murmur_lost_updates_total"), 0);
  return { cluster, call, read, losses };
}

function aboveOf(outcome: WriteOutcome): number {
  assert.ok(!outcome.ok && outcome.failure.kind === "superseded" && outcome.failure.mayHaveApplied);
  return outcome.failure.aboveUs as number;
}

test("a second round goes above what the replicas held when the call began, and leaves what has come since", () => {
  const { cluster, call, read } = clusterOf();
  const old = cluster.write("n1", call(put("old"))());
  cluster.run(10);
  const behind = call(put("mine"), -3000);
  cluster.run(300);
  assert.ok(old.ok && cluster.write("n2", call(put("newer"))()).ok);

  const aboveUs = aboveOf(cluster.write("n3", behind()));
  assert.equal(aboveUs, highestTimeUs(old.context));
  assert.ok(cluster.write("n3", behind({}, aboveUs)).ok);
  assert.equal(read().text, "newer");
});

test("a retry leaves a later value, although its first attempt was never stored", () => {
  const { cluster, call, read } = clusterOf();
  const mine = call(put("mine"));
  cluster.run(10);
  assert.ok(cluster.write("n2", call(put("newer"))()).ok);
  assert.ok(cluster.write("n3", mine()).ok);
  assert.equal(read().text, "newer");
});

test("a put with an old context replaces what its node has stamped before the clock was set back", () => {
  const { cluster, read } = clusterOf({ nodes: 1, replication: 1 });
  cluster.nodeClock("n1").jump(60_000);
  cluster.run(5000);
  const seen = cluster.write("n1", { ...TIMED, op: put("seen") });
  cluster.run(100);
  assert.ok(seen.ok && cluster.write("n1", { ...TIMED, op: put("unseen") }).ok);

  cluster.nodeClock("n1").jump(-60_000);
  assert.ok(cluster.write("n1", { ...TIMED, op: put("last"), context: seen.context }).ok);
  assert.equal(read().text, "last");
});

test("a copy of a write is no lost update, and counts none twice", () => {
  const { cluster, call, read, losses } = clusterOf();
  assert.ok(cluster.write("n1", call(put("old"))()).ok);
  cluster.run(10);
  const mine = call(put("mine"));
  const first = mine();
  cluster.run(2);
  for (const [at, attempt] of [
    ["n1", first],
    ["n2", mine()],
  ] as const)
    cluster.member(at).write(attempt, () => {});
  cluster.run(100);
  assert.equal(losses(), 1, "it has replaced the old value unread");

  assert.ok(cluster.write("n3", call(put("newer"))({ context: read().context })).ok);
  for (const late of [first, mine()]) assert.ok(cluster.write("n2", late).ok);
  cluster.run(100);
  assert.deepEqual([read().text, losses()], ["newer", 1]);
});

test("two sides of a partition that have written one key have lost an update", () => {
  const { cluster, call, read } = clusterOf();
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  cluster.run(10_000);
  for (const at of ["n2", "n1"]) {
    assert.ok(cluster.write(at, call(put(at))({ level: "ONE" })).ok);
    cluster.run(1000);
  }
  cluster.network.heal();
  cluster.run(30_000);
  assert.equal(read().text, "n1");
  const kinds = cluster.ids.flatMap((id) =>
    cluster
      .member(id)
      .lostUpdates("b", 10)
      .map(({ kind }) => kind),
  );
  assert.deepEqual(kinds, ["apart"]);
});

test("a write whose stamp is a little ahead waits for its time, and tells the clock", () => {
  const { cluster, call } = clusterOf();
  const beganMs = cluster.clock.wallMs();
  const outcome = cluster.write("n1", call(put("ahead"), 60)({ level: "ONE" }));
  assert.ok(outcome.ok && (outcome.clockMs as number) < beganMs + 10);
  assert.ok(cluster.clock.wallMs() >= beganMs + 60);
});

test("a time that is far from the cluster's is refused, and nothing is written", () => {
  const { cluster, call, read } = clusterOf();
  for (const aheadMs of [11_000, -4 * 3_600_000]) {
    const outcome = cluster.write("n1", call(put("far"), aheadMs)());
    assert.ok(!outcome.ok && !outcome.failure.mayHaveApplied);
    assert.match(outcome.failure.detail, /correct your copy of the clock/);
  }
  assert.equal(read().text, "");
});

test("a put whose ttl counts from a wrong clock needs a second round", () => {
  const { cluster, call } = clusterOf();
  for (const id of [undefined, changeIdOf("once", put("short"))]) {
    const wrong = call(put("short", Math.floor(cluster.clock.wallMs()) + 3000), 2000)({ id });
    assert.ok(aboveOf(cluster.write("n1", wrong)) > 0);
  }
});

test("a second round that only corrects a ttl replaces its first round, and not the write of a reader", () => {
  for (const hasContext of [false, true]) {
    const { cluster, call, read } = clusterOf();
    const nowUs = Math.floor(cluster.clock.wallMs()) * 1000;
    const context = hasContext ? contextUpTo({ timeUs: nowUs + 4_000_000, actor: 2n }) : EMPTY_CONTEXT;
    const round = (value: string, begunUs: number, aboveUs?: number) =>
      call(put(value, begunUs / 1000 + 60_000))({ context, callStamp: callStampOf(begunUs, 9n, aboveUs, context) });
    const aboveUs = aboveOf(cluster.write("n1", round("first", nowUs + 2_000_000)));
    const seen = read().context;
    assert.ok(cluster.write("n1", round("second", nowUs, aboveUs)).ok);
    assert.equal(read().text, "second");

    const ofReader = { context: seen, callStamp: callStampOf(nowUs, 1n, undefined, seen) };
    assert.ok(cluster.write("n2", call(put("reader"))(ofReader)).ok);
    assert.equal(read().text, "reader");
  }
});

test("a write needs a second round above what its session has seen, although its replica lacks that", () => {
  const { cluster, call } = clusterOf();
  const seenUs = Math.floor(cluster.clock.wallMs() - 10) * 1000;
  const seen = contextUpTo({ timeUs: seenUs, actor: 2n });
  assert.equal(aboveOf(cluster.write("n1", call(put("mine"), -3000)({ level: "ONE", seen }))), seenUs);
});

test("a copy of a session's write needs no second round for what was written since the session has looked", () => {
  const { cluster, call, read } = clusterOf();
  assert.ok(cluster.write("n1", call(put("seen"), 3000)()).ok);
  const seen = read().context;
  cluster.run(10);
  const mine = call(put("mine"), 3000);
  assert.ok(cluster.write("n1", mine({ seen })).ok);
  cluster.run(10);
  assert.ok(cluster.write("n2", call(put("newer"), 3000)()).ok);
  assert.ok(cluster.write("n3", mine({ seen })).ok);
  assert.equal(read().text, "newer");
});

test("an attempt of a second round that finds the id of the first still writes its own stamp", () => {
  const { cluster, call, read } = clusterOf();
  const [mine, id] = [call(put("mine")), changeIdOf("once", put("mine"))];
  assert.ok(cluster.write("n1", mine({ id })).ok);
  const second = mine({ id }, highestTimeUs(read().context) + 1000);
  const outcome = cluster.write("n2", second);
  assert.ok(outcome.ok);
  assert.deepEqual([outcome.context, read().context], Array(2).fill(contextUpTo(second.callStamp?.stamp as never)));
});

test("a waiting write of an agreed key yields to a later one only if its caller has left", () => {
  for (const [hasLeft, waitedMs, expected] of [
    [true, 500, "later"],
    [true, 150, "waiting"],
    [false, 500, "waiting"],
  ] as const) {
    const { cluster, read } = clusterOf({ bucket: { type: "register", isAgreed: true } });
    assert.ok(cluster.write("n1", { ...TIMED, op: put("old") }).ok);
    cluster.run(1000);
    assert.ok(cluster.write("n2", { ...TIMED, op: put("later") }).ok);
    cluster.run(300);
    const sender = { waitedMs, hasLeft: () => hasLeft };
    const outcome = cluster.write("n3", { ...TIMED, op: put("waiting"), context: read().context, sender });
    assert.equal(outcome.ok || outcome.failure.mayHaveApplied, expected === "waiting");
    assert.equal(read().text, expected);
  }
});

function logOf() {
  const world = { nowMs: 0, wallMs: 0, layout: 1 };
  const log = new ReplacedStamps({ nowMs: () => world.nowMs, wallMs: () => world.wallMs }, () => world.layout);
  const change = (key: string, fromUs: number, toUs: number) =>
    log.note(utf8(key), { timeUs: fromUs, actor: 8n }, { timeUs: toUs, actor: 8n }, true);
  const heldUs = (key: string) =>
    log.held({ storageKey: utf8(key), stamp: { timeUs: 5, actor: 2n }, agoUs: 1000, clockAtArrival: undefined }).heldUs;
  return { world, change, heldUs };
}

test("the log is emptied by a new layout, and after the machine has slept", () => {
  for (const event of [{ layout: 2 }, { wallMs: 1000 }]) {
    const { world, change, heldUs } = logOf();
    change("ada", 1, 9);
    assert.equal(heldUs("ada"), 1);
    Object.assign(world, event);
    assert.equal(heldUs("ada"), undefined);
  }
});

test("the log keeps keys apart, and forgets its oldest changes", () => {
  const { change, heldUs } = logOf();
  change("ada", 1, 9);
  change("ada", 9, 10);
  for (let count = 2; count < 2 ** 17; count++) change(`other-${count}`, 3, 9);
  assert.deepEqual(["ada", "other-7", "bob"].map(heldUs), [1, 3, undefined]);
  change("bob", 2, 9);
  assert.deepEqual(["ada", "bob"].map(heldUs), [9, 2]);
});
