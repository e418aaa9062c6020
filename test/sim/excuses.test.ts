/** A check is excused only by a fault that has happened, to that key or node, and at that time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../src/core/config/cluster.js";
import type { Level } from "../../src/core/config/limits.js";
import { contextUpTo, EMPTY_CONTEXT } from "../../src/core/crdt/causal-context.js";
import type { NodeId } from "../../src/core/ports.js";
import { addressOf } from "../../src/sim/cells.js";
import { CHECKS, Checks } from "../../src/sim/checkers/checks.js";
import { ClearChecker } from "../../src/sim/checkers/clears.js";
import { mayExpire } from "../../src/sim/checkers/feed-expiry.js";
import { Ownership } from "../../src/sim/checkers/ownership.js";
import { Checker } from "../../src/sim/checkers/registers.js";
import { ClientClock } from "../../src/sim/client-clock.js";
import { Faults } from "../../src/sim/faults.js";
import { SimRandom } from "../../src/sim/random.js";
import type { Fault } from "../../src/sim/script/script.js";
import { SimCluster } from "../../src/sim/sim-cluster.js";
import { utf8 } from "../../src/util/bytes.js";

const MINUTE_MS = 60_000;

/**
 * Three owners and a fourth node, with a checker to which the tests show wrong responses. A write is always under way.
 */
class Run {
  readonly cluster = new SimCluster({ seed: "excuses", nodes: 4, partitions: 1, limits: { scrubIntervalMs: 1000 } });
  readonly faults = new Faults(
    this.cluster,
    1,
    () => false,
    () => {},
  );
  readonly checker = new Checker(new Ownership(3, this.faults.losses), undefined, this.faults.clocks);
  readonly owner = this.cluster.ids.findIndex((id) => this.cluster.layout.owners[0]?.[0]?.includes(id));
  readonly stranger = this.cluster.ids.findIndex((id) => !this.cluster.layout.owners[0]?.[0]?.includes(id));

  constructor() {
    this.cluster.startAll();
  }

  get nowUs(): number {
    return this.cluster.clock.wallMs() * 1000;
  }

  inject(fault: Fault): void {
    assert.ok(this.faults.inject(fault, ""));
  }

  pass(forMs: number): void {
    this.cluster.run(forMs);
    this.faults.losses.look();
  }

  wipe(node: number): void {
    this.inject({ kind: "wipe", node });
    this.inject({ kind: "start", node });
    this.pass(10_000);
  }

  put(key: number, level: Level, value = "value"): void {
    const opStart = this.checker.begin(key, "put", level);
    this.checker.onAttempt(key, value, undefined);
    const op = { kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined } as const;
    const outcome = this.cluster.write("n1", {
      ...addressOf(key),
      op,
      context: EMPTY_CONTEXT,
      level,
      timeoutMs: 1000,
    });
    assert.ok(outcome.ok);
    this.checker.onWritten(opStart, value, outcome.context, EMPTY_CONTEXT);
    this.pass(100);
  }

  /** Whether the checker accepts a range without this key. */
  mayMiss(key: number, level: Level): boolean {
    this.checker.onAbsent(this.checker.begin(key, "range", level));
    return this.checker.violations.splice(0).length === 0;
  }
}

test("a check that was only excused was never made", () => {
  const checks = new Checks();
  checks.add({ minority: { made: 0, excused: 3 }, majority: { made: 1, excused: 3 } });
  assert.deepEqual(
    checks.neverMade,
    Object.values(CHECKS).filter((promise) => promise !== CHECKS.majority),
  );
});

test("a lost disk excuses only earlier writes to a minority, of keys that it had", () => {
  const run = new Run();
  run.put(1, "ONE");
  run.put(2, "QUORUM");
  run.wipe(run.stranger);
  assert.ok(!run.mayMiss(1, "ALL"));
  run.wipe(run.owner);
  assert.ok(run.mayMiss(1, "ALL"));
  assert.ok(!run.mayMiss(2, "QUORUM"));
  assert.deepEqual(run.checker.checks.counts.minority, { made: 1, excused: 1 });
  run.put(1, "ONE");
  assert.ok(!run.mayMiss(1, "ALL"));
});

test("a quorum may miss a write during which a disk was lost and rebuilt, until that disk has it", () => {
  const run = new Run();
  const { cluster, faults } = run;
  const [lost, coordinator] = [cluster.ids[run.owner], cluster.ids[run.stranger]] as [NodeId, NodeId];
  const [slow, unreached] = cluster.ids.filter((id) => id !== lost && id !== coordinator) as [NodeId, NodeId];
  const request = { ...addressOf(1), level: "QUORUM", timeoutMs: 2000 } as const;
  const isMissed = () => {
    const outcome = cluster.read(lost, { ...request, hedge: DEFAULT_HEDGE, readRepair: true });
    assert.ok(outcome.ok);
    return outcome.view.contents.length === 0;
  };
  cluster.network.cut(coordinator, unreached);
  cluster.network.distanceMs = (from, to) => (from === coordinator && to === slow ? 1500 : 0);
  cluster.clock.after(20, () => {
    run.inject({ kind: "wipe", node: run.owner });
    run.inject({ kind: "start", node: run.owner });
  });
  const begunMs = cluster.clock.wallMs();
  const op = { kind: "put", contentType: "", value: utf8("value"), expiresAtMs: undefined } as const;
  assert.ok(cluster.write(coordinator, { ...request, op, context: EMPTY_CONTEXT }).ok);
  faults.losses.onAcknowledged(1, begunMs);
  cluster.network.cut(lost, slow);
  assert.deepEqual([isMissed(), faults.losses.hasBlindReplica(1, faults.losses.era)], [true, true]);
  cluster.network.heal();
  run.pass(20_000);
  assert.deepEqual([isMissed(), faults.losses.hasBlindReplica(1, faults.losses.era)], [false, false]);
});

