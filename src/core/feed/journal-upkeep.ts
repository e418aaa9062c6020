/**
 * The upkeep of the journals: trims old entries, and removes the journals of feeds that were switched off.
 *
 * A reader cannot move its mark while a node is away. So that it does not expire for that reason, nothing is forgotten
 * during an outage or right after it (outage-hold.ts): a node trims only while it reaches a majority, and the tombstones of
 * a feed are collected only while all members are up and ready. A journal that outgrows `feedBytesMax`, or lies on a full
 * disk, is trimmed in any case: writes come before readers.
 *
 * A journal exceeds that limit by what is written between two trims. Each trim reads the beginning of every journal, so
 * a thousand feeds keep an idle node busy.
 */

import type { Limits } from "../config/limits.js";
import { busy, done, idle, type Job, type JobStep } from "../jobs/job.js";
import type { JobRun, JobRunner } from "../jobs/runner.js";
import { type NodeId, type Read, StorageDamage, type StoreEntry, type World } from "../ports.js";
import { unlessDamaged } from "../replica/damage.js";
import type { EntryAges } from "../replica/entry-age.js";
import type { FeedHorizon } from "../replica/horizon.js";
import { bucketIn } from "../replica/storage-keys.js";
import { isAtRest } from "../replica/tombstones.js";
import { publicNameOf } from "../ring/generations.js";
import type { Ring } from "../ring/ring.js";
import { ALL_JOURNALS, behindJournal, entryIn, feedOfKey, type Journal, type JournalEntry } from "./journal.js";
import type { Journals } from "./journals.js";
import { OutageHold } from "./outage-hold.js";

interface JournalUpkeepDeps {
  readonly world: Pick<World, "storage" | "clock" | "meter">;
  readonly jobs: JobRunner;
  readonly limits: Limits;
  readonly ring: Pick<Ring, "topology" | "members">;
  readonly journals: Pick<Journals, "all" | "numbered" | "concerns">;
  readonly horizon: Pick<FeedHorizon, "save">;
  readonly entryAges: Pick<EntryAges, "nowUs">;
  readonly isAlive: (node: NodeId) => boolean;
  /** Whether a member, which may be this node, is ready in all its partitions. */
  readonly isReady: (node: NodeId) => boolean;
}

/** How many records of one journal a step deletes, usually and at most. */
const PIECE_ENTRIES = 256;
const PIECE_ENTRIES_MAX = 16_384;
/** How long entries are kept while the disk is full. That is enough for the readers that keep up. */
const KEPT_ON_FULL_DISK_MS = 60_000;

export class JournalUpkeep implements Job {
  readonly name = "journal-trim";
  readonly priority = "steady";
  private readonly job: JobRun;
  private readonly trimHold: OutageHold;
  private readonly collectionHold: OutageHold;
  /** The buckets whose journals have a gauge. */
  private readonly measured = new Set<string>();
  /** For each journal with entries that cannot be read, the position behind which it is trimmed. */
  private readonly readableAfter = new WeakMap<Journal, number>();
  /** For each journal whose last piece was full, how many entries had been appended by then. */
  private readonly appendedAtFullPiece = new WeakMap<Journal, number>();
  /** Where the removal of abandoned records goes on, while there are any. */
  private abandonedFrom: Uint8Array | undefined;

  constructor(private readonly deps: JournalUpkeepDeps) {
    this.job = deps.jobs.add(this);
    this.trimHold = new OutageHold(deps.world, "feed-trim-hold", deps.limits.writeAgeMsMax);
    this.collectionHold = new OutageHold(deps.world, "feed-collection-hold", deps.limits.writeAgeMsMax);
  }

  start(): void {
    this.job.start();
  }

  /** A feed may have been switched on or off. */
  wake(): void {
    this.job.wake();
  }

  /** Whether the feeds allow the collection of this record's tombstone now. */
  mayCollect(storageKey: Uint8Array): boolean {
    return !this.deps.journals.concerns(bucketIn(storageKey)) || this.isCalm;
  }

  /** Whether all members are up and ready, and have been so for as long as their outages lasted. */
  get isCalm(): boolean {
    return this.collectionHold.isOver;
  }

  nextReads(): Read[] {
    const { journals, limits } = this.deps;
    const reads = journals.all.map((journal) =>
      journal.readAfter(this.readableAfter.get(journal) ?? 0, this.pieceEntries(journal)),
    );
    const from = this.abandonedFrom;
    if (from !== undefined)
      reads.push({ from, to: ALL_JOURNALS.to, rowsMax: PIECE_ENTRIES, bytesMax: limits.scanBytesMax });
    return reads;
  }

