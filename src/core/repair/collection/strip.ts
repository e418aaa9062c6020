/**
 * Stripping: expired values give back their bytes hours before their records are collected.
 *
 * It follows a first vote, in which every replica has found the value expired by a trusted clock. The stripped state
 * wins the merge with the whole one (crdt/stripped.ts), so anti-entropy finishes what a lost message leaves undone.
 */

import { each } from "../../../util/each.js";
import { strippedState } from "../../crdt/stripped.js";
import type { NodeId } from "../../ports.js";
import { unlessDamaged } from "../../replica/damage.js";
import { bucketIn, stateOfRecord } from "../../replica/storage-keys.js";
import type { Collectable, MergeResult } from "../../rpc/messages.js";
import type { SyncDeps } from "../blocks.js";
import type { Candidate, PollDeps } from "../tombstone-poll.js";

export interface StripDeps extends PollDeps, Pick<SyncDeps, "entryAges" | "latticeOf" | "meter"> {
  readonly hasClientStamps: (bucket: string) => boolean;
  /** Whether a peer checks the clock of this node, or else that clock cannot have been set since this time. */
  readonly isClockTrustedSince: (timeUs: number) => boolean;
}

/** A smaller record is not worth another write and another vote at each replica, unless it has entries in indexes. */
const RECORD_BYTES_MIN = 256;

/** The state that a dead record is to get while it waits, or undefined if it stays as it is. */
export function strippedOf(
  deps: StripDeps,
  { storageKey, upToUs }: Collectable,
  record: Uint8Array,
): Uint8Array | undefined {
  const bucket = bucketIn(storageKey);
  const features = deps.ring.topology.features?.get(bucket);
  if (upToUs > 0 || (record.length < RECORD_BYTES_MIN && !features?.indexes.length)) return undefined;
  // Where clients choose the stamps, another value with the same stamp may still come, and must not lose to this one.
  if (deps.hasClientStamps(bucket)) return undefined;
  const lattice = deps.latticeOf(bucket);
  const stripped = unlessDamaged(() => strippedState(lattice, stateOfRecord(storageKey, record)), undefined);
  const written = stripped && lattice.lastStamp(lattice.decode(stripped));
  return written !== undefined && deps.isClockTrustedSince(written.timeUs) ? stripped : undefined;
}

/** Merges the stripped states of candidates with the same replicas. `onDone` gets those that this node has merged. */
export function strip<C extends Candidate & { readonly stripped: Uint8Array | undefined }>(
  { rpc, ring, limits, entryAges, meter }: StripDeps,
  candidates: readonly C[],
  onDone: (merged: C[]) => void,
): void {
  const wanted = candidates.filter(({ stripped }) => stripped !== undefined);
  const replicas = wanted[0]?.replicas ?? [];
  const createdAtUs = entryAges.nowUs();
  const entries = wanted.map(({ storageKey, stripped }) => ({
    storageKey,
    state: stripped as Uint8Array,
    createdAtUs,
  }));
  const mergeAt = (replica: NodeId, onResults: (results: readonly MergeResult[]) => void) =>
    rpc.call(replica, { kind: "merge", cause: "sync", entries }, limits.syncDeadlineMs, (reply) =>
      onResults(reply?.kind === "merge-reply" ? reply.results : []),
    );
  each(replicas, mergeAt, (results) => {
    const own = results[replicas.indexOf(ring.self)];
    const merged = wanted.filter((_, index) => own?.[index]?.status === "ok");
    if (merged.length > 0) meter.count("murmur_stripped_values_total", {}, merged.length);
    onDone(merged);
  });
}
