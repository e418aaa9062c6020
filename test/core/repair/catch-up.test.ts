/** After a cut, a region gets each large value twice at most, by hints and anti-entropy together. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { locate } from "../../../src/core/coordinator/locate.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import type { SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { messageIn } from "../coordinator/datacenter-cluster.js";
import { putOp, ThreeRegions } from "../coordinator/far/three-regions.js";

const VALUE_BYTES = 20_000;
const KEYS = Array.from({ length: 60 }, (_, index) => `key-${index}`);
/** By then the nodes across a cut count as down. */
const DETECTION_MS = 8000;

function writeBehindCut(cluster: ThreeRegions, writers: readonly string[]): void {
  cluster.isolate("ap");
  cluster.run(DETECTION_MS);
  for (const [index, key] of KEYS.entries()) {
    const at = writers[index % writers.length] as string;
    cluster.change(at, "users", key, putOp(key.padEnd(VALUE_BYTES)), { level: "LOCAL_QUORUM" });
  }
  cluster.run(3000);
}

function hasCaughtUp(cluster: ThreeRegions): boolean {
  const running = cluster.ids.filter((node) => cluster.runs(node));
  const { single } = cluster.partsOf("n1").coordinators;
  const isEverywhere = (key: string) => {
    const { storageKey, replicas } = locate(single, { bucket: "users", key: utf8(key) });
    return replicas.every(({ node }) => !running.includes(node) || cluster.disk(node).peek(storageKey) !== undefined);
  };
  const hasHints = (node: string) =>
    cluster
      .partsOf(node)
      .local.hints.counts()
      .some((counts) => counts.hints > 0 && running.includes(counts.node));
  return KEYS.every(isEverywhere) && !running.some(hasHints);
}

/** Heals the cut, and returns how many copies of each value cross until all replicas have it and no hint is left. */
function copiesOfCatchUp(cluster: ThreeRegions, withinSeconds = 30): number {
  const bytes = cluster.bytesOf(() => {
    cluster.network.heal();
    for (let seconds = 0; !hasCaughtUp(cluster); seconds++) {
      assert.ok(seconds < withinSeconds, "the region has not caught up");
      cluster.run(1000);
    }
  });
  return bytes / (KEYS.length * VALUE_BYTES);
}

const CASES: readonly [name: string, options: Partial<SimClusterOptions>, writers: readonly string[]][] = [
  ["by hints and anti-entropy", {}, ["n1", "n4", "n2"]],
  ["by hints and anti-entropy, with more nodes than replicas", { nodes: 12 }, ["n1", "n2"]],
  ["by anti-entropy alone", { limits: { hintRowsMax: 0 } }, ["n1", "n2"]],
  ["in both directions", {}, ["n1", "n3"]],
];

for (const [name, options, writers] of CASES) {
  test(`a region catches up with two copies at most, ${name}`, () => {
    const cluster = new ThreeRegions(options);
    writeBehindCut(cluster, writers);
    // What ap has written must reach two regions.
    const regionsBehind = writers.includes("n3") ? 1.5 : 1;
    const copies = copiesOfCatchUp(cluster) / regionsBehind;
    assert.ok(copies >= 1 && copies <= 2, `${copies} copies`);
  });
}

test("hints alone cross once", () => {
  const cluster = new ThreeRegions();
  writeBehindCut(cluster, ["n1", "n2"]);
  cluster.lose(({ kind }) => kind === "sync-shared");
  const copies = copiesOfCatchUp(cluster);
  assert.ok(copies < 1.2, `${copies} copies`);
});

test("a region catches up although one of its nodes stays down", () => {
  const cluster = new ThreeRegions({ limits: { hintRowsMax: 0 } });
  writeBehindCut(cluster, ["n1"]);
  cluster.crash("n3");
  assert.ok(copiesOfCatchUp(cluster) <= 2);
});

test("hints that their gateway never gets are sent to the other replicas in the end", () => {
  const cluster = new ThreeRegions();
  writeBehindCut(cluster, ["n1"]);
  const { network } = cluster;
  const depart = network.depart.bind(network);
  network.depart = (from, to, frames) => {
    const isLost = (kind: string) => kind === "sync-shared" || (kind === "offer-hints" && to === "n3");
    depart(
      from,
      to,
      frames.filter((frame) => !isLost(messageIn({ frame }).message.kind)),
    );
  };
  network.heal();
  cluster.run(20_000);
  const recordsAt = (node: string) => cluster.storage(node).scan(ALL_RECORDS.from, ALL_RECORDS.to, 1000).length;
  assert.deepEqual(cluster.nodesIn("ap").map(recordsAt), [0, KEYS.length, KEYS.length]);
});

test("an offered hint is not settled by an older value of its key", () => {
  const cluster = new ThreeRegions();
  for (const key of KEYS) cluster.change("n1", "users", key, putOp("old".padEnd(VALUE_BYTES)), { level: "ALL" });
  writeBehindCut(cluster, ["n1"]);
  cluster.lose(({ kind }) => kind === "sync-shared");
  copiesOfCatchUp(cluster);
  for (const node of cluster.nodesIn("ap"))
    for (const key of KEYS) assert.equal(cluster.valueAt(node, "users", key, "ONE")?.trim(), key);
});

test("beside a member of the previous release, no hint is offered", () => {
  const cluster = new ThreeRegions({ isUpgraded: (node) => node !== "n9" });
  writeBehindCut(cluster, ["n1"]);
  const crossings = cluster.crossingsOf(() => {
    cluster.network.heal();
    cluster.run(5000);
  });
  const kinds = new Set(crossings.map((each) => messageIn(each).message.kind));
  assert.deepEqual([kinds.has("merge"), kinds.has("offer-hints")], [true, false]);
});