  step(step: JobStep): void {
    const { journals, horizon, limits } = this.deps;
    this.watchMembers();
    horizon.save();
    const abandoned = this.abandoned();
    this.abandonedFrom = abandoned.at(-1)?.key;
    const pieces = [abandoned, ...journals.all.map((journal) => this.trimmed(journal))];
    this.dropGauges();
    const deletes = pieces.flat().map(({ key }) => ({ key, value: undefined }));
    step.count(deletes.length);
    if (deletes.length > 0) {
      const hasMore = pieces.some((entries) => entries.length >= PIECE_ENTRIES);
      step.commit(deletes, () => (hasMore ? busy() : done(limits.tombstoneCollectionIntervalMs)));
    } else if (journals.all.length > 0) step.end(done(limits.tombstoneCollectionIntervalMs));
    else step.end(idle());
  }

  private watchMembers(): void {
    const { ring, isAlive, isReady, journals } = this.deps;
    const up = ring.members.filter(({ id }) => isAlive(id));
    const isConnected = 2 * up.length > ring.members.length;
    const isWhole = isAtRest(ring.topology) && up.length === ring.members.length && up.every(({ id }) => isReady(id));
    // Without a feed this job sleeps, and sees no outage.
    const hasFeeds = journals.all.length > 0;
    this.trimHold.observe(hasFeeds && isConnected);
    this.collectionHold.observe(hasFeeds && isWhole);
    if (hasFeeds) for (const hold of [this.trimHold, this.collectionHold]) hold.saveIfDue();
  }

  /** The first records that belong to no present feed. */
  private abandoned(): StoreEntry[] {
    const { world, journals } = this.deps;
    try {
      for (let from: Uint8Array = ALL_JOURNALS.from; ;) {
        const [first] = world.storage.scan(from, ALL_JOURNALS.to, 1);
        if (first === undefined) return [];
        const journal = journals.numbered(feedOfKey(first.key));
        if (journal === undefined) {
          const entries = world.storage.scan(from, ALL_JOURNALS.to, PIECE_ENTRIES);
          return entries.filter(({ key }) => journals.numbered(feedOfKey(key)) === undefined);
        }
        // A damaged key may lie behind the end of its journal.
        if (from !== ALL_JOURNALS.from && feedOfKey(from) === journal.feed) return [first];
        from = behindJournal(journal.feed);
      }
    } catch (error) {
      if (error instanceof StorageDamage) return [];
      throw error;
    }
  }

  /** The first entries of a journal, as far as they are too old or too many. It also measures the journal. */
  private trimmed(journal: Journal): StoreEntry[] {
    const { limits, entryAges, world } = this.deps;
    const end = journal.durable;
    const keptSinceUs = Math.max(0, entryAges.nowUs() - this.keptMs() * 1000);
    const isKept = (entry: JournalEntry | undefined) =>
      entry !== undefined &&
      (entry.position >= end.position ||
        (entry.position >= keptSinceUs && end.offset - entry.offset <= limits.feedBytesMax));
    const after = this.readableAfter.get(journal) ?? 0;
    const rowsMax = this.pieceEntries(journal);
    this.appendedAtFullPiece.delete(journal);
    try {
      const [first] = journal.storedAfter(after, 1).map(entryUnlessDamaged);
      this.measured.add(journal.bucket);
      const bytes = Math.max(0, end.offset - (first?.offset ?? end.offset));
      world.meter.gauge("murmur_feed_journal_bytes", bytes, { bucket: publicNameOf(journal.bucket) });
      if (isKept(first)) return [];
      const entries = journal.storedAfter(after, rowsMax);
      const kept = entries.findIndex((entry) => isKept(entryUnlessDamaged(entry)));
      if (kept < 0) this.appendedAtFullPiece.set(journal, journal.appended);
      return kept < 0 ? entries : entries.slice(0, kept);
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      // The keys of unreadable entries are unknown, so they stay until the store is rebuilt. Later ones are trimmed.
      this.readableAfter.set(journal, Math.max(after, keptSinceUs));
      return [];
    }
  }

  /**
   * A piece waits for its commit and for the throttle. It grows by what was appended meanwhile, or bulk writes would
   * outrun it.
   */
  private pieceEntries(journal: Journal): number {
    const appendedSince = journal.appended - (this.appendedAtFullPiece.get(journal) ?? journal.appended);
    return Math.min(PIECE_ENTRIES + appendedSince, PIECE_ENTRIES_MAX);
  }

  private keptMs(): number {
    const { limits, world } = this.deps;
    const usualMs = this.trimHold.isOver ? limits.feedKeptMs : Number.POSITIVE_INFINITY;
    return world.storage.claimRoom(1) ? usualMs : Math.min(usualMs, KEPT_ON_FULL_DISK_MS);
  }

  private dropGauges(): void {
    for (const bucket of this.measured) {
      if (this.deps.journals.concerns(bucket)) continue;
      this.measured.delete(bucket);
      this.deps.world.meter.gauge("murmur_feed_journal_bytes", 0, { bucket: publicNameOf(bucket) });
    }
  }
}

function entryUnlessDamaged(entry: StoreEntry): JournalEntry | undefined {
  return unlessDamaged(() => entryIn(entry), undefined);
}
