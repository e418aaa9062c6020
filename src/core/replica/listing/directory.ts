/**
 * The key directory: the tokens at which each bucket has records, so that a listing need not read those of other
 * buckets.
 *
 * An entry too many costs one empty scan, but a missing one hides a key. So an entry is written in the batch of its
 * first record, and deleted only after its last record is durably gone. Wherever entries may be missing, a listing
 * reads all records. directory-upkeep.ts knows where that is.
 */

import { bytesToMapKey, compareBytes } from "../../../util/bytes.js";
import type { Storage, StoreEntry, Write } from "../../ports.js";
import type { Span } from "../../rpc/messages.js";
import { unlessDamaged } from "../damage.js";
import type { Deriver, RecordChange } from "../derived.js";
import { bucketIn, hasSortKey, isSoundRecord, placementIn, positionAt, TOKEN_MAX, tokenIn } from "../storage-keys.js";
import { entriesBetween, entryOf, recordsOfEntry } from "./directory-records.js";
import { type DirectoryDeps, DirectoryUpkeep } from "./directory-upkeep.js";

export class KeyDirectory implements Deriver {
  readonly upkeep: DirectoryUpkeep;
  private readonly storage: Storage;
  /** The entries that may have no records left, by map key. The write of a record takes its entry out of both maps. */
  private suspects = new Map<string, Uint8Array>();
  /** The suspects that wait until all earlier commits are durable. */
  private checking: Map<string, Uint8Array> | undefined;
  private isStopped = false;

  constructor(deps: DirectoryDeps) {
    this.storage = deps.world.storage;
    this.upkeep = new DirectoryUpkeep(deps);
  }

  start(): void {
    this.upkeep.start();
  }

  stop(): void {
    this.isStopped = true;
  }

  concerns(bucket: string): boolean {
    return !this.upkeep.isLarge(bucket);
  }

  derive(change: RecordChange, batch: Write[]): void {
    // Listings search the accepted states themselves.
    if (change.isAccepted) return;
    const hasSuspects = this.suspects.size > 0 || this.checking !== undefined;
    if (change.isOverwrite && !change.isDelete && !hasSuspects) return;
    const { storage } = this;
    const entry = entryOf(change.storageKey);
    if (change.isDelete) {
      this.suspects.set(bytesToMapKey(entry), entry);
      return;
    }
    if (this.suspects.size > 0) this.suspects.delete(bytesToMapKey(entry));
    this.checking?.delete(bytesToMapKey(entry));
    // The record got its entry when it was first written, or gets it from the build that is under way.
    if (change.isOverwrite) return;
    // All cells of a row have the same entry.
    if (unlessDamaged(() => storage.latest(entry, hasSortKey(change.storageKey)), undefined) === undefined)
      batch.push(this.upkeep.add(change.storageKey));
  }

  onCommitted(): void {
    this.checkSuspects();
  }

  /**
   * The spans that have all records of a bucket from `position` to the end of its partition, in order. It reads
   * `entriesMax` entries at a time. Where the directory cannot tell, the last span is all the rest.
   */
  *spans(bucket: string, position: Uint8Array, end: Uint8Array, entriesMax: number): Generator<Span> {
    const { from, to } = entriesBetween(position, end);
    const isKnown = bucketIn(position) === bucket && this.upkeep.isComplete(bucket);
    let entries = isKnown ? this.soundEntries(from, to, entriesMax) : undefined;
    let rest = position;
    while (entries !== undefined) {
      for (const { key } of entries) {
        const span = recordsOfEntry(key);
        yield compareBytes(span.from, position) < 0 ? { from: position, to: span.to } : span;
      }
      const last = entries[entriesMax - 1];
      const token = last === undefined ? TOKEN_MAX : tokenIn(recordsOfEntry(last.key).from);
      if (token === TOKEN_MAX) return;
      rest = positionAt(placementIn(position), token + 1n, bucket);
      entries = this.soundEntries(entryOf(rest), to, entriesMax);
    }
    yield { from: rest, to: end };
  }

  /** A listing has found no record at an entry. A kill or a failed commit may have left that entry behind. */
  onEmpty(position: Uint8Array): void {
    const entry = entryOf(position);
    this.suspects.set(bytesToMapKey(entry), entry);
    this.checkSuspects();
  }

  /** Returns undefined if one of the entries is damaged. */
  private soundEntries(from: Uint8Array, to: Uint8Array, entriesMax: number): StoreEntry[] | undefined {
    const entries = unlessDamaged(() => this.storage.scan(from, to, entriesMax), undefined);
    if (entries?.every(({ key, value }) => isSoundRecord(key, value))) return entries;
    this.upkeep.onDamaged();
    return undefined;
  }

  /**
   * Deletes the suspects that have no records. A scan shows only durable records, so it waits for the pending commits.
   */
  private checkSuspects(): void {
    const { storage, suspects } = this;
    if (suspects.size === 0 || this.checking !== undefined || this.isStopped) return;
    this.checking = suspects;
    this.suspects = new Map();
    storage.commit([], () => {
      this.checking = undefined;
      if (this.isStopped) return;
      const deletes = [...suspects.values()].flatMap((key) => (this.hasRecords(key) ? [] : { key, value: undefined }));
      if (deletes.length > 0) storage.commit(deletes, () => {});
      this.checkSuspects();
    });
  }

  private hasRecords(entry: Uint8Array): boolean {
    const { from, to } = recordsOfEntry(entry);
    return unlessDamaged(() => this.storage.scan(from, to, 1).length > 0, true);
  }
}
