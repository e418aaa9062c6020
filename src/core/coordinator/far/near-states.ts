/**
 * Finds states in this datacenter of which a node in another one has sent only the digests.
 */

import { equalBytes } from "../../../util/bytes.js";
import type { Limits } from "../../config/limits.js";
import type { Clock, NodeId } from "../../ports.js";
import { isStorageKey, partitionIn, placementIn, recordDigest } from "../../replica/storage-keys.js";
import type { Ring } from "../../ring/ring.js";
import type { NamedState } from "../../rpc/far-fields.js";
import type { RpcCall } from "../../rpc/rpc.js";
import { MessageBatcher } from "../batching/message-batching.js";

export type DatacenterRing = Pick<Ring, "replicasOf" | "partitions" | "datacenterOf">;

export interface NearStatesDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly limits: Limits;
  readonly ring: DatacenterRing;
  readonly call: RpcCall;
  readonly isAlive: (node: NodeId) => boolean;
  readonly later: (callback: () => void) => void;
}

/** The replicas of a record in one datacenter. The storage key may come from a peer. */
export function replicasWithin(ring: DatacenterRing, datacenter: string, storageKey: Uint8Array): NodeId[] {
  if (!isStorageKey(storageKey)) return [];
  const replicas = ring.replicasOf(placementIn(storageKey), partitionIn(storageKey, ring.partitions));
  return replicas.filter((node) => ring.datacenterOf(node) === datacenter);
}

/** Asks one near replica after the other, this node first. `done` gets undefined for each state that is not found in time. */
export function findNearStates(
  deps: NearStatesDeps,
  named: readonly NamedState[],
  patienceMs: number,
  done: (states: readonly (Uint8Array | undefined)[]) => void,
): void {
  const { self, clock, limits, ring, isAlive } = deps;
  const { call } = new MessageBatcher({ ...deps, onFull: () => {} });
  const states: (Uint8Array | undefined)[] = named.map(() => undefined);
  // The loop below counts as open too, so that an empty list ends as well.
  let open = named.length + 1;
  const end = () => {
    open = 0;
    cancelTimer();
    done(states);
  };
  const cancelTimer = clock.after(patienceMs, end);

  const ask = (index: number, [node, ...others]: readonly NodeId[]): void => {
    if (node === undefined) return void (--open === 0 && end());
    const { storageKey, digest } = named[index] as NamedState;
    call(node, { kind: "read", storageKeys: [storageKey] }, limits.requestDeadlineMs, (reply) => {
      if (open === 0) return;
      const state = reply?.kind === "read-reply" ? reply.responses[0]?.state : undefined;
      const isFound = state !== undefined && equalBytes(recordDigest(storageKey, state), digest);
      if (isFound) states[index] = state;
      ask(index, isFound ? [] : others);
    });
  };
  for (const [index, { storageKey }] of named.entries()) {
    const near = replicasWithin(ring, ring.datacenterOf(self), storageKey);
    const neighbours = near.filter((node) => node !== self && isAlive(node));
    ask(index, near.includes(self) ? [self, ...neighbours] : neighbours);
  }
  if (--open === 0) end();
}
