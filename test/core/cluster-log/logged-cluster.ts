/** Simulated clusters that run the log, and what their operator does. */
import assert from "node:assert/strict";
import type { ClusterLogApi, ProposalOutcome } from "../../../src/core/cluster-log/log-api.js";
import { nodeOfVoter } from "../../../src/core/cluster-log/raft-types.js";
import type { ClusterState, Command } from "../../../src/core/cluster-log/state.js";
import type { Replication } from "../../../src/core/config/cluster.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { layoutFor } from "../../../src/sim/topologies.js";

export function founded(options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed: 1, hasLog: true, ...options });
  cluster.startAll();
  settle(cluster);
  return cluster;
}

const running = (cluster: SimCluster) => cluster.ids.filter((id) => cluster.runs(id));
export const clusterLogOf = (cluster: SimCluster, id: string) => cluster.member(id).clusterLog as ClusterLogApi;
export const stateOf = (cluster: SimCluster, id: string) => clusterLogOf(cluster, id).state as ClusterState;
export const votersOf = (cluster: SimCluster, id: string) => clusterLogOf(cluster, id).voters.map(nodeOfVoter).sort();
export const kindsOf = ({ history }: ClusterState) =>
  history.flatMap((each) => ("decision" in each ? each.decision.kind : []));

/** Runs until nothing moves any more, and all nodes that run have the same state. */
export function settle(cluster: SimCluster): void {
  const isStable = (id: string) =>
    clusterLogOf(cluster, id).state?.topology.leaving.length === 0 && !stateOf(cluster, id).change;
  cluster.runUntil(() => running(cluster).every(isStable));
  cluster.run(12_000);
  const [first, ...others] = running(cluster).map((id) => JSON.stringify(stateOf(cluster, id).history));
  for (const other of others) assert.equal(other, first);
}

export function resultOf<Result>(cluster: SimCluster, call: (done: (result: Result) => void) => void): Result {
  const results: Result[] = [];
  call((result) => results.push(result));
  cluster.runUntil(() => results.length > 0);
  return results[0] as Result;
}

export function propose(cluster: SimCluster, at: string, command: Command): ProposalOutcome {
  const { revision } = stateOf(cluster, at);
  return resultOf(cluster, (done) => clusterLogOf(cluster, at).propose(command, revision, "ada", done));
}

export function planOf(
  cluster: SimCluster,
  at: string,
  members: string[],
  dead: string[] = [],
  replication?: Replication,
): Command {
  const { old } = stateOf(cluster, at).topology;
  return { kind: "plan", layout: layoutFor(cluster.config, old, { members, replication }), dead };
}
