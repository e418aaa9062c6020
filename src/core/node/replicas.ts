/**
 * What each replica of a key holds, for `murmur get --replicas`. The replicas are asked as for a read, so they may be
 * of any release. Nothing is repaired: a second look shows the same differences.
 */

import { equalBytes } from "../../util/bytes.js";
import type { CoordinatorDeps } from "../coordinator/deps.js";
import { locate } from "../coordinator/locate.js";
import type { ReadRequest } from "../coordinator/requests.js";
import type { Content } from "../crdt/lattice.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { Actor, Stamp } from "../crdt/stamp.js";
import type { NodeId } from "../ports.js";
import type { RecordResponse } from "../rpc/messages.js";

export type ReplicasRequest = Pick<ReadRequest, "bucket" | "key" | "sort" | "timeoutMs">;

/** Why the copy of a replica is not known. `silent`: no response within the deadline. */
type Unknown = "down" | "silent" | "refused" | "damaged";

/** A stamp, and the node that has made it, if that node still has the same store. */
interface NamedStamp {
  readonly stamp: Stamp;
  readonly node: NodeId | undefined;
}

export interface ReplicaCopy {
  readonly node: NodeId;
  /** `same`: it has all that the replicas which responded have together. `behind`: it lacks a part of that. */
  readonly state: "same" | "behind" | Unknown;
  /** The replica is still fetching this partition, so its responses do not count for a level. */
  readonly rebuilding: boolean;
  /**
   * The values that the replica has. Several values are siblings. A key with a stamp but no value was deleted or has
   * expired.
   */
  readonly contents: readonly Content[];
  /** The replica's last write. */
  readonly written: NamedStamp | undefined;
  /** For a record of siblings: the dot of each of `contents`, in the same order. */
  readonly dots?: readonly NamedStamp[];
  /** For a record of siblings: the context that a read of this replica alone would return. */
  readonly vectorClock?: { readonly vector: readonly NamedStamp[]; readonly dots: readonly NamedStamp[] };
}

/** Asks all replicas that are up. `done` comes once, with the replicas in the order of the ring. */
export function readReplicas(
  deps: CoordinatorDeps,
  nodeOf: (actor: Actor) => NodeId | undefined,
  request: ReplicasRequest,
  done: (copies: readonly ReplicaCopy[]) => void,
): void {
  const { storageKey, replicas } = locate(deps, request);
  const lattice = deps.latticeOf(request.bucket);
  const responses = new Map<NodeId, RecordResponse | Unknown>();
  const named = (stamp: Stamp): NamedStamp => ({ stamp, node: nodeOf(stamp.actor) });
  const finish = () => {
    const states = replicas.map(({ node }) => stateIn(lattice, responses.get(node)));
    const merged = states.reduce((a, b) => lattice.merge(a, b), lattice.bottom);
    const copyOf = (node: NodeId, state: unknown): ReplicaCopy => {
      const response = responses.get(node) ?? "silent";
      if (typeof response === "string")
        return { node, state: response, rebuilding: false, contents: [], written: undefined };
      const stamp = lattice.lastStamp(state);
      const { contents, context, dots } = lattice.view(state, deps.hybridClock.nowMs());
      const hasVectorClock = dots !== undefined && stamp !== undefined;
      return {
        node,
        state: isEqual(lattice, state, merged) ? "same" : "behind",
        rebuilding: !response.isReady,
        contents,
        written: stamp && named(stamp),
        ...(hasVectorClock && {
          dots: dots.map(named),
          vectorClock: { vector: context.vector.map(named), dots: context.dots.map(named) },
        }),
      };
    };
    done(replicas.map(({ node }, index) => copyOf(node, states[index])));
  };
  const take = (node: NodeId, response: RecordResponse | Unknown) => {
    responses.set(node, typeof response !== "string" && response.status === "damaged" ? "damaged" : response);
    if (responses.size === replicas.length) finish();
  };
  for (const { node, alive } of replicas) {
    if (!alive) take(node, "down");
    // While the nodes differ about the type of the bucket, this one could not decode their states.
    else if (deps.bucketRefusal(request.bucket) !== undefined) take(node, "refused");
    else {
      deps.call(node, { kind: "read", storageKeys: [storageKey] }, Math.max(1, request.timeoutMs), (reply) => {
        if (reply === undefined) take(node, "silent");
        else take(node, (reply.kind === "read-reply" ? reply.responses[0] : undefined) ?? "refused");
      });
    }
  }
}

function stateIn(lattice: AnyLattice, response: RecordResponse | Unknown | undefined): unknown {
  return typeof response === "object" && response.state !== undefined ? lattice.decode(response.state) : lattice.bottom;
}

function isEqual(lattice: AnyLattice, a: unknown, b: unknown): boolean {
  if (a === lattice.bottom || b === lattice.bottom) return a === b;
  return equalBytes(lattice.encode(a), lattice.encode(b));
}
