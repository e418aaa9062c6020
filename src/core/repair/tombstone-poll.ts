/**
 * The round trips of tombstone collection: the leader of some records asks all their replicas to vote, or to collect.
 */

import type { Actor } from "../crdt/stamp.js";
import type { NodeId } from "../ports.js";
import type { Collectable, CollectTombstones, TombstoneVote } from "../rpc/messages.js";
import type { SyncDeps } from "./blocks.js";

export type PollDeps = Pick<SyncDeps, "rpc" | "ring" | "limits">;

/** Every replica of a record, and the incarnation of its store that voted. */
export type Voters = ReadonlyMap<NodeId, Actor>;

export interface Candidate extends Collectable {
  readonly replicas: readonly NodeId[];
}

/** A candidate on which all replicas agreed. */
export interface Unanimous<C extends Candidate = Candidate> {
  readonly candidate: C;
  readonly voters: Voters;
}

/** Asks all replicas whether they have exactly these states. */
export function pollVotes<C extends Candidate>(
  deps: PollDeps,
  candidates: readonly C[],
  onDone: (unanimous: Unanimous<C>[]) => void,
): void {
  const requestFor = (_node: NodeId, records: readonly Collectable[]): TombstoneVote => ({
    kind: "tombstone-vote",
    records,
  });
  poll(deps, candidates, { requestFor, isAsked: () => true }, onDone);
}

/**
 * Collects the records of one vote at the other replicas first, and here last. If another replica still has a record,
 * this node must find its own copy later, to lead the votes again. `onDone` gets the candidates that all replicas have
 * collected.
 */
export function collectAtReplicas<C extends Candidate>(
  deps: PollDeps,
  confirmed: readonly Unanimous<C>[],
  onDone: (collected: C[]) => void,
): void {
  const { self } = deps.ring;
  const requestFor = (node: NodeId, records: readonly Collectable[]): CollectTombstones => {
    const actor = confirmed.find(({ voters }) => voters.has(node))?.voters.get(node) as Actor;
    return { kind: "collect-tombstones", actor, records };
  };
  const candidatesOf = (agreed: readonly Unanimous<C>[]) => agreed.map(({ candidate }) => candidate);
  poll(deps, candidatesOf(confirmed), { requestFor, isAsked: (node) => node !== self }, (elsewhere) => {
    poll(deps, candidatesOf(elsewhere), { requestFor, isAsked: (node) => node === self }, (everywhere) =>
      onDone(candidatesOf(everywhere)),
    );
  });
}

interface Question {
  isAsked(replica: NodeId): boolean;
  requestFor(replica: NodeId, records: readonly Collectable[]): TombstoneVote | CollectTombstones;
}

/** Sends each asked replica its records; `onDone` gets those on which all of them agreed. */
function poll<C extends Candidate>(
  { rpc, limits }: PollDeps,
  candidates: readonly C[],
  { isAsked, requestFor }: Question,
  onDone: (agreed: Unanimous<C>[]) => void,
): void {
  const polled = candidates.map((candidate) => ({ candidate, voters: new Map<NodeId, Actor>() }));
  const isUnanimous = ({ candidate, voters }: Unanimous) =>
    candidate.replicas.every((replica) => voters.has(replica) || !isAsked(replica));
  const nodes = [...new Set(candidates.flatMap(({ replicas }) => replicas))].filter(isAsked);
  let left = nodes.length;
  if (left === 0) return onDone(polled);
  for (const node of nodes) {
    const owned = polled.filter(({ candidate }) => candidate.replicas.includes(node));
    const records = owned.map(({ candidate: { storageKey, upToUs, digest } }) => ({ storageKey, upToUs, digest }));
    const request = requestFor(node, records);
    // The timeout of a vote is short, because a vote takes no time: a missing reply must not delay the others.
    const timeoutMs = request.kind === "tombstone-vote" ? limits.peerSilenceMsMax : limits.syncDeadlineMs;
    rpc.call(node, request, timeoutMs, (reply) => {
      if (reply?.kind === "tombstone-reply") {
        for (const [index, { voters }] of owned.entries()) if (reply.agreed[index]) voters.set(node, reply.actor);
      }
      left--;
      if (left === 0) onDone(polled.filter(isUnanimous));
    });
  }
}
