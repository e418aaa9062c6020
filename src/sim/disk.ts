/**
 * A simulated disk, with faults that the simulation orders: failing reads and writes, flipped bits, lost data,
 * restored copies.
 *
 * A disk outlives the processes that open it. A committed group survives the death of its process. Under
 * `durability: os` it survives a loss of power only after the kernel has written it, so the disk remembers what its
 * last groups replaced.
 */

import { type ScanOrder, StorageDamage, type StorageError, type StoreEntry, type Write } from "../core/ports.js";
import { assert } from "../util/assert.js";
import { bytesToMapKey } from "../util/bytes.js";
import { happens, type Random } from "../util/seeded-random.js";
import { countBefore } from "../util/sorted.js";

/** What happens to the group that is being written when its process dies. */
export type Tail = "lost" | "kept" | "torn";

/** How an operator made and restores a copy of a store. */
export type CopyKind = "files" | "snapshot";

/** The entries that a group replaced; undefined where there was none. */
type Undo = ReadonlyMap<string, StoreEntry | undefined>;

/** A kernel writes back within seconds, so a loss of power takes no more groups than this. */
const UNSYNCED_GROUPS_MAX = 64;
/** A map key that sorts above all real keys. */
const LAST_KEY = "\u0100";

export class SimDisk {
  private readonly entries = new OrderedEntries();
  private readonly damaged = new Set<string>();
  private failing: { groups: number; kind: StorageError["kind"] } = { groups: 0, kind: "full" };
  private reading: { failRate: number; random: Random } | undefined;
  /** The last groups that the kernel may not have written; the oldest first. */
  private unsynced: Undo[] = [];
  private backup: readonly StoreEntry[] | undefined;
  /** How often the files were replaced by others. */
  private replacements = 0;
  /** Whether only the reserve is free: commits still work, but entries may not grow. */
  hasReserveOnly = false;
  /** Whether a process has the disk open. Only one may, as with the lock of a data directory. */
  isOpen = false;

  /** With `isLazy`, groups are handed to the kernel and not synced. */
  constructor(private readonly isLazy = false) {}

  /** Lets the next `groups` commits fail, each together with all pending ones. 0: the disk works again. */
  fail(groups: number, kind: StorageError["kind"]): void {
    this.failing = { groups, kind };
  }

  /** Whether entries may grow. A disk on which several commits will fail has used up its reserve. */
  get hasRoom(): boolean {
    return !this.hasReserveOnly && !(this.failing.kind === "full" && this.failing.groups > 1);
  }

  /** Lets this share of the reads of single entries fail. 0: the disk works again. */
  failReads(failRate: number, random: Random): void {
    this.reading = failRate === 0 ? undefined : { failRate, random };
  }

  /** Makes reads of this key throw until it is written again. */
  damage(key: Uint8Array): void {
    this.damaged.add(bytesToMapKey(key));
  }

  /** Flips one bit of a stored value; the disk does not notice. Returns the new value. */
  flip(key: Uint8Array, bit: number): Uint8Array {
    const entry = this.entries.get(bytesToMapKey(key));
    assert(entry !== undefined && entry.value.length > 0, "there is something to flip");
    const value = Uint8Array.from(entry.value);
    const index = Math.floor(bit / 8) % value.length;
    value[index] = (value[index] as number) ^ (1 << (bit % 8));
    this.entries.set(bytesToMapKey(key), { key: entry.key, value });
    return value;
  }

  /** Flips one bit of a stored key, so that its record is found under another key. Returns that key. */
  flipKey(key: Uint8Array, bit: number): Uint8Array {
    const entry = this.entries.get(bytesToMapKey(key));
    assert(entry !== undefined, "there is something to flip");
    const flipped = Uint8Array.from(key);
    const index = Math.floor(bit / 8) % key.length;
    flipped[index] = (flipped[index] as number) ^ (1 << (bit % 8));
    this.entries.delete(bytesToMapKey(key));
    this.entries.set(bytesToMapKey(flipped), { key: flipped, value: entry.value });
    return flipped;
  }

