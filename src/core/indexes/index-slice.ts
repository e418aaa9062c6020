/**
 * One slice of the walk over an index (index-walk.ts): compares entries and records, and returns the writes that mend
 * them.
 *
 * The walk first reads the entries, to find those that no value has. Then it reads the records, and before them the
 * acceptor's agreements if the bucket is agreed, to find the entries that are missing. The key directory leads it past
 * the records of other buckets.
 *
 * A scan returns durable records only, so each one is read again in the latest
 * view, which the writes will follow.
 */

import { bytesToMapKey, compareBytes, equalBytes, lastingCopy, NO_BYTES, wordAt } from "../../util/bytes.js";
import { DIGEST_BYTES } from "../../util/hash.js";
import { INDEX_ELEMENTS_MAX } from "../config/index-definition.js";
import { MIB } from "../config/limit.js";
import { type Read, StorageDamage, type Write } from "../ports.js";
import type { SyncDeps } from "../repair/blocks.js";
import { isPossibleStorageKey } from "../repair/scrub.js";
import { ALL_AGREEMENTS, agreementKeyOf, storageKeyOfAgreement } from "../replica/agreement/acceptor.js";
import type { AgreementDirectory } from "../replica/agreement/agreement-directory.js";
import { BucketWalk, type BucketWalkDeps } from "../replica/buckets/bucket-walk.js";
import {
  bucketIn,
  positionAfter,
  positionAt,
  recordBounds,
  SPACE,
  TOKEN_MAX,
  TOKEN_OFFSET,
} from "../replica/storage-keys.js";
import type { Backlog, DeferredWrite } from "./backlog.js";
import { costOfEntry, entriesThatFit } from "./entry-costs.js";
import {
  elementsIn,
  type IndexEntries,
  type KeptIndex,
  keyAt,
  PLACE_OFFSET,
  storageKeyOfPlace,
  writeOfEntry,
} from "./index-entries.js";
import type { KnownTerms } from "./known-terms.js";
import { TermSet, type Value } from "./term-set.js";
import { noTupleReason } from "./tuples.js";
import type { ValueCounts } from "./value-counts.js";

export interface SliceDeps extends Pick<SyncDeps, "storage" | "limits" | "ring" | "jobs" | "onDisorder"> {
  readonly indexEntries: Pick<IndexEntries, "all" | "isAgreed" | "valuesOf" | "pendingRecords">;
  readonly backlog: Backlog;
  readonly directory: BucketWalkDeps["directory"];
  readonly agreementDirectory: Pick<AgreementDirectory, "storageKeysOf">;
  readonly onDamaged: (storageKey: Uint8Array) => void;
}

/** A slice has fewer records than other scans, because each of them is parsed, and may cause a write. */
const SLICE_RECORDS_MAX = 256;
/** A record with an array has many entries, so a slice also ends when it has worked out this number of them. */
const SLICE_ENTRIES_MAX = 2048;
/** A record whose missing entries cost more than this is left to the backlog, and a slice ends when its writes do. */
const SLICE_COST_MAX = MIB / 2;
/** To read a byte without parsing it costs far less than to write it. */
const READ_BYTE_COST = 1 / 16;
/** To compare a record with more terms would take too long for one step. Only a check does so. */
const COMPARED_TERMS_MAX = 2 * INDEX_ELEMENTS_MAX;
/** A slice that a busy node has shortened has only so many entries for each record of its size. */
const BUSY_ENTRIES_PER_RECORD = 4;
/** The sizes of agreements that are read one by one are not known before, so a slice takes few of them. */
const SLICE_AGREEMENTS_MAX = 8;

/** Where the walk over an index begins. */
export function startOf({ number }: KeptIndex): Uint8Array {
  return positionAfter(keyAt(number));
}

/** Where the walk begins to look for missing entries. */
export function startOfValues({ indexEntries, ring }: SliceDeps, { bucket }: KeptIndex): Uint8Array {
  return indexEntries.isAgreed(bucket) ? ALL_AGREEMENTS.from : positionAt(ring.placementOf(bucket), 0n, bucket);
}

/** The share of the records that lies before a position of the walk. */
export function shareBefore(position: Uint8Array): number {
  return position[0] === SPACE.records ? wordAt(position, TOKEN_OFFSET) / 2 ** 32 : 0;
}

/** Whether a walk has counted a record by the time it is at this position. */
export function isPassed(storageKey: Uint8Array, position: Uint8Array | undefined): boolean {
  return position?.[0] === SPACE.records && compareBytes(storageKey, position) < 0;
}

