/**
 * Partition assignment: which members own which partitions (Dynamo, section 6.2, strategy 3: equal partitions, and a
 * key's partition does not depend on the members).
 *
 * Every partition has one replica slot per replica. Two rules are never broken: a member has at most one slot of a
 * partition, and the replicas of a partition are in as many racks as possible. The second rule is checked as: at most
 * `repeatsMax` replicas are in a rack that an earlier replica of the partition is in. For example, three replicas in
 * two racks have one repeat.
 *
 * `SlotAssignment` has the slots and makes the first layout. `rebalance` adapts it to new members with as few moves as
 * possible.
 *
 * With 65,536 partitions in several datacenters, planning can keep a node busy for more than ten seconds.
 */

import { assert } from "../../util/assert.js";
import { below, type Random, shuffled } from "../../util/seeded-random.js";
import type { Group } from "./placement.js";

/** The replicas of each partition, as indexes of members. */
export type ReplicaTable = readonly (readonly number[])[];

/** The content of a slot without a member. */
const EMPTY = -1;

/** The number of swaps tried per slot when a first layout is mixed. */
const SWAPS_PER_SLOT = 4;

/**
 * The replica slots of all partitions.
 *
 * A first layout is dealt by McNaughton's wrap-around rule (1959), which gives every member exactly its share (`deal`).
 * Then it is mixed by swaps that keep the rules (`mix`), so that each member shares its partitions with many others,
 * which take over when it fails.
 */
export class SlotAssignment {
  /** The member in each slot. The slots of a partition are next to each other. */
  private readonly slots: Int32Array;
  private readonly repeatsMax: number;

  constructor(readonly group: Group) {
    this.slots = new Int32Array(group.partitions * group.replicas).fill(EMPTY);
    this.repeatsMax = group.replicas - Math.min(group.replicas, group.racks.length);
  }

  get count(): number {
    return this.slots.length;
  }

  member(slot: number): number {
    return this.slots[slot] as number;
  }

  take(slot: number, member: number): void {
    this.slots[slot] = member;
  }

  /** Whether the member may take this slot from the one that has it now. */
  fits(slot: number, member: number): boolean {
    const { slots, group } = this;
    const first = slot - (slot % group.replicas);
    let repeats = 0;
    for (let at = first; at < first + group.replicas; at++) {
      if (slots[at] === member) return false;
      const rack = this.rackWith(at, slot, member);
      for (let before = first; rack !== EMPTY && before < at; before++) {
        if (this.rackWith(before, slot, member) !== rack) continue;
        repeats++;
        break;
      }
    }
    return repeats <= this.repeatsMax;
  }

  /**
   * Deals the slots to the members, rack by rack, to each as many as its share. After the last partition it goes on
   * with the first. For example, with the shares a: 3, b: 3, c: 2:
   *
   *   partition        0 1 2 3
   *   first replica    a a a b
   *   second replica   b b c c
   *
   * No share is longer than one round, so no member gets two slots of a partition. If the members of a rack fill at
   * most one round, no partition has two of them. If they fill at least one round, every partition has at least one.
   */
  deal(shares: readonly number[]): void {
    const { partitions, replicas, racks } = this.group;
    let dealt = 0;
    for (const member of racks.flat()) {
      for (let count = shares[member] as number; count > 0; count--) {
        this.slots[(dealt % partitions) * replicas + Math.floor(dealt / partitions)] = member;
        dealt++;
      }
    }
  }

  mix(random: Random): void {
    const { slots } = this;
    for (let swap = slots.length * SWAPS_PER_SLOT; swap > 0; swap--) {
      const one = below(random, slots.length);
      const other = below(random, slots.length);
      const member = slots[one] as number;
      const partner = slots[other] as number;
      if (!this.fits(one, partner) || !this.fits(other, member)) continue;
      slots[one] = partner;
      slots[other] = member;
    }
  }

  /**
   * Gives the slots to the previous replicas. Where the rules do not allow all of them, those furthest below their
   * share stay. `owned` is the number of partitions that each member owned; it is changed to the number that it keeps.
   */
  keep(before: ReplicaTable, shares: readonly number[], owned: number[]): void {
    const excess = (member: number) => (owned[member] as number) - (shares[member] as number);
    for (const [partition, row] of before.entries()) {
      let slot = partition * this.group.replicas;
      const end = slot + this.group.replicas;
      for (const member of row.toSorted((a, b) => excess(a) - excess(b))) {
        if (slot < end && this.fits(slot, member)) this.slots[slot++] = member;
        else owned[member] = (owned[member] as number) - 1;
      }
    }
  }

  /** The rack of the member in the slot `at`, if `member` had the slot `slot`. */
  private rackWith(at: number, slot: number, member: number): number {
    const replica = at === slot ? member : (this.slots[at] as number);
    return replica === EMPTY ? EMPTY : (this.group.rackOf[replica] as number);
  }
}

