/** Retried writes, on virtual time: a second attempt replaces what is older than the call, and nothing newer. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { callStampOf } from "../../../src/core/coordinator/call-stamp.js";
import type { Attempt } from "../../../src/core/coordinator/repeated-write.js";
import type { WriteRequest } from "../../../src/core/coordinator/requests.js";
import { contextUpTo, EMPTY_CONTEXT, highestTimeUs } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { planOf, propose, settle } from "../cluster-log/logged-cluster.js";
import { finishCall, stamped } from "./client-attempts.js";

const TIMED = { bucket: "b", key: utf8("ada"), timeoutMs: 2000, level: "QUORUM" } as const;
const DELETE: Op = { kind: "delete" };
const put = (value: string): Op => ({ kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined });
const requestOf = (op: Op): WriteRequest => ({ ...TIMED, op, context: EMPTY_CONTEXT });

function clusterOf(seed: string, limits = {}, shape = {}) {
  const cluster = new SimCluster({ seed, bucket: { type: "register" }, limits, ...shape });
  cluster.startAll();
  // What the store's own start has stamped lies behind.
  cluster.run(5000);
  const write = (at: string, op: Op, attempt?: Attempt) =>
    attempt === undefined ? cluster.write(at, requestOf(op)) : finishCall(cluster, at, requestOf(op), attempt);
  /** An attempt whose call has ended, so that no second round follows it. */
  const leftOver = (at: string, op: Op, attempt: Attempt) => cluster.write(at, stamped(requestOf(op), attempt));
  const read = (at = "n1") => {
    const outcome = cluster.read(at, { ...TIMED, hedge: DEFAULT_HEDGE, readRepair: true });
    assert.ok(outcome.ok);
    return outcome.view.contents.map(({ value }) => Buffer.from(value).toString()).join();
  };
  const nowUs = () => Math.floor(cluster.clock.wallMs() * 1000);
  return { cluster, write, leftOver, read, nowUs };
}

test("a repeated write replaces an older value, and is made once", () => {
  const { cluster, write, read, nowUs } = clusterOf("older");
  write("n1", put("old"));
  cluster.run(1000);
  const begunUs = nowUs();
  for (const [at, repeatedMs] of [
    ["n2", 500],
    ["n3", 1000],
  ] as const) {
    cluster.run(500);
    assert.ok(write(at, put("new"), { begunUs, repeatedMs }).ok);
    assert.equal(read(), "new");
  }
});

test("a repeated write or delete leaves what another client has written since", () => {
  for (const op of [put("first"), DELETE]) {
    const { cluster, write, read, nowUs } = clusterOf("newer");
    write("n1", put("old"));
    cluster.run(1000);
    const begunUs = nowUs();
    assert.ok(write("n1", op, { begunUs, repeatedMs: undefined }).ok);
    cluster.run(500);
    write("n2", put("second"));
    const outcome = write("n3", op, { begunUs, repeatedMs: 500 });
    assert.ok(outcome.ok);
    assert.equal(read(), "second");
    // The client has not read the newer value, so a delete with this context leaves it.
    assert.ok(cluster.write("n1", { ...TIMED, op: DELETE, context: outcome.context }).ok);
    assert.equal(read(), "second");
  }
});

test("a first attempt that comes late does not replace what its client has written since", () => {
  const { cluster, write, leftOver, read, nowUs } = clusterOf("late");
  const begunUs = nowUs();
  cluster.run(600);
  assert.ok(write("n2", put("one"), { begunUs, repeatedMs: 600 }).ok);
  assert.ok(write("n2", put("two"), { begunUs: nowUs(), repeatedMs: undefined }).ok);
  cluster.run(300);
  leftOver("n3", put("one"), { begunUs, repeatedMs: undefined });
  assert.equal(read(), "two");
});

test("with far replicas, the first rounds of a busy key succeed", () => {
  const { cluster, read, nowUs } = clusterOf("busy");
  cluster.network.distanceMs = (from, to) => (from === to ? 0 : 0.15 * TIMED.timeoutMs);
  const succeeded: boolean[] = [];
  for (let index = 0; index < 40; index++) {
    const attempt = { begunUs: nowUs(), repeatedMs: undefined };
    cluster.member(cluster.memberFor(index)).write(stamped(requestOf(put(String(index))), attempt), ({ ok }) => {
      succeeded[index] = ok;
    });
    cluster.run(70);
  }
  cluster.run(TIMED.timeoutMs);
  assert.deepEqual(succeeded, Array(40).fill(true));
  assert.equal(read(), "39");
});