export class IndexSlice {
  readonly writes: Write[] = [];
  /** The records whose entries are left to the backlog. */
  readonly deferred: DeferredWrite[] = [];
  /** How many entries were wrong or missing. Those that only wait for the backlog do not count. */
  wrong = 0;
  /** Whether a record could not be read, so that entries of this slice may still be wrong. */
  hasDamage = false;
  /** How many records the slice has compared. */
  records = 0;
  private entries = 0;
  private cost = 0;
  /** The most entries that the slice adds. Each of them may change pages of its own. */
  private readonly additionsMax: number;
  private additions = 0;
  private readonly entriesMax: number;
  /** No record changes while a slice is compared. */
  private readonly digests = new Map<string, string>();
  private readonly scan: Exclude<Read, Uint8Array>;
  /** Only a slice of the records has it. */
  private readonly walk: BucketWalk | undefined;
  /** The keys of the next agreements, if the slice needs no scan to find them. */
  private readonly agreements: Uint8Array[] | undefined;
  /** Where the walk goes on if nothing is left in this space of the store. */
  private readonly nextSpace: Uint8Array | undefined;

  /** The slice adds its values to `counts`. */
  constructor(
    private readonly deps: SliceDeps,
    private readonly index: KeptIndex,
    from: Uint8Array,
    readonly counts: ValueCounts,
    private readonly known: KnownTerms,
    private readonly isCheck: boolean,
  ) {
    const { limits, ring, jobs } = deps;
    const placement = ring.placementOf(index.bucket);
    const firstPosition = positionAt(placement, 0n, index.bucket);
    const usual = { rowsMax: Math.min(limits.scanRowsMax, SLICE_RECORDS_MAX), bytesMax: limits.scrubBytesMax };
    const size = jobs.throttle.stepSize("heavy", usual);
    this.entriesMax = size.rowsMax < usual.rowsMax ? BUSY_ENTRIES_PER_RECORD * size.rowsMax : SLICE_ENTRIES_MAX;
    this.additionsMax = entriesThatFit(deps.storage.spareBytes?.()) / 2;
    if (from[0] === SPACE.indexes) {
      // Any key of the index is read, because a damaged one may lie behind all places.
      this.scan = { from, to: keyAt(index.number + 1), ...size };
      this.nextSpace = startOfValues(deps, index);
    } else if (from[0] === SPACE.agreements) {
      this.scan = { from, to: ALL_AGREEMENTS.to, ...size };
      this.nextSpace = firstPosition;
      const storageKeys = deps.agreementDirectory.storageKeysOf(index.bucket, storageKeyOfAgreement(from));
      this.agreements = storageKeys?.slice(0, SLICE_AGREEMENTS_MAX).map(agreementKeyOf);
    } else {
      this.scan = { from, to: recordBounds(placement, 0n, TOKEN_MAX).to, ...size };
      this.walk = new BucketWalk(deps, index.bucket, placement, from, () => size);
    }
  }

  /** The scans that the slice makes. */
  reads(): Read[] {
    return this.walk?.nextReads() ?? this.agreements ?? [this.scan];
  }

  /** Compares the slice. Returns where the next one begins, or undefined at the end of the walk. */
  compare(): Uint8Array | undefined {
    const { storage, onDisorder } = this.deps;
    const { from, to, rowsMax, bytesMax } = this.scan;
    if (this.walk !== undefined) {
      const unseen = new Map(
        this.deps.indexEntries.pendingRecords(this.index).map((storageKey) => [bytesToMapKey(storageKey), storageKey]),
      );
      const next = this.compareRecords(this.walk, unseen);
      // These records have their entries, but their writes have left it to the walk to count them.
      for (const storageKey of unseen.values()) {
        if (!isPassed(storageKey, from) && (next === undefined || isPassed(storageKey, next)))
          this.addMissing(storageKey, true);
      }
      return next;
    }
    try {
      const records = this.agreements?.map((key) => ({ key })) ?? storage.scan(from, to, rowsMax, bytesMax);
      let bytes = 0;
      for (const record of records) {
        this.records++;
        if (from[0] === SPACE.indexes) bytes += this.dropIfSurplus(record.key);
        else this.addMissing(storageKeyOfAgreement(record.key), false);
        if (bytes >= bytesMax || this.isFull || record === records.at(-1)) return positionAfter(record.key);
      }
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      // No peer can name these records, so only a new store gets rid of them.
      this.hasDamage = true;
      onDisorder();
    }
    return this.nextSpace;
  }

  /** Takes the records that it meets out of `unseen`. */
  private compareRecords(walk: BucketWalk, unseen: Map<string, Uint8Array>): Uint8Array | undefined {
    const records = walk.nextRecords();
    this.hasDamage = walk.hasGaps;
    for (const { key } of records) {
      this.records++;
      if (unseen.size > 0) unseen.delete(bytesToMapKey(key));
      this.addMissing(key, true);
      if (this.isFull) return positionAfter(key);
    }
    return walk.position;
  }

  private get isFull(): boolean {
    return this.entries >= this.entriesMax || this.cost >= SLICE_COST_MAX || this.additions >= this.additionsMax;
  }

  private termsOf(values: readonly Value[]): TermSet {
    const terms = new TermSet(this.index.parsedFields, values);
    this.entries += terms.size;
    return terms;
  }

