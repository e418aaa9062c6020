/**
 * An ambush on the leader of the cluster's log, at the moment when it removes another voter.
 *
 * The leader then reaches only that voter, and soon loses its disk. So the removal is stored by nobody but the node that
 * it removes. Faults at random times hardly ever meet the few milliseconds in which that can happen.
 */
import { nodeOfStore, type StoreId } from "../core/cluster-log/raft-types.js";
import type { NodeId } from "../core/ports.js";
import type { Fault } from "./script/script.js";
import type { SimCluster } from "./sim-cluster.js";

const RETRY_MS = 20;
/** A disk is wiped only at a moment when no data is lost with it (faults.ts). The ambush tries so often to meet one. */
const TRIES_MAX = 25;

export class LeaderAmbush {
  /** The voters that each node knew when it last wrote to its log. */
  private readonly voters = new Map<NodeId, readonly StoreId[]>();

  /** `strike` applies a fault, and returns false if that was skipped. */
  constructor(
    private readonly cluster: SimCluster,
    private readonly strike: (fault: Fault, drawnFor: string) => boolean,
  ) {}

  /** A node has written a line to its log. A leader does so when it changes the voters, before any message leaves. */
  onSaid(node: NodeId): void {
    const { cluster } = this;
    const log = cluster.runs(node) ? cluster.member(node).clusterLog : undefined;
    if (log === undefined) return;
    const removed = this.voters.get(node)?.find((voter) => !log.voters.includes(voter));
    this.voters.set(node, log.voters);
    if (removed === undefined || log.leader !== node) return;
    const leader = cluster.ids.indexOf(node);
    const others = cluster.ids.flatMap((id, index) => (id === nodeOfStore(removed) ? [] : index));
    if (this.strike({ kind: "cut", from: [leader], to: others }, "one-way cut")) this.wipeSoon(leader, TRIES_MAX);
  }

  private wipeSoon(node: number, triesLeft: number): void {
    this.cluster.clock.after(RETRY_MS, () => {
      if (this.strike({ kind: "wipe", node }, "wipe")) this.strike({ kind: "start", node }, "wipe");
      else if (triesLeft > 1) return this.wipeSoon(node, triesLeft - 1);
      this.strike({ kind: "heal" }, "one-way cut");
    });
  }
}