test("a write above a value that its coordinator's own replica holds takes only two round trips", () => {
  const { cluster, read, nowUs } = clusterOf("two trips");
  assert.ok(cluster.write("n1", { ...TIMED, op: put("ahead"), context: EMPTY_CONTEXT, stampUs: nowUs() + 5e6 }).ok);
  cluster.run(100);
  cluster.network.distanceMs = (from, to) => (from === to ? 0 : 0.2 * TIMED.timeoutMs);
  const callStamp = callStampOf(nowUs(), 7n, undefined, EMPTY_CONTEXT);
  const beganMs = cluster.clock.nowMs();
  const first = cluster.write("n2", { ...TIMED, op: put("new"), context: EMPTY_CONTEXT, callStamp });
  assert.ok(!first.ok && first.failure.aboveUs !== undefined);
  const second = callStampOf(nowUs(), 7n, first.failure.aboveUs, EMPTY_CONTEXT);
  const timeoutMs = TIMED.timeoutMs - (cluster.clock.nowMs() - beganMs);
  assert.ok(cluster.write("n2", { ...TIMED, timeoutMs, op: put("new"), context: EMPTY_CONTEXT, callStamp: second }).ok);
  assert.equal(read(), "new");
});

test("a write that a later one has passed returns a context above all that was acknowledged before its call", () => {
  const { cluster, write, nowUs } = clusterOf("busy");
  cluster.network.distanceMs = (from, to) => (from === to ? 0 : 0.15 * TIMED.timeoutMs);
  const aheadUs = nowUs() + 1000 * TIMED.timeoutMs;
  assert.ok(cluster.write("n1", { ...requestOf(put("before")), stampUs: aheadUs }).ok);
  cluster.clock.after(0.05 * TIMED.timeoutMs, () =>
    cluster.member("n3").write({ ...requestOf(put("passing")), stampUs: aheadUs + 10 }, () => {}),
  );
  const outcome = write("n2", put("passed"), { begunUs: nowUs(), repeatedMs: undefined });
  assert.ok(outcome.ok);
  assert.equal(highestTimeUs(outcome.context), aheadUs + 1);
});

test("with far replicas, a first attempt replaces a stamp from a fast clock, also if it comes late", () => {
  const shape = { clock: (index: number) => ({ offsetMs: index === 0 ? 3000 : 0, isNeverIdle: true }) };
  for (const delayMs of [0, 500]) {
    const { cluster, write, read, nowUs } = clusterOf("ahead", {}, shape);
    cluster.network.distanceMs = (from, to) => (from === to ? 0 : 0.125 * TIMED.timeoutMs);
    assert.ok(write("n1", put("ahead")).ok);
    const begunUs = nowUs();
    cluster.run(delayMs);
    assert.ok(write("n2", put("second"), { begunUs, repeatedMs: undefined }).ok);
    assert.equal(read(), "second");
  }
});

test("a write that is repeated so late that a later delete may be forgotten does not bring the key back", () => {
  const { cluster, write, read, nowUs } = clusterOf("forgotten", { writeAgeMsMax: 2000, clockSkewMsMax: 200 });
  const begunUs = nowUs();
  cluster.run(1000);
  assert.ok(write("n2", DELETE).ok);
  cluster.run(5000);
  const outcome = write("n3", put("old"), { begunUs, repeatedMs: 6000 });
  assert.ok(!outcome.ok);
  assert.equal(read(), "");
});

test("a repeated write is not left out when its client has the slow clock of a member that has just left", () => {
  const clock = (index: number) => ({ offsetMs: index === 0 ? 500 : 0 });
  const { cluster, write, read, nowUs } = clusterOf("left", {}, { nodes: 2, replication: 1, hasLog: true, clock });
  propose(cluster, "n1", planOf(cluster, "n1", ["n1"]));
  cluster.runUntil(() => cluster.member("n1").opinionOf("n2").clockOffsetMs === undefined);
  assert.ok(write("n1", put("old")).ok);
  const begunUs = nowUs();
  cluster.run(100);
  const { ok } = write("n1", put("new"), { begunUs, repeatedMs: 100 });
  assert.equal(read(), ok ? "new" : "old");
});

