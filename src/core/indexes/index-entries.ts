/**
 * The entries of secondary indexes. They lie beside the records of a replica, and change in the same commit. Only those
 * of long arrays follow later (backlog.ts).
 *
 *     storage key | 7 | the index's number | term | the record's storage key |
 *     value       | digest | expiry, if there is one |
 *
 * Term and storage key together are the entry's *place*, which is the same at every node. A record has one entry for
 * each term of its values: of all its siblings, and in an agreed bucket also of the state that is only accepted,
 * because a client may have been told that this one is written.
 */

import { equalBytes, MalformedBytes, NO_BYTES, Reader, Writer } from "../../util/bytes.js";
import { DIGEST_BYTES } from "../../util/hash.js";
import { type Features, type Index, NO_FEATURES } from "../config/bucket-features.js";
import { type IndexField, isOnArray, parseFields } from "../config/index-definition.js";
import { type Agreed, agreed } from "../crdt/agreement/agreed.js";
import { isInherited } from "../crdt/agreement/converted.js";
import { waitingContentOf } from "../crdt/agreement/slot.js";
import type { Content } from "../crdt/lattice.js";
import { register } from "../crdt/register.js";
import type { AnyLattice } from "../crdt/registry.js";
import { siblings } from "../crdt/siblings.js";
import type { StorageError, StoreEntry, World, Write } from "../ports.js";
import { agreementKeyOf } from "../replica/agreement/acceptor.js";
import { unlessDamaged } from "../replica/damage.js";
import { type Deriver, type RecordChange, stateInRecord } from "../replica/derived.js";
import { bucketIn, encodeRecord, isSoundRecord, isStorageKey, SPACE, stateOfRecord } from "../replica/storage-keys.js";
import { publicNameOf } from "../ring/generations.js";
import type { Backlog, BacklogItem, DeferredWrite } from "./backlog.js";
import {
  type ArrayChanges,
  arrayChangesOf,
  type CountChanges,
  countChangesOf,
  type EntryChanges,
  entryChangesOf,
  type ValueChange,
} from "./entry-changes.js";
import { allowedCost, costOfEntry, entriesThatFit, LIGHT_COST_MAX, mayCompare, TERM_COST } from "./entry-costs.js";
import type { Term, Value } from "./term-set.js";
import { jsonFor, termLength } from "./terms.js";
import { elementsOf, type NoTuple } from "./tuples.js";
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
  readonly isOnArray: boolean;
}

interface IndexEntriesDeps {
  readonly world: Pick<World, "storage" | "meter">;
  readonly ring: { readonly features: Features };
  readonly latticeOf: (bucket: string) => AnyLattice;
  /** The index may have an entry that no value has. Returns the writes that remember this over a restart. */
  readonly onDoubt: (index: KeptIndex) => readonly Write[];
  /** The same for entries that a write has left on purpose. */
  readonly onLeftToWalk: (index: KeptIndex) => readonly Write[];
  readonly backlog: () => Pick<Backlog, "itemOf" | "defer" | "onCommitted">;
  /** The arrays of a write have this cost, and the larger of its states so many bytes. */
  readonly onArrayCost: (bucket: string, cost: number, stateBytes: number) => void;
  /** A write changes how many values have an entry. Returns the write that stores the new counts. */
  readonly onCounted: (index: KeptIndex, change: CountChange) => Write | undefined;
}

/** A commit that has not ended, and what it does to the counts of values. */
interface PendingCommit {
  readonly batch: readonly Write[];
  readonly changes: (CountChange & { readonly index: KeptIndex })[];
  /** The entries that it changes, and the cost of its arrays. */
  entries: number;
  cost: number;
  /** Its records in the backlog. */
  readonly deferred: BacklogItem[];
}

/** How many elements the indexes on arrays find in each kind of the values of a `ValueChange`. */
type TermCounts = Readonly<Record<"before" | "after" | "beside", number>>;

const NONE: readonly never[] = [];
/** The types whose values have entries. An index may meet another, because cluster.yaml can change an empty bucket's type. */
const INDEXED_TAGS: readonly number[] = [register.tag, siblings.tag, agreed.tag];

