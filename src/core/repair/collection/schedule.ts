/**
 * The schedule of tombstone collection: the records that this node leads, on disk in the order of their due times.
 *
 * A record's entry changes in the same commit as the record. So nothing searches the store for dead records, not even
 * after a kill, and a value that never expires has no entry.
 *
 *     storage key | 8 | generation | queue | lane | time | start of the record's digest | its storage key |
 *     bytes         1   4            1       4      8      4                           the rest
 *
 * The leader of a record is its first replica. A *lane* has the partitions with the same replicas, so that a node which
 * is down holds up only the records that it must vote on. With the digest an entry stands for one state: whoever has
 * dealt with it can delete it, even if the record was written meanwhile.
 *
 * Whenever entries may be missing, a new *generation* begins, and schedule-walk.ts reads the records once.
 *
 * An entry that the disk loses without an error leaves its tombstone until then.
 */

import { compareBytes, Reader, Writer, wordAt } from "../../../util/bytes.js";
import { DIGEST_BYTES } from "../../../util/hash.js";
import type { Limits } from "../../config/limits.js";
import { isLastingValue } from "../../crdt/register.js";
import type { AnyLattice } from "../../crdt/registry.js";
import { type NodeId, StorageDamage, type StoreEntry, type World, type Write } from "../../ports.js";
import { type EntryAges, entriesGoneAfterMs, skewMsMax } from "../../replica/entry-age.js";
import type { HybridClock } from "../../replica/hybrid-clock.js";
import { ALL_RECORDS, bucketIn, isStorageKey, partitionIn, placementIn, SPACE } from "../../replica/storage-keys.js";
import type { Layout } from "../../ring/layout.js";
import type { Ring } from "../../ring/ring.js";
import type { Topology } from "../../ring/topology.js";
import { type Due, type DueTime, dueOf, isLarge, quickDueOf, type Waits } from "./due-time.js";
import { CollectionProgress } from "./progress.js";

/** An expiry is due by this node's clock, a vote by the slowest trusted clock, and a batch (batch.ts) by the running time. */
const QUEUES = { expiry: 0, vote: 1, batch: 2 } as const;
export type Queue = keyof typeof QUEUES;

/** An expiry needs only a majority, so all of them lie in one lane. */
export const EXPIRY_LANE = 0;
const QUEUE_OFFSET = 5;
const TIME_OFFSET = 10;
const DIGEST_OFFSET = TIME_OFFSET + 8;
const STORAGE_KEY_OFFSET = DIGEST_OFFSET + 4;
/** An entry with this digest stands for whichever state its record has. */
const ANY_STATE = 0;
const ENTRY_VALUE = Uint8Array.of(0);
/** A record that is written all the time, and whose due time is unknown, is looked at so often between two votes. */
const LOOKS_PER_WAIT = 64;
/** Room is claimed in amounts that may use half of the disk's reserve. Otherwise a full disk could never be freed. */
export const ENTRY_BYTES = 64;
/** So many entries are made although there is no room, so that a full disk has something to collect. */
const SPARE_ENTRIES = 64;
/** The basis of a generation ends like this once an entry was left out for lack of room. */
const INCOMPLETE = " incomplete";

export interface Lane {
  readonly number: number;
  readonly replicas: readonly NodeId[];
}

export interface ScheduleEntry {
  readonly key: Uint8Array;
  readonly atMs: number;
  readonly storageKey: Uint8Array;
}

export interface ScheduleDeps extends Pick<World, "storage" | "clock" | "random"> {
  readonly limits: Limits;
  readonly ring: Pick<Ring, "self" | "topology" | "partitions">;
  readonly hybridClock: Pick<HybridClock, "actor" | "upgradedAtUs">;
  readonly entryAges: Pick<EntryAges, "nowUs" | "passedMs" | "isClockOff">;
  readonly isClockCompared: () => boolean;
  readonly latticeOf: (bucket: string) => AnyLattice;
  readonly floorLagMs: number;
}

/**
 * The part of a basis that changes with each conversion of a bucket. The entries of its expiring values must then move
 * from the votes to the sweep, since only consensus can end an agreed value.
 */
function conversionsIn({ conversion, hasHadConversions }: Topology): string {
  if (conversion?.phase === "settle") return " converting";
  return hasHadConversions ? " converted" : "";
}

export class Schedule {
  readonly progress: CollectionProgress;
  lanes: readonly Lane[] = [];
  /** Called when a new generation has begun. */
  onGeneration: (() => void) | undefined;
  /** The lane of each partition that this node leads, by placement and partition. */
  private laneOf: readonly (readonly (Lane | undefined)[])[] = [];
  private layout: Layout | undefined;
  private readonly waits: Waits;
  private entriesWithoutRoom = 0;

  constructor(private readonly deps: ScheduleDeps) {
    this.progress = new CollectionProgress(deps.storage, deps.clock);
    this.waits = { idKeptMs: deps.limits.idKeptMs, floorLagMs: deps.floorLagMs, voteLagMs: skewMsMax(deps.limits) };
    this.follow();
  }

