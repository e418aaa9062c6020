/**
 * The journals of this node, one for each feed (journal.ts). Every change of a record or of an accepted state gets an
 * entry in its own batch, whatever has caused it.
 *
 * The removal of a record is no change: the record was handed over, or its tombstone or its clear has had an entry
 * before. Nor is the stripping of an expired value, whose readers were told its expiry.
 */

import { MalformedBytes } from "../../util/bytes.js";
import type { AnyLattice } from "../crdt/registry.js";
import { type ClearedRange, ClearMark, containsRange, isMarkState, type SortRange } from "../crdt/rows/clear-mark.js";
import { compareStamps } from "../crdt/stamp.js";
import { isOnlyStripping, isStrippedRegister } from "../crdt/stripped.js";
import type { Clock, Log, Storage, StorageError, Write } from "../ports.js";
import { isPageKey } from "../replica/agreement/page-records.js";
import type { Deriver, RecordChange } from "../replica/derived.js";
import type { EntryAges } from "../replica/entry-age.js";
import type { FeedHorizon } from "../replica/horizon.js";
import type { Readiness } from "../replica/readiness.js";
import type { Replica } from "../replica/replica.js";
import { holdsRecords, keyIn, sortIn } from "../replica/storage-keys.js";
import { publicNameOf } from "../ring/generations.js";
import type { Ring } from "../ring/ring.js";
import { Journal, type JournalEnd } from "./journal.js";
import { isOnlyTransactionPhase } from "./transaction-phases.js";

interface JournalsDeps {
  readonly storage: Storage;
  readonly clock: Pick<Clock, "wallMs">;
  readonly log: Log;
  readonly ring: Pick<Ring, "self" | "topology" | "features" | "placements" | "ownedBy">;
  readonly replica: Pick<Replica, "isOwnAndReady" | "pending">;
  readonly readiness: Pick<Readiness, "isReady">;
  readonly entryAges: Pick<EntryAges, "nowUs">;
  readonly horizon: FeedHorizon;
  readonly latticeOf: (bucket: string) => AnyLattice;
  readonly hasClientStamps: (bucket: string) => boolean;
  /** Called when an entry about this key is durable. */
  readonly onEntry: (feed: number, key: Uint8Array) => void;
}

/** A change whose batch is not durable yet. One that has no entry has no `end`. */
interface PendingChange {
  readonly batch: readonly Write[];
  readonly journal: Journal;
  readonly key: Uint8Array;
  readonly end: JournalEnd | undefined;
}

/** A ready store that hears of a feed raises the horizon too, but that is how every feed begins, and needs no warning. */
export const RECORDS_BEFORE_FEED =
  "this store is rebuilding and got rows before it heard of a feed, so the cursors of that feed's readers may expire";

export class Journals implements Deriver {
  private byBucket = new Map<string, Journal>();
  private byNumber = new Map<number | undefined, Journal>();
  private readonly pending: PendingChange[] = [];
  /** The topology version for which the present journals were opened. */
  private followedVersion = 0;

  constructor(private readonly deps: JournalsDeps) {}

  get all(): Journal[] {
    return [...this.byBucket.values()];
  }

  numbered(feed: number | undefined): Journal | undefined {
    return this.byNumber.get(feed);
  }

  /** Keeps a journal for each feed of the present topology from now on, and for no other. */
  follow(): void {
    const byBucket = new Map<string, Journal>();
    for (const [bucket, { feed }] of this.deps.ring.features) {
      if (feed !== undefined) byBucket.set(bucket, this.numbered(feed.number) ?? this.open(feed.number, bucket));
    }
    this.byBucket = byBucket;
    this.byNumber = new Map(this.all.map((journal) => [journal.feed, journal]));
    this.followedVersion = this.deps.ring.topology.step;
  }

  concerns(bucket: string): boolean {
    return this.byBucket.size > 0 && this.byBucket.has(bucket);
  }

