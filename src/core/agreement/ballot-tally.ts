/**
 * Counts the replies to one round of Paxos, a `prepare` or an `accept`, and says what follows from them. It has no
 * effects: proposer.ts sends the messages, and carries out the verdicts.
 */

import { quorumOf } from "../coordinator/quorum.js";
import type { NodeId } from "../ports.js";
import type { AgreementResponse } from "../rpc/agreement-messages.js";

/** The sets of replicas in each of which a round needs a majority. There are two while a cell moves. */
type ReplicaSets = readonly (readonly NodeId[])[];

export type Refusal =
  /** The replica has promised a higher ballot, which the proposer can exceed. */
  | "outbid"
  /** The ballot lies too far ahead of the replica's clock. */
  | "clock-skew"
  /** The replica is silent, or cannot take part for a reason that no higher ballot mends. */
  | "unable";

export type Verdict =
  /** Each set can still have a majority. With any other verdict, the round is lost. */
  | "open"
  /** One replica has asked for a ballot from the future, which another refuses. One of the present may succeed. */
  | "ballot-in-future"
  /** Another round may succeed, or must find out what has become of a change that was sent. */
  | "retry"
  /** Another round would end alike, and no replica has a change of the requests. */
  | "refused";

/** What a proposer knows beyond one round. */
export interface ProposerHistory {
  /** A state with a change of the waiting requests may have reached a replica. */
  readonly isSent: boolean;
  /** The highest ballot that a replica has told lies too far ahead of the proposer's clock. */
  readonly isOutbidFromFuture: boolean;
}

export class BallotTally {
  /** The replicas that were asked, and have not refused. */
  private readonly possible: Set<NodeId>;
  private readonly agreeing = new Map<NodeId, AgreementResponse>();
  private outbid = 0;
  private hasOtherTopology = false;
  private isSkewed = false;

  constructor(
    private readonly sets: ReplicaSets,
    asked: readonly NodeId[],
  ) {
    this.possible = new Set(asked);
  }

  /** Counts a promise or an acceptance. Only the one that completes the last majority returns `majority`. */
  onAgreed(node: NodeId, response: AgreementResponse): "too-few" | "majority" | "surplus" {
    if (areMajorities(this.sets, this.agreeing)) return "surplus";
    this.agreeing.set(node, response);
    return areMajorities(this.sets, this.agreeing) ? "majority" : "too-few";
  }

  /** `hasOtherTopology` says that the replica has replied in another topology version than that of the round. */
  onRefused(node: NodeId, refusal: Refusal, hasOtherTopology: boolean): void {
    this.possible.delete(node);
    this.hasOtherTopology ||= hasOtherTopology;
    this.isSkewed ||= refusal === "clock-skew";
    if (refusal === "outbid") this.outbid++;
  }

  /** What follows from the refusals so far, and from the replicas that could not be asked. */
  verdict({ isSent, isOutbidFromFuture }: ProposerHistory): Verdict {
    if (this.canSucceed) return "open";
    if (this.isSkewed && isOutbidFromFuture) return "ballot-in-future";
    return this.outbid > 0 || this.hasOtherTopology || isSent ? "retry" : "refused";
  }

  get canSucceed(): boolean {
    return areMajorities(this.sets, this.possible);
  }

  /** Whether no replica has done anything in this round, nor will. A silent one might. */
  get isOutbidByAll(): boolean {
    return this.outbid === allOf(this.sets).length;
  }

  /** The responses of the replicas that have agreed. */
  get responses(): AgreementResponse[] {
    return [...this.agreeing.values()];
  }

  /** The replicas that were asked, and have not replied. */
  get awaited(): NodeId[] {
    return [...this.possible.difference(this.agreeing)];
  }
}

export function allOf(sets: ReplicaSets): readonly NodeId[] {
  return sets.length === 1 ? (sets[0] as readonly NodeId[]) : [...new Set(sets.flat())];
}

export function areMajorities(sets: ReplicaSets, nodes: { has(node: NodeId): boolean }): boolean {
  return sets.every((set) => set.filter((node) => nodes.has(node)).length >= quorumOf(set.length));
}
