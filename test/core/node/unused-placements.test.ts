/** Which placements count as unused, and how a change of the layout does without their dead replicas. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ClusterState } from "../../../src/core/cluster-log/state.js";
import { unusedPlacementsOf } from "../../../src/core/node/unused-placements.js";
import { layoutFor } from "../../../src/sim/topologies.js";
import { founded, propose, stateOf } from "../cluster-log/logged-cluster.js";

const placed = (buckets: Readonly<Record<string, number>>) =>
  new Map(Object.entries({ "": 0, ...buckets }).map(([name, placement]) => [name, { placement }]));

test("a placement is unused if the cluster has dropped buckets, and no bucket that is left lies there", () => {
  for (const [name, hasDrops, served, logged, expected] of [
    ["nothing was ever dropped", false, {}, {}, []],
    ["a created bucket was dropped", true, {}, {}, [1]],
    ["a dropped bucket has lost its line", true, {}, { vacant: 1 }, [1]],
    ["a bucket has lost its line without a drop", true, {}, { vacant: 1, kept: 1 }, []],
    ["a bucket has a line that the log does not know yet", true, { fresh: 1 }, {}, []],
  ] as const) {
    const topology = { old: { placements: [{}, {}] }, drops: hasDrops ? {} : undefined };
    const state = { topology, buckets: placed(logged) } as unknown as ClusterState;
    assert.deepEqual(
      unusedPlacementsOf(state, placed(served), (bucket) => bucket === "vacant"),
      expected,
      name,
    );
  }
});

for (const { name, replication, isUnused, isWiped, ends } of [
  { name: "waits for the only replica of a bucket", replication: 1, isUnused: false, isWiped: false, ends: false },
  { name: "does without that of an unused placement", replication: 1, isUnused: true, isWiped: false, ends: true },
  { name: "does without it beside an empty disk", replication: 2, isUnused: true, isWiped: true, ends: true },
]) {
  test(`the removal of a dead node ${name}`, () => {
    const cluster = founded({ nodes: 6, replication: 5, partitions: 16, buckets: { cache: { replication } } });
    const { topology, buckets } = stateOf(cluster, "n1");
    const next = layoutFor(cluster.config, topology.old, { members: cluster.ids.filter((id) => id !== "n6") });
    const layout = { ...next, unused: isUnused ? [buckets.get("cache")?.placement as number] : undefined };
    cluster.crash("n6");
    if (isWiped) {
      const [beside] = (topology.old.owners[layout.unused?.[0] ?? 0] ?? []).flatMap((ids) =>
        ids.includes("n6") ? ids.filter((id) => id !== "n6" && id !== "n1") : [],
      ) as [string];
      cluster.crash(beside);
      cluster.wipe(beside);
      cluster.start(beside);
      cluster.run(10_000);
    }

    assert.equal(propose(cluster, "n1", { kind: "plan", layout, dead: ["n6"] }).kind, "done");
    cluster.run(40_000);
    assert.equal(stateOf(cluster, "n1").topology.phase, ends ? "stable" : "write-both");
  });
}