/** More than two clocks differ. */
const AHEAD_MS = 220;

/**
 * An owner writes "old" with a stamp that is ahead of the time, because of its context. `stranger` owns no replica of the
 * key, so it sees that stamp only when the time has passed it. Then "old" looks like a value from after the next call
 * began.
 */
function clusterWithStampAhead(seed: string, shape = {}) {
  const { cluster, write, read, nowUs } = clusterOf(seed, {}, { nodes: 5, replication: 3, ...shape });
  const first = write("n1", put("first"));
  assert.ok(first.ok);
  const owners = first.replicas.map(({ node }) => node);
  const stranger = cluster.ids.find((id) => !owners.includes(id)) as string;
  const context = contextUpTo({ timeUs: nowUs() + 1_700_000, actor: 1n });
  const old = cluster.write(owners[0] as string, { ...requestOf(put("old")), context });
  assert.ok(old.ok);
  const aheadMs = (highestTimeUs(old.context) - nowUs()) / 1000;
  assert.ok(aheadMs > AHEAD_MS, `${aheadMs} ms ahead`);
  cluster.run(aheadMs - AHEAD_MS);
  return { cluster, write, read, nowUs, owners, stranger, begunUs: nowUs() };
}

test("a write whose owners answer late is not acknowledged below an earlier one with a stamp that was ahead", () => {
  const { cluster, write, read, owners, stranger, begunUs } = clusterWithStampAhead("slow owners");
  for (const owner of owners) cluster.network.pause(owner);
  cluster.clock.after(AHEAD_MS + 10, () => {
    for (const owner of owners) cluster.network.resume(owner);
  });
  assert.ok(write(stranger, put("new"), { begunUs, repeatedMs: undefined }).ok);
  assert.equal(read(), "new");
});

test("a repeated write replaces an earlier one whose stamp was ahead, which only the owners have noticed", () => {
  const { cluster, write, read, stranger, begunUs } = clusterWithStampAhead("stranger");
  cluster.run(AHEAD_MS + 10);
  assert.ok(write(stranger, put("new"), { begunUs, repeatedMs: AHEAD_MS + 10 }).ok);
  assert.equal(read(), "new");
});

test("a repeated write replaces an earlier one whose stamp was ahead, when the key has moved during the call", () => {
  const { cluster, write, read, nowUs, owners, stranger, begunUs } = clusterWithStampAhead("moved", {
    replication: 1,
    hasLog: true,
  });
  cluster.run(AHEAD_MS + 10);
  const others = cluster.ids.filter((id) => !owners.includes(id));
  propose(cluster, stranger, planOf(cluster, stranger, others));
  settle(cluster);
  assert.ok(write(stranger, put("new"), { begunUs, repeatedMs: (nowUs() - begunUs) / 1000 }).ok);
  assert.equal(read(stranger), "new");

  // For later calls the move does not matter any more.
  const laterUs = nowUs();
  cluster.run(500);
  assert.ok(write(stranger, put("newest")).ok);
  assert.ok(write(stranger, put("repeated"), { begunUs: laterUs, repeatedMs: 500 }).ok);
  assert.equal(read(stranger), "newest");
});

const JUMP_MS = 2000;

/** The only owner's clock jumps ahead, and it writes "old" before any ping has shown that. */
function clusterAfterJump(seed: string, nodes: number) {
  const parts = clusterOf(seed, {}, { nodes, replication: 1 });
  const first = parts.write("n1", put("first"));
  assert.ok(first.ok);
  const owner = first.replicas[0]?.node as string;
  parts.cluster.nodeClock(owner).jump(JUMP_MS);
  assert.ok(parts.write(owner, put("old")).ok);
  return { ...parts, owner };
}

test("a write is not acknowledged below an earlier one just after the clock of the only owner has jumped ahead", () => {
  for (const nodes of [1, 3]) {
    const { write, read, nowUs, owner } = clusterAfterJump("jump", nodes);
    assert.ok(write(owner, put("new"), { begunUs: nowUs(), repeatedMs: undefined }).ok);
    assert.equal(read(), "new");
  }
});

