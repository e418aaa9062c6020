/**
 * The hold of backups in whole simulated clusters. A transaction writes two keys that have no owner in common, their owners'
 * disks are copied seconds apart, and the restored cluster must have both writes or none.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ARCHIVE_STEP_MS, nextCutMs } from "../../../../src/core/config/archive.js";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import type { Delete, Put } from "../../../../src/core/crdt/operation.js";
import type { HoldOutcome } from "../../../../src/core/node/cluster-hold.js";
import { partitionOf, replicasIn } from "../../../../src/core/ring/layout.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../../src/util/bytes.js";
import { tokenOf } from "../../../../src/util/hash.js";

const HOLD_MS = 20_000;
/** Longer than a hold waits for running attempts. */
const SLOW_MS = 1200;
const COMMON = { bucket: "accounts", timeoutMs: 30_000, level: "QUORUM" } as const;
const READ = { ...COMMON, hedge: DEFAULT_HEDGE, readRepair: true } as const;

const putOf = (value: string): Put => ({ kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined });

interface Placed {
  readonly key: Uint8Array;
  readonly owners: readonly string[];
}

class Scene {
  readonly cluster: SimCluster;
  /** The key that has the outcome, and the one that is locked. */
  readonly first: Placed;
  readonly other: Placed;
  /** Two nodes that own neither key. The backup talks to the second. */
  readonly coordinator: string;
  readonly bystander: string;
  commits = 0;

  constructor(options: Partial<SimClusterOptions> = {}) {
    const limits = { clockSkewMsMax: 2000, backupHoldMsMax: HOLD_MS, peerSilenceMsMax: 4000 };
    const cluster = new SimCluster({
      seed: "hold",
      nodes: 4,
      replication: 1,
      bucket: { isAgreed: true },
      limits,
      ...options,
    });
    cluster.startAll(3000);
    const placed = Array.from({ length: 100 }, (_, index) => utf8(`key-${index}`))
      .sort((a, b) => Number(tokenOf(a) - tokenOf(b)))
      .map((key) => ({
        key,
        owners: replicasIn(cluster.layout, 0, partitionOf(cluster.layout.partitions, tokenOf(key))),
      }));
    this.cluster = cluster;
    this.first = placed[0] as Placed;
    this.other = placed.find(({ owners }) => owners.every((node) => !this.first.owners.includes(node))) as Placed;
    const rest = cluster.ids.filter((node) => ![...this.first.owners, ...this.other.owners].includes(node));
    [this.coordinator, this.bystander] = rest as [string, string];
    this.putBoth("old");
  }

  putBoth(value: string): void {
    for (const { key } of [this.first, this.other])
      assert.ok(this.cluster.write(this.bystander, { ...COMMON, key, op: putOf(value), context: EMPTY_CONTEXT }).ok);
  }

  transact(at: string = this.coordinator, timeoutMs: number = COMMON.timeoutMs): void {
    const writes = [this.first, this.other].map(({ key }) => ({ bucket: COMMON.bucket, key, op: putOf("new") }));
    this.cluster.member(at).transact({ writes, checks: [], timeoutMs }, ({ ok }) => {
      if (ok) this.commits++;
    });
  }

  take(name = "a", isForAll = false): HoldOutcome {
    return this.outcomeOf((done) => this.cluster.member(this.bystander).hold.take(name, isForAll, done));
  }

  release(name = "a", opened: readonly string[] = []): HoldOutcome {
    return this.outcomeOf((done) => this.cluster.member(this.bystander).hold.release(name, opened, done));
  }

  delayMessagesTo({ owners }: Placed): void {
    this.cluster.network.distanceMs = (from, to) => (from === this.coordinator && owners.includes(to) ? SLOW_MS : 0);
  }

  /** Copies the disks of one key's owners, and later all others. Returns the two values after a restore. */
  restored({ owners }: Placed, between: () => void = () => {}, apartMs = 3000): string[] {
    const { cluster } = this;
    for (const node of owners) cluster.disk(node).copy();
    cluster.network.distanceMs = () => 0;
    between();
    cluster.run(apartMs);
    for (const node of cluster.ids) if (!owners.includes(node)) cluster.disk(node).copy();
    for (const node of cluster.ids) {
      cluster.crash(node);
      cluster.disk(node).restore("files");
    }
    cluster.network.heal();
    cluster.startAll();
    cluster.runUntil(() => cluster.ids.every((node) => !cluster.member(node).describe().missesPromises));
    return [this.first, this.other].map(({ key }) => {
      const outcome = cluster.read(this.bystander, { ...READ, key });
      return outcome.ok ? Buffer.from(outcome.view.contents[0]?.value ?? []).toString() : outcome.failure.detail;
    });
  }

