/** A change of the layout goes on without a node none of whose partitions move. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { absentBystanders, type ProgressReports } from "../../../src/core/cluster-log/next-command.js";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { type Layout, partitionOf, replicasIn } from "../../../src/core/ring/layout.js";
import { whyDiverged } from "../../../src/sim/invariants.js";
import type { SimCluster } from "../../../src/sim/sim-cluster.js";
import { layoutFor } from "../../../src/sim/topologies.js";
import { utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";
import { DELETE, putOf, readOf, write } from "../replica/tombstone-cluster.js";
import { founded, propose, settle, stateOf } from "./logged-cluster.js";

const KEYS = Array.from({ length: 12 }, (_, index) => `key ${index}`);

function ownersOf(layout: Layout, key: string): readonly string[] {
  return replicasIn(layout, 0, partitionOf(layout.partitions, tokenOf(utf8(key))));
}

function reportsOf(ids: readonly string[]): ProgressReports {
  return new Map(ids.map((id) => [id, undefined as never]));
}

/** Six members with two partitions, one of whose owners is to be replaced by n7. */
function scene() {
  const cluster = founded({ nodes: 7, spares: 1, partitions: 2 });
  const old = cluster.topology.old;
  const [moving, resting] = [replicasIn(old, 0, 0), replicasIn(old, 0, 1)];
  const [leaver, stayer] = moving as [string, string];
  const next = layoutFor(cluster.config, old, { members: cluster.ids.filter((id) => id !== leaver) });
  for (const key of KEYS) assert.ok(write(cluster, stayer, key, putOf("before"), "ALL").ok);
  return { cluster, old, next, leaver, stayer, resting, bystander: resting[0] as string };
}

function isOver(cluster: SimCluster, at: string): boolean {
  const { phase, leaving } = stateOf(cluster, at).topology;
  return phase === "stable" && leaving.length === 0;
}

test("a node is spared only if nothing changes in its partitions, and a majority of their owners answers", () => {
  const { cluster, old, next, leaver, stayer, resting, bystander } = scene();
  const spared = (down: readonly string[], layout = next) =>
    absentBystanders(old, layout, reportsOf(cluster.ids.filter((id) => !down.includes(id))));
  assert.deepEqual(spared([bystander]), [bystander]);
  for (const down of [[leaver], [stayer], ["n7"], resting.slice(0, 2)]) assert.deepEqual(spared(down), []);
  const members = next.members.map((each) => (each.id === resting[1] ? { ...each, datacenter: "dc2" } : each));
  assert.deepEqual(spared([bystander], { ...next, members }), []);
});

test("a change waits for a dead owner of a moving partition, though that owner stays", () => {
  const { cluster, next, stayer, bystander } = scene();
  cluster.crash(stayer);
  assert.equal(propose(cluster, bystander, { kind: "plan", layout: next, dead: [] }).kind, "done");
  cluster.run(10_000);
  assert.equal(cluster.topology.phase, "copy");
});

test("a node that is cut off during a whole change serves nothing outdated, and its hints reach the new owners", () => {
  const { cluster, next, leaver, stayer, bystander } = scene();
  const [changed, deleted, hinted] = KEYS.filter((key) => ownersOf(next, key).includes("n7")) as [
    string,
    string,
    string,
  ];
  const others = cluster.ids.filter((id) => id !== bystander);
  cluster.network.partition([[bystander], others]);
  cluster.run(5000);
  assert.equal(propose(cluster, stayer, { kind: "plan", layout: next, dead: [] }).kind, "done");
  cluster.runUntil(() => isOver(cluster, stayer));
  assert.ok(write(cluster, stayer, changed, putOf("after"), "ALL").ok);
  assert.ok(write(cluster, stayer, deleted, DELETE, "ALL").ok);
  assert.ok(write(cluster, bystander, hinted, putOf("hinted"), "ANY").ok);
  cluster.network.heal();
  // It asks the owners of the old layout, until it has learnt the new one.
  for (let tries = 0; tries < 20; tries++) {
    const read = { bucket: "b", key: utf8(changed), timeoutMs: 100, hedge: DEFAULT_HEDGE, readRepair: true };
    const outcome = cluster.read(bystander, { ...read, level: "ONE" });
    if (outcome.ok) assert.equal(Buffer.from(outcome.view.contents[0]?.value ?? []).toString(), "after");
    cluster.run(20);
  }
  settle(cluster);
  const expected = (key: string) => ({ [changed]: "after", [hinted]: "hinted" })[key] ?? "before";
  for (const key of KEYS) assert.equal(readOf(cluster, bystander, key), key === deleted ? undefined : expected(key));
  assert.deepEqual(cluster.member(bystander).hints(), []);
  assert.ok(!cluster.members.includes(leaver));
  assert.equal(whyDiverged(cluster), undefined);
});
