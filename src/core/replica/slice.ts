/**
 * Slices: as many stored entries as one turn may read, and the position to go on from.
 *
 * Entries that the disk cannot read are skipped. First the entries before them are read in ever smaller scans. Then a
 * binary search finds the tokens where the unreadable part begins and ends, because its keys are unknown. So a damaged
 * entry or page costs a walk its own entries and about a hundred short scans, not all entries behind it. Entries
 * between two damaged ones may be skipped with them: a later walk reads them after the repair.
 */

import { Writer, wordAt } from "../../util/bytes.js";
import type { StepSize } from "../jobs/step-size.js";
import { type ScanOrder, type Storage, StorageDamage, type StoreEntry } from "../ports.js";
import { ALL_RECORDS, placementIn, positionAfter, SPACE, TOKEN_OFFSET } from "./storage-keys.js";

export interface Slice {
  readonly entries: readonly StoreEntry[];
  /** The position where the next slice begins, or undefined at the end. */
  readonly next: Uint8Array | undefined;
  /** The entries from here up to `next`, or to the end, could not be read. */
  readonly gapFrom: Uint8Array | undefined;
  /** The disk returned keys out of order, so entries may be missing here. */
  readonly hasDisorder: boolean;
}

type Scannable = Pick<Storage, "scan">;

/** How much one turn may read. */
export type SliceSize = StepSize;

/** The cost of an empty scan, in entries. */
export const SCAN_COST_RECORDS = 16;

/** Placement and token of an entry as one number, for the binary search. */
const PLACE_BITS = 72n;
const PLACE_BYTES = 9;

/** Reads entries with `from` <= key < `to`. Does not throw StorageDamage. */
export function readSlice(storage: Scannable, from: Uint8Array, to: Uint8Array, size: SliceSize): Slice {
  let hasDisorder = false;
  for (let rowsMax = size.rowsMax; rowsMax >= 1; rowsMax >>= 1) {
    const entries = readable(storage, from, to, rowsMax, size.bytesMax);
    if (entries instanceof StorageDamage) {
      hasDisorder ||= entries.isDisorder;
      continue;
    }
    const last = entries.at(-1);
    const isEnd = last === undefined || isAll(entries, rowsMax, size.bytesMax);
    return { entries, next: isEnd ? undefined : positionAfter(last.key), gapFrom: undefined, hasDisorder };
  }
  return { entries: [], ...gapAt(storage, from, to), hasDisorder };
}

/**
 * Reads the last entries with `from` <= key < `to`, in descending order. It ends before an entry that cannot be read,
 * and skips nothing. `next` is the `to` of the next slice. Returns undefined if not even the last entry can be read.
 */
export function readReverseSlice(
  storage: Scannable,
  from: Uint8Array,
  to: Uint8Array,
  size: SliceSize,
): Pick<Slice, "entries" | "next"> | undefined {
  for (let rowsMax = size.rowsMax; rowsMax >= 1; rowsMax >>= 1) {
    const entries = readable(storage, from, to, rowsMax, size.bytesMax, "descending");
    if (entries instanceof StorageDamage) continue;
    return { entries, next: isAll(entries, rowsMax, size.bytesMax) ? undefined : entries.at(-1)?.key };
  }
  return undefined;
}

/** How far a walk over all placements has come at the position of an entry or its agreement, from 0 to 1. */
export function shareOfWalk(position: Uint8Array, placements: number): number {
  if (position.length < TOKEN_OFFSET) return 0;
  return Math.min(1, (placementIn(position) + wordAt(position, TOKEN_OFFSET) / 2 ** 32) / placements);
}

/** Whether a scan has ended before one of its limits. */
function isAll(entries: readonly StoreEntry[], rowsMax: number, bytesMax: number): boolean {
  return entries.length < rowsMax && entries.reduce((sum, { value }) => sum + value.length, 0) < bytesMax;
}

function readable(
  storage: Scannable,
  from: Uint8Array,
  to: Uint8Array,
  rowsMax: number,
  bytesMax: number,
  order?: ScanOrder,
): StoreEntry[] | StorageDamage {
  try {
    return storage.scan(from, to, rowsMax, bytesMax, order);
  } catch (error) {
    if (!(error instanceof StorageDamage)) throw error;
    return error;
  }
}

/**
 * Finds the unreadable part. `gapFrom`: the last token up to which all entries from `from` on can be read. `next`: the
 * first token behind it from which entries can be read again; undefined if there is none before `to`.
 */
function gapAt(
  storage: Scannable,
  from: Uint8Array,
  to: Uint8Array,
): { gapFrom: Uint8Array; next: Uint8Array | undefined } {
  const start = placeOf(from);
  const end = placeOf(to);
  const isSound = (first: Uint8Array, last: bigint) =>
    !(readable(storage, first, positionOf(last), 1, Number.POSITIVE_INFINITY) instanceof StorageDamage);
  const begin = lastFalse(start, end, (place) => !isSound(from, place));
  const isBehind = (place: bigint) => place >= end || isSound(positionOf(place), end);
  let step = 1n;
  while (!isBehind(begin + step)) step *= 2n;
  const high = lastFalse(begin + step / 2n, begin + step, isBehind) + 1n;
  return { gapFrom: begin === start ? from : positionOf(begin), next: high >= end ? undefined : positionOf(high) };
}

/** Binary search from `low` to `high` - 1: the last number for which `is` is still false. It is true for `high`. */
function lastFalse(low: bigint, high: bigint, is: (place: bigint) => boolean): bigint {
  let last = low;
  let first = high;
  while (first - last > 1n) {
    const middle = (last + first) / 2n;
    if (is(middle)) first = middle;
    else last = middle;
  }
  return last;
}

/**
 * Placement and token of a position as one number; a position behind all entries gives a number above all of theirs.
 */
function placeOf(position: Uint8Array): bigint {
  if ((position[0] as number) > SPACE.records) return 1n << PLACE_BITS;
  const place = Buffer.alloc(PLACE_BYTES);
  place.set(position.subarray(1, 1 + PLACE_BYTES));
  return BigInt(`0x${place.toString("hex")}`);
}

function positionOf(place: bigint): Uint8Array {
  if (place >> PLACE_BITS > 0n) return ALL_RECORDS.to;
  return new Writer(1 + PLACE_BYTES)
    .u8(SPACE.records)
    .u8(Number(place >> 64n))
    .u64(BigInt.asUintN(64, place))
    .finish();
}