/** A member that a search has reached, and the slot that it would take from the member before it. */
interface Reached {
  readonly member: number;
  readonly slot: number;
  readonly from: Reached | undefined;
}

/** One step of a path, and the slots with which it can be repeated. */
interface Link {
  readonly giver: number;
  readonly taker: number;
  readonly slots: readonly number[];
  next: number;
}

/** The number of members below their share among which a taker is chosen: enough to serve the scarce racks first. */
const CHOICES = 8;

/**
 * Fills the empty slots and brings every member to exactly its share. Hardly anything moves without need. `before` has
 * the previous replicas.
 *
 * Empty slots go to members below their share. Then members above theirs hand over slots along augmenting paths (Ford
 * and Fulkerson, 1956), nearly always of a single step. Of longer paths the cheapest come first. A step costs nothing
 * if it brings a member back to a partition that it owned before, or if the slot has moved already.
 *
 * Invariant: a placement with exactly these shares exists (see placement.ts), so there is a path as long as a member is
 * above its share. A path may not cross racks twice in one partition: each step is checked against the slots as they
 * are, and two steps into the same new rack would break the rule together.
 */
export function rebalance(
  slots: SlotAssignment,
  shares: readonly number[],
  before: ReplicaTable,
  random: Random,
): void {
  const rebalancing = new Rebalancing(slots, shares, before, random);
  rebalancing.fill();
  for (const member of shares.keys()) rebalancing.handOver(member, (slot, taker) => rebalancing.isFree(slot, taker));
  for (const member of shares.keys()) {
    rebalancing.handOver(member, () => true);
    rebalancing.handOverByPaths(member);
  }
}

class Rebalancing {
  /** The slots of each member, the newest last. */
  private readonly slotsByMember: Set<number>[];
  private readonly empty: number[] = [];
  /** The members below their share. */
  private readonly underloaded: number[] = [];
  /** The number of slots that each rack is below the shares of its members. */
  private readonly rackNeeds: number[];
  private cursor = 0;

  constructor(
    private readonly slots: SlotAssignment,
    private readonly shares: readonly number[],
    private readonly before: ReplicaTable,
    random: Random,
  ) {
    const { partitions, replicas, racks } = slots.group;
    this.slotsByMember = shares.map(() => new Set());
    const order = Array.from({ length: partitions }, (_, partition) => partition);
    // The order is random, so that a member that takes slots from many others shares partitions with many.
    for (const partition of shuffled(random, order)) {
      for (let slot = partition * replicas; slot < (partition + 1) * replicas; slot++) {
        const member = slots.member(slot);
        if (member === EMPTY) this.empty.push(slot);
        else this.slotsOf(member).add(slot);
      }
    }
    for (const member of shares.keys()) if (this.excess(member) < 0) this.underloaded.push(member);
    this.rackNeeds = racks.map((rack) => rack.reduce((needs, member) => needs - this.excess(member), 0));
  }

  fill(): void {
    for (const slot of this.empty) {
      const taker =
        this.takerFor(slot, () => true) ?? this.slotsByMember.findIndex((_, member) => this.slots.fits(slot, member));
      assert(taker >= 0, "a partition has no more replicas than there are members");
      this.give(slot, taker);
    }
  }

  /** Whether the step costs no further move: the taker owned the partition before, or the present replica did not. */
  isFree(slot: number, taker: number): boolean {
    const before = this.before[this.partitionOf(slot)] ?? [];
    return before.includes(taker) || !before.includes(this.slots.member(slot));
  }

  /** Hands over the slots that a member has above its share, directly to members below theirs. */
  handOver(member: number, may: (slot: number, taker: number) => boolean): void {
    if (this.excess(member) <= 0) return;
    for (const slot of this.newestFirst(member)) {
      if (this.excess(member) === 0) return;
      const taker = this.takerFor(slot, (underloaded) => may(slot, underloaded));
      if (taker !== undefined) this.give(slot, taker);
    }
  }

  /** Hands over the rest along paths through other members. */
  handOverByPaths(member: number): void {
    while (this.excess(member) > 0) this.handOverAlong(this.pathFrom(member));
  }

  /**
   * Searches breadth first, and takes the steps that cost nothing first. A member that was reached needs no second
   * path, not even where the first one may not cross racks again: those members could be reached when it first crossed.
   */
  private pathFrom(giver: number): Reached {
    const reached = new Set([giver]);
    let frontier: Reached[] = [{ member: giver, slot: EMPTY, from: undefined }];
    while (frontier.length > 0) {
      for (const from of frontier) {
        for (const slot of this.newestFirst(from.member)) {
          const taker = this.takerFor(slot, (member) => this.mayStep(from, slot, member));
          if (taker !== undefined) return { member: taker, slot, from };
        }
        frontier.push(...this.stepsFrom(from, reached, (slot, member) => this.isFree(slot, member)));
      }
      frontier = frontier.flatMap((from) => this.stepsFrom(from, reached, () => true));
    }
    assert(false, "a placement with these shares exists");
  }

