/**
 * The shelf: where a node keeps the records that it must take out of service although nobody has deleted them.
 *
 * Such records fit no living generation of their bucket, or no replica accepts them. Among the records they would block
 * anti-entropy and hand-overs, and a merge into the bucket could bring back deleted keys. So they wait here, on this
 * node alone, until they expire or an operator discards them. The job of the shelf counts them and deletes expired
 * ones.
 */

import type { Limits } from "../../config/limits.js";
import { blocked, busy, done, type Job, type JobStep, UNTIL_WOKEN, UNTIL_WRITABLE } from "../../jobs/job.js";
import type { JobRun, JobRunner } from "../../jobs/runner.js";
import type { Clock, Log, Meter, Read, Storage, StorageError, StoreEntry, Write } from "../../ports.js";
import { storageKeyOfAgreement } from "../../replica/agreement/acceptor.js";
import { isPageKey } from "../../replica/agreement/page-records.js";
import { shelfWrite, shelvedRecordIn, WHOLE_SHELF } from "../../replica/buckets/shelf-records.js";
import { latticeOfStoredType, type StoredBuckets, typeOfState } from "../../replica/buckets/stored-buckets.js";
import { unlessDamaged, unlessUnusable } from "../../replica/damage.js";
import { stateInRecord } from "../../replica/derived.js";
import type { EntryAges } from "../../replica/entry-age.js";
import type { Merkle } from "../../replica/merkle/tree.js";
import { bucketIn, positionAfter, SPACE } from "../../replica/storage-keys.js";
import type { Span } from "../../rpc/messages.js";

interface ShelfDeps {
  readonly clock: Clock;
  readonly meter: Meter;
  readonly log: Log;
  readonly storage: Storage;
  readonly limits: Limits;
  readonly jobs: JobRunner;
  readonly merkle: Merkle;
  readonly entryAges: EntryAges;
  readonly notes: StoredBuckets;
}

/** The shelf as operators' requests use it. */
export type ShelfApi = Pick<Shelf, "counts" | "read" | "discard">;

interface Pass {
  readonly begunMs: number;
  readonly counts: Map<string, number>;
  position: Uint8Array;
  /** When the first of the records that the pass has kept expires, in milliseconds since 1970. */
  nextExpiryMs: number;
}

type OnCommitted = (error?: StorageError) => void;

/** A pass reads the whole shelf, so the pause after it is at least this many times as long as the pass. */
const PAUSE_FACTOR = 10;
const PAUSE_MS_MIN = 1000;
/** A wall clock may be set, so no expiry is awaited for longer without a new look. */
const PAUSE_MS_MAX = 3_600_000;

export class Shelf implements Job {
  readonly name = "shelf";
  readonly priority = "steady";
  private readonly job: JobRun;
  private counted: ReadonlyMap<string, number> = new Map();
  private pass: Pass | undefined;
  /** Whether the shelf has changed since the last pass began. */
  private hasChanged = false;

  constructor(private readonly deps: ShelfDeps) {
    this.job = deps.jobs.add(this);
  }

  start(): void {
    const { storage, meter } = this.deps;
    const isEmpty = unlessDamaged(() => storage.scan(WHOLE_SHELF.from, WHOLE_SHELF.to, 1).length === 0, false);
    if (isEmpty) meter.gauge("murmur_shelved_records", 0);
    this.job.start(isEmpty ? UNTIL_WOKEN : 0);
  }

  /** The number of records by public name, as of the last pass. */
  counts(): ReadonlyMap<string, number> {
    return this.counted;
  }

  /** Moves the latest record of a key or of an agreement to the shelf, in one commit. A key's record must be sound. */
  move({ key, value }: StoreEntry, onDone: OnCommitted): void {
    const { storage, merkle } = this.deps;
    const isAgreement = key[0] === SPACE.agreements;
    const state = unlessUnusable(() => stateInRecord(key, value), undefined);
    const writes = state === undefined ? [] : this.writesFor(isAgreement ? storageKeyOfAgreement(key) : key, state);

    const onCommitted = this.countingAfter(writes, onDone);
    if (isAgreement) storage.commit([...writes, { key, value: undefined }], onCommitted);
    else merkle.deleteWith(key, value, writes, onCommitted);
  }

  /**
   * Shelves a copy of a state that no replica accepts. Its hint or record may be deleted once this commit has
   * succeeded.
   */
  keep(storageKey: Uint8Array, state: Uint8Array, onDone: OnCommitted): void {
    const writes = this.writesFor(storageKey, state);
    this.deps.storage.commit(writes, this.countingAfter(writes, onDone));
  }