test("a damaged key excuses a quorum only for that key, until it is repaired", () => {
  const run = new Run();
  run.put(1, "QUORUM");
  run.inject({ kind: "flip-key", node: run.owner, pick: 40 });
  assert.ok(run.mayMiss(1, "QUORUM"));
  assert.ok(!run.mayMiss(1, "ALL"));
  run.put(2, "QUORUM");
  assert.ok(!run.mayMiss(2, "QUORUM"));
  run.pass(20_000);
  assert.ok(!run.mayMiss(1, "QUORUM"));
});

test("a delete with an unknown outcome does not excuse the loss of a much later write", () => {
  const run = new Run();
  run.put(1, "QUORUM");
  run.checker.onVanish(1, run.cluster.clock.wallMs());
  assert.ok(run.mayMiss(1, "QUORUM"));
  run.pass(5000);
  run.put(1, "QUORUM");
  assert.ok(!run.mayMiss(1, "QUORUM"));
});

test("no wrong clock excuses a put that comes back above the end of its call", () => {
  const run = new Run();
  run.inject({ kind: "jump", node: 1, byMs: -1000 });
  run.put(1, "QUORUM");
  const contents = [{ contentType: "", value: utf8("value") }];
  const context = contextUpTo({ timeUs: run.nowUs + 1_000_000, actor: 1n });
  run.checker.onRead(run.checker.begin(1, "read", "QUORUM"), { contents, context }, true);
  assert.match(run.checker.violations.join(), /came back above the end of its call/);
});

test("a put may be lost to an earlier clear only at the node whose clock was set back", () => {
  const run = new Run();
  const { cluster, checker, faults, nowUs } = run;
  const clears = new ClearChecker(cluster, checker, faults.clocks, faults.losses);
  clears.begin(
    [1],
    "clear",
    "n1",
    "ONE",
  )({ ok: true, context: contextUpTo({ timeUs: nowUs, actor: 1n }), replicas: [] });
  run.pass(100);
  run.inject({ kind: "jump", node: 1, byMs: -1000 });
  for (const node of ["n2", "n3"]) {
    const stamp = { timeUs: nowUs - 1, actor: BigInt(`0x${cluster.member(node).describe().incarnation}`) };
    clears.onPut(checker.begin(1, node, "ONE"), node, stamp);
  }
  assert.deepEqual(checker.violations, ["n3: acknowledged below a clear that had ended before it began"]);
});

test("a journal may lack entries only at a node whose disk has failed since the cursor's watermark", () => {
  const run = new Run();
  const { clocks, losses } = run.faults;
  const mayLack = (node: NodeId) => {
    const mark = { timeUs: run.nowUs, horizonUs: 0 };
    const cursor = { feed: 1, layout: 1, mark, isChanged: false, goal: undefined, places: [], survivors: undefined };
    return mayExpire({ cluster: run.cluster, clocks, losses }, cursor, `because ${node} no longer has all entries`, 0);
  };
  run.wipe(0);
  run.inject({ kind: "reads", node: 1, failRate: 0.1 });
  assert.deepEqual(["n1", "n2"].map(mayLack), [false, true]);
  run.inject({ kind: "reads", node: 1, failRate: 0 });
  run.pass(1);
  run.pass(MINUTE_MS);
  assert.ok(!mayLack("n2"));
});

test("a cursor may expire for a rebuild since its watermark, also if a clock that was ahead has given that", () => {
  const run = new Run();
  const { clocks, losses } = run.faults;
  const earlierMs = clocks.nowMs();
  run.pass(MINUTE_MS / 2);
  clocks.jump("n1", 2 * MINUTE_MS);
  const mark = { timeUs: run.cluster.nodeClock("n1").wallMs() * 1000, horizonUs: 0 };
  clocks.jump("n1", -2 * MINUTE_MS);
  run.pass(MINUTE_MS / 2);

  const cursor = { feed: 1, layout: 1, mark, isChanged: false, goal: undefined, places: [], survivors: undefined };
  const mayEnd = (rebuiltMs: number) => mayExpire({ cluster: run.cluster, clocks, losses }, cursor, "", rebuiltMs);
  assert.deepEqual([earlierMs, clocks.nowMs()].map(mayEnd), [false, true]);
});

test("a running clear may cover a put whose stamp follows a client's copy of a clock that was ahead", () => {
  const run = new Run();
  const { cluster, checker, faults } = run;
  const clock = new ClientClock(cluster, new SimRandom(1), faults.clocks);
  faults.clocks.jump("n1", 8000);
  clock.copyFrom("n1");
  faults.clocks.jump("n1", -8000);
  run.pass(10_000);

  checker.onAttempt(1, "value", undefined);
  checker.onWritten(checker.begin(1, "put", "QUORUM"), "value", contextUpTo(clock.nextStamp("n1")), EMPTY_CONTEXT);
  assert.ok(!run.mayMiss(1, "QUORUM"));
  new ClearChecker(cluster, checker, faults.clocks, faults.losses).begin([1], "clear", "n1", "QUORUM");
  assert.ok(run.mayMiss(1, "QUORUM"));
});