  /** One step to every member that can take a slot from the last one and was not reached yet. */
  private stepsFrom(from: Reached, reached: Set<number>, may: (slot: number, member: number) => boolean): Reached[] {
    const steps: Reached[] = [];
    for (const slot of this.newestFirst(from.member)) {
      if (reached.size === this.slotsByMember.length) break;
      for (let member = 0; member < this.slotsByMember.length; member++) {
        if (reached.has(member) || !may(slot, member) || !this.slots.fits(slot, member)) continue;
        if (!this.mayStep(from, slot, member)) continue;
        reached.add(member);
        steps.push({ member, slot, from });
      }
    }
    return steps;
  }

  /** Whether a step is allowed: it must not cross racks in a partition where its path has crossed them before. */
  private mayStep(path: Reached, slot: number, member: number): boolean {
    if (!this.isCrossing(slot, member)) return true;
    const partition = this.partitionOf(slot);
    for (let step = path; step.from !== undefined; step = step.from) {
      if (this.partitionOf(step.slot) === partition && this.isCrossing(step.slot, step.member)) return false;
    }
    return true;
  }

  private isCrossing(slot: number, taker: number): boolean {
    const { rackOf } = this.slots.group;
    return rackOf[this.slots.member(slot)] !== rackOf[taker];
  }

  /** Hands slots over along a path, and repeats this with further slots of the same members while it can. */
  private handOverAlong(end: Reached): void {
    const links: Link[] = [];
    let start = end;
    for (; start.from !== undefined; start = start.from) {
      const slots = this.newestFirst(start.from.member);
      links.push({ giver: start.from.member, taker: start.member, slots, next: slots.indexOf(start.slot) });
    }
    do {
      for (const { slots, next, taker } of links) this.give(slots[next] as number, taker);
      if (!this.advance(links)) return;
    } while (this.excess(start.member) > 0 && this.excess(end.member) < 0);
  }

  /** Finds the next slot for every link, each in another partition. */
  private advance(links: readonly Link[]): boolean {
    const used = new Set<number>();
    for (const link of links) {
      do {
        if (++link.next >= link.slots.length) return false;
      } while (used.has(this.partitionOf(link.slots[link.next] as number)) || !this.isOpen(link));
      used.add(this.partitionOf(link.slots[link.next] as number));
    }
    return true;
  }

  private isOpen({ giver, taker, slots, next }: Link): boolean {
    const slot = slots[next] as number;
    return this.slots.member(slot) === giver && this.slots.fits(slot, taker);
  }

  /**
   * Chooses among the next few members below their share that fit the slot: the one in the rack that is furthest below.
   */
  private takerFor(slot: number, may: (member: number) => boolean): number | undefined {
    let best: number | undefined;
    let choices = 0;
    for (let tried = this.underloaded.length; tried > 0 && choices < CHOICES; tried--) {
      this.cursor = (this.cursor + 1) % this.underloaded.length;
      const member = this.underloaded[this.cursor] as number;
      if (!this.slots.fits(slot, member) || !may(member)) continue;
      choices++;
      if (best === undefined || this.rackNeed(member) > this.rackNeed(best)) best = member;
    }
    return best;
  }

  private give(slot: number, taker: number): void {
    const { rackOf } = this.slots.group;
    const giver = this.slots.member(slot);
    if (giver !== EMPTY) {
      this.slotsOf(giver).delete(slot);
      this.rackNeeds[rackOf[giver] as number] = this.rackNeed(giver) + 1;
    }
    this.slots.take(slot, taker);
    this.slotsOf(taker).add(slot);
    this.rackNeeds[rackOf[taker] as number] = this.rackNeed(taker) - 1;
    const index = this.excess(taker) < 0 ? -1 : this.underloaded.indexOf(taker);
    if (index >= 0) this.underloaded.splice(index, 1);
  }

  private newestFirst(member: number): number[] {
    return [...this.slotsOf(member)].reverse();
  }

  private slotsOf(member: number): Set<number> {
    return this.slotsByMember[member] as Set<number>;
  }

  private partitionOf(slot: number): number {
    return Math.floor(slot / this.slots.group.replicas);
  }

  private rackNeed(member: number): number {
    return this.rackNeeds[this.slots.group.rackOf[member] as number] as number;
  }

  /** The number of partitions that a member has above its share. */
  private excess(member: number): number {
    return this.slotsOf(member).size - (this.shares[member] as number);
  }
}
