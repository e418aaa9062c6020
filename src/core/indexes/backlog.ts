/**
 * The *backlog*: the records whose entries in indexes on arrays are written after their own commit, in slices
 * (backlog-job.ts). One value may have 80,000 entries, which no commit and no turn can take.
 *
 * Such a record is committed with an *item* in place of those entries:
 *
 *     storage key | 7 | the number 0, which no index has | the record's storage key |
 *     value       | digest | its size | the former states, whose entries may still be there |
 *
 * So each record has all its entries, or an item. A query looks at both, and misses nothing, also after a crash.
 *
 * The backlog is bounded. While it fills up, the writers of its records get their responses later and later. When it is
 * full, they wait for room as long as their timeouts allow, and the node begins no further request with a long array. As a
 * replica it refuses those only a good deal later, because they may have been applied elsewhere, and so are not simply sent
 * again.
 *
 * A delete neither waits nor needs disk space: where its former state cannot be kept, the walk over the index finds its
 * entries (index-walk.ts).
 */

import { bytesToMapKey, equalBytes, lastingCopy, Reader, Writer } from "../../util/bytes.js";
import { MIB } from "../config/limit.js";
import type { Content } from "../crdt/lattice.js";
import type { Clock, Storage, Write } from "../ports.js";
import { unlessDamaged, unlessUnusable } from "../replica/damage.js";
import { bucketIn, ownRecord, positionAfter, stateOfRecord } from "../replica/storage-keys.js";
import { bytes, list, struct, type TypeOf, u53 } from "../rpc/fields.js";
import { costOfEntry, LIGHT_COST_MAX, pressureOf, TERM_COST } from "./entry-costs.js";
import { type IndexEntries, type KeptIndex, keyAt, PLACE_OFFSET } from "./index-entries.js";
import { type PlaceRange, SortedTerms } from "./sorted-terms.js";
import { TermSet } from "./term-set.js";

export const BACKLOG_NUMBER = 0;

/** The delay of a response when the backlog is nearly full. */
const DELAY_MS_MAX = 1000;
const ROOM_POLL_MS = 50;
/** From this pressure on, a replica refuses long arrays. Below it there is room for the writes that have begun. */
const OVERFULL_PRESSURE = 1.5;
/** The most bytes of former states in one item. */
const FORMER_BYTES_MAX = 16 * MIB;
/** What a query may spend on the sorting of terms in one turn (entry-costs.ts). */
const SORTED_COST_MAX = MIB;
const LOADED_ITEMS_MAX = 256;

const storedItem = struct({ entries: u53, bytes: u53, former: list(bytes) });

export interface BacklogDeps {
  readonly storage: Pick<Storage, "latest" | "scan" | "claimRoom">;
  readonly clock: Pick<Clock, "after" | "nowMs">;
  readonly indexEntries: Pick<
    IndexEntries,
    "onArraysOf" | "statesOf" | "valuesInStates" | "costOfArrays" | "costOfNewArrays"
  >;
  /** Some entries of a bucket that no value has are left to its walks. Returns the writes that remember this. */
  readonly onLeftToWalks: (bucket: string) => readonly Write[];
  /** Returns the writes that must be committed with an item of this bucket. */
  readonly onItem: (bucket: string) => readonly Write[];
  /** An item has become durable. */
  readonly onWork: () => void;
}

/** The longest wait of a response whose caller has this time left. A write that is stored must not time out by it. */
export function waitMsMaxOf(remainingMs: number): number {
  return Math.max(0, remainingMs / 2);
}

export class BacklogItem {
  readonly bucket: string;
  readonly key: Uint8Array;
  /** See `BacklogSize`. */
  entries = 0;
  bytes = 0;
  pendingCommits = 0;
  /** Whether the record's present values may have entries to write, and its former ones entries to remove. */
  hasAdditions = true;
  hasRemovals = true;
  /** Whether the present values may have long arrays. Only their writers are slowed down. */
  isHeavy = true;
  /** Whether some entries of the present values may be written. Then the next write must keep these among the former. */
  isBegun = true;
  /** The job's work on this item. It is given up when this field changes. */
  task: object | undefined;
  /** The terms of the durable values, by the number of their index. */
  readonly sorted = new Map<number, SortedTerms>();