  /**
   * Begins again if this node leads other partitions, may have lost records, or has run as a release without a
   * schedule.
   */
  follow(): void {
    const { ring, hybridClock, storage } = this.deps;
    const layout = ring.topology.old;
    if (layout !== this.layout) this.makeLanes(layout);
    const basis = `${layout.version} ${hybridClock.actor} ${storage.identity()} ${hybridClock.upgradedAtUs}${conversionsIn(ring.topology)}`;
    if (basis === this.progress.basis) return;
    // The entries that exist are collected first, which makes room for the missing ones.
    if (basis + INCOMPLETE === this.progress.basis && !this.hasRoomToBeginAgain()) return;
    this.progress.basis = basis;
    this.beginAgain();
  }

  beginAgain(): void {
    // The number is drawn, because the record with the last one may be damaged.
    this.progress.generation = this.deps.random.u32() >>> 1;
    this.progress.walkedTo = ALL_RECORDS.from;
    this.progress.batchedRecords = 0;
    this.onGeneration?.();
  }

  get isWalked(): boolean {
    return compareBytes(this.progress.walkedTo, ALL_RECORDS.to) >= 0;
  }

  leads(placement: number, partition: number): boolean {
    return this.laneOf[placement]?.[partition] !== undefined;
  }

  /** Adds the changes of a record's entry to the batch that replaces the record. */
  derive(storageKey: Uint8Array, before: Uint8Array | undefined, after: Uint8Array | undefined, batch: Write[]): void {
    const lane = this.laneOfStorageKey(storageKey);
    if (lane === undefined || (isLastingRecord(before) && isLastingRecord(after))) return;
    const lattice = this.deps.latticeOf(bucketIn(storageKey));
    if (before !== undefined) {
      const due = quickDueOf(lattice, before.subarray(DIGEST_BYTES), this.waits);
      if (typeof due !== "string") batch.push({ key: this.entryKey(lane, storageKey, before, due), value: undefined });
    }
    const entry =
      after && this.entryFor(storageKey, after, quickDueOf(lattice, after.subarray(DIGEST_BYTES), this.waits));
    if (entry !== undefined) batch.push(this.mayAdd(entry) ? entry : this.noteIncomplete());
  }

  /** An entry can be larger than the value that a delete frees, so entries must not use up the reserve for deletes. */
  private mayAdd({ key }: Write): boolean {
    if (key[QUEUE_OFFSET] === QUEUES.expiry) return true;
    if (!this.deps.storage.claimRoom(ENTRY_BYTES)) return ++this.entriesWithoutRoom <= SPARE_ENTRIES;
    this.entriesWithoutRoom = 0;
    return true;
  }

  /** A new generation voids the votes that would free the disk. So while any wait, it needs room beyond the reserve. */
  private hasRoomToBeginAgain(): boolean {
    return (
      this.isWalked && this.deps.storage.claimRoom(this.progress.batchedRecords > 0 ? 2 * ENTRY_BYTES : ENTRY_BYTES)
    );
  }

  private noteIncomplete(): Write {
    if (!this.progress.basis.endsWith(INCOMPLETE)) this.progress.basis += INCOMPLETE;
    return this.progress.record();
  }

  /**
   * When to look at a record next. A write cannot delete the entry of a large state, so a busy key that expires in a year
   * would pile them up. Such an entry therefore lies no further ahead than the state is old, or than one wait.
   */
  dueOf(storageKey: Uint8Array, record: Uint8Array): Due {
    const { latticeOf, entryAges, limits } = this.deps;
    const lattice = latticeOf(bucketIn(storageKey));
    const encoded = record.subarray(DIGEST_BYTES);
    const due = dueOf(lattice, encoded, this.waits);
    if (typeof due === "string" || due.writtenMs === undefined || !isLarge(lattice, encoded)) return due;
    const { passedMs } = entryAges;
    const aheadMs = Math.max(passedMs - due.writtenMs, entriesGoneAfterMs(limits));
    return { work: due.work, atMs: Math.min(due.atMs, passedMs + aheadMs) };
  }

  /** The entry of a record, or undefined if it needs none at this node. */
  entryFor(storageKey: Uint8Array, record: Uint8Array, due: Due): Write | undefined {
    const lane = this.laneOfStorageKey(storageKey);
    if (due === "never" || lane === undefined) return undefined;
    const key =
      due === "unknown"
        ? this.lookKey(lane, storageKey)
        : this.entryKey(lane, storageKey, record, this.notOverdue(due));
    return { key, value: ENTRY_VALUE, replacesBytesMax: ENTRY_VALUE.length };
  }

  newBatchKey(lane: Lane, dueMs: number): Uint8Array {
    return this.keyAt("batch", lane.number, dueMs, 4)
      .u53(this.progress.batchesMade++)
      .finish();
  }

  /** The storage keys of what is due in a queue at `nowMs`. */
  dueBounds(queue: Queue, lane: number, nowMs: number): { from: Uint8Array; to: Uint8Array } {
    return { from: this.keyAt(queue, lane, 0).finish(), to: this.keyAt(queue, lane, Math.floor(nowMs) + 1).finish() };
  }