  get size(): number {
    return this.entries.size;
  }

  holds(mapKey: string): boolean {
    return this.entries.get(mapKey) !== undefined;
  }

  /** Map keys of the entries that cannot be read. */
  get unreadable(): ReadonlySet<string> {
    return this.damaged;
  }

  /** Replaces the disk by an empty one that works. It must not be open. */
  wipe(): void {
    assert(!this.isOpen, "a disk in use is not replaced");
    this.entries.clear();
    this.damaged.clear();
    this.unsynced = [];
    this.fail(0, "full");
    this.replacements++;
  }

  /** See `Storage.identity`. */
  identity(): string {
    return `files ${this.replacements}`;
  }

  /** Makes a copy of all durable entries, as an operator does. */
  copy(): void {
    this.backup = this.entries.range("", LAST_KEY, Number.POSITIVE_INFINITY).map(({ entry }) => entry);
  }

  get hasCopy(): boolean {
    return this.backup !== undefined;
  }

  /**
   * Restores the copy. After `files` the store can see that its files were replaced, after `snapshot` (of the volume)
   * it cannot.
   */
  restore(as: CopyKind): void {
    assert(this.backup !== undefined, "there is a copy");
    const { replacements } = this;
    this.wipe();
    if (as === "snapshot") this.replacements = replacements;
    for (const entry of this.backup) this.entries.set(bytesToMapKey(entry.key), entry);
  }

  /** Makes all groups durable, as if the kernel had written everything. */
  sync(): void {
    this.unsynced = [];
  }

  /** Loses power, and with it at most `groupsMax` of the groups that were not synced. Returns how many were lost. */
  losePower(groupsMax: number): number {
    const lost = this.unsynced.splice(Math.max(0, this.unsynced.length - groupsMax)).reverse();
    for (const undo of lost) for (const [mapKey, entry] of undo) this.put(mapKey, entry);
    this.unsynced = [];
    return lost.length;
  }

  read(mapKey: string): StoreEntry | undefined {
    this.failIfDamaged(mapKey);
    const entry = this.entries.get(mapKey);
    if (entry !== undefined) this.mayFail();
    return entry;
  }

  /** A stored value for the checkers, to whom no read fails. */
  peek(key: Uint8Array): Uint8Array | undefined {
    const mapKey = bytesToMapKey(key);
    return this.unreadable.has(mapKey) ? undefined : this.entries.get(mapKey)?.value;
  }

  /** The keys of a range, also those of entries that cannot be read. */
  keys(from: Uint8Array, to: Uint8Array, rowsMax: number): Uint8Array[] {
    return this.entries.range(bytesToMapKey(from), bytesToMapKey(to), rowsMax).map(({ entry }) => entry.key);
  }

  scan(from: Uint8Array, to: Uint8Array, rowsMax: number, bytesMax: number, order?: ScanOrder): StoreEntry[] {
    const entries: StoreEntry[] = [];
    let bytes = 0;
    const method = order === "descending" ? "reverseRange" : "range";
    for (const { mapKey, entry } of this.entries[method](bytesToMapKey(from), bytesToMapKey(to), rowsMax)) {
      if (bytes >= bytesMax) break;
      this.failIfDamaged(mapKey);
      entries.push(entry);
      bytes += entry.value.length;
    }
    return entries;
  }

  /** Writes a group, all or nothing. */
  write(entries: ReadonlyMap<string, Write>): StorageError | undefined {
    if (this.failing.groups > 0) {
      this.failing.groups -= 1;
      return { kind: this.failing.kind, detail: "simulated" };
    }
    if (this.isLazy) this.noteUndo(entries);
    for (const [mapKey, { key, value }] of entries) {
      this.damaged.delete(mapKey);
      this.put(mapKey, value === undefined ? undefined : { key, value });
    }
    return undefined;
  }

  private noteUndo(entries: ReadonlyMap<string, Write>): void {
    this.unsynced.push(new Map(entries.keys().map((mapKey) => [mapKey, this.entries.get(mapKey)])));
    if (this.unsynced.length > UNSYNCED_GROUPS_MAX) this.unsynced.shift();
  }

