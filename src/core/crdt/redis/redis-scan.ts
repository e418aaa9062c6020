/**
 * The order in which HSCAN, SSCAN and ZSCAN visit the entries of a collection: by a hash of their names.
 *
 * A cursor is the lowest hash that is still to come. So it depends on no node and on no other entry, and a scan returns
 * each entry that stays, however the collection changes meanwhile. The hash must be the same in all releases.
 */
import { lowerBound } from "../../../util/sorted.js";

/** A hash and the index of its entry share the 53 bits of one number, so that the native sort orders them. */
const HASH_BITS = 28;
const INDEXES = 2 ** (53 - HASH_BITS);

/** FNV-1a, with a last step that lets the end of the name change the upper bits. */
export function scanHashOf(name: string): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), 0x01000193);
  return Math.imul(hash ^ (hash >>> 15), 0x85ebca6b) >>> (32 - HASH_BITS);
}

export interface ScanPage {
  readonly indexes: number[];
  /** The next cursor, which is above 0. Undefined at the end. */
  readonly next: number | undefined;
}

export class ScanOrder {
  private readonly sorted: Float64Array;

  constructor(count: number, nameAt: (index: number) => string) {
    this.sorted = new Float64Array(count);
    for (let index = 0; index < count; index++) this.sorted[index] = scanHashOf(nameAt(index)) * INDEXES + index;
    this.sorted.sort();
  }

  get memoryBytes(): number {
    return this.sorted.byteLength;
  }

  /** The next `count` entries from a cursor on, and any others with the hash of the last one. */
  page(cursor: number, count: number): ScanPage {
    const { sorted } = this;
    const hashAt = (place: number) => Math.floor((sorted[place] as number) / INDEXES);
    const from = lowerBound(0, sorted.length, (place) => hashAt(place) < cursor);
    let to = Math.min(from + count, sorted.length);
    while (to < sorted.length && hashAt(to) === hashAt(to - 1)) to++;
    const indexes = Array.from(sorted.subarray(from, to), (both) => both % INDEXES);
    return { indexes, next: to < sorted.length ? hashAt(to) : undefined };
  }
}
