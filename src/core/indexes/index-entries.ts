/**
 * The entries of secondary indexes. They lie beside the records of a replica, and change in the same commit.
 *
 *     storage key | 7 | the index's number | term | the record's storage key |
 *     value       | digest | expiry, if there is one |
 *
 * Term and storage key together are the entry's *place*, which is the same at every node. A record has one entry for
 * each term of its values: of all its siblings, and in an agreed bucket also of the state that is only accepted,
 * because a client may have been told that this one is written.
 */

import { MalformedBytes, NO_BYTES, Reader, Writer } from "../../util/bytes.js";
import { DIGEST_BYTES } from "../../util/hash.js";
import { type Features, type Index, NO_FEATURES } from "../config/bucket-features.js";
import { type IndexField, parseFields } from "../config/index-definition.js";
import { type Agreed, agreed } from "../crdt/agreement/agreed.js";
import { isInherited } from "../crdt/agreement/converted.js";
import { waitingContentOf } from "../crdt/agreement/slot.js";
import { register } from "../crdt/register.js";
import type { AnyLattice } from "../crdt/registry.js";
import { siblings } from "../crdt/siblings.js";
import type { StorageError, StoreEntry, World, Write } from "../ports.js";
import { agreementKeyOf } from "../replica/agreement/acceptor.js";
import { unlessDamaged } from "../replica/damage.js";
import { type Deriver, type RecordChange, stateInRecord } from "../replica/derived.js";
import { bucketIn, encodeRecord, isSoundRecord, isStorageKey, SPACE, stateOfRecord } from "../replica/storage-keys.js";
import { publicNameOf } from "../ring/generations.js";
import { type EntryChanges, entryChangesOf, type Term, termsOf, type Value } from "./entry-changes.js";
import { jsonFor, termLength } from "./terms.js";
import type { NoTuple } from "./tuples.js";
import type { CountChange } from "./value-counts.js";

/** The storage keys of all indexes; `to` is the first key behind them. */
export const ALL_INDEXES = { from: Uint8Array.of(SPACE.indexes), to: Uint8Array.of(SPACE.indexes + 1) };

/** The bytes of an entry's key before its place. */
export const PLACE_OFFSET = 5;
const EXPIRY_BYTES = 8;

/** An index that is in effect, in the form in which a node works with it. */
export interface KeptIndex extends Index {
  readonly bucket: string;
  readonly parsedFields: readonly IndexField[];
}

interface IndexEntriesDeps {
  readonly world: Pick<World, "storage" | "meter">;
  readonly ring: { readonly features: Features };
  readonly latticeOf: (bucket: string) => AnyLattice;
  /** The index may have an entry that no value has. Returns the writes that remember this over a restart. */
  readonly onDoubt: (index: KeptIndex) => readonly Write[];
  /** A write changes how many values have an entry. Returns the write that stores the new counts. */
  readonly onCounted: (index: KeptIndex, change: CountChange) => Write | undefined;
}

/** A commit that has not ended, and what it does to the counts of values. */
interface PendingCommit {
  readonly batch: readonly Write[];
  readonly changes: (CountChange & { readonly index: KeptIndex })[];
}

const NONE: readonly never[] = [];
/** The types whose values have entries. An index may meet another, because cluster.yaml can change an empty bucket's type. */
const INDEXED_TAGS: readonly number[] = [register.tag, siblings.tag, agreed.tag];

export class IndexEntries implements Deriver {
  private features = NO_FEATURES;
  private byBucket = new Map<string, readonly KeptIndex[]>();
  /** The oldest comes first. */
  private readonly pending: PendingCommit[] = [];

  constructor(private readonly deps: IndexEntriesDeps) {}

  /** All indexes that are in effect. */
  get all(): KeptIndex[] {
    return [...this.deps.ring.features.keys()].flatMap((bucket) => this.indexesOf(bucket));
  }

