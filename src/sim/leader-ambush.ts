/**
 * An ambush on the leader of the cluster log, at the moment when it removes another voter.
 *
 * The leader then reaches only that voter, and soon loses its disk. So the removal is stored by nobody but the node that
 * it removes. Faults at random times hardly ever meet the few milliseconds in which that can happen.
 */
import { nodeOfVoter, type VoterId } from "../core/cluster-log/raft-types.js";
import type { NodeId } from "../core/ports.js";
import type { Fault } from "./script/script.js";
import type { SimCluster } from "./sim-cluster.js";

const RETRY_MS = 20;
/**
 * How often the ambush tries to wipe the disk. That is done only at a moment when no data is lost with it (faults.ts).
 */
const TRIES_MAX = 25;

export class LeaderAmbush {
  /** The voters that each node knew when it last printed a log line. */
  private readonly voters = new Map<NodeId, readonly VoterId[]>();

  /** `inject` applies a fault, and returns false if that was skipped. */
  constructor(
    private readonly cluster: SimCluster,
    private readonly inject: (fault: Fault, drawnFor: string) => boolean,
  ) {}

  /**
   * Called when a node has printed a log line. A leader prints one when it changes the voters, before any message
   * leaves.
   */
  onLogLine(node: NodeId): void {
    const { cluster } = this;
    const clusterLog = cluster.runs(node) ? cluster.member(node).clusterLog : undefined;
    if (clusterLog === undefined) return;
    const removed = this.voters.get(node)?.find((voter) => !clusterLog.voters.includes(voter));
    this.voters.set(node, clusterLog.voters);
    if (removed === undefined || clusterLog.leader !== node) return;
    const leader = cluster.ids.indexOf(node);
    const others = cluster.ids.flatMap((id, index) => (id === nodeOfVoter(removed) ? [] : index));
    if (this.inject({ kind: "cut", from: [leader], to: others }, "one-way cut")) this.wipeSoon(leader, TRIES_MAX);
  }

  private wipeSoon(node: number, triesLeft: number): void {
    this.cluster.clock.after(RETRY_MS, () => {
      if (this.inject({ kind: "wipe", node }, "wipe")) this.inject({ kind: "start", node }, "wipe");
      else if (triesLeft > 1) return this.wipeSoon(node, triesLeft - 1);
      this.inject({ kind: "heal" }, "one-way cut");
    });
  }
}