  constructor(readonly storageKey: Uint8Array) {
    this.bucket = bucketIn(storageKey);
    this.key = lastingCopy(keyAt(BACKLOG_NUMBER, storageKey));
  }
}

/** A write whose entries are left to the backlog. The entries and bytes are those of all indexes on arrays. */
export interface DeferredWrite {
  readonly storageKey: Uint8Array;
  /** The states with arrays that the record has had until now. It is undefined if one of them cannot be read. */
  readonly former: readonly Uint8Array[] | undefined;
  readonly formerEntries: number;
  readonly entries: number;
  readonly bytes: number;
}

export class Backlog {
  /** The items in the order in which the job takes them. Among them are all that are stored. */
  readonly items = new Map<string, BacklogItem>();
  /** Whether the job waits for disk space. Writes are then refused for that reason, and not for the backlog's size. */
  lacksRoom = false;
  private entries = 0;
  private bytes = 0;

  constructor(private readonly deps: BacklogDeps) {}

  /** Reads the stored items. Returns the keys of the damaged ones, or undefined if not all could be read. */
  load(): Uint8Array[] | undefined {
    const damaged: Uint8Array[] = [];
    for (let from = keyAt(BACKLOG_NUMBER); ;) {
      const scan = () => this.deps.storage.scan(from, keyAt(BACKLOG_NUMBER + 1), LOADED_ITEMS_MAX, FORMER_BYTES_MAX);
      const stored = unlessDamaged(scan, undefined);
      if (stored === undefined) return undefined;
      if (stored.length === 0) return damaged;
      for (const { key, value } of stored) {
        const item = unlessUnusable(() => itemIn(key, value), undefined);
        if (item === undefined) damaged.push(lastingCopy(key));
        else this.resize(this.itemFor(key.subarray(PLACE_OFFSET)), item.entries, item.bytes);
        from = positionAfter(key);
      }
    }
  }

  get isEmpty(): boolean {
    return this.items.size === 0;
  }

  get pressure(): number {
    return pressureOf({ records: this.items.size, entries: this.entries, bytes: this.bytes });
  }

  /** How long the response to a write waits if that has added to the backlog. */
  get delayMs(): number {
    return this.isEmpty || this.lacksRoom ? 0 : Math.min(1, this.pressure) * DELAY_MS_MAX;
  }

  /** Whether this node must begin no request with a heavy value. */
  get isFull(): boolean {
    return !this.isEmpty && !this.lacksRoom && this.pressure >= 1;
  }

  itemOf(storageKey: Uint8Array): BacklogItem | undefined {
    return this.isEmpty ? undefined : this.items.get(bytesToMapKey(storageKey));
  }

  /** Whether a record has an item that a restart would find too. Throws StorageDamage. */
  holds(storageKey: Uint8Array): boolean {
    const item = this.itemOf(storageKey);
    return item !== undefined && this.deps.storage.latest(item.key) !== undefined;
  }

  /** Whether any write of this bucket may add to the backlog. */
  concerns(bucket: string): boolean {
    return this.deps.indexEntries.onArraysOf(bucket).length > 0;
  }

  /** Whether the arrays of a value may add to the backlog. */
  isHeavy(storageKey: Uint8Array, content: Content): boolean {
    return this.deps.indexEntries.costOfArrays(storageKey, [content]) > LIGHT_COST_MAX;
  }

  /** The same for the values that a state brings. */
  isHeavyState(storageKey: Uint8Array, state: Uint8Array): boolean {
    return this.deps.indexEntries.costOfNewArrays(storageKey, state) > LIGHT_COST_MAX;
  }