  private put(mapKey: string, entry: StoreEntry | undefined): void {
    if (entry === undefined) this.entries.delete(mapKey);
    else this.entries.set(mapKey, entry);
  }

  private failIfDamaged(mapKey: string): void {
    if (this.damaged.size === 0 || !this.damaged.has(mapKey)) return;
    throw new StorageDamage(`damaged row ${Buffer.from(mapKey, "latin1").toString("hex")}`);
  }

  private mayFail(): void {
    if (this.reading === undefined || !happens(this.reading.random, this.reading.failRate)) return;
    throw new StorageDamage("a read that failed");
  }
}

const RUN_KEYS_MAX = 512;

interface Entry {
  readonly mapKey: string;
  entry: StoreEntry;
}

/**
 * Entries in memory, in the order of their keys.
 *
 * A map finds an entry, and short sorted runs of entries give the order: an insert into 100,000 entries moves a few
 * hundred at most, and a scan starts with two binary searches. Keys are strings with one character per byte, which have
 * the order of the bytes.
 */
class OrderedEntries {
  private readonly entries = new Map<string, Entry>();
  /** The sorted runs of entries. There is always one, and a run may be empty only if it is the only one. */
  private runs: Entry[][] = [[]];

  get size(): number {
    return this.entries.size;
  }

  get(mapKey: string): StoreEntry | undefined {
    return this.entries.get(mapKey)?.entry;
  }

  set(mapKey: string, entry: StoreEntry): void {
    const known = this.entries.get(mapKey);
    if (known !== undefined) known.entry = entry;
    else this.insert({ mapKey, entry });
  }

  delete(mapKey: string): void {
    if (!this.entries.delete(mapKey)) return;
    const index = this.runOf(mapKey);
    const run = this.runs[index] as Entry[];
    run.splice(firstAtLeast(run, mapKey), 1);
    if (run.length === 0 && this.runs.length > 1) this.runs.splice(index, 1);
  }

  clear(): void {
    this.entries.clear();
    this.runs = [[]];
  }

  /** The entries with `from` <= key < `to` in order, at most `limit`. */
  range(from: string, to: string, limit: number): Readonly<Entry>[] {
    const found: Entry[] = [];
    const first = this.runOf(from);
    let position = firstAtLeast(this.runs[first] as Entry[], from);
    for (let index = first; index < this.runs.length; index++) {
      const run = this.runs[index] as Entry[];
      for (; position < run.length; position++) {
        const entry = run[position] as Entry;
        if (entry.mapKey >= to || found.length >= limit) return found;
        found.push(entry);
      }
      position = 0;
    }
    return found;
  }

  /** Like `range`, but from the last entry backwards. */
  reverseRange(from: string, to: string, limit: number): Readonly<Entry>[] {
    const found: Entry[] = [];
    for (let index = this.runOf(to); index >= 0; index--) {
      const run = this.runs[index] as Entry[];
      for (let position = firstAtLeast(run, to) - 1; position >= 0; position--) {
        const entry = run[position] as Entry;
        if (entry.mapKey < from || found.length >= limit) return found;
        found.push(entry);
      }
    }
    return found;
  }

  private insert(entry: Entry): void {
    this.entries.set(entry.mapKey, entry);
    const index = this.runOf(entry.mapKey);
    const run = this.runs[index] as Entry[];
    run.splice(firstAtLeast(run, entry.mapKey), 0, entry);
    if (run.length > RUN_KEYS_MAX) this.runs.splice(index + 1, 0, run.splice(RUN_KEYS_MAX / 2));
  }

  /** Binary search: the run that has the key, or where it belongs; the last one that does not begin after it. */
  private runOf(mapKey: string): number {
    return Math.max(0, countBefore(this.runs, (run) => (run[0]?.mapKey ?? "") <= mapKey) - 1);
  }
}

/** The index of the first key that is not below `mapKey`. */
function firstAtLeast(run: readonly Entry[], mapKey: string): number {
  return countBefore(run, (entry) => entry.mapKey < mapKey);
}
