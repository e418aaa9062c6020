/**
 * What each owner of a key holds, for `murmur get --replicas`. The owners are asked as for a read, so they may be of any
 * release. Nothing is repaired: a second look shows the same differences.
 */

import { equalBytes } from "../../util/bytes.js";
import { type CoordinatorParts, locate, type ReadRequest } from "../coordinator/coordinator.js";
import type { Content } from "../crdt/lattice.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { Actor, Stamp } from "../crdt/stamp.js";
import type { NodeId } from "../ports.js";
import type { RowAnswer } from "../rpc/messages.js";

export type ReplicasRequest = Pick<ReadRequest, "bucket" | "key" | "sort" | "deadlineMs">;

/** Why the copy of an owner is not known. `silent`: no answer within the deadline. */
type Unknown = "down" | "silent" | "refused" | "damaged";

export interface ReplicaCopy {
  readonly node: NodeId;
  /** `same`: it has all that the owners which answered have together. `behind`: it lacks a part of that. */
  readonly state: "same" | "behind" | Unknown;
  /** The owner is still fetching this partition, so its answers do not count for a level. */
  readonly rebuilding: boolean;
  /**
   * The values that the replica has. Several values are siblings. A key with a stamp but no value was deleted or has
   * expired.
   */
  readonly contents: readonly Content[];
  /** The replica's last write, and the node that has stamped it, if that node still has the same store. */
  readonly written: { readonly stamp: Stamp; readonly node: NodeId | undefined } | undefined;
}

/** Asks all owners that are up. `done` comes once, with the owners in the order of the ring. */
export function readReplicas(
  parts: CoordinatorParts,
  nodeOf: (actor: Actor) => NodeId | undefined,
  request: ReplicasRequest,
  done: (copies: readonly ReplicaCopy[]) => void,
): void {
  const { row, owners } = locate(parts, request);
  const lattice = parts.latticeOf(request.bucket);
  const answers = new Map<NodeId, RowAnswer | Unknown>();
  const finish = () => {
    const states = owners.map(({ node }) => stateIn(lattice, answers.get(node)));
    const merged = states.reduce((a, b) => lattice.merge(a, b), lattice.bottom);
    const copyOf = (node: NodeId, state: unknown): ReplicaCopy => {
      const answer = answers.get(node) ?? "silent";
      if (typeof answer === "string")
        return { node, state: answer, rebuilding: false, contents: [], written: undefined };
      const stamp = lattice.lastStamp(state);
      return {
        node,
        state: isEqual(lattice, state, merged) ? "same" : "behind",
        rebuilding: !answer.isReady,
        contents: lattice.view(state, parts.hybridClock.nowMs()).contents,
        written: stamp === undefined ? undefined : { stamp, node: nodeOf(stamp.actor) },
      };
    };
    done(owners.map(({ node }, index) => copyOf(node, states[index])));
  };
  const take = (node: NodeId, answer: RowAnswer | Unknown) => {
    answers.set(node, typeof answer !== "string" && answer.status === "damaged" ? "damaged" : answer);
    if (answers.size === owners.length) finish();
  };
  for (const { node, alive } of owners) {
    if (!alive) take(node, "down");
    // While the nodes differ about the type of the bucket, this one could not decode their states.
    else if (parts.bucketRefusal(request.bucket) !== undefined) take(node, "refused");
    else {
      parts.call(node, { kind: "read", rows: [row] }, Math.max(1, request.deadlineMs), (reply) => {
        if (reply === undefined) take(node, "silent");
        else take(node, (reply.kind === "read-reply" ? reply.answers[0] : undefined) ?? "refused");
      });
    }
  }
}

function stateIn(lattice: AnyLattice, answer: RowAnswer | Unknown | undefined): unknown {
  return typeof answer === "object" && answer.state !== undefined ? lattice.decode(answer.state) : lattice.bottom;
}

function isEqual(lattice: AnyLattice, a: unknown, b: unknown): boolean {
  if (a === lattice.bottom || b === lattice.bottom) return a === b;
  return equalBytes(lattice.encode(a), lattice.encode(b));
}
