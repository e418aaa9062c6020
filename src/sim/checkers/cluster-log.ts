/**
 * The check of Raft's State Machine Safety in whole clusters: no two nodes ever apply different entries at one place of
 * the cluster log, and the same entries lead to the same topology.
 *
 * Logs with different ids are not compared, because a recovery "begins a new cluster log" (docs/members.md).
 */

import type { ClusterState } from "../../core/cluster-log/state.js";
import type { NodeId } from "../../core/ports.js";
import type { Checks } from "./checks.js";

export const LOG_PROBES = {
  plan: "two nodes applied the same plan of the cluster log",
  voters: "the cluster log removed a voter",
  leader: "the cluster log went on under another leader",
} as const;

export class ClusterLogChecker {
  /** What was first seen at each place, and where. */
  private readonly seen = new Map<string, { readonly node: NodeId; readonly text: string }>();
  private firstLeader: NodeId | undefined;

  constructor(
    private readonly violations: string[],
    private readonly noted: Set<string>,
    private readonly checks: Checks,
  ) {}

  /** Called when a node has stored a state as committed. `leader` is the leader that this node knows. */
  onState(node: NodeId, { logId, history, topology }: ClusterState, leader: NodeId | undefined): void {
    this.firstLeader ??= leader;
    if (leader !== undefined && leader !== this.firstLeader) this.noted.add(LOG_PROBES.leader);
    let voters = 0;
    for (const entry of history) {
      const isShared = this.compare(node, `entry ${entry.index} of ${logId}`, entry);
      if ("voters" in entry) {
        if (entry.voters.length < voters) this.noted.add(LOG_PROBES.voters);
        voters = entry.voters.length;
      } else if (isShared && entry.decision.kind === "plan") this.noted.add(LOG_PROBES.plan);
    }
    const { step: topologyVersion, phase, old } = topology;
    const place = `the topology after entry ${history.at(-1)?.index} of ${logId}`;
    this.compare(node, place, [topologyVersion, phase, old.owners, topology.new?.owners]);
  }

  /** Returns whether there was another node's content to compare with. */
  private compare(node: NodeId, place: string, content: unknown): boolean {
    const text = JSON.stringify(content);
    const first = this.seen.getOrInsert(place, { node, text });
    if (first.node !== node) this.checks.count("clusterLog");
    if (first.text !== text)
      this.violations.push(
        `the cluster log has forked (${place}: ${first.node} has ${first.text}, ${node} has ${text})`,
      );
    return first.node !== node;
  }
}