  /** Returns the bytes of the values that it has read. */
  private dropIfSurplus(key: Uint8Array): number {
    const storageKey = storageKeyOfPlace(this.index, key.subarray(PLACE_OFFSET));
    const term = key.subarray(PLACE_OFFSET, key.length - (storageKey?.length ?? 0));
    if (storageKey !== undefined && this.known.vouchesFor(storageKey, term)) return 0;
    try {
      // A replaced array may have left thousands of entries, for each of which the new one must not be parsed again.
      const digests = storageKey && this.known.digestsOf(storageKey);
      if (storageKey !== undefined && digests !== undefined && digests === this.digestsOf(storageKey)) {
        this.drop(key, storageKey);
        return 0;
      }

      const { stored, accepted } = storageKey === undefined ? NO_VALUES : this.deps.indexEntries.valuesOf(storageKey);
      const values = [...stored, ...accepted];
      const needed = this.termsOf(values);
      if (storageKey !== undefined) this.known.note(storageKey, needed, () => this.digestsOf(storageKey));
      if (!needed.has(term)) this.drop(key, storageKey);
      return values.reduce((sum, { bytes }) => sum + bytes, 0);
    } catch (error) {
      this.onUnreadable(storageKey, error);
      return 0;
    }
  }

  private drop(key: Uint8Array, storageKey: Uint8Array | undefined): void {
    const { storage, backlog } = this.deps;
    if (storage.latest(key) === undefined) return;
    this.writes.push({ key, value: undefined });
    if (storageKey === undefined || backlog.itemOf(storageKey) === undefined) this.wrong++;
  }

  /** The digests of the latest record of a key, and of its agreement. Throws StorageDamage. */
  private digestsOf(storageKey: Uint8Array): string {
    const digestAt = (key: Uint8Array) => {
      const record = this.deps.storage.latest(key) ?? NO_BYTES;
      this.cost += record.length * READ_BYTE_COST;
      return bytesToMapKey(record.subarray(0, DIGEST_BYTES));
    };
    return this.digests.getOrInsertComputed(
      bytesToMapKey(storageKey),
      () => `${digestAt(storageKey)}/${digestAt(agreementKeyOf(storageKey))}`,
    );
  }

  private addMissing(storageKey: Uint8Array, isCounted: boolean): void {
    const { indexEntries, backlog } = this.deps;
    if (bucketIn(storageKey) !== this.index.bucket) return;
    try {
      const { stored, accepted } = indexEntries.valuesOf(storageKey);
      if (!backlog.holds(storageKey)) this.addEntries(storageKey, [...stored, ...accepted]);
      if (isCounted) this.count(storageKey, stored);
    } catch (error) {
      this.onUnreadable(storageKey, error);
    }
  }

  /** Adds the writes of the entries that a record lacks, or leaves it to the backlog if they are too many. */
  private addEntries(storageKey: Uint8Array, values: readonly Value[]): void {
    const { index, isCheck } = this;
    const elements = elementsIn([index], values);
    if (elements > COMPARED_TERMS_MAX && !isCheck) return this.defer(storageKey, values, elements);

    const missing: Write[] = [];
    let cost = 0;
    for (const term of this.termsOf(values).terms()) {
      const entry = writeOfEntry(index, term, storageKey);
      const present = this.deps.storage.latest(entry.key);
      if (present !== undefined && equalBytes(present, entry.value)) continue;
      this.wrong++;
      if (isCheck) continue;
      missing.push(entry);
      cost += costOfEntry(entry.key.length);
      const isTooMuch = cost > SLICE_COST_MAX || missing.length > this.additionsMax;
      if (isTooMuch && index.isOnArray) return this.defer(storageKey, values, elements);
    }
    this.writes.push(...missing);
    this.cost += cost;
    this.additions += missing.length;
  }

  private defer(storageKey: Uint8Array, values: readonly Value[], entries: number): void {
    const bytes = values.reduce((sum, value) => sum + value.bytes, 0);
    this.entries += entries;
    this.deferred.push({ storageKey, former: [], formerEntries: 0, entries, bytes });
  }

  private count(storageKey: Uint8Array, values: readonly Value[]): void {
    const { counts } = this;
    for (const { json } of values) {
      if (noTupleReason(this.index.parsedFields, json) === undefined) counts.indexed++;
      else {
        counts.unindexed++;
        counts.example ??= lastingCopy(storageKey);
      }
    }
  }

  private onUnreadable(storageKey: Uint8Array | undefined, error: unknown): void {
    if (!(error instanceof StorageDamage)) throw error;
    // No query can find a stray, and the scrubber deletes it.
    if (storageKey !== undefined && !isPossibleStorageKey(this.deps.ring, storageKey)) return;
    this.hasDamage = true;
    if (storageKey !== undefined) this.deps.onDamaged(storageKey);
  }
}

const NO_VALUES = { stored: [], accepted: [] };
