/**
 * What a node replies to the readers of its journals: the next entries with the present state of their records, and the
 * news that there are entries. It keeps nothing about a reader, apart from a request that it holds for up to a second.
 */

import { mayContain } from "../../util/bloom-filter.js";
import { bytesToMapKey, equalBytes } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import type { Limits } from "../config/limits.js";
import type { DatacenterRing } from "../coordinator/far/near-states.js";
import { omittedAmong } from "../coordinator/far/omitted-states.js";
import { type Cancel, type NodeId, StorageDamage, type World } from "../ports.js";
import { skewMsMax } from "../replica/entry-age.js";
import type { FeedHorizon } from "../replica/horizon.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import type { Readiness } from "../replica/readiness.js";
import type { Replica } from "../replica/replica.js";
import { encodeStorageKey, orderedToken } from "../replica/storage-keys.js";
import type { Ring } from "../ring/ring.js";
import { HOLD_MS_MAX, type JournalItem, type JournalPage } from "../rpc/feed-messages.js";
import type { MessageOf, RecordResponse } from "../rpc/messages.js";
import { entryIn, type Journal, type JournalEntry } from "./journal.js";
import type { Journals } from "./journals.js";

interface JournalResponsesDeps {
  readonly world: Pick<World, "storage" | "clock" | "meter">;
  readonly limits: Limits;
  readonly ring: Pick<Ring, "placementOf"> & DatacenterRing;
  readonly journals: Pick<Journals, "numbered">;
  readonly replica: Pick<Replica, "read" | "countsForWrites">;
  readonly readiness: Pick<Readiness, "rebuilding">;
  readonly hybridClock: Pick<HybridClock, "actor">;
  readonly horizon: Pick<FeedHorizon, "timeUs">;
}

type JournalRead = MessageOf<"journal-read">;
type JournalReply = MessageOf<"journal-reply">;

/** Where a search begins. `isExact` says that the position is that of an entry, and not only a time. */
interface Start {
  readonly position: number;
  readonly isExact: boolean;
}

/** The wanted entries of a part of a journal, and the position of the last entry of that part. */
interface Found {
  readonly entries: readonly JournalEntry[];
  readonly reached: number;
}

type Selection = Pick<JournalRead, "filter" | "wantedKeys">;

interface Waiter extends Selection {
  readonly feed: number;
  readonly cancel: Cancel;
  readonly reply: (reply: MessageOf<"journal-wait-reply">) => void;
}

/** Entries are scanned in pieces of this many, because most searches need far fewer than they may look at. */
const PIECE_ENTRIES = 128;

export class JournalResponses {
  /** The requests that are held, by their coordinator and the number of the reader there. */
  private readonly waiters = new Map<string, Waiter>();
  private isStopped = false;

  constructor(private readonly deps: JournalResponsesDeps) {}

  read(request: JournalRead, reply: (reply: JournalReply) => void, mayReadAhead = true): void {
    const { journals, world, hybridClock, horizon, readiness } = this.deps;
    const journal = journals.numbered(request.feed);
    if (journal === undefined || journal.isBeginning) return reply({ kind: "journal-reply", status: "no-feed" });
    const found =
      request.itemsMax === 0 ? { entries: [], reached: journal.durable.position } : this.next(journal, request);
    if (found === undefined) return reply({ kind: "journal-reply", status: "gap" });
    const storageKeys = found.entries.map((entry) => this.storageKeyOf(journal, entry));
    const readAgain = () => this.isStopped || this.read(request, reply, false);
    if (mayReadAhead && world.storage.readAhead?.(storageKeys, readAgain) === true) return;
    const items = this.itemsOf(found.entries, storageKeys);
    reply({
      kind: "journal-reply",
      status: "read",
      incarnation: hybridClock.actor,
      head: journal.durable.position,
      reached: found.entries[items.length]?.before ?? found.reached,
      horizonUs: horizon.timeUs,
      isReady: readiness.rebuilding === 0,
      ...this.abridged(request, items, storageKeys),
    });
  }

  /** The items without the large states that the coordinator can get from its own datacenter. */
  private abridged(
    { omits }: JournalRead,
    items: readonly JournalItem[],
    storageKeys: readonly Uint8Array[],
  ): Pick<JournalPage, "items" | "omitted"> {
    if (omits === undefined) return { items };
    const records = items.map(({ present }, at) => ({ ...present, storageKey: storageKeys[at] as Uint8Array }));
    const omitted = omittedAmong(this.deps.ring, omits, records);
    if (omitted.size === 0) return { items };
    const left = items.map((item, at) => (omitted.has(at) ? { ...item, present: undefined } : item));
    return { items: left, omitted: [...omitted.values()] };
  }

  wait(from: NodeId, request: MessageOf<"journal-wait">, reply: Waiter["reply"]): void {
    const { journals, world } = this.deps;
    const { feed, position, filter, wantedKeys, reader, holdMs } = request;
    const name = `${reader} ${from}`;
    this.release(name, false);
    const journal = journals.numbered(feed);
    if (journal !== undefined && journal.durable.position > position) {
      const found = this.search(journal, { position, isExact: true }, 1, ({ key }) => matches(request, key));
      const hasEntries = found === undefined || found.entries.length > 0 || found.reached < journal.durable.position;
      if (hasEntries) return reply({ kind: "journal-wait-reply", hasEntries });
    }
    const cancel = world.clock.after(Math.min(holdMs, HOLD_MS_MAX), () => this.release(name, false));
    this.waiters.set(name, { feed, filter, wantedKeys, cancel, reply });
  }

