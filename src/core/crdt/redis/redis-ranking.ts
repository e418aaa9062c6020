/**
 * The order of a sorted set: by score, and members with equal scores by name.
 *
 * A sorted set is stored by member, and a command asks for a few ranks of it. So a `Ranking` sorts only as far as it is
 * asked, by an incremental quicksort (Paredes and Navarro, "Optimal incremental sorting", 2006). The first question
 * takes time in proportion to the set, and later ones use the partitions that earlier ones have left.
 */
import { lowerBound } from "../../../util/sorted.js";

export type Scored = readonly [member: string, score: number];

export function byScore(a: Scored, b: Scored): number {
  return a[1] === b[1] ? (a[0] < b[0] ? -1 : 1) : a[1] - b[1];
}

/** What a ranking keeps for a member, once it has read its name, if that is short. */
const MEMBER_BYTES = 80;

export class Ranking {
  private random = 1;

  private constructor(
    /** The scores by the numbers of their members. */
    private readonly scores: number[],
    private readonly readName: (member: number) => string,
    /** The numbers of the members, partly sorted. */
    private readonly order: number[],
    /** Whether each place of `order` is final: all members before it are lower, and all behind it are higher. */
    private readonly isSettled: boolean[],
    /** The names that were needed so far, by the numbers of their members. */
    private readonly names: (string | undefined)[],
  ) {}

  /** Takes over `scores`, whose indexes are the numbers of the members. `readName` is called at most once for each. */
  static ofScores(scores: number[], readName: (member: number) => string): Ranking {
    const { length } = scores;
    const order = scores.map((_, member) => member);
    return new Ranking(scores, readName, order, new Array(length).fill(false), new Array(length).fill(undefined));
  }

  static of(entries: readonly Scored[]): Ranking {
    return Ranking.ofScores(
      entries.map(([, score]) => score),
      (member) => (entries[member] as Scored)[0],
    );
  }

  copy(): Ranking {
    const { scores, readName, order, isSettled, names } = this;
    return new Ranking(scores.slice(), readName, order.slice(), isSettled.slice(), names.slice());
  }

  get memoryBytes(): number {
    return MEMBER_BYTES * this.size;
  }

  get size(): number {
    return this.order.length;
  }

  /** The entry with this rank, which counts from 0 for the lowest score. */
  at(rank: number): Scored {
    if (!this.isSettled[rank]) this.settle(rank);
    return this.entryOf(this.order[rank] as number);
  }

  unordered(): Scored[] {
    return this.order.map((member) => this.entryOf(member));
  }

  /** The number of first entries for which `isBefore` is true. It must be false for all later ones. */
  countBefore(isBefore: (entry: Scored) => boolean): number {
    return lowerBound(0, this.size, (rank) => isBefore(this.at(rank)));
  }

  /** The rank that an entry has, or would have. The entries on both sides of that place are settled afterwards. */
  rankOf(entry: Scored): number {
    return this.countBefore((other) => byScore(other, entry) < 0);
  }

  /** Adds a member that is not there. */
  add(entry: Scored): void {
    const rank = this.rankOf(entry);
    this.order.splice(rank, 0, this.scores.length);
    this.isSettled.splice(rank, 0, true);
    this.names.push(entry[0]);
    this.scores.push(entry[1]);
  }

  /** Removes a member that is there with this score. */
  remove(entry: Scored): void {
    const rank = this.rankOf(entry);
    this.order.splice(rank, 1);
    this.isSettled.splice(rank, 1);
  }

  private entryOf(member: number): Scored {
    return [this.nameOf(member), this.scores[member] as number];
  }

  private nameOf(member: number): string {
    this.names[member] ??= this.readName(member);
    return this.names[member];
  }

  private settle(rank: number): void {
    const { isSettled } = this;
    const nextSettled = isSettled.indexOf(true, rank);
    let to = nextSettled < 0 ? this.size : nextSettled;
    let from = isSettled.lastIndexOf(true, rank) + 1;
    while (!isSettled[rank]) {
      const place = this.partition(from, to);
      isSettled[place] = true;
      if (place < rank) from = place + 1;
      else to = place;
    }
  }

  /** Moves one of the members from `from` up to `to` to its final place, and returns that place. */
  private partition(from: number, to: number): number {
    const { order, scores } = this;
    // The core has no randomness of its own. A fixed sequence is enough to keep patterns of scores from being slow.
    this.random = (this.random * 48_271) % 0x7fff_ffff;
    this.swap(from + (this.random % (to - from)), to - 1);
    const pivot = order[to - 1] as number;
    const pivotScore = scores[pivot] as number;
    let place = from;
    for (let at = from; at < to - 1; at++) {
      const member = order[at] as number;
      const score = scores[member] as number;
      if (score === pivotScore ? this.nameOf(member) < this.nameOf(pivot) : score < pivotScore) this.swap(at, place++);
    }
    this.swap(place, to - 1);
    return place;
  }

  private swap(first: number, second: number): void {
    const { order } = this;
    const member = order[first] as number;
    order[first] = order[second] as number;
    order[second] = member;
  }
}