export class IndexEntries implements Deriver {
  private features = NO_FEATURES;
  private byBucket = new Map<string, readonly KeptIndex[]>();
  /** The oldest comes first. */
  private readonly pending: PendingCommit[] = [];
  /** The sums over all pending commits. */
  private pendingEntries = 0;
  private pendingCost = 0;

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
        isOnArray: isOnArray(index),
      });
      this.byBucket = new Map([...features].map(([name, { indexes }]) => [name, indexes.map(kept(name))]));
      this.features = features;
    }
    return this.byBucket.get(bucket) ?? NONE;
  }

  onArraysOf(bucket: string): KeptIndex[] {
    return this.indexesOf(bucket).filter((index) => index.isOnArray);
  }

  concerns(bucket: string): boolean {
    return this.indexesOf(bucket).length > 0 && INDEXED_TAGS.includes(this.deps.latticeOf(bucket).tag);
  }

  isAgreed(bucket: string): boolean {
    return this.deps.latticeOf(bucket).tag === agreed.tag;
  }

  derive(change: RecordChange, batch: Write[]): void {
    const { storageKey, bucket, isAccepted } = change;
    if (this.pending.at(-1)?.batch !== batch)
      this.pending.push({ batch, changes: [], entries: 0, cost: 0, deferred: [] });
    if (!isStorageKey(storageKey)) return;
    const lattice = this.deps.latticeOf(bucket);
    const indexes = this.indexesOf(bucket);
    const after = valuesIn(lattice, indexes, change.after);
    const before = valuesIn(lattice, indexes, change.before());
    const beside = lattice.tag === agreed.tag ? this.valuesBeside(change) : NONE;
    const isDamaged = change.isBeforeDamaged || beside === undefined;
    const values = { before, after, beside: beside ?? NONE, isDamaged, isAccepted };
    let hasArrays = false;
    for (const index of indexes) {
      if (index.isOnArray) hasArrays = true;
      else this.addWrites(index, storageKey, entryChangesOf(index.parsedFields, values), batch);
    }
    if (hasArrays) this.deriveArrays(change, values, batch);
  }

  /** Adds the entries of all indexes on arrays to the batch, or else an item of the backlog. */
  private deriveArrays(change: RecordChange, values: ValueChange, batch: Write[]): void {
    const { storageKey, bucket } = change;
    const backlog = this.deps.backlog();
    const indexes = this.onArraysOf(bucket);
    const terms = {
      before: elementsIn(indexes, values.before),
      after: elementsIn(indexes, values.after),
      beside: elementsIn(indexes, values.beside),
    };
    const isDeferred = backlog.itemOf(storageKey) !== undefined;
    const all = isDeferred ? undefined : this.changesAtOnce(indexes, values, terms, storageKey.length);

    const stateBytes = Math.max(1, change.before()?.length ?? 0, change.after?.length ?? 0);
    if (all !== undefined) {
      let cost = (terms.before + terms.after + terms.beside) * TERM_COST;
      for (const [at, changes] of all.entries()) {
        cost += changes.cost;
        this.addWrites(indexes[at] as KeptIndex, storageKey, changes, batch);
      }
      this.addPending(0, cost);
      return this.deps.onArrayCost(bucket, cost, stateBytes);
    }

    for (const index of indexes) this.addCounts(index, storageKey, countChangesOf(index.parsedFields, values), batch);
    const write = this.deferredWriteOf(change, values, terms, indexes.length);
    const item = backlog.defer(write, batch);
    if (item !== undefined) this.pending.at(-1)?.deferred.push(item);
    this.deps.onArrayCost(bucket, (terms.before + terms.after) * costOfEntry(storageKey.length), stateBytes);
  }

  /** The changes of each of these indexes, or undefined if they are too many for the record's own commit. */
  private changesAtOnce(
    indexes: readonly KeptIndex[],
    values: ValueChange,
    { before, after, beside }: TermCounts,
    keyBytes: number,
  ): ArrayChanges[] | undefined {
    const entryCost = costOfEntry(keyBytes);
    let costMax = allowedCost(this.pendingCost, this.entriesLeft * entryCost);
    const changesMin = Math.abs(Math.max(after, beside) - Math.max(before, beside));
    if (changesMin * entryCost > costMax || !mayCompare(before + after + beside, this.pendingCost)) return undefined;

    const all: ArrayChanges[] = [];
    for (const { parsedFields } of indexes) {
      const changes = arrayChangesOf(parsedFields, values, keyBytes, costMax);
      if (changes === undefined) {
        this.addPending(0, (before + after + beside) * TERM_COST);
        return undefined;
      }
      costMax -= changes.cost;
      all.push(changes);
    }
    return all;
  }

  private deferredWriteOf(
    change: RecordChange,
    values: ValueChange,
    terms: TermCounts,
    indexes: number,
  ): DeferredWrite {
    const { storageKey, isAccepted } = change;
    const former: Uint8Array[] = [];
    if (terms.before > 0) former.push(change.before() as Uint8Array);
    // The other state of an agreed cell may be replaced before the job has come to this record.
    if (terms.beside > 0) former.push(this.stateIn(isAccepted ? storageKey : agreementKeyOf(storageKey)) as Uint8Array);
    const valueBytes = [...values.after, ...values.beside].reduce((sum, { bytes }) => sum + bytes, 0);
    return {
      storageKey,
      former: values.isDamaged ? undefined : former,
      formerEntries: terms.before,
      entries: Math.max(terms.after, terms.beside),
      bytes: valueBytes * indexes,
    };
  }

  /** How many more entries the disk lets the pending commits change. */
  get entriesLeft(): number {
    return entriesThatFit(this.deps.world.storage.spareBytes?.()) - this.pendingEntries;
  }

  get hasPendingEntries(): boolean {
    return this.pendingEntries > 0;
  }

  private addPending(entries: number, cost: number): void {
    const commit = this.pending.at(-1) as PendingCommit;
    commit.entries += entries;
    commit.cost += cost;
    this.pendingEntries += entries;
    this.pendingCost += cost;
  }

  private addCounts(index: KeptIndex, storageKey: Uint8Array, changes: CountChanges, batch: Write[]): void {
    const { unindexed, counts } = changes;
    for (const reason of unindexed) this.onNoTerm(index, reason);
    if (counts !== undefined) {
      const counted = { index, storageKey, before: counts.before, after: counts.after };
      this.pending.at(-1)?.changes.push(counted);
      const record = this.deps.onCounted(index, counted);
      if (record !== undefined) batch.push(record);
    }
  }

  private addWrites(index: KeptIndex, storageKey: Uint8Array, changes: EntryChanges, batch: Write[]): void {
    const { added, removed, needsRoom } = changes;
    this.addCounts(index, storageKey, changes, batch);
    for (const term of added) {
      const entry = writeOfEntry(index, term, storageKey);
      // The record has been given its room already. The claim makes later records find that much less.
      if (needsRoom) this.deps.world.storage.claimRoom(entry.key.length + entry.value.length);
      batch.push(entry);
    }
    this.addPending(added.length, 0);

    if (removed === "unknown") batch.push(...this.deps.onDoubt(index));
    else if (removed.length > 0) this.addRemovals(index, storageKey, removed, batch);
  }

  /** The walk removes neighbouring entries together, so it needs far less disk space than removals all over an index. */
  private addRemovals(index: KeptIndex, storageKey: Uint8Array, removed: readonly Term[], batch: Write[]): void {
    if (removed.length > this.entriesLeft) return void batch.push(...this.deps.onLeftToWalk(index));
    for (const { bytes } of removed) batch.push({ key: keyAt(index.number, bytes, storageKey), value: undefined });
    this.addPending(removed.length, 0);
  }

  onCommitted(error: StorageError | undefined): void {
    const commit = this.pending.shift();
    if (commit === undefined) return;
    this.pendingEntries -= commit.entries;
    this.pendingCost -= commit.cost;
    for (const item of commit.deferred) this.deps.backlog().onCommitted(item, error === undefined);
    if (error === undefined) return;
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

  /** The states of a record: that which is stored, and that which is only accepted. Throws StorageDamage. */
  statesOf(storageKey: Uint8Array, view: "latest" | "durable"): Uint8Array[] {
    const keys = this.isAgreed(bucketIn(storageKey)) ? [storageKey, agreementKeyOf(storageKey)] : [storageKey];
    return keys.map((key) => this.stateIn(key, view)).filter((state) => state !== undefined);
  }

  valuesInStates(index: KeptIndex, states: readonly Uint8Array[]): Value[] {
    return states.flatMap((state) => valuesIn(this.deps.latticeOf(index.bucket), [index], state));
  }

  /** The least that the entries of the arrays in these values of a record cost. */
  costOfArrays(storageKey: Uint8Array, contents: readonly Content[]): number {
    const indexes = this.onArraysOf(bucketIn(storageKey));
    if (indexes.length === 0) return 0;
    const values = contents.map((content) => ({ json: jsonFor(indexes, content) }));
    return elementsIn(indexes, values) * costOfEntry(storageKey.length);
  }

  /**
   * The same for the values that a state brings. Each step of consensus repeats the value that an agreed key has: a lock,
   * the end of a transaction, and at times a read. So that value does not count.
   */
  costOfNewArrays(storageKey: Uint8Array, state: Uint8Array): number {
    const bucket = bucketIn(storageKey);
    if (this.onArraysOf(bucket).length === 0) return 0;
    const contentsOf = (each: Uint8Array) => contentsIn(this.deps.latticeOf(bucket), each);
    const states = this.isAgreed(bucket) ? unlessDamaged(() => this.statesOf(storageKey, "latest"), []) : [];
    const present = states.flatMap(contentsOf);
    const isNew = ({ value }: Content) => !present.some((other) => equalBytes(other.value, value));
    return this.costOfArrays(storageKey, contentsOf(state).filter(isNew));
  }

  /** The entries of a record's state that are in its own commit on any disk: all but those of long arrays. */
  lightEntriesOf(storageKey: Uint8Array, state: Uint8Array): number {
    const bucket = isStorageKey(storageKey) ? bucketIn(storageKey) : undefined;
    if (bucket === undefined || !this.concerns(bucket)) return 0;
    const indexes = this.indexesOf(bucket);
    const values = valuesIn(this.deps.latticeOf(bucket), indexes, state);
    const elements = elementsIn(indexes, values);
    const isLight = elements * costOfEntry(storageKey.length) <= LIGHT_COST_MAX;
    return values.length * indexes.filter((index) => !index.isOnArray).length + (isLight ? elements : 0);
  }

  /** The values in the other record of an agreed cell, or undefined if it cannot be read. */
  private valuesBeside({ storageKey, isAccepted }: RecordChange): readonly Value[] | undefined {
    return unlessDamaged(() => this.latestValues(isAccepted ? storageKey : agreementKeyOf(storageKey)), undefined);
  }

  /** Throws StorageDamage. */
  private latestValues(key: Uint8Array): readonly Value[] {
    const bucket = bucketIn(key);
    return valuesIn(this.deps.latticeOf(bucket), this.indexesOf(bucket), this.stateIn(key));
  }

  /** Throws StorageDamage. An acceptor's record with a wrong checksum counts as empty, since nothing ever repairs it. */
  private stateIn(key: Uint8Array, view: "latest" | "durable" = "latest"): Uint8Array | undefined {
    const record = this.deps.world.storage[view](key);
    if (record === undefined || (key[0] === SPACE.agreements && !isSoundRecord(key, record))) return undefined;
    return stateInRecord(key, record);
  }

  private onNoTerm({ bucket, name }: KeptIndex, reason: NoTuple): void {
    this.deps.world.meter.count("murmur_unindexed_values_total", {
      bucket: publicNameOf(bucket),
      index: name,
      reason,
    });
  }
}