  /** Whether the backlog is too full for the write of this state. */
  refuses(storageKey: Uint8Array, state: Uint8Array): boolean {
    if (!this.isFull || this.pressure < OVERFULL_PRESSURE || this.itemOf(storageKey) !== undefined) return false;
    return this.isHeavyState(storageKey, state);
  }

  /** Calls `respond` for writes that have ended: at once, or later if one has added to a backlog that fills up. */
  pace(writes: readonly { readonly storageKey: Uint8Array }[], deadlineMs: number, respond: () => void): void {
    const { delayMs } = this;
    if (delayMs === 0 || !writes.some(({ storageKey }) => this.itemOf(storageKey)?.isHeavy)) return respond();
    const { clock } = this.deps;
    const waitMsMax = waitMsMaxOf(deadlineMs - clock.nowMs());
    const untilMs = clock.nowMs() + waitMsMax;
    clock.after(Math.min(delayMs, waitMsMax), () => this.awaitRoom(untilMs, respond));
  }

  /** A fixed delay alone would not stop a writer whose requests bring more entries than the job writes in that time. */
  private awaitRoom(untilMs: number, respond: () => void): void {
    const { clock } = this.deps;
    if (clock.nowMs() + ROOM_POLL_MS > untilMs) return respond();
    if (this.isFull) clock.after(ROOM_POLL_MS, () => this.awaitRoom(untilMs, respond));
    else respond();
  }

  /** Adds the writes for the item of a record to its batch. If it returns an item, `onCommitted` must follow for that. */
  defer(write: DeferredWrite, batch: Write[]): BacklogItem | undefined {
    const { storageKey, former, formerEntries, entries } = write;
    const known = this.itemOf(storageKey);
    const stored = known && this.formerStatesOf(known);
    const isStored = stored !== undefined && stored !== "damaged";
    // The values that this write replaces have never had entries of their own.
    const keepsItem = isStored && known?.isBegun === false && former !== undefined;
    const earlier = isStored ? stored : [];
    const kept = keepsItem ? earlier : this.withFormer(earlier, write);
    if (kept === undefined || stored === "damaged") {
      batch.push(...this.deps.onLeftToWalks(bucketIn(storageKey)));
      // The job must not go on to write entries that the walk may have passed.
      if (known !== undefined) known.task = undefined;
    }
    if (known === undefined && entries === 0 && kept === undefined) return undefined;

    const item = known ?? this.itemFor(storageKey);
    const states = kept ?? earlier;
    item.pendingCommits++;
    item.isBegun = false;
    item.hasAdditions = entries > 0;
    item.isHeavy = !isLight(write);
    item.hasRemovals = states.length > 0;
    this.resize(item, entries + (states.length > 0 ? formerEntries : 0), write.bytes);
    if (!keepsItem) batch.push(this.writeOf(item, states), ...this.deps.onItem(item.bucket));
    return item;
  }

  /** Does the same for a record that has not changed, but lacks many entries. */
  adopt(record: DeferredWrite, batch: Write[]): BacklogItem {
    const item = this.defer(record, batch) as BacklogItem;
    item.isBegun = true;
    return item;
  }

  /** The former states of an item after a write, or undefined if its own cannot be kept. */
  private withFormer(earlier: readonly Uint8Array[], write: DeferredWrite): Uint8Array[] | undefined {
    const { former } = write;
    if (former === undefined) return undefined;
    const states = [...earlier];
    for (const state of former) if (!states.some((other) => equalBytes(other, state))) states.push(state);
    if (states.length === earlier.length) return states;
    // Deletes and short arrays are neither delayed nor refused, so they must not fill the backlog.
    if (isLight(write) && this.pressure > 0) return undefined;
    const allBytes = bytesOf(states);
    const fits = allBytes <= FORMER_BYTES_MAX && this.deps.storage.claimRoom(allBytes - bytesOf(earlier));
    return fits ? states : undefined;
  }