  /** The storage keys of all other generations. */
  abandonedBounds(): { from: Uint8Array; to: Uint8Array }[] {
    const startOf = (generation: number) => new Writer(5).u8(SPACE.schedule).u32(generation).finish();
    return [
      { from: Uint8Array.of(SPACE.schedule), to: startOf(this.progress.generation) },
      { from: startOf(this.progress.generation + 1), to: Uint8Array.of(SPACE.schedule + 1) },
    ];
  }

  /** Reads from the schedule. If it is damaged, a new generation begins, and the result is undefined. */
  read<Result>(reading: () => Result): Result | undefined {
    try {
      return reading();
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      this.beginAgain();
      return undefined;
    }
  }

  private keyAt(queue: Queue, lane: number, atMs: number, moreBytes = 0): Writer {
    const writer = new Writer(STORAGE_KEY_OFFSET + moreBytes).u8(SPACE.schedule).u32(this.progress.generation);
    const timeMs = Math.min(Math.max(0, Math.ceil(atMs)), Number.MAX_SAFE_INTEGER);
    return writer.u8(QUEUES[queue]).u32(lane).u53(timeMs);
  }

  private entryKey(lane: Lane, storageKey: Uint8Array, record: Uint8Array, due: DueTime): Uint8Array {
    const { work, atMs, isForLives } = due;
    const writer = this.keyAt(work, work === "expiry" ? EXPIRY_LANE : lane.number, atMs, storageKey.length);
    return writer
      .u32(isForLives ? ANY_STATE : wordAt(record, 0))
      .raw(storageKey)
      .finish();
  }

  /** The entry of a record whose due time is unknown. Its time is rounded up, so that many writes make one entry. */
  private lookKey(lane: Lane, storageKey: Uint8Array): Uint8Array {
    const { limits, entryAges } = this.deps;
    const stepMs = Math.ceil(
      Math.max(limits.tombstoneCollectionIntervalMs, entriesGoneAfterMs(limits) / LOOKS_PER_WAIT),
    );
    const atMs = (Math.floor((entryAges.nowUs() / 1000 - skewMsMax(limits)) / stepMs) + 1) * stepMs;
    return this.keyAt("vote", lane.number, atMs, storageKey.length).u32(ANY_STATE).raw(storageKey).finish();
  }

  /** A record that is overdue, such as a tombstone with an old stamp, queues up behind those that are due now. */
  private notOverdue(due: DueTime): DueTime {
    const { entryAges, isClockCompared } = this.deps;
    // The next write must find this entry to delete it, or a busy key would pile them up while a replica is down.
    if (due.isForLives) return due;
    const atMs = entryAges.passedMs + 1;
    return due.atMs < atMs && isClockCompared() && !entryAges.isClockOff ? { work: due.work, atMs } : due;
  }

  private laneOfStorageKey(storageKey: Uint8Array): Lane | undefined {
    return this.laneOf[placementIn(storageKey)]?.[partitionIn(storageKey, this.deps.ring.partitions)];
  }

  /** The placement of a new bucket comes last, so the lanes that exist keep their numbers. */
  private makeLanes(layout: Layout): void {
    const byReplicas = new Map<string, Lane>();
    const laneWith = (replicas: readonly NodeId[]) => {
      if (replicas[0] !== this.deps.ring.self) return undefined;
      const name = replicas.toSorted().join();
      return byReplicas.getOrInsert(name, { number: byReplicas.size, replicas });
    };
    this.layout = layout;
    this.laneOf = layout.owners.map((partitions) => partitions.map(laneWith));
    this.lanes = [...byReplicas.values()];
  }
}

/** Whether a record has no entry, which two bytes tell of most. */
function isLastingRecord(record: Uint8Array | undefined): boolean {
  return record === undefined || isLastingValue(record, DIGEST_BYTES);
}

/** The due time in the key of an entry or a batch. */
export function timeInKey(key: Uint8Array): number {
  return new Reader(key.subarray(TIME_OFFSET)).u53();
}

/** Throws StorageDamage. */
export function entryIn({ key }: StoreEntry): ScheduleEntry {
  const storageKey = key.subarray(STORAGE_KEY_OFFSET);
  if (!isStorageKey(storageKey))
    throw new StorageDamage("an entry of the schedule of tombstone collection names no row");
  return { key, atMs: timeInKey(key), storageKey };
}

/** Whether several writes of a record can have made this entry. */
export function isShared({ key }: ScheduleEntry): boolean {
  return wordAt(key, DIGEST_OFFSET) === ANY_STATE;
}

/** Whether an entry stands for this record. If not, the write of the record has made another entry. */
export function standsFor({ key }: ScheduleEntry, record: Uint8Array | undefined): record is Uint8Array {
  const digest = wordAt(key, DIGEST_OFFSET);
  return record !== undefined && (digest === ANY_STATE || digest === wordAt(record, 0));
}
