/**
 * Stored buckets: a note of the type and placement that each bucket had when its first record was stored here.
 *
 * A record is stored in the encoding of its bucket's type, among the records of its placement. With another type it
 * cannot be read, and with another replication setting it is not found. So the note is stored before the first record
 * of a bucket, and from then on it counts for more than the cluster file (core/node/bucket-definitions.ts).
 */

import { Reader, Writer } from "../../../util/bytes.js";
import { type BucketConfig, latticeNameOf } from "../../config/cluster.js";
import { agreed } from "../../crdt/agreement/agreed.js";
import { converted } from "../../crdt/agreement/converted.js";
import { type AnyLattice, BUILT_TYPES, CLEARABLE_CELLS, latticeNamed, ROW } from "../../crdt/registry.js";
import type { Storage, StoreEntry } from "../../ports.js";
import { isPageKey } from "../agreement/page-records.js";
import { unlessDamaged, unlessUnusable } from "../damage.js";
import { bucketIn, hasSortKey, ownKey, ownRecord, placementIn, stateOfRecord } from "../storage-keys.js";

/** The settings of a bucket on which its stored records depend. */
export interface Definition {
  /** The name of the bucket's lattice; for buckets with sort keys, `row of` the lattice of the cells. */
  readonly type: string;
  readonly placement: number;
}

export interface StoredBucket extends Definition {
  readonly bucket: string;
  /**
   * Set while no state of the cluster log has shown this node that the generation was alive. The records may then have
   * been written after a drop of which the node knew nothing.
   */
  readonly isUnconfirmed?: boolean;
}

export type BucketKind = Pick<BucketConfig, "type" | "cells" | "isAgreed" | "wasPlain">;

const PREFIX = ownKey("bucket");
/** The first key behind all that begin with `PREFIX`, made by raising its last letter. */
const END = ownKey("buckeu");
/** This entry says that the store may have records of buckets without a note. */
const OVERFLOW_KEY = ownKey("unnoted-buckets");
const RECORD_FORMAT = 1;
/** The flag at the end of a note. Earlier releases do not read that far. */
const UNCONFIRMED = 1;
const OF_CELLS = `${ROW} of `;
/** The `type` of an agreed bucket that may have plain records. */
export const CONVERTED_TYPE = "converted";

export function isSameDefinition(a: Definition, b: Definition): boolean {
  return a.type === b.type && a.placement === b.placement;
}

/** The `type` of a `Definition`. */
export function storedTypeOf(kind: BucketKind): string {
  if (kind.wasPlain) return CONVERTED_TYPE;
  return (kind.type === ROW ? OF_CELLS : "") + latticeNameOf(kind);
}

export function kindOfStoredType(storedType: string): BucketKind {
  if (storedType === CONVERTED_TYPE) return { type: "register", cells: undefined, isAgreed: true, wasPlain: true };
  const name = storedType.replace(OF_CELLS, "");
  const isAgreed = name === agreed.name;
  const type = isAgreed ? "register" : name;
  return name === storedType ? { type, cells: undefined, isAgreed } : { type: ROW, cells: type, isAgreed };
}

/** Returns undefined for a type that only a later release knows. */
export function latticeOfStoredType(storedType: string): AnyLattice | undefined {
  if (storedType === OF_CELLS + CLEARABLE_CELLS.name) return CLEARABLE_CELLS;
  if (storedType === CONVERTED_TYPE) return converted;
  return latticeNamed(storedType.replace(OF_CELLS, ""));
}

export function canDecode(lattice: AnyLattice | undefined, state: Uint8Array): boolean {
  return lattice !== undefined && unlessUnusable(() => void lattice.decode(state), false) !== false;
}

/** The type in which a state is encoded. Some states can be read as two types, so the likely type is tried first. */
export function typeOfState(storageKey: Uint8Array, state: Uint8Array, likely: string | undefined): string | undefined {
  const types = [...BUILT_TYPES, agreed.name].map((name) => (hasSortKey(storageKey) ? OF_CELLS + name : name));
  const ofMarks = OF_CELLS + CLEARABLE_CELLS.name;
  const candidates = [...[...types, CONVERTED_TYPE].filter((type) => type === likely), ...types, ofMarks];
  return candidates.find((type) => canDecode(latticeOfStoredType(type), state));
}