/** The values of an encoded state, parsed for these indexes. */
function valuesIn(lattice: AnyLattice, indexes: readonly KeptIndex[], state: Uint8Array | undefined): readonly Value[] {
  if (state === undefined) return NONE;
  return contentsIn(lattice, state).map((content) => ({
    json: jsonFor(indexes, content),
    bytes: content.value.length,
    expiresAtMs: content.expiresAtMs ?? Number.POSITIVE_INFINITY,
  }));
}

/**
 * All values of an encoded state, each with the expiry of its entries. The expired ones are among them, because the entries
 * must not depend on a clock.
 */
function contentsIn(lattice: AnyLattice, state: Uint8Array): readonly Content[] {
  if (!INDEXED_TAGS.includes(lattice.tag)) return NONE;
  try {
    const decoded = lattice.decode(state);
    const { contents } = lattice.view(decoded, Number.NEGATIVE_INFINITY);
    if (lattice.tag !== agreed.tag) return contents;
    // The entry of an agreed value stays until the replicas have agreed on its expiry, which deletes the value.
    // The entries of a plain record keep the expiry with which they were written before the conversion.
    const held = isInherited(decoded) ? contents : contents.map(({ contentType, value }) => ({ contentType, value }));
    // A value that waits in a lock may be committed already. The query's read of the key tells.
    const waiting = waitingContentOf((decoded as Agreed).slot);
    return waiting === undefined ? held : [...held, waiting];
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error;
    return NONE;
  }
}

/** How many elements these values have in the arrays of these indexes. None has more terms than that. */
export function elementsIn(indexes: readonly KeptIndex[], values: readonly Pick<Value, "json">[]): number {
  let elements = 0;
  for (const { parsedFields } of indexes)
    for (const { json } of values) elements += elementsOf(parsedFields, json).length;
  return elements;
}

export function writeOfEntry({ number }: KeptIndex, term: Term, storageKey: Uint8Array): Write & StoreEntry {
  const { bytes, expiresAtMs } = term;
  const key = keyAt(number, bytes, storageKey);
  // A record is never empty, so an entry that does not expire has one byte.
  const expiry = Number.isFinite(expiresAtMs) ? new Writer(EXPIRY_BYTES).u53(expiresAtMs).finish() : NEVER;
  return { key, value: encodeRecord(key, expiry), replacesBytesMax: DIGEST_BYTES + EXPIRY_BYTES };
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
