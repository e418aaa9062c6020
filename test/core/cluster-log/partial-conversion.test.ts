/** A conversion that does without a member: what only that member has never counts, whenever and however it returns. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { datacentersNeeding } from "../../../src/core/cluster-log/conversion.js";
import { hasNote } from "../../../src/core/replica/store-notes.js";
import { textIn } from "../../../src/sim/agreed/load.js";
import { areEqual } from "../../../src/sim/invariants.js";
import { ConvertingCluster, DELETE, keyOf, USERS, writeOf } from "./converting-cluster.js";
import { propose } from "./logged-cluster.js";

const ABSENT = "n6";
const KEYS = ["same", "changed", "deleted", "new", "missed"];
const AT_SWITCH = ["1", "1", "1", "", "2"];
const LOCAL = { level: "LOCAL_QUORUM" } as const;

const isOfAbsent = (from: string, to: string) => from === ABSENT || to === ABSENT;
const valuesAt = (cluster: ConvertingCluster, id: string) => KEYS.map((key) => cluster.get(key, id));
const shelvedAt = (cluster: ConvertingCluster, id: string) => cluster.member(id).shelf.counts().get(USERS) ?? 0;
const stageOf = (cluster: ConvertingCluster) =>
  cluster.depsOf(ABSENT).background.missedConversions.unfinished.get(USERS)?.stage;

/** Two datacenters of three nodes. The last node is cut off, has three writes of its own, and has missed one. */
function withLoneWrites(): ConvertingCluster {
  const cluster = new ConvertingCluster({
    nodes: 6,
    partitions: 4,
    place: (index) => ({ datacenter: index < 3 ? "eu" : "us", rack: `r${index}` }),
    replication: { eu: 3, us: 3 },
    buckets: { [USERS]: {}, other: {} },
  });
  for (const key of KEYS) if (key !== "new") cluster.put(key, "1", { level: "ALL" });
  cluster.loses = isOfAbsent;
  cluster.put("changed", "lone", { level: "ONE" }, ABSENT);
  cluster.put("new", "lone", { level: "ONE" }, ABSENT);
  cluster.put("deleted", "", { level: "ONE", ...DELETE }, ABSENT);
  cluster.put("missed", "2", LOCAL, "n4");
  return cluster;
}

/** The member dies before it has kept hints of its own writes. The others keep some for it. */
function withDeadMember(): ConvertingCluster {
  const cluster = withLoneWrites();
  cluster.crash(ABSENT);
  cluster.loses = () => false;
  cluster.run(6000);
  return cluster;
}

function converted(cluster: ConvertingCluster): ConvertingCluster {
  cluster.begin([ABSENT]);
  cluster.runUntil(() => cluster.ids.every((id) => id === ABSENT || cluster.phaseAt(id) === "agreed"));
  assert.deepEqual(valuesAt(cluster, "n1"), AT_SWITCH);
  return cluster;
}

/** Reads all keys while the member comes back, and then with a majority that needs it. */
function assertReturnsUnseen(cluster: ConvertingCluster): void {
  for (let round = 0; round < 10; round++) {
    assert.deepEqual(valuesAt(cluster, "n5"), AT_SWITCH);
    cluster.run(10 * 2 ** round);
  }
  cluster.runUntil(() => cluster.phaseAt(ABSENT) === "agreed" && stageOf(cluster) === undefined && areEqual(cluster));
  cluster.runUntil(() => !cluster.member(ABSENT).describe().missesPromises);
  for (const id of ["n1", "n4"]) cluster.crash(id);
  cluster.run(5000);
  assert.deepEqual(valuesAt(cluster, ABSENT), AT_SWITCH);
}

test("a bucket is converted beside a dead member, whose own writes go to its shelf, and nothing else does", () => {
  const cluster = converted(withDeadMember());
  assert.ok(cluster.depsOf("n4").local.hints.hasBucket(USERS));
  assert.ok(hasNote(cluster.storage("n1"), "version-13"));
  cluster.start(ABSENT);
  cluster.runUntil(() => cluster.depsOf("n4").local.hints.hasBucket(USERS) === false);
  cluster.run(3000);
  assert.deepEqual(
    cluster.ids.map((id) => shelvedAt(cluster, id)),
    [0, 0, 0, 0, 0, 2],
  );
  assertReturnsUnseen(cluster);
  cluster.put("new", "first", { condition: { kind: "absent" } }, ABSENT);

  cluster.crash(ABSENT);
  cluster.start(ABSENT);
  assert.equal(stageOf(cluster), undefined);
});

