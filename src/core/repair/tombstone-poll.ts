/**
 * The round trips of tombstone collection: the leader of some rows asks all their owners to vote, or to collect.
 */

import type { Actor } from "../crdt/stamp.js";
import type { NodeId } from "../ports.js";
import type { Collectable, CollectTombstones, TombstoneVote } from "../rpc/messages.js";
import type { SyncParts } from "./blocks.js";

export type PollParts = Pick<SyncParts, "rpc" | "ring" | "limits">;

/** Every owner of a row, and the incarnation of its store that voted. */
export type Voters = ReadonlyMap<NodeId, Actor>;

export interface Candidate extends Collectable {
  readonly owners: readonly NodeId[];
}

/** A candidate on which all owners agreed. */
export interface Unanimous<C extends Candidate = Candidate> {
  readonly candidate: C;
  readonly voters: Voters;
}

/** Asks all owners whether they have exactly these states. */
export function pollVotes<C extends Candidate>(
  parts: PollParts,
  candidates: readonly C[],
  onDone: (unanimous: Unanimous<C>[]) => void,
): void {
  const requestFor = (_node: NodeId, rows: readonly Collectable[]): TombstoneVote => ({ kind: "tombstone-vote", rows });
  poll(parts, candidates, { requestFor, isAsked: () => true }, onDone);
}

/**
 * Collects the rows of one vote at the other owners first, and here last. If another owner still has a row, this node
 * must find its own copy later, to lead the votes again. `onDone` gets the candidates that all owners have collected.
 */
export function collectAtOwners<C extends Candidate>(
  parts: PollParts,
  confirmed: readonly Unanimous<C>[],
  onDone: (collected: C[]) => void,
): void {
  const { self } = parts.ring;
  const requestFor = (node: NodeId, rows: readonly Collectable[]): CollectTombstones => {
    const actor = confirmed.find(({ voters }) => voters.has(node))?.voters.get(node) as Actor;
    return { kind: "collect-tombstones", actor, rows };
  };
  const candidatesOf = (agreed: readonly Unanimous<C>[]) => agreed.map(({ candidate }) => candidate);
  poll(parts, candidatesOf(confirmed), { requestFor, isAsked: (node) => node !== self }, (elsewhere) => {
    poll(parts, candidatesOf(elsewhere), { requestFor, isAsked: (node) => node === self }, (everywhere) =>
      onDone(candidatesOf(everywhere)),
    );
  });
}

interface Question {
  isAsked(owner: NodeId): boolean;
  requestFor(owner: NodeId, rows: readonly Collectable[]): TombstoneVote | CollectTombstones;
}

/** Sends each asked owner its rows; `onDone` gets those on which all of them agreed. */
function poll<C extends Candidate>(
  { rpc, limits }: PollParts,
  candidates: readonly C[],
  { isAsked, requestFor }: Question,
  onDone: (agreed: Unanimous<C>[]) => void,
): void {
  const polled = candidates.map((candidate) => ({ candidate, voters: new Map<NodeId, Actor>() }));
  const isUnanimous = ({ candidate, voters }: Unanimous) =>
    candidate.owners.every((owner) => voters.has(owner) || !isAsked(owner));
  const nodes = [...new Set(candidates.flatMap(({ owners }) => owners))].filter(isAsked);
  let left = nodes.length;
  if (left === 0) return onDone(polled);
  for (const node of nodes) {
    const owned = polled.filter(({ candidate }) => candidate.owners.includes(node));
    const rows = owned.map(({ candidate: { row, upToUs, digest } }) => ({ row, upToUs, digest }));
    const request = requestFor(node, rows);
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
