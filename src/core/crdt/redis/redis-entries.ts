/**
 * The entries of a large hash, set or sorted set, which are read from stored bytes only as far as commands look at them.
 */
import { Ranking } from "./redis-ranking.js";
import type { ReadonlyEntries, ValueEntries } from "./redis-value.js";

/** Entries in stored bytes, by their indexes from 0 up to `count`. */
export interface StoredEntries {
  readonly count: number;
  /** The index of the entry with this name, or -1. */
  indexOf(name: string): number;
  nameAt(index: number): string;
  textAt(index: number): string;
  /** The text of an entry of a sorted set, as a number. */
  scoreAt(index: number): number;
}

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
    this.knownRanking ??= this.rank();
    return this.knownRanking;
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

  *[Symbol.iterator](): Iterator<[string, string]> {
    for (const index of this.remaining()) yield [this.stored.nameAt(index), this.textAt(index)];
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
    return new Ranking(scores, (member) =>
      member < indexes.length
        ? stored.nameAt(indexes[member] as number)
        : (addedNames[member - indexes.length] as string),
    );
  }

  /** Keeps the ranking, if there is one, up to date with a change that is about to be made. */
  private rerank(name: string, text: string | undefined): void {
    if (++this.changesSinceRanked > RANKED_CHANGES_MAX) this.knownRanking = undefined;
    if (this.knownRanking === undefined) return;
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