test("a repeated write replaces an earlier one from a clock that was ahead and has been set right", () => {
  const { cluster, write, read, nowUs, owner } = clusterAfterJump("there and back", 3);
  cluster.run(200);
  cluster.nodeClock(owner).jump(-JUMP_MS);
  const begunUs = nowUs();
  cluster.run(JUMP_MS);
  assert.ok(write(owner, put("new"), { begunUs, repeatedMs: JUMP_MS }).ok);
  assert.equal(read(), "new");

  // For later calls the jump does not matter any more.
  cluster.run(JUMP_MS);
  const laterUs = nowUs();
  cluster.run(500);
  assert.ok(write(owner, put("newest")).ok);
  assert.ok(write(owner, put("repeated"), { begunUs: laterUs, repeatedMs: 500 }).ok);
  assert.equal(read(), "newest");
});

/** By how much a client's copy of the cluster's clock is wrong, after the clock that it was taken from was set right. */
const STALE_MS = [300, 600, 2000, 60_000];

test("no attempt is acknowledged and left out because the clock of its client is behind", () => {
  const { cluster, write, read, nowUs } = clusterOf("client behind");
  for (const behindMs of STALE_MS) {
    for (const repeatedMs of [undefined, 0, 500]) {
      for (const op of [put("new"), DELETE]) {
        assert.ok(write("n1", put("old")).ok);
        const begunUs = nowUs();
        cluster.run(repeatedMs ?? 0);
        const outcome = write("n2", op, { begunUs: begunUs - behindMs * 1000, repeatedMs });
        if (!outcome.ok) {
          // The caller of a retry is in doubt anyway.
          assert.ok(repeatedMs !== undefined || !outcome.failure.mayHaveApplied);
          assert.equal(read(), "old");
          assert.ok(write("n2", op, { begunUs, repeatedMs }).ok);
        }
        assert.equal(read(), op === DELETE ? "" : "new", `${behindMs} ms behind, repeated after ${repeatedMs} ms`);
      }
    }
  }
});

test("a repeated write leaves a newer value although the clock of its client is ahead", () => {
  const { cluster, write, read, nowUs } = clusterOf("client ahead");
  // A time that is further ahead is refused: see call-stamps.test.ts.
  for (const aheadMs of STALE_MS.filter((ms) => ms < DEFAULT_LIMITS.clockSkewMsMax)) {
    const begunUs = nowUs() + aheadMs * 1000;
    assert.ok(write("n1", put("first"), { begunUs, repeatedMs: undefined }).ok);
    assert.equal(read(), "first");
    cluster.run(500);
    assert.ok(write("n2", put("second")).ok);
    assert.ok(write("n3", put("first"), { begunUs, repeatedMs: 500 }).ok);
    assert.equal(read(), "second", `${aheadMs} ms ahead`);
  }
});

test("a second attempt that is a little late does not replace what its client wrote after the answer to the first", () => {
  const { cluster, write, leftOver, read, nowUs } = clusterOf("overtaken");
  const begunUs = nowUs();
  cluster.run(500);
  assert.ok(write("n1", put("one"), { begunUs, repeatedMs: undefined }).ok);
  assert.ok(write("n1", put("two"), { begunUs: nowUs(), repeatedMs: undefined }).ok);
  cluster.run(330);
  leftOver("n3", put("one"), { begunUs, repeatedMs: 500 });
  assert.equal(read(), "two");
});

test("a second attempt that is a little late does not replace what another client wrote before it was sent", () => {
  const { cluster, write, leftOver, read, nowUs } = clusterOf("between");
  const begunUs = nowUs();
  assert.ok(write("n1", put("one"), { begunUs, repeatedMs: undefined }).ok);
  cluster.run(400);
  assert.ok(write("n2", put("two")).ok);
  cluster.run(430);
  leftOver("n3", put("one"), { begunUs, repeatedMs: 500 });
  assert.equal(read(), "two");
});

/** A client sends its write to a second node after this time, and still waits for the first. */
const REPEATED_MS = 700;

const withClockAhead = (ahead: number, offsetMs: number) => ({
  clock: (index: number) => ({ offsetMs: index === ahead ? offsetMs : 0 }),
});

