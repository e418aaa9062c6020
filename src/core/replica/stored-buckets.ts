/**
 * Stored buckets: the type and placement that each bucket had when its first row was stored here.
 *
 * A row is stored in the encoding of its bucket's type, among the rows of its placement. With another type it cannot be
 * read, and with another replication setting it is not found. So type and placement are stored before the first row of
 * a bucket, and at a start a cluster file that differs is refused (server/data-directory.ts).
 */

import { Reader, Writer } from "../../util/bytes.js";
import { type AnyLattice, ROW } from "../crdt/registry.js";
import type { Row, Storage } from "../ports.js";
import { isUnusable, unlessDamaged } from "./damage.js";
import { isPageRow } from "./page-rows.js";
import { bucketOfRow, ownKey, ownRecord, placementOfRow, sortOfRow, stateOfRecord } from "./rows.js";

export interface StoredBucket {
  readonly bucket: string;
  /** The name of the bucket's lattice; for buckets with sort keys, `row of` the lattice of the cells. */
  readonly type: string;
  readonly placement: number;
}

const PREFIX = ownKey("bucket");
/** The first key behind all that begin with `PREFIX`, made by raising its last letter. */
const END = ownKey("buckeu");
const RECORD_FORMAT = 1;
/** Clients choose the names, so the number of stored buckets is limited. */
const NOTED_MAX = 10_000;

/** The type of a `StoredBucket`. */
export function storedTypeOf({ name }: AnyLattice, hasCells: boolean): string {
  return hasCells ? `${ROW} of ${name}` : name;
}

export class StoredBuckets {
  private readonly noted: Map<string, StoredBucket>;

  constructor(
    private readonly storage: Storage,
    private readonly latticeOf: (bucket: string) => AnyLattice,
  ) {
    this.noted = new Map(storedBuckets(storage).map((stored) => [stored.bucket, stored]));
  }

  /** The names of the stored buckets, or undefined if there may be more than are noted. */
  get names(): readonly string[] | undefined {
    return this.noted.size < NOTED_MAX ? [...this.noted.keys()] : undefined;
  }

  /** The noted buckets, by their stored names. */
  get all(): ReadonlyMap<string, StoredBucket> {
    return this.noted;
  }

  /** Called when the rows of a dropped bucket are durably deleted. */
  forget(bucket: string): void {
    if (this.noted.delete(bucket)) this.storage.commit([{ key: keyOf(bucket), value: undefined }], () => {});
  }

  /** Called before a row is committed. */
  onRow(row: Uint8Array): void {
    const bucket = bucketOfRow(row);
    if (this.noted.has(bucket) || this.noted.size >= NOTED_MAX) return;
    // A page has a sort key, although its bucket may have no cells.
    if (isPageRow(row)) return;
    const lattice = this.latticeOf(bucket);
    // A mark has no sort key, although its bucket has cells.
    const type = storedTypeOf(lattice, sortOfRow(row).length > 0 || lattice.hasMarks === true);
    this.note({ bucket, type, placement: placementOfRow(row) });
  }

  note(stored: StoredBucket): void {
    const { bucket, type, placement } = stored;
    this.noted.set(bucket, stored);
    const record = new Writer().u8(RECORD_FORMAT).text(bucket).text(type).u8(placement);
    this.storage.commit([ownRecord(keyOf(bucket), record.finish())], (error) => {
      if (error !== undefined) this.noted.delete(bucket);
    });
  }
}

function keyOf(bucket: string): Uint8Array {
  return new Writer().raw(PREFIX).text(bucket).finish();
}

/** The stored buckets that can be read. */
export function storedBuckets(storage: Pick<Storage, "scan">): StoredBucket[] {
  return unlessDamaged(() => storage.scan(PREFIX, END, NOTED_MAX).flatMap(bucketIn), []);
}

function bucketIn({ key, value }: Row): StoredBucket[] {
  try {
    const reader = new Reader(stateOfRecord(key, value));
    if (reader.u8() !== RECORD_FORMAT) return [];
    return [{ bucket: reader.text(), type: reader.text(), placement: reader.u8() }];
  } catch (error) {
    if (!isUnusable(error)) throw error;
    return [];
  }
}