  onCommitted(item: BacklogItem, isDurable: boolean): void {
    item.pendingCommits--;
    item.sorted.clear();
    if (!isDurable) this.doubt(item);
    this.deps.onWork();
  }

  /** Forgets what this process has known of an item, as if it had just been loaded. */
  doubt(item: BacklogItem): void {
    item.task = undefined;
    item.isBegun = true;
    item.hasAdditions = true;
    item.hasRemovals = true;
    item.isHeavy = true;
  }

  /**
   * Places in a range, among which is the first one of each record in the backlog. A query needs no more, because it
   * reads a record at its first place, and lists it wherever its values belong. Throws StorageDamage.
   */
  firstPlaces(index: KeptIndex, range: PlaceRange): Uint8Array[] {
    const places: Uint8Array[] = [];
    for (const item of this.items.values()) {
      if (item.bucket === index.bucket)
        places.push(...this.sortedTerms(item, index).firstPlaces(item.storageKey, range));
    }
    return places;
  }

  /** Sorts some of the terms that `firstPlaces` needs. Returns whether all are sorted now. Throws StorageDamage. */
  sortSome(index: KeptIndex): boolean {
    let cost = 0;
    for (const item of this.items.values()) {
      if (item.bucket !== index.bucket || item.sorted.has(index.number)) continue;
      if (cost >= SORTED_COST_MAX) return false;
      cost += costOfEntry(0) + item.bytes + this.sortedTerms(item, index).size * TERM_COST;
    }
    return true;
  }

  private sortedTerms(item: BacklogItem, index: KeptIndex): SortedTerms {
    const { indexEntries } = this.deps;
    return item.sorted.getOrInsertComputed(index.number, () => {
      const values = indexEntries.valuesInStates(index, indexEntries.statesOf(item.storageKey, "durable"));
      return new SortedTerms(new TermSet(index.parsedFields, values));
    });
  }

  /** The states in the latest write of an item, or undefined if there is none. */
  formerStatesOf({ key }: BacklogItem): readonly Uint8Array[] | "damaged" | undefined {
    const read = () => {
      const record = this.deps.storage.latest(key);
      return record && itemIn(key, record).former;
    };
    return unlessUnusable(read, "damaged" as const);
  }

  writeOf({ key, entries, bytes }: BacklogItem, former: readonly Uint8Array[]): Write {
    const writer = new Writer();
    storedItem.write(writer, { entries, bytes, former });
    return ownRecord(key, writer.finish());
  }

  resize(item: BacklogItem, entries: number, valueBytes = item.bytes): void {
    this.entries += entries - item.entries;
    this.bytes += valueBytes - item.bytes;
    item.entries = entries;
    item.bytes = valueBytes;
  }

  /** Lets all other items go first. */
  putLast(item: BacklogItem): void {
    const name = bytesToMapKey(item.storageKey);
    this.items.delete(name);
    this.items.set(name, item);
  }

  /** Forgets an item whose deletion is durable. */
  remove(item: BacklogItem): void {
    this.resize(item, 0, 0);
    this.items.delete(bytesToMapKey(item.storageKey));
  }

  private itemFor(storageKey: Uint8Array): BacklogItem {
    return this.items.getOrInsertComputed(bytesToMapKey(storageKey), () => new BacklogItem(lastingCopy(storageKey)));
  }
}

/** Throws StorageDamage or MalformedBytes. */
function itemIn(key: Uint8Array, record: Uint8Array): TypeOf<typeof storedItem> {
  return storedItem.read(new Reader(stateOfRecord(key, record)));
}

function isLight({ storageKey, entries }: DeferredWrite): boolean {
  return entries * costOfEntry(storageKey.length) <= LIGHT_COST_MAX;
}

function bytesOf(states: readonly Uint8Array[]): number {
  return states.reduce((sum, state) => sum + state.length, 0);
}
