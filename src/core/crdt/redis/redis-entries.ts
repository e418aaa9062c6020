/**
 * The entries of a large hash, set or sorted set, which are read from stored bytes only as far as commands look at them.
 */
import type { OnKept } from "../packed/packed-state.js";
import { Ranking } from "./redis-ranking.js";
import { ScanOrder, scanHashOf } from "./redis-scan.js";
import type { ReadonlyEntries, ValueEntries } from "./redis-value.js";

/**
 * Entries in stored bytes, by their indexes from 0 up to `count`. They never change, so all commands on a cached
 * collection share its orders.
 */
export abstract class StoredEntries {
  abstract readonly count: number;
  private knownRanking: Ranking | undefined;
  private knownScanOrder: ScanOrder | undefined;

  constructor(private readonly onKept: OnKept | undefined) {}

  /** The index of the entry with this name, or -1. */
  abstract indexOf(name: string): number;
  abstract nameAt(index: number): string;
  abstract textAt(index: number): string;
  /** The text of an entry of a sorted set, as a number. */
  abstract scoreAt(index: number): number;

  /** The order of a sorted set. Nobody may add to it or remove from it. */
  get ranking(): Ranking {
    if (this.knownRanking === undefined) {
      const scores: number[] = [];
      for (let index = 0; index < this.count; index++) scores.push(this.scoreAt(index));
      this.knownRanking = Ranking.ofScores(scores, (index) => this.nameAt(index));
      this.onKept?.(this.knownRanking.memoryBytes);
    }
    return this.knownRanking;
  }

  hasRanking(ranking: Ranking): boolean {
    return ranking === this.knownRanking;
  }

  get scanOrder(): ScanOrder {
    if (this.knownScanOrder === undefined) {
      this.knownScanOrder = new ScanOrder(this.count, (index) => this.nameAt(index));
      this.onKept?.(this.knownScanOrder.memoryBytes);
    }
    return this.knownScanOrder;
  }
}

type Pair = [name: string, text: string];

/**
 * After so many changes in a row it is quicker to rank the members again, if that is ever needed, than to move each.
 */
const RANKED_CHANGES_MAX = 100;

/** Stored entries with the changes that edits have made to them. They are in the order that a `Map` would have. */
export class EditedEntries<Stored extends StoredEntries = StoredEntries> implements ValueEntries {
  /** The new texts of stored entries, by their indexes. Undefined stands for a removed entry. */
  readonly replaced = new Map<number, string | undefined>();
  /** The entries that come behind the stored ones. */
  readonly added = new Map<string, string>();
  private removedCount = 0;
  private knownRanking: Ranking | undefined;
  private changesSinceRanked = 0;

  constructor(readonly stored: Stored) {}

  get size(): number {
    return this.stored.count - this.removedCount + this.added.size;
  }

  /** The order of a sorted set. It is valid until the next change. */
  get ranking(): Ranking {
    this.changesSinceRanked = 0;
    this.knownRanking ??= this.isEdited ? this.rank() : this.stored.ranking;
    return this.knownRanking;
  }

  get isEdited(): boolean {
    return this.replaced.size + this.added.size > 0;
  }

  /** About `count` entries from a cursor on, and the next cursor, which is 0 at the end. See redis-scan.ts. */
  scan(cursor: number, count: number): { readonly entries: Pair[]; readonly next: number } {
    const { indexes, next } = this.stored.scanOrder.page(cursor, count);
    const stored = indexes.filter((index) => !this.isRemoved(index)).map((index) => this.entryAt(index));
    const isInPage = (hash: number) => hash >= cursor && (next === undefined || hash < next);
    return { entries: stored.concat([...this.added].filter(([name]) => isInPage(scanHashOf(name)))), next: next ?? 0 };
  }

  /** The stored entry with this index, which must not be removed. */
  entryAt(index: number): Pair {
    return [this.stored.nameAt(index), this.textAt(index)];
  }

  get(name: string): string | undefined {
    const index = this.indexOf(name);
    return index < 0 ? this.added.get(name) : this.textAt(index);
  }

  has(name: string): boolean {
    return this.indexOf(name) >= 0 || this.added.has(name);
  }

  set(name: string, text: string): void {
    this.rerank(name, text);
    const index = this.indexOf(name);
    if (index < 0) this.added.set(name, text);
    else this.replaced.set(index, text);
  }

  delete(name: string): void {
    this.rerank(name, undefined);
    const index = this.indexOf(name);
    if (index < 0) return void this.added.delete(name);
    this.replaced.set(index, undefined);
    this.removedCount++;
  }

  keys(): string[] {
    return this.remaining()
      .map((index) => this.stored.nameAt(index))
      .concat([...this.added.keys()]);
  }

  values(): string[] {
    return this.remaining()
      .map((index) => this.textAt(index))
      .concat([...this.added.values()]);
  }

  *[Symbol.iterator](): Iterator<Pair> {
    for (const index of this.remaining()) yield this.entryAt(index);
    yield* this.added;
  }

  /** The index of the stored entry with this name, or -1 if there is none or it is removed. */
  private indexOf(name: string): number {
    const index = this.stored.indexOf(name);
    return this.isRemoved(index) ? -1 : index;
  }

  private isRemoved(index: number): boolean {
    return this.removedCount > 0 && this.replaced.has(index) && this.replaced.get(index) === undefined;
  }

  private textAt(index: number): string {
    return this.replaced.get(index) ?? this.stored.textAt(index);
  }

  /** The indexes of the stored entries that are not removed. */
  private remaining(): number[] {
    const indexes: number[] = [];
    for (let index = 0; index < this.stored.count; index++) if (!this.isRemoved(index)) indexes.push(index);
    return indexes;
  }

  private rank(): Ranking {
    const { stored, replaced } = this;
    const indexes = this.remaining();
    const scores = indexes.map((index) =>
      replaced.size > 0 && replaced.has(index) ? Number(replaced.get(index)) : stored.scoreAt(index),
    );
    const addedNames = [...this.added.keys()];
    for (const text of this.added.values()) scores.push(Number(text));
    return Ranking.ofScores(scores, (member) =>
      member < indexes.length
        ? stored.nameAt(indexes[member] as number)
        : (addedNames[member - indexes.length] as string),
    );
  }

  /** Keeps the ranking, if there is one, up to date with a change that is about to be made. */
  private rerank(name: string, text: string | undefined): void {
    if (++this.changesSinceRanked > RANKED_CHANGES_MAX) this.knownRanking = undefined;
    if (this.knownRanking === undefined) return;
    if (this.stored.hasRanking(this.knownRanking)) this.knownRanking = this.knownRanking.copy();
    const before = this.get(name);
    if (before !== undefined) this.knownRanking.remove([name, Number(before)]);
    if (text !== undefined) this.knownRanking.add([name, Number(text)]);
  }
}

/** The order of the entries of a sorted set. It is valid until they change. */
export function rankingOf(entries: ReadonlyEntries): Ranking {
  if (entries instanceof EditedEntries) return entries.ranking;
  return Ranking.of(Array.from(entries, ([member, text]) => [member, Number(text)]));
}

/** Entries by their positions. */
export interface EntryList {
  readonly length: number;
  at(position: number): Pair | undefined;
}

/** The entries as a list, which is valid until they change. Those of a stored collection are not all read for it. */
export function listOf(entries: ReadonlyEntries): EntryList {
  if (!(entries instanceof EditedEntries) || entries.isEdited) return [...entries];
  return { length: entries.size, at: (position) => entries.entryAt(position) };
}
