/** The places where a node removes records by its own inference. test/sim/mutants/definition-mutants.ts undoes each guard. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { stepsOf } from "../../../../src/core/cluster-log/drop-history.js";
import type { ProgressReports } from "../../../../src/core/cluster-log/next-command.js";
import type { Command } from "../../../../src/core/cluster-log/state.js";
import type { BucketConfig } from "../../../../src/core/config/cluster.js";
import type { Level } from "../../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { PeerSettings } from "../../../../src/core/membership/peer-settings.js";
import { sharedSettingsOf } from "../../../../src/core/membership/shared-settings.js";
import { WHOLE_SHELF } from "../../../../src/core/replica/buckets/shelf-records.js";
import { ownKey } from "../../../../src/core/replica/storage-keys.js";
import { forgetLayout } from "../../../../src/server/data-directory.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { equalBytes, utf8 } from "../../../../src/util/bytes.js";
import { clusterLogOf, planOf, propose, resultOf, settle, stateOf } from "../../cluster-log/logged-cluster.js";

const BUCKET = "carts";
const WITH_SPARE = { nodes: 4, spares: 1, peerSettings: () => undefined };

class Scene extends SimCluster {
  constructor(options: Partial<SimClusterOptions> = {}) {
    const peerSettings = (id: string) =>
      new PeerSettings(id, sharedSettingsOf(this.config), { info() {}, warn() {} }, () => {});
    super({ seed: 1, nodes: 3, partitions: 4, hasLog: true, limits: { scanRowsMax: 16 }, peerSettings, ...options });
    this.startAll();
    this.runUntil(() => this.ids.every((id) => clusterLogOf(this, id).voters.length === 3));
  }

  order(command: Command, at = "n1"): void {
    assert.deepEqual(propose(this, at, command), { kind: "done" });
    this.run(100);
  }

  create(name: string, settings: Partial<BucketConfig> = { type: "siblings" }, at = "n1"): void {
    this.order({ kind: "bucket", name, settings: { ...this.config.defaults, ...settings }, isDisposable: true }, at);
  }

  /** Begins the conversion of a bucket with the default settings, which the leader then takes through its phases. */
  beginConversion(name: string): void {
    const bucket = { settings: this.config.defaults, placement: 0 };
    assert.deepEqual(propose(this, "n1", { kind: "convert", name, to: "prepare", bucket }), { kind: "done" });
  }

  convert(name: string): void {
    this.beginConversion(name);
    this.runUntil(() => stateOf(this, "n1").buckets.get(name)?.settings.isAgreed === true);
    this.run(1000);
  }

  put(key: string, level: Level = "ALL", at = "n1", expiresAtMs?: number): boolean {
    const op = { kind: "put", contentType: "", value: utf8("book"), expiresAtMs } as const;
    return this.write(at, { bucket: BUCKET, key: utf8(key), op, context: EMPTY_CONTEXT, level, timeoutMs: 1000 }).ok;
  }

  fill(level: Level = "ALL"): void {
    for (let index = 0; index < 30; index++) assert.ok(this.put(`k${index}`, level));
  }

  /** The numbers of records and of shelved records, once the jobs have had their time. */
  records(id: string): [records: number, shelved: number] {
    this.run(10_000);
    return [this.member(id).describe().rows, this.member(id).shelf.counts().get(BUCKET) ?? 0];
  }
}

test("rows that a creation has overtaken are shelved once, through kills, and those of a drop are deleted", () => {
  const scene = new Scene();
  scene.fill();
  scene.crash("n3");
  scene.create(BUCKET);
  for (const [left, tail] of [
    [28, "torn"],
    [20, "lost"],
    [10, "kept"],
  ] as const) {
    scene.start("n3");
    scene.runUntil(() => scene.disk("n3").keys(Uint8Array.of(1), Uint8Array.of(2), 99).length < left);
    scene.crash("n3", tail);
  }
  scene.start("n3");
  assert.deepEqual(scene.records("n3"), [0, 30]);
  assert.equal(scene.member("n3").treeFault(), undefined);

  scene.fill();
  scene.order(scene.member("n1").dropCommand(BUCKET));
  assert.deepEqual(scene.records("n3"), [0, 30]);
  const [shelved] = scene.member("n3").shelf.read(WHOLE_SHELF);
  assert.ok(shelved && !forgetLayout(scene.storage("n3")).some(({ key }) => equalBytes(key, shelved.key)));
});

test("shelved values expire, also across a restart", () => {
  const scene = new Scene();
  assert.ok(scene.put("lasting") && scene.put("brief", "ALL", "n1", Math.floor(scene.clock.wallMs()) + 15_000));
  scene.create(BUCKET);
  assert.deepEqual(scene.records("n1"), [0, 2]);
  scene.crash("n1");
  scene.start("n1");
  assert.deepEqual(scene.records("n1"), [0, 1]);
  assert.equal(scene.member("n1").shelf.read(WHOLE_SHELF).length, 1);
  assert.equal(scene.meter("n1").sum("murmur_shelved_records"), 1);
});