  derive(change: RecordChange, batch: Write[]): void {
    const { storageKey, bucket } = change;
    // A page of ids is no cell.
    const after = isPageKey(storageKey) ? undefined : change.after;
    const { replica, entryAges } = this.deps;
    const journal = this.byBucket.get(bucket) as Journal;
    const key = keyIn(storageKey);
    const sort = sortIn(storageKey);
    let end: JournalEnd | undefined;
    if (after !== undefined && isMarkState(after)) {
      for (const cleared of newlyCleared(change.before(), after)) {
        end = journal.append({ key, sort, cleared, copiedUs: undefined }, entryAges.nowUs(), batch);
      }
    } else if (after !== undefined && !isOnlyTransactionPhase(this.deps.storage, change) && !this.isStripping(change)) {
      const copiedUs = replica.isOwnAndReady(storageKey) ? undefined : this.timeOfValue(bucket, after);
      end = journal.append({ key, sort, cleared: undefined, copiedUs }, entryAges.nowUs(), batch);
    }
    this.pending.push({ batch, journal, key, end });
  }

  onCommitted(error: StorageError | undefined): void {
    const batch = this.pending[0]?.batch;
    while (this.pending.length > 0 && this.pending[0]?.batch === batch) {
      const { journal, key, end } = this.pending.shift() as PendingChange;
      if (end === undefined || error !== undefined) continue;
      journal.durable = end;
      this.deps.onEntry(journal.feed, key);
    }
  }

  private isStripping(change: RecordChange): boolean {
    const { latticeOf, entryAges } = this.deps;
    return isOnlyStripping(latticeOf(change.bucket), change, entryAges.nowUs() / 1000);
  }

  private open(feed: number, bucket: string): Journal {
    const { storage, clock, log, horizon } = this.deps;
    const journal = new Journal(storage, feed, bucket, Math.floor(clock.wallMs() * 1000));
    if (journal.isBegun) return journal;
    // All feeds share the horizon, so a needless raise could end the cursors of the others. The first feed raises it in
    // any case, because it also tells one cluster's cursors from another's.
    const sparesOthers = this.byBucket.size > 0 && this.isNewGeneration(bucket);
    if (!this.isBlank && !sparesOthers) {
      horizon.raise();
      if (!this.isReadyAnywhere) log.warn(RECORDS_BEFORE_FEED, { bucket: publicNameOf(bucket) });
    }
    journal.isBeginning = true;
    // If this commit fails, the next process begins the journal again.
    storage.commit([journal.begin()], () => {
      journal.isBeginning = false;
    });
    return journal;
  }

  /** Whether a bucket can have no records here, because this node has refused all requests of its steps until now. */
  private isNewGeneration(bucket: string): boolean {
    const generation = this.deps.ring.topology.drops?.generations.get(publicNameOf(bucket));
    return generation !== undefined && generation.step > this.followedVersion + 1;
  }

  /** Whether the store has yet to get all its records, so that each of them will have an entry. */
  private get isBlank(): boolean {
    const { storage, replica } = this.deps;
    return !this.isReadyAnywhere && replica.pending === 0 && !holdsRecords(storage);
  }

  private get isReadyAnywhere(): boolean {
    const { ring, readiness } = this.deps;
    for (let placement = 0; placement < ring.placements; placement++) {
      if (ring.ownedBy(ring.self, placement).some((partition) => readiness.isReady(placement, partition))) return true;
    }
    return false;
  }

  /**
   * When a state was written, or undefined if its timestamps do not tell. Those of clients say nothing, and a delete with
   * a context has the timestamp of the value that it removes, however old that is.
   */
  private timeOfValue(bucket: string, encoded: Uint8Array): number | undefined {
    if (this.deps.hasClientStamps(bucket)) return undefined;
    const lattice = this.deps.latticeOf(bucket);
    try {
      const state = lattice.decode(encoded);
      const isDeleted = lattice.view(state, 0).contents.length === 0 && !isStrippedRegister(lattice, state);
      return isDeleted ? undefined : lattice.lastStamp(state)?.timeUs;
    } catch (error) {
      if (error instanceof MalformedBytes) return undefined;
      throw error;
    }
  }
}

/** The ranges of a mark that the mark before it did not have with the same stamp. */
function newlyCleared(before: Uint8Array | undefined, after: Uint8Array): SortRange[] {
  const known = before !== undefined && isMarkState(before) ? ClearMark.decode(before).ranges : [];
  const isKnown = (range: ClearedRange) =>
    known.some((each) => compareStamps(each.stamp, range.stamp) === 0 && containsRange(each, range));
  return ClearMark.decode(after).ranges.filter((range) => !isKnown(range));
}