  indexesOf(bucket: string): readonly KeptIndex[] {
    const { features } = this.deps.ring;
    if (features.size === 0) return NONE;
    if (features !== this.features) {
      const kept = (name: string) => (index: Index) => ({
        ...index,
        bucket: name,
        parsedFields: parseFields(index.fields),
      });
      this.byBucket = new Map([...features].map(([name, { indexes }]) => [name, indexes.map(kept(name))]));
      this.features = features;
    }
    return this.byBucket.get(bucket) ?? NONE;
  }

  concerns(bucket: string): boolean {
    return this.indexesOf(bucket).length > 0 && INDEXED_TAGS.includes(this.deps.latticeOf(bucket).tag);
  }

  isAgreed(bucket: string): boolean {
    return this.deps.latticeOf(bucket).tag === agreed.tag;
  }

  derive(change: RecordChange, batch: Write[]): void {
    const { storageKey, bucket, isAccepted } = change;
    if (this.pending.at(-1)?.batch !== batch) this.pending.push({ batch, changes: [] });
    if (!isStorageKey(storageKey)) return;
    const lattice = this.deps.latticeOf(bucket);
    const indexes = this.indexesOf(bucket);
    const after = valuesIn(lattice, indexes, change.after);
    const before = valuesIn(lattice, indexes, change.before());
    const beside = lattice.tag === agreed.tag ? this.valuesBeside(change) : NONE;
    const isDamaged = change.isBeforeDamaged || beside === undefined;
    const values = { before, after, beside: beside ?? NONE, isDamaged, isAccepted };
    for (const index of indexes) this.addWrites(index, storageKey, entryChangesOf(index.parsedFields, values), batch);
  }

  private addWrites(index: KeptIndex, storageKey: Uint8Array, changes: EntryChanges, batch: Write[]): void {
    const { added, removed, needsRoom, unindexed, counts } = changes;
    for (const reason of unindexed) this.onNoTerm(index, reason);
    if (counts !== undefined) {
      const counted = { index, storageKey, before: counts.before, after: counts.after };
      this.pending.at(-1)?.changes.push(counted);
      const record = this.deps.onCounted(index, counted);
      if (record !== undefined) batch.push(record);
    }

    for (const term of added) {
      const entry = entryOf(index, term, storageKey);
      // The record has been given its room already. The claim makes later records find that much less.
      if (needsRoom) this.deps.world.storage.claimRoom(entry.key.length + entry.value.length);
      batch.push({ key: entry.key, value: entry.value, replacesBytesMax: DIGEST_BYTES + EXPIRY_BYTES });
    }

    if (removed === "unknown") batch.push(...this.deps.onDoubt(index));
    else for (const { bytes } of removed) batch.push({ key: keyAt(index.number, bytes, storageKey), value: undefined });
  }

  onCommitted(error: StorageError | undefined): void {
    const commit = this.pending.shift();
    if (error === undefined || commit === undefined) return;
    // Entries are only on the disk, so a failed commit leaves only the counts to take back.
    for (const { index, storageKey, before, after } of commit.changes)
      this.deps.onCounted(index, { storageKey, before: after, after: before });
  }

  /** The records whose counts a pending commit changes. A scan does not find those that are new. */
  pendingRecords({ number }: KeptIndex): Uint8Array[] {
    return this.pending.flatMap(({ changes }) =>
      changes.flatMap(({ index, storageKey }) => (index.number === number ? [storageKey] : [])),
    );
  }

  /** The latest values of a record, and those that are only accepted. Throws StorageDamage. */
  valuesOf(storageKey: Uint8Array): { readonly stored: readonly Value[]; readonly accepted: readonly Value[] } {
    const isAgreed = this.isAgreed(bucketIn(storageKey));
    return {
      stored: this.latestValues(storageKey),
      accepted: isAgreed ? this.latestValues(agreementKeyOf(storageKey)) : NONE,
    };
  }

  /** The values in the other record of an agreed cell, or undefined if it cannot be read. */
  private valuesBeside({ storageKey, isAccepted }: RecordChange): readonly Value[] | undefined {
    return unlessDamaged(() => this.latestValues(isAccepted ? storageKey : agreementKeyOf(storageKey)), undefined);
  }

