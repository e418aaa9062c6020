/**
 * Stripping: expired values give back their bytes hours before their rows are collected.
 *
 * It follows a first vote, in which every owner has found the value expired by a trusted clock. The stripped state wins
 * the merge with the whole one (crdt/stripped.ts), so anti-entropy finishes what a lost message leaves undone.
 */

import { each } from "../../../util/each.js";
import { strippedState } from "../../crdt/stripped.js";
import type { NodeId } from "../../ports.js";
import { unlessDamaged } from "../../replica/damage.js";
import { bucketOfRow, stateOfRecord } from "../../replica/rows.js";
import type { Collectable, MergeResult } from "../../rpc/messages.js";
import type { SyncParts } from "../blocks.js";
import type { Candidate, PollParts } from "../tombstone-poll.js";

export interface StripParts extends PollParts, Pick<SyncParts, "entryAges" | "latticeOf" | "meter"> {
  readonly hasClientStamps: (bucket: string) => boolean;
  /** Whether a peer checks the clock of this node, or else that clock cannot have been set since this time. */
  readonly isClockTrustedSince: (timeUs: number) => boolean;
  /** Whether all members know that a stripped value is no change for their feeds. */
  readonly canAllStrip: () => boolean;
}

/** A smaller record is not worth another write and another vote at each owner, unless it has entries in indexes. */
const RECORD_BYTES_MIN = 256;

/** The state that a dead row is to get while it waits, or undefined if it stays as it is. */
export function strippedOf(
  parts: StripParts,
  { row, upToUs }: Collectable,
  record: Uint8Array,
): Uint8Array | undefined {
  const bucket = bucketOfRow(row);
  const features = parts.ring.topology.features?.get(bucket);
  if (upToUs > 0 || (record.length < RECORD_BYTES_MIN && !features?.indexes.length)) return undefined;
  // Where clients choose the stamps, another value with the same stamp may still come, and must not lose to this one.
  if (parts.hasClientStamps(bucket) || (features?.feed !== undefined && !parts.canAllStrip())) return undefined;
  const lattice = parts.latticeOf(bucket);
  const stripped = unlessDamaged(() => strippedState(lattice, stateOfRecord(row, record)), undefined);
  const written = stripped && lattice.lastStamp(lattice.decode(stripped));
  return written !== undefined && parts.isClockTrustedSince(written.timeUs) ? stripped : undefined;
}

/** Merges the stripped states of candidates with the same owners. `onDone` gets those that this node has merged. */
export function strip<C extends Candidate & { readonly stripped: Uint8Array | undefined }>(
  { rpc, ring, limits, entryAges, meter }: StripParts,
  candidates: readonly C[],
  onDone: (merged: C[]) => void,
): void {
  const wanted = candidates.filter(({ stripped }) => stripped !== undefined);
  const owners = wanted[0]?.owners ?? [];
  const createdAtUs = entryAges.nowUs();
  const entries = wanted.map(({ row, stripped }) => ({ row, state: stripped as Uint8Array, createdAtUs }));
  const mergeAt = (owner: NodeId, onResults: (results: readonly MergeResult[]) => void) =>
    rpc.call(owner, { kind: "merge", cause: "sync", entries }, limits.syncDeadlineMs, (reply) =>
      onResults(reply?.kind === "merge-reply" ? reply.results : []),
    );
  each(owners, mergeAt, (results) => {
    const own = results[owners.indexOf(ring.self)];
    const merged = wanted.filter((_, index) => own?.[index]?.status === "ok");
    if (merged.length > 0) meter.count("murmur_stripped_values_total", {}, merged.length);
    onDone(merged);
  });
}