  private outcomeOf(ask: (done: (outcome: HoldOutcome) => void) => void): HoldOutcome {
    const outcomes: HoldOutcome[] = [];
    ask((outcome) => outcomes.push(outcome));
    this.cluster.runUntil(() => outcomes.length > 0);
    return outcomes[0] as HoldOutcome;
  }
}

const idOf = ({ progress }: HoldOutcome) => String(progress.map((each) => each.progress).sort());

test("a transaction between two snapshots is restored by half without the hold, and not at all with it", () => {
  const free = new Scene();
  assert.deepEqual(
    free.restored(free.first, () => free.transact()),
    ["old", "new"],
  );
  const held = new Scene();
  held.take();
  assert.deepEqual(
    held.restored(held.first, () => held.transact()),
    ["old", "old"],
  );
});

test("a lock that arrives during the hold is followed by no decision", () => {
  const scene = new Scene();
  scene.delayMessagesTo(scene.other);
  scene.transact();
  scene.take();
  assert.deepEqual(scene.restored(scene.other), ["old", "old"]);
});

test("a check of a value that was written between two snapshots is followed by no decision", () => {
  const scene = new Scene();
  const { cluster, first, other } = scene;
  const change = (op: Put | Delete) =>
    cluster.write(scene.bystander, { ...COMMON, key: other.key, op, context: EMPTY_CONTEXT, takesLatest: true });
  change({ kind: "delete" });
  scene.delayMessagesTo(other);
  const writes = [{ bucket: COMMON.bucket, key: first.key, op: putOf("new") }];
  const checks = [{ bucket: COMMON.bucket, key: other.key, condition: { kind: "present" } } as const];
  cluster.member(scene.coordinator).transact({ writes, checks, timeoutMs: COMMON.timeoutMs }, () => {});
  scene.take();
  assert.deepEqual(
    scene.restored(other, () => change(putOf("new"))),
    ["old", ""],
  );
});

test("a decision that arrives during the hold resolves no lock", () => {
  const scene = new Scene();
  scene.delayMessagesTo(scene.first);
  scene.transact();
  scene.take();
  assert.deepEqual([scene.restored(scene.first), scene.commits], [["old", "old"], 1]);
});

test("a lock that is resolved during the hold keeps its record", () => {
  const scene = new Scene();
  scene.delayMessagesTo(scene.other);
  scene.transact();
  scene.cluster.runUntil(() => scene.commits > 0);
  scene.take();
  assert.deepEqual(scene.restored(scene.other), ["new", "new"]);
});

test("a decision of a minority that is barred during the hold keeps its locks, and is restored whole", () => {
  const scene = new Scene({ nodes: 8, replication: 3 });
  const { cluster, first, other, coordinator, bystander } = scene;
  const [proposer, ...majority] = first.owners as [string, ...string[]];
  cluster.network.partition([[proposer], majority]);
  scene.transact();
  cluster.run(100);
  cluster.crash(coordinator);
  cluster.start(coordinator);
  assert.deepEqual(scene.take().failures, []);
  const meetLock = () => {
    cluster.network.partition([[proposer], cluster.ids.filter((node) => node !== proposer)]);
    cluster.run(7000);
    cluster.member(bystander).read({ ...READ, key: other.key }, () => {});
  };
  assert.deepEqual(scene.restored(first, meetLock), ["new", "new"]);
});

test("running transactions end before the hold, new ones wait for its release, and single writes go on", () => {
  const scene = new Scene();
  scene.transact();
  const before = scene.take();
  scene.transact();
  scene.transact(scene.coordinator, 100);
  scene.cluster.run(3000);
  scene.putBoth("single");
  assert.deepEqual([scene.commits, before.failures, idOf(scene.release())], [1, [], idOf(before)]);
  scene.cluster.run(1000);
  assert.equal(scene.commits, 2);
});

test("a hold ends by itself, and its release shows that, as it shows a restart and a member that cannot hold", () => {
  const scene = new Scene();
  const { cluster, coordinator } = scene;
  const beforeRestart = idOf(scene.take());
  cluster.crash(coordinator);
  cluster.startAll();
  assert.notEqual(idOf(scene.release()), beforeRestart);
  const before = idOf(scene.take());
  scene.transact();
  cluster.run(HOLD_MS + 1000);
  assert.equal(scene.commits, 1);
  assert.notEqual(idOf(scene.release()), before);
  cluster.network.unconnected.add(coordinator);
  assert.match(String(scene.take().failures), /^n\d is not connected$/);
});

