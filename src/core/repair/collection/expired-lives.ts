/**
 * Ends the expired lives of keys that live on (crdt/redis/redis-lives.ts), once all replicas agree.
 *
 * A replica that has a later life edits only that one, so it will never extend the earlier ones. If all replicas have
 * it, and the earlier lives are still expired in the merge of all their states, then nobody has extended them either.
 * This holds also for a key that is written all the time, on whose whole state no vote could agree.
 */

import { MalformedBytes } from "../../../util/bytes.js";
import { each } from "../../../util/each.js";
import type { AnyLattice } from "../../crdt/registry.js";
import type { NodeId } from "../../ports.js";
import { bucketIn } from "../../replica/storage-keys.js";
import type { RecordResponse } from "../../rpc/messages.js";
import type { SyncDeps } from "../blocks.js";

type Deps = Pick<SyncDeps, "rpc" | "ring" | "limits" | "entryAges" | "latticeOf">;

/** Reads records from all their replicas, and sends these the ends of the lives on which they agree. */
export function endExpiredLives(
  { rpc, ring, limits, entryAges, latticeOf }: Deps,
  replicas: readonly NodeId[],
  storageKeys: readonly Uint8Array[],
  onDone: () => void,
): void {
  if (storageKeys.length === 0) return onDone();
  const { topology } = ring;
  const createdAtUs = entryAges.nowUs();
  const readAt = (replica: NodeId, onResponses: (responses: readonly RecordResponse[]) => void) =>
    rpc.call(replica, { kind: "read", storageKeys }, limits.peerSilenceMsMax, (reply) =>
      onResponses(reply?.kind === "read-reply" ? reply.responses : []),
    );
  each(replicas, readAt, (replies) => {
    // In another layout, other nodes may have the records too.
    if (ring.topology !== topology) return onDone();
    const entries = storageKeys.flatMap((storageKey, index) => {
      const responses = replies.map((each) => each[index]);
      const state = agreedEnd(latticeOf(bucketIn(storageKey)), responses, createdAtUs);
      return state === undefined ? [] : [{ storageKey, state, createdAtUs }];
    });
    // An end spreads like any state, so anti-entropy makes up for a lost message.
    const mergeAt = (replica: NodeId, onMerged: (result: undefined) => void) =>
      rpc.call(replica, { kind: "merge", cause: "sync", entries }, limits.syncDeadlineMs, () => onMerged(undefined));
    each(entries.length === 0 ? [] : replicas, mergeAt, () => onDone());
  });
}

/** The encoded state that ends the lives which all these replicas have left behind, or undefined if there are none. */
export function agreedEnd(
  lattice: AnyLattice,
  responses: readonly (RecordResponse | undefined)[],
  nowUs: number,
): Uint8Array | undefined {
  const { lives } = lattice;
  if (lives === undefined) return undefined;
  let merged = lattice.bottom;
  // A life that a wrong clock has stamped ahead ends no earlier one before its time.
  let upToUs = nowUs;
  try {
    for (const response of responses) {
      if (response?.state === undefined || !response.isReady) return undefined;
      const state = lattice.decode(response.state);
      upToUs = Math.min(upToUs, lives.startsUs(state).at(-1) ?? 0);
      merged = lattice.merge(merged, state);
    }
  } catch (error) {
    if (error instanceof MalformedBytes) return undefined;
    throw error;
  }
  const end = lives.endBefore(merged, upToUs);
  return end === lattice.bottom ? undefined : lattice.encode(end);
}