test("a second attempt that the first has overtaken leaves a later write, while a peer's clock is doubted", () => {
  // The later write comes before the second attempt reaches the replicas, before it asks what they held, or after both.
  for (const pauseMs of [0, 25, 50, 100, 150, 200, 400]) {
    for (const op of [put("one"), DELETE]) {
      const { cluster, write, read, nowUs } = clusterOf("overtaken in doubt", {}, withClockAhead(1, 150));
      const begunUs = nowUs();
      cluster.run(REPEATED_MS);
      cluster.network.slow("n3", 100);
      const attempt = { begunUs, repeatedMs: REPEATED_MS };
      cluster.member("n3").write(stamped(requestOf(op), attempt), () => {});
      assert.ok(write("n1", op, { begunUs, repeatedMs: undefined }).ok);
      cluster.run(pauseMs);
      assert.ok(write("n1", put("two"), { begunUs: nowUs(), repeatedMs: undefined }).ok);
      cluster.run(TIMED.timeoutMs);
      assert.equal(read(), "two", `${op.kind}, and the next write after ${pauseMs} ms`);
    }
  }
});

test("a second attempt that the first has overtaken leaves a later write, although its client's clock is ahead", () => {
  const { cluster, write, read, nowUs } = clusterOf("overtaken and ahead", {}, withClockAhead(1, 150));
  const begunUs = nowUs() + 300_000;
  cluster.run(REPEATED_MS);
  cluster.network.slow("n3", 100);
  const attempt = { begunUs, repeatedMs: REPEATED_MS };
  cluster.member("n3").write(stamped(requestOf(put("one")), attempt), () => {});
  assert.ok(write("n1", put("one"), { begunUs, repeatedMs: undefined }).ok);
  assert.ok(write("n1", put("two")).ok);
  cluster.run(TIMED.timeoutMs);
  assert.equal(read(), "two");
});

test("a repeated write succeeds and leaves a newer value from a clock that is a little ahead", () => {
  const { cluster, write, read, nowUs } = clusterOf("a little ahead", {}, withClockAhead(0, 50));
  const begunUs = nowUs();
  cluster.run(REPEATED_MS);
  assert.ok(write("n1", put("two")).ok);
  assert.ok(write("n3", put("one"), { begunUs, repeatedMs: REPEATED_MS }).ok);
  assert.equal(read(), "two");
});

test("while clocks are doubted, a second attempt succeeds after the first was applied and its node has hung", () => {
  const { cluster, write, read, nowUs } = clusterOf("hung", {}, withClockAhead(1, 150));
  const begunUs = nowUs();
  assert.ok(write("n1", put("one"), { begunUs, repeatedMs: undefined }).ok);
  cluster.network.pause("n1");
  cluster.run(REPEATED_MS);
  assert.ok(write("n3", put("one"), { begunUs, repeatedMs: REPEATED_MS }).ok);
  assert.equal(read("n3"), "one");
});

test("a second attempt succeeds beside a clock that is ahead, while others keep writing its key", () => {
  for (const gapMs of [2, 30, 100, 300]) {
    for (const op of [put("mine"), DELETE]) {
      const { cluster, write, read, nowUs } = clusterOf("busy and ahead", {}, withClockAhead(1, 300));
      let isOver = false;
      const rival = () => {
        cluster.member("n2").write({ ...TIMED, op: put("rival"), context: EMPTY_CONTEXT }, () => {});
        if (!isOver) cluster.clock.after(gapMs, rival);
      };
      rival();
      const begunUs = nowUs();
      cluster.network.pause("n1");
      cluster.run(REPEATED_MS);
      assert.ok(
        write("n3", op, { begunUs, repeatedMs: REPEATED_MS }).ok,
        `${op.kind}, beside writes every ${gapMs} ms`,
      );
      isOver = true;
      cluster.run(gapMs + 100);
      assert.equal(read("n3"), "rival");
    }
  }
});

test("a second attempt is not left out for a value from a clock that is ahead, unless that changes", () => {
  const { cluster, write, read, nowUs } = clusterOf("quiet and ahead", {}, withClockAhead(1, 1000));
  assert.ok(write("n2", put("old")).ok);
  const begunUs = nowUs();
  cluster.run(REPEATED_MS);
  const outcome = write("n3", put("new"), { begunUs, repeatedMs: REPEATED_MS });
  assert.equal(read(), outcome.ok ? "new" : "old");
});

test("a write of a popular key that is repeated at once, as after a broken connection, is not refused", () => {
  const { cluster, write, nowUs } = clusterOf("popular");
  const begunUs = nowUs();
  cluster.run(30);
  assert.ok(write("n1", put("another")).ok);
  assert.ok(write("n3", put("one"), { begunUs, repeatedMs: 20 }).ok);
});