test("a hold lasts for all its holders, and for the hosts that have not come yet", () => {
  const scene = new Scene();
  const before = idOf(scene.take("a", true));
  scene.transact();
  assert.deepEqual(scene.release("a", ["n1", "n2"]).awaited, ["n3", "n4"]);
  scene.cluster.run(1000);
  scene.take("b", true);
  scene.take("c");
  assert.equal(scene.release("b", ["n3", "n4"]).held, true);
  const last = scene.release("c");
  assert.deepEqual([idOf(last), last.held, last.awaited], [before, false, []]);
});

test("no hold begins while a member is down, or has just lost its connection", () => {
  const scene = new Scene({ nodes: 8, replication: 3 });
  const { cluster } = scene;
  const down = scene.first.owners.at(-1) as string;
  const expectNoHold = () => {
    const { failures, held } = scene.take("a", true);
    assert.deepEqual([failures.length, failures[0]?.startsWith(down), held], [1, true, false]);
    const { commits } = scene;
    scene.transact(scene.bystander);
    cluster.run(3000);
    assert.equal(scene.commits, commits + 1);
  };
  cluster.crash(down);
  cluster.network.unconnected.add(down);
  expectNoHold();
  cluster.network.unconnected.clear();
  cluster.run(HOLD_MS);
  expectNoHold();
});

test("a hold waits for the other hosts while all members are up, and ends when one goes down", () => {
  const scene = new Scene();
  const { cluster, coordinator, bystander } = scene;
  scene.take("a", true);
  scene.release("a", [bystander]);
  scene.transact(bystander);
  cluster.run(HOLD_MS / 4);
  assert.equal(scene.commits, 0);
  cluster.crash(coordinator);
  cluster.run(HOLD_MS / 4);
  const { held, awaited } = scene.release();
  assert.deepEqual([scene.commits, held, awaited.includes(coordinator)], [1, false, true]);
});

test("a node that is no member does not get round the hold", () => {
  const scene = new Scene({ nodes: 5, spares: 1 });
  scene.take();
  assert.deepEqual(
    scene.restored(scene.first, () => scene.transact("n5")),
    ["old", "old"],
  );
});

const ARCHIVE = { folder: "", keepMs: 0, hasOwnBackups: false };

/** A transaction begins `beginMs` after the cut of the `early` key's replica, whose clock is 20 ms ahead of the others. */
function restoredAtCut(hasArchive: boolean, early: "first" | "other", beginMs: number): string {
  const skewMs = 20;
  const scene = new Scene(hasArchive ? { archive: ARCHIVE } : {});
  const { cluster } = scene;
  const wallMs = cluster.clock.wallMs();
  const untilCutMs = nextCutMs(wallMs) - skewMs - wallMs;
  for (const node of scene[early].owners) cluster.nodeClock(node).jump(skewMs);
  cluster.clock.after(untilCutMs + beginMs, () => scene.transact());
  cluster.run(untilCutMs);
  return String(scene.restored(scene[early], () => {}, skewMs));
}

test("a transaction is whole at a cut of the archive, although the clocks differ", () => {
  assert.equal(restoredAtCut(false, "first", 0), "old,new");
  const outcomes = (["first", "other"] as const).flatMap((early) =>
    [-20, -12, -8, -4, 0, 4].map((beginMs) => restoredAtCut(true, early, beginMs)),
  );
  assert.deepEqual(new Set(outcomes), new Set(["old,old", "new,new"]));
});

test("the cuts of the archive cost transactions less than a twentieth of their rate", (context) => {
  const [off, on] = [{}, { archive: ARCHIVE }].map((options) => {
    const scene = new Scene({ ...options, commitMs: 5 });
    const { clock } = scene.cluster;
    const latenciesMs: number[] = [];
    for (const endMs = clock.nowMs() + ARCHIVE_STEP_MS; clock.nowMs() < endMs;) {
      const beganMs = clock.nowMs();
      scene.transact();
      scene.cluster.runUntil(() => scene.commits > latenciesMs.length);
      latenciesMs.push(clock.nowMs() - beganMs);
    }
    latenciesMs.sort((a, b) => b - a);
    return {
      commits: scene.commits,
      p99Ms: latenciesMs[Math.floor(scene.commits / 100)] ?? 0,
      maxMs: latenciesMs[0] ?? 0,
    };
  });
  context.diagnostic(JSON.stringify({ off, on }));
  assert.ok(off !== undefined && on !== undefined);
  assert.ok(on.commits > 0.95 * off.commits && on.p99Ms < 1.1 * off.p99Ms && on.maxMs <= off.maxMs + 50);
});
