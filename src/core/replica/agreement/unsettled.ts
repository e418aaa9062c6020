/**
 * Unsettled cells: those of an agreed bucket whose accepted state is ahead of their record at this replica. Such a
 * write may have been acknowledged, so listings and ranges name these cells, and the coordinator reads them by
 * consensus.
 *
 * Agreements are not ordered by bucket, so a listing also reads what other buckets have agreed on in the last minute.
 */

import type { Storage, StoreEntry } from "../../ports.js";
import type { Span } from "../../rpc/messages.js";
import { unlessUnusable } from "../damage.js";
import { readReverseSlice, readSlice, type SliceSize } from "../slice.js";
import { agreementKeyOf, isAheadOfRecord, storageKeyOfAgreement } from "./acceptor.js";

export interface Unsettled {
  readonly storageKeys: readonly Uint8Array[];
  /** The bound up to which the span was searched, or undefined if that is all of it. */
  readonly next: Uint8Array | undefined;
}

/** The unsettled cells of a span. Returns undefined if the disk cannot read the acceptor's records there. */
export function unsettledIn(storage: Storage, span: Span, isReverse: boolean, size: SliceSize): Unsettled | undefined {
  const from = agreementKeyOf(span.from);
  const to = agreementKeyOf(span.to);
  const forward = isReverse ? undefined : readSlice(storage, from, to, size);
  const slice = forward ?? readReverseSlice(storage, from, to, size);
  if (slice === undefined || forward?.gapFrom !== undefined) return undefined;
  return {
    storageKeys: slice.entries
      .filter((record) => isUnsettled(storage, record))
      .map(({ key }) => storageKeyOfAgreement(key)),
    next: slice.next === undefined ? undefined : storageKeyOfAgreement(slice.next),
  };
}

export function isUnsettled(storage: Storage, agreement: StoreEntry): boolean {
  // The other replicas can tell.
  return unlessUnusable(() => isAheadOfRecord(storage, agreement), true);
}