interface StoredBucketsDeps {
  readonly storage: Storage;
  /** Clients choose the names of undeclared buckets, so only so many notes are made for those. */
  readonly notesMax: number;
  latticeOf(bucket: string): AnyLattice;
  isDeclared(bucket: string): boolean;
  /** Whether the node runs the cluster log, and has no state of it yet. */
  lacksClusterState(): boolean;
}

export class StoredBuckets {
  private readonly noted: Map<string, StoredBucket>;
  private readonly hasDamage: boolean;
  private hasOverflowed: boolean;

  constructor(private readonly deps: StoredBucketsDeps) {
    const { storage } = deps;
    const notes = readNotes(storage);
    this.noted = new Map(notes.flatMap((note) => (note === undefined ? [] : [[note.bucket, note]])));
    this.hasDamage = notes.includes(undefined);
    this.hasOverflowed = unlessDamaged(() => storage.durable(OVERFLOW_KEY) !== undefined, true);
  }

  /** Whether a bucket without a note is known to have no records here. */
  get isComplete(): boolean {
    return !this.hasDamage && !this.hasOverflowed && !this.isFull;
  }

  /** The noted buckets, by their stored names. */
  get all(): ReadonlyMap<string, StoredBucket> {
    return this.noted;
  }

  /** Called when all records of a bucket are durably deleted or shelved. */
  forget(bucket: string): void {
    // Earlier releases have left out notes without recording it.
    if (this.isFull) this.recordOverflow();
    if (this.noted.delete(bucket)) this.deps.storage.commit([{ key: keyOf(bucket), value: undefined }], () => {});
  }

  /** Called before a record is committed. */
  onRecord(storageKey: Uint8Array, bucket = bucketIn(storageKey)): void {
    // A page has a sort key, although its bucket may have no cells.
    if (this.noted.has(bucket) || isPageKey(storageKey)) return;
    const { latticeOf, isDeclared, lacksClusterState } = this.deps;
    if (this.isFull && !isDeclared(bucket)) return this.recordOverflow();

    const lattice = latticeOf(bucket);
    const { hasMarks } = lattice;
    const name = lattice === converted ? CONVERTED_TYPE : lattice.name;
    // A mark has no sort key, although its bucket has cells.
    const type = hasSortKey(storageKey) || hasMarks ? OF_CELLS + name : name;
    this.note({ bucket, type, placement: placementIn(storageKey), isUnconfirmed: lacksClusterState() });
  }

  note(stored: StoredBucket): void {
    const { bucket, type, placement, isUnconfirmed } = stored;
    const before = this.noted.get(bucket);
    this.noted.set(bucket, stored);

    const record = new Writer().u8(RECORD_FORMAT).text(bucket).text(type).u8(placement);
    if (isUnconfirmed) record.u8(UNCONFIRMED);
    this.deps.storage.commit([ownRecord(keyOf(bucket), record.finish())], (error) => {
      if (error === undefined) return;
      if (before === undefined) this.noted.delete(bucket);
      else this.noted.set(bucket, before);
    });
  }

  private get isFull(): boolean {
    return this.noted.size >= this.deps.notesMax;
  }

  private recordOverflow(): void {
    if (this.hasOverflowed) return;
    this.hasOverflowed = true;
    this.deps.storage.commit([ownRecord(OVERFLOW_KEY, Uint8Array.of(1))], (error) => {
      this.hasOverflowed = error === undefined;
    });
  }
}

function keyOf(bucket: string): Uint8Array {
  return new Writer().raw(PREFIX).text(bucket).finish();
}

/** The stored buckets that can be read. */
export function storedBuckets(storage: Pick<Storage, "scan">): StoredBucket[] {
  return readNotes(storage).filter((note) => note !== undefined);
}

/** All notes, with undefined in the place of damage. */
function readNotes(storage: Pick<Storage, "scan">): (StoredBucket | undefined)[] {
  const readOne = (record: StoreEntry) => unlessUnusable(() => noteIn(record), undefined);
  return unlessDamaged(() => storage.scan(PREFIX, END, Number.MAX_SAFE_INTEGER).map(readOne), [undefined]);
}

function noteIn({ key, value }: StoreEntry): StoredBucket | undefined {
  const reader = new Reader(stateOfRecord(key, value));
  if (reader.u8() !== RECORD_FORMAT) return undefined;
  const note = { bucket: reader.text(), type: reader.text(), placement: reader.u8() };
  return reader.rest()[0] === UNCONFIRMED ? { ...note, isUnconfirmed: true } : note;
}