  /** The first records of a span, as many as one turn may read. Throws StorageDamage. */
  read({ from, to }: Span): StoreEntry[] {
    const { storage, limits } = this.deps;
    return storage.scan(from, to, limits.scanRowsMax, limits.scanBytesMax);
  }

  /** Deletes records that `read` has returned. */
  discard(records: readonly StoreEntry[], onDone: OnCommitted): void {
    const deletes = records.map(({ key }) => ({ key, value: undefined }));
    this.deps.storage.commit(deletes, this.countingAfter(deletes, onDone));
  }

  nextReads(): Read[] {
    const { scanRowsMax, scanBytesMax } = this.deps.limits;
    return [{ ...this.rest, rowsMax: scanRowsMax, bytesMax: scanBytesMax }];
  }

  step(step: JobStep): void {
    const pass = this.pass ?? this.beginPass();
    const records = this.read(this.rest);
    const last = records.at(-1);
    if (last === undefined) return step.end(done(this.endPass(pass)));
    step.count(records.length);
    pass.position = positionAfter(last.key);

    const deletes: Write[] = [];
    for (const record of records) {
      const shelved = shelvedRecordIn(record);
      if (shelved === undefined) continue;
      const expiryMs = this.expiryMsOf(shelved.type, shelved.state);
      if (expiryMs === undefined) deletes.push({ key: record.key, value: undefined });
      else {
        pass.counts.set(shelved.bucket, (pass.counts.get(shelved.bucket) ?? 0) + 1);
        pass.nextExpiryMs = Math.min(pass.nextExpiryMs, expiryMs);
      }
    }

    if (deletes.length === 0) return step.end(busy());
    step.tryCommit(deletes, (isDurable) => {
      this.hasChanged ||= !isDurable;
      return isDurable ? busy() : blocked(UNTIL_WRITABLE, this.deps.limits.recordRepairRetryMs);
    });
  }

  private get rest(): Span {
    return { from: this.pass?.position ?? WHOLE_SHELF.from, to: WHOLE_SHELF.to };
  }

  private beginPass(): Pass {
    const begunMs = this.deps.clock.nowMs();
    this.hasChanged = false;
    this.pass = { begunMs, counts: new Map(), position: WHOLE_SHELF.from, nextExpiryMs: Number.POSITIVE_INFINITY };
    return this.pass;
  }

  /** Publishes the counts, and returns the pause before the next pass. */
  private endPass({ begunMs, counts, nextExpiryMs }: Pass): number {
    const { clock, meter, log, entryAges } = this.deps;
    let total = 0;
    for (const [bucket, records] of counts) {
      total += records;
      if (this.counted.has(bucket)) continue;
      log.warn(`records of bucket ${bucket} are on the shelf: \`murmur shelf list\` counts them`, { bucket });
    }
    meter.gauge("murmur_shelved_records", total);
    this.counted = counts;
    this.pass = undefined;

    const dueInMs = this.hasChanged ? 0 : nextExpiryMs - entryAges.nowUs() / 1000;
    if (!Number.isFinite(dueInMs)) return UNTIL_WOKEN;
    return Math.max(PAUSE_MS_MIN, PAUSE_FACTOR * (clock.nowMs() - begunMs), Math.min(dueInMs, PAUSE_MS_MAX));
  }

  private countingAfter(writes: readonly Write[], onDone: OnCommitted): OnCommitted {
    return (error) => {
      if (writes.length > 0 && !this.hasChanged) {
        this.hasChanged = true;
        if (this.pass === undefined) this.job.wake();
      }
      onDone(error);
    };
  }

  /** Tombstones, expired values and pages of ids have nothing that an export could show, so they are not kept. */
  private writesFor(storageKey: Uint8Array, state: Uint8Array): Write[] {
    if (isPageKey(storageKey)) return [];
    const type = typeOfState(storageKey, state, this.deps.notes.all.get(bucketIn(storageKey))?.type) ?? "unknown";
    return this.expiryMsOf(type, state) === undefined ? [] : [shelfWrite(storageKey, type, state)];
  }

  /** When the last value of a state expires, which may be never; undefined if it has no value left. */
  private expiryMsOf(type: string, state: Uint8Array): number | undefined {
    const { entryAges } = this.deps;
    const lattice = latticeOfStoredType(type);
    if (lattice === undefined) return Number.POSITIVE_INFINITY;

    // The shelf may have the only copy, so nothing expires by a clock that is known to be wrong.
    const { contents } = lattice.view(lattice.decode(state), entryAges.isClockOff ? 0 : entryAges.nowUs() / 1000);
    if (contents.length === 0) return undefined;
    return Math.max(...contents.map(({ expiresAtMs }) => expiresAtMs ?? Number.POSITIVE_INFINITY));
  }
}