for (const [name, numbered] of [
  ["further creations", { isDisposable: true }],
  ["unnumbered creations", {}],
] as const) {
  test(`a node that returns after a recovery and ${name} shelves a generation that the log has lost`, () => {
    const scene = new Scene();
    scene.crash("n3");
    scene.create(BUCKET);
    scene.fill("QUORUM");
    for (const id of ["n1", "n2"]) scene.crash(id);
    scene.start("n3");
    scene.run(5000);
    assert.deepEqual(
      resultOf(scene, (done) => clusterLogOf(scene, "n3").recover("operator", done)),
      { kind: "done" },
    );
    for (const name of ["a", "b"])
      scene.order({ kind: "bucket", name, settings: scene.config.defaults, ...numbered }, "n3");
    scene.start("n2");
    scene.run(30_000);
    assert.deepEqual(scene.records("n2"), [0, 30]);
  });
}

test("a write that a node without the cluster's state has stored under a dropped name is shelved", () => {
  const scene = new Scene({ newCluster: true, buckets: { [BUCKET]: {} } });
  scene.order(scene.member("n1").dropCommand(BUCKET));
  scene.crash("n3");
  scene.wipe("n3");
  scene.network.partition([["n1", "n2"], ["n3"]]);
  scene.start("n3");
  scene.run(10_000);
  assert.ok(scene.put("late", "ONE", "n3"));
  scene.network.heal();
  assert.deepEqual(scene.records("n3"), [0, 1]);
});

test("a hint that is the only copy of a write is shelved when a creation has overtaken it", () => {
  const scene = new Scene(WITH_SPARE);
  scene.network.partition([["n4"], scene.members]);
  scene.run(10_000);
  assert.ok(scene.put("hinted", "ANY", "n4"));
  scene.create(BUCKET);
  scene.network.heal();
  assert.deepEqual(scene.records("n4"), [0, 1]);
  assert.ok(
    scene
      .member("n4")
      .hints()
      .every(({ hints }) => hints === 0),
  );
});

test("a drop deletes the rows and hints of its bucket, although another bucket was converted in its lifetime", () => {
  const scene = new Scene();
  // A walk back through the history that miscounts ends at one of these earlier commands.
  for (const name of ["first", "second", "third"]) scene.create(name, {});
  scene.create(BUCKET);
  scene.convert("first");
  scene.crash("n3");
  scene.fill("QUORUM");
  scene.run(3000);
  assert.equal(scene.member("n1").hints()[0]?.hints, 30);

  scene.order(scene.member("n1").dropCommand(BUCKET));
  scene.start("n3");
  for (const id of scene.ids) assert.deepEqual(scene.records(id), [0, 0]);
  assert.equal(scene.member("n1").hints()[0]?.hints ?? 0, 0);
});

test("a node whose note of a bucket is damaged still reports the bucket's rows", () => {
  const scene = new Scene();
  scene.fill();
  scene.crash("n2");
  scene.disk("n2").flip(scene.disk("n2").keys(ownKey("bucket"), ownKey("buckeu"), 1)[0] as Uint8Array, 3);
  scene.start("n2");
  scene.run(3000);
  assert.equal(scene.member("n2").storedBuckets(), undefined);
  const reports = resultOf<ProgressReports>(scene, (done) =>
    clusterLogOf(scene, "n1").collectReports(done, [BUCKET, "other"]),
  );
  const holdings = [...(reports.get("n2")?.holdings?.values() ?? [])];
  assert.deepEqual(
    holdings.map(({ stored, isCertain }) => [stored?.type, isCertain]),
    [
      ["register", true],
      [undefined, true],
    ],
  );
});

test("a drop keeps the outcomes of transactions if only a silent node may have the line of an agreed bucket", () => {
  const scene = new Scene();
  scene.order({
    kind: "bucket",
    name: BUCKET,
    settings: { ...scene.config.defaults, isAgreed: true },
    placementInFile: 0,
  });
  scene.crash("n3");
  scene.run(10_000);
  assert.match(JSON.stringify(scene.member("n1").dropCommand(BUCKET)), /"isAgreed":true/);
});

test("the history tells the step of each command", () => {
  const scene = new Scene(WITH_SPARE);
  scene.create(BUCKET, { isAgreed: true });
  scene.order({ kind: "alter", changes: [{ kind: "feed-on", bucket: BUCKET }] });
  scene.order({ kind: "override", name: BUCKET, overrides: {} });
  scene.order(scene.member("n1").dropCommand(BUCKET));
  settle(scene);
  propose(scene, "n1", planOf(scene, "n1", [...scene.ids]));
  scene.order({ kind: "cancel" });
  settle(scene);
  scene.order(planOf(scene, "n1", [...scene.ids]));
  settle(scene);
  scene.create("plain", {});
  scene.beginConversion("plain");
  scene.order({ kind: "convert", name: "plain", to: "abandon", reason: "the operator gave up" });
  scene.convert("plain");
  const { history, topology } = stateOf(scene, "n1");
  const step = history.reduce((sum, entry) => sum + ("decision" in entry ? stepsOf(entry.decision) : 0), 1);
  assert.equal(step, topology.step);
});
