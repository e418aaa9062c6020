/**
 * Counts which cluster the given addresses of a client lead to. One of them may be out of date, and may be the first
 * to respond. own-cluster.ts asks the addresses, and acts on the result.
 */

import type { ErrorFacts } from "../errors.js";
import { areOtherClusters, type ClusterIdentity, identityText } from "./cluster-identity.js";

export interface VoteResult {
  /** The cluster that most votes are for; undefined without votes, and after a tie. */
  readonly winner?: ClusterIdentity;
  /** More than half of all addresses have named the winner, so the silent ones cannot change the result. */
  readonly isConfirmed: boolean;
  readonly tie?: ErrorFacts;
}

export class ClusterVote {
  private readonly votes = new Map<string, ClusterIdentity>();

  /** With `pinnedName`, only the clusters of that name take part. */
  constructor(
    private readonly addressCount: number,
    private readonly pinnedName: string | undefined,
  ) {}

  /** Notes what an address has said, if anything. `own` is the cluster that the client has taken for its own so far. */
  cast(url: string, found: ClusterIdentity | undefined, own: ClusterIdentity | undefined): void {
    const earlier = this.votes.get(url);
    const wasForOwn = earlier !== undefined && own !== undefined && !areOtherClusters(earlier, own);
    // A node that restarts keeps its vote, or a stranger would win meanwhile. A pinned client stays, wherever an address leads.
    const keepsVote = wasForOwn && (found === undefined || (this.pinnedName !== undefined && Boolean(earlier.id)));
    if (keepsVote) return;
    if (found === undefined) this.votes.delete(url);
    else this.votes.set(url, found);
  }

  count(): VoteResult {
    const { pinnedName } = this;
    const voters = [...this.votes].filter(([, { name }]) => name === (pinnedName ?? name));
    const votes = voters.map(([, vote]) => vote);
    if (votes.length === 0) return { isConfirmed: false };

    const winner = votes.find((candidate) => wins(candidate, votes));
    if (winner === undefined) return { isConfirmed: false, tie: tieOf(voters) };
    // An empty id is one that the cluster will get soon, so it confirms nothing.
    const confirming = votes.filter(({ name, id }) => name === winner.name && id === winner.id && id !== "");
    const electorate = this.addressCount - (this.votes.size - votes.length);
    return { winner, isConfirmed: 2 * confirming.length > electorate };
  }
}

/** A node without an id denies the clusters of other names, and abstains among those of its own. */
function wins(candidate: ClusterIdentity, votes: readonly ClusterIdentity[]): boolean {
  const denying = votes.filter((vote) => areOtherClusters(vote, candidate));
  const ids = votes.flatMap(({ name, id }) => (name === candidate.name && id ? id : []));
  const hasMostIds = ids.length === 0 || 2 * ids.filter((id) => id === candidate.id).length > ids.length;
  return 2 * denying.length < votes.length && hasMostIds;
}

function tieOf(voters: readonly (readonly [string, ClusterIdentity])[]): ErrorFacts {
  const list = voters.map(([url, vote]) => `${url} to ${identityText(vote)}`).sort();
  const remedy = "correct the addresses, or name one cluster in the option `cluster`";
  const detail = `the given addresses belong to several clusters, and none has a majority: ${list.join(", ")}; ${remedy}`;
  return { code: "other-cluster", detail };
}