test("a member that was cut off takes writes at ONE until it hears of the switch, and they do not count", () => {
  const cluster = withLoneWrites();
  cluster.run(8000);
  converted(cluster).put("same", "lone", { level: "ONE" }, ABSENT);
  cluster.loses = () => false;
  assertReturnsUnseen(cluster);
  assert.equal(shelvedAt(cluster, ABSENT), 3);
});

for (const phase of ["prepare", "drain", "settle"]) {
  test(`a member that returns in the phase ${phase} is kept apart`, () => {
    const cluster = withDeadMember();
    const { hints } = cluster.depsOf("n2").local;
    const hasBucket = hints.hasBucket.bind(hints);
    // A node that seems to have hints holds the phase.
    hints.hasBucket = (...asked) => cluster.phaseAt("n2") === phase || hasBucket(...asked);
    cluster.begin([ABSENT]);
    cluster.reach(phase);
    cluster.start(ABSENT);
    cluster.run(8000);
    assert.equal(cluster.phaseAt(ABSENT), phase);
    hints.hasBucket = hasBucket;
    cluster.reach("agreed");
    assertReturnsUnseen(cluster);
  });
}

test("the member serves other buckets but not this one until it has compared, also after a crash", () => {
  const cluster = converted(withDeadMember());
  cluster.loses = (from, _to, { kind }) => from === ABSENT && kind === "conditional-read";
  for (let starts = 0; starts < 2; starts++) {
    if (cluster.runs(ABSENT)) cluster.crash(ABSENT);
    cluster.start(ABSENT);
    cluster.run(8000);
    assert.equal(stageOf(cluster), "comparing");
    const read = cluster.read(ABSENT, { ...keyOf("new"), level: "ONE" });
    assert.match(read.ok ? textIn(read.view) : read.failure.detail, /n6 has missed the conversion of the bucket users/);
    assert.ok(cluster.write("n1", writeOf("k", "1", { bucket: "other", level: "ALL" })).ok);
    assert.deepEqual(valuesAt(cluster, "n5"), AT_SWITCH);
  }
  cluster.loses = () => false;
  assertReturnsUnseen(cluster);
});

test("a disk from before the conversion is compared again", () => {
  const cluster = withDeadMember();
  cluster.disk(ABSENT).copy();
  converted(cluster).start(ABSENT);
  cluster.runUntil(() => shelvedAt(cluster, ABSENT) === 2 && stageOf(cluster) === undefined);
  cluster.crash(ABSENT);
  cluster.disk(ABSENT).restore("snapshot");
  cluster.start(ABSENT);
  assertReturnsUnseen(cluster);
});

test("a member that returns with a new disk is filled", () => {
  const cluster = converted(withDeadMember());
  cluster.wipe(ABSENT);
  cluster.start(ABSENT);
  assertReturnsUnseen(cluster);
});

test("a conversion that is given up shelves nothing, and the member's writes spread", () => {
  const cluster = withDeadMember();
  cluster.loses = (from, _to, { kind }) => kind === "sync-shared" && cluster.phaseAt(from) === "settle";
  cluster.begin([ABSENT]);
  cluster.reach("settle");
  cluster.start(ABSENT);
  cluster.reach("settle");
  cluster.reach("plain", 20_000);
  cluster.runUntil(() => areEqual(cluster));
  assert.deepEqual([valuesAt(cluster, "n1"), shelvedAt(cluster, ABSENT)], [["1", "lone", "", "lone", "2"], 0]);
});

test("a drop ends the comparison, and shelves nothing", () => {
  const cluster = converted(withDeadMember());
  cluster.loses = (from, _to, { kind }) => from === ABSENT && kind === "conditional-read";
  cluster.start(ABSENT);
  cluster.runUntil(() => stageOf(cluster) === "comparing");
  cluster.run(3000);
  assert.deepEqual(propose(cluster, "n1", cluster.member("n1").dropCommand(USERS)), { kind: "done" });
  cluster.run(10_000);
  cluster.put("k", "1", { level: "ALL" }, ABSENT);
  assert.deepEqual([stageOf(cluster), shelvedAt(cluster, ABSENT), cluster.get("new")], [undefined, 0, ""]);
});

test("a datacenter is needed where half of a partition's replicas in it are absent", () => {
  const members = ["a1", "a2", "a3", "b1", "b2", "c1"].map((id) => ({
    id,
    datacenter: id.slice(0, 1),
    rack: id,
    capacity: 1,
  }));
  const layout = { members, owners: [[["a1", "a2", "a3", "b1", "b2"]]] };
  const needing = (...absent: string[]) => datacentersNeeding(absent, layout, 0);
  assert.deepEqual([needing("a1", "c1"), needing("a1", "a2"), needing("a1", "b1")], [[], ["a"], ["b"]]);
});