  /** An entry about this key has become durable. */
  onEntry(feed: number, key: Uint8Array): void {
    if (this.waiters.size === 0) return;
    for (const [name, waiter] of this.waiters) {
      if (waiter.feed === feed && matches(waiter, key)) this.release(name, true);
    }
  }

  stop(): void {
    this.isStopped = true;
    for (const name of this.waiters.keys()) this.release(name, false);
  }

  private release(name: string, hasEntries: boolean): void {
    const waiter = this.waiters.get(name);
    if (waiter === undefined) return;
    this.waiters.delete(name);
    waiter.cancel();
    waiter.reply({ kind: "journal-wait-reply", hasEntries });
  }

  /**
   * The next entries for a reader. One that does not know this incarnation begins at its mark, or at its former place if
   * that is earlier: after the clock was set back, new entries lie before the mark, but still behind that place.
   *
   * A write reaches a disk within `writeAgeMsMax`, or never. So the reader has had a value that is older than its mark
   * by that time, and a new disk or member need not repeat it.
   */
  private next(journal: Journal, request: JournalRead): Found | undefined {
    const { place, markUs, itemsMax } = request;
    const { limits, hybridClock } = this.deps;
    const sinceUs = Math.max(0, markUs - skewMsMax(limits) * 1000);
    const isKnown = place !== undefined && place.incarnation === hybridClock.actor;
    const start = isKnown
      ? { position: place.position, isExact: true }
      : { position: Math.min(sinceUs, place?.position ?? sinceUs), isExact: false };
    const deliveredUs = sinceUs - (limits.writeAgeMsMax + skewMsMax(limits)) * 1000;
    const isWanted = ({ key, copiedUs }: JournalEntry) =>
      (copiedUs === undefined || copiedUs >= deliveredUs) && matches(request, key);
    return this.search(journal, start, itemsMax, isWanted);
  }

  /** Looks for wanted entries, as far as one turn may. Returns undefined if entries are missing right behind `start`. */
  private search(
    journal: Journal,
    start: Start,
    entriesMax: number,
    isWanted: (entry: JournalEntry) => boolean,
  ): Found | undefined {
    const { limits, world } = this.deps;
    const entries: JournalEntry[] = [];
    let reached: number | undefined;
    const follows = (before: number) => {
      if (reached !== undefined) return before === reached;
      return start.isExact ? before === start.position : before <= start.position;
    };
    let scanned = 0;
    try {
      for (let isAtEnd = false; !isAtEnd && scanned < limits.scanRowsMax && entries.length < entriesMax;) {
        const piece = journal.storedAfter(reached ?? start.position, Math.min(PIECE_ENTRIES, limits.scanRowsMax));
        isAtEnd = piece.length < Math.min(PIECE_ENTRIES, limits.scanRowsMax);
        for (const stored of piece) {
          if (entries.length >= entriesMax) break;
          const entry = entryIn(stored);
          if (!follows(entry.before)) throw new StorageDamage("entries of a journal are missing");
          scanned++;
          reached = entry.position;
          if (isWanted(entry)) entries.push(entry);
        }
      }
      if (reached === undefined && follows(journal.durable.position)) reached = journal.durable.position;
    } catch (error) {
      // The entries before the gap are delivered first. The next search begins at the gap.
      if (!(error instanceof StorageDamage)) throw error;
    }
    world.meter.count("murmur_feed_entries_read_total", undefined, scanned);
    return reached === undefined ? undefined : { entries, reached };
  }

  /** The items for the first entries, as many as fit into a message with the states of their records. */
  private itemsOf(entries: readonly JournalEntry[], storageKeys: readonly Uint8Array[]): JournalItem[] {
    const { limits } = this.deps;
    const items: JournalItem[] = [];
    const sent = new Set<string>();
    let bytes = 0;
    for (const [index, { position, before, key, sort, cleared }] of entries.entries()) {
      if (bytes >= limits.syncBatchBytesMax) break;
      const storageKey = storageKeys[index] as Uint8Array;
      const name = bytesToMapKey(storageKey);
      const present = sent.has(name) ? undefined : this.recordAt(storageKey);
      sent.add(name);
      bytes += storageKey.length + (present?.state?.length ?? 0);
      items.push({ position, before, key, sort, cleared, present });
    }
    return items;
  }

  /**
   * The record for an item. A reader discards an old state of a replica that is not ready, and its entry does not come
   * again. But a new replica has got all its records during the move, in which no tombstone is collected, so it offers
   * them as ready. That meets no level, because a round has one topology version, in which reads do not ask this node.
   */
  private recordAt(storageKey: Uint8Array): RecordResponse | undefined {
    const { replica } = this.deps;
    const [record] = replica.read([storageKey]);
    const isOfNewReplica = record?.state !== undefined && !record.isReady && replica.countsForWrites(storageKey);
    return isOfNewReplica ? { ...record, isReady: true } : record;
  }

  private storageKeyOf({ bucket }: Journal, { key, sort }: JournalEntry): Uint8Array {
    const placement = this.deps.ring.placementOf(bucket);
    return encodeStorageKey({ placement, token: orderedToken(tokenOf(key)), bucket, key, sort });
  }
}

function matches({ filter: { prefix, isWholeKey }, wantedKeys }: Selection, key: Uint8Array): boolean {
  if (isWholeKey) return equalBytes(prefix, key);
  const hasPrefix = prefix.length === 0 || equalBytes(prefix, key.subarray(0, prefix.length));
  return hasPrefix && (wantedKeys === undefined || mayContain(wantedKeys, key));
}