  /** Throws StorageDamage. An acceptor's record with a wrong checksum counts as empty, since nothing ever repairs it. */
  private latestValues(key: Uint8Array): readonly Value[] {
    const record = this.deps.world.storage.latest(key);
    if (record === undefined || (key[0] === SPACE.agreements && !isSoundRecord(key, record))) return NONE;
    const bucket = bucketIn(key);
    return valuesIn(this.deps.latticeOf(bucket), this.indexesOf(bucket), stateInRecord(key, record));
  }

  private onNoTerm({ bucket, name }: KeptIndex, reason: NoTuple): void {
    this.deps.world.meter.count("murmur_unindexed_values_total", {
      bucket: publicNameOf(bucket),
      index: name,
      reason,
    });
  }
}

/** All values of an encoded state, also the expired ones: the entries must not depend on a clock. */
function valuesIn(lattice: AnyLattice, indexes: readonly KeptIndex[], state: Uint8Array | undefined): readonly Value[] {
  if (state === undefined || !INDEXED_TAGS.includes(lattice.tag)) return NONE;
  try {
    const decoded = lattice.decode(state);
    const { contents } = lattice.view(decoded, Number.NEGATIVE_INFINITY);
    // A value that waits in a lock may be committed already. The query's read of the key tells.
    const waiting = lattice.tag === agreed.tag ? waitingContentOf((decoded as Agreed).slot) : undefined;
    // The entries of a plain record keep the expiry with which they were written before the conversion.
    const isAgreed = lattice.tag === agreed.tag && !isInherited(decoded);
    return (waiting === undefined ? contents : [...contents, waiting]).map((content) => {
      // The entry of an agreed value stays until the replicas have agreed on its expiry, which deletes the value.
      const expiresAtMs = (isAgreed ? undefined : content.expiresAtMs) ?? Number.POSITIVE_INFINITY;
      return { json: jsonFor(indexes, content), bytes: content.value.length, expiresAtMs };
    });
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error;
    return NONE;
  }
}

/** The entries that a record with these values must have. */
export function entriesOf(index: KeptIndex, storageKey: Uint8Array, values: readonly Value[]): StoreEntry[] {
  return [...termsOf(index.parsedFields, values).values()].map((term) => entryOf(index, term, storageKey));
}

function entryOf({ number }: KeptIndex, { bytes, expiresAtMs }: Term, storageKey: Uint8Array): StoreEntry {
  const key = keyAt(number, bytes, storageKey);
  // A record is never empty, so an entry that does not expire has one byte.
  const expiry = Number.isFinite(expiresAtMs) ? new Writer(EXPIRY_BYTES).u53(expiresAtMs).finish() : NEVER;
  return { key, value: encodeRecord(key, expiry) };
}

const NEVER = Uint8Array.of(0);

/** When an entry expires, in milliseconds since 1970. Throws StorageDamage if it is not the one that was written. */
export function expiryOfEntry({ key, value }: StoreEntry): number {
  const expiry = stateOfRecord(key, value);
  return expiry.length === EXPIRY_BYTES ? new Reader(expiry).u53() : Number.POSITIVE_INFINITY;
}

/** The storage key of a place in an index. Without a place, it is the key of the index's progress (index-walk.ts). */
export function keyAt(number: number, start = NO_BYTES, rest = NO_BYTES): Uint8Array {
  const writer = new Writer(PLACE_OFFSET + start.length + rest.length).u8(SPACE.indexes).u32(number);
  return writer.raw(start).raw(rest).finish();
}

/**
 * The storage key in an untrusted place; undefined unless it is a place of an index of this bucket with these fields.
 */
export function storageKeyOfPlace(
  { bucket, parsedFields }: Pick<KeptIndex, "bucket" | "parsedFields">,
  place: Uint8Array,
): Uint8Array | undefined {
  const storageKey = place.subarray(termLength(parsedFields, place) ?? place.length);
  return isStorageKey(storageKey) && bucketIn(storageKey) === bucket ? storageKey : undefined;
}
