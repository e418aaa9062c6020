/**
 * Decides which of the waiting changes of one set or map share a write (shared-edits.ts), and which have to wait longer.
 *
 * A *group* is the changes of one write, which a replica makes in their order. The writes of several groups run side by
 * side. So a change stays back while it could overtake an earlier one in another group, if their order matters.
 */

import type { Level } from "../config/limits.js";
import type { EditMap, EditSet, Op } from "../crdt/operation.js";

/** What the grouping needs to know of a change. */
export interface Groupable {
  /** Only changes of one kind share a write. One whose kind is undefined shares none. */
  readonly kind: string | undefined;
  /** The most changes in its group. */
  readonly groupMax: number;
  readonly effects: Effects;
  readonly bytes: number;
  /** Whether its write reads the record before a replica is asked to change it. */
  readonly readsFirst: boolean;
  readonly level: Level;
  /** Whether its write may wait in the request queue of its level. */
  readonly isLarge: boolean;
  /** Whether its caller gets the new value, which must then show what this change has done. */
  readonly isShown: boolean;
  readonly deadlineMs: number;
  readonly timeoutMs: number;
}

/** The operations of one write have at most so many bytes, because a replica applies them all in one turn. */
const GROUP_BYTES_MAX = 32 * 1024;
/** A write ends at the first deadline in its group. That may cut a change's timeout by this share. */
const DEADLINE_SHARE = 1 / 4;
/** A change stays back for this share of its timeout at most, so that a write which hangs does not fail it too. */
const HELD_SHARE = 1 / 2;

const ADDS = 1;
const REMOVES = 2;
const COUNTS = 4;
/** Any other effect. Unlike the others, two of these do not commute. */
const ASSIGNS = 8;

/** What some changes do to each element of a set, or to each outermost field of a map. */
export class Effects {
  private readonly byName = new Map<string, number>();
  /** Whether there is a change of the whole value, such as a delete. */
  private isTotal = false;

  static of(op: Op): Effects {
    const effects = new Effects();
    if (op.kind === "edit-set") effects.noteElements(op);
    else if (op.kind === "edit-map") effects.noteFields(op);
    else effects.isTotal = true;
    return effects;
  }

  add(other: Effects): void {
    this.isTotal ||= other.isTotal;
    for (const [name, effect] of other.byName) this.note(name, effect);
  }

  /** Whether the result depends on which of both comes first. */
  isOrderedWith(other: Effects): boolean {
    return this.meets(other, (both) => both !== ADDS && both !== REMOVES && both !== COUNTS);
  }

  /** Whether the value after both may not show what these have done. */
  isHiddenBy(later: Effects): boolean {
    return this.meets(later, (both) => both !== ADDS && both !== REMOVES);
  }

  private meets(other: Effects, matters: (both: number) => boolean): boolean {
    if (this.isEmpty || other.isEmpty) return false;
    if (this.isTotal || other.isTotal) return true;
    if (this.byName.size > other.byName.size) return other.meets(this, matters);
    for (const [name, ours] of this.byName) {
      const theirs = other.byName.get(name);
      if (theirs !== undefined && matters(ours | theirs)) return true;
    }
    return false;
  }

  private get isEmpty(): boolean {
    return !this.isTotal && this.byName.size === 0;
  }

  private noteElements({ add, remove }: EditSet): void {
    for (const name of add) this.note(name, ADDS);
    for (const name of remove) this.note(name, REMOVES);
  }

  private noteFields({ set, counters, sets, maps, remove }: EditMap): void {
    for (const [name] of [...set, ...maps]) this.note(name, ASSIGNS);
    for (const [name] of counters) this.note(name, COUNTS);
    for (const [name, inner] of sets) this.note(name, inner.remove.length === 0 ? ADDS : ASSIGNS);
    for (const name of remove) this.note(name, REMOVES);
  }

  private note(name: string, effect: number): void {
    this.byName.set(name, (this.byName.get(name) ?? 0) | effect);
  }
}

/** The changes of one write. */
export class Group<Change extends Groupable> {
  readonly changes: [Change, ...Change[]];
  readonly effects: Effects = new Effects();
  /** Set when a later write relies on this one as it is: with more changes it might be overtaken. */
  isClosed = false;
  /** Set when the write has asked its replica for the change, so that later writes arrive there after it. */
  hasAsked = false;
  private readonly shown = new Effects();
  private bytes = 0;

  constructor(first: Change) {
    this.changes = [first];
    this.note(first);
  }

  takes(change: Change): boolean {
    const [first] = this.changes;
    const isAlike = change.kind !== undefined && change.kind === first.kind && change.groupMax === first.groupMax;
    const hasRoom = this.changes.length < first.groupMax && this.bytes + change.bytes <= GROUP_BYTES_MAX;
    const hasTime = Math.abs(change.deadlineMs - first.deadlineMs) <= DEADLINE_SHARE * change.timeoutMs;
    return isAlike && hasRoom && hasTime && !this.isClosed && !this.shown.isHiddenBy(change.effects);
  }

  add(change: Change): void {
    this.changes.push(change);
    this.note(change);
  }

  /**
   * Whether `later` must not begin yet. Writes that begin in order reach their replica in order, unless only the first has
   * to read, or it waits in another queue. A shared write may be refused, and be made again in parts.
   */
  holdsBack(later: Change): boolean {
    const [first] = this.changes;
    const mayBeSlower = (first.readsFirst && !later.readsFirst) || (first.isLarge && first.level !== later.level);
    const mayBeOvertaken = this.changes.length > 1 || (mayBeSlower && !this.hasAsked);
    return mayBeOvertaken && this.effects.isOrderedWith(later.effects);
  }

  private note({ effects, isShown, bytes }: Change): void {
    this.effects.add(effects);
    if (isShown) this.shown.add(effects);
    this.bytes += bytes;
  }
}

export interface Grouping<Change extends Groupable> {
  /** The writes that begin now, in this order. */
  readonly groups: Group<Change>[];
  /** The changes that go on waiting, in their order. */
  readonly held: Change[];
}

/** When a change no longer stays back for an earlier one. */
export function heldUntilMs({ deadlineMs, timeoutMs }: Groupable): number {
  return deadlineMs - (1 - HELD_SHARE) * timeoutMs;
}

/**
 * Like `groupsOf`, for a record whose writes cost little. A shared write holds back the later changes of its fields. If
 * those cannot share one write either, each write would end only one change of a field, and the others would pile up.
 */
export function groupsWithoutBacklog<Change extends Groupable>(
  waiting: readonly Change[],
  underWay: readonly Group<Change>[],
  nowMs: number,
): Grouping<Change> {
  const shared = groupsOf(waiting, underWay, nowMs);
  if (groupsOf(shared.held, [], nowMs).held.length === 0) return shared;
  const single = groupsOf(waiting, underWay, nowMs, false);
  return single.held.length < shared.held.length ? single : shared;
}

/** Groups the waiting changes of a record, which are in the order of their arrival. */
export function groupsOf<Change extends Groupable>(
  waiting: readonly Change[],
  underWay: readonly Group<Change>[],
  nowMs: number,
  mayShare = true,
): Grouping<Change> {
  const groups: Group<Change>[] = [];
  const held: Change[] = [];
  const heldEffects = new Effects();
  for (const change of waiting) {
    const before = groups.filter(({ effects }) => effects.isOrderedWith(change.effects));
    const firstAllowed = before.length === 0 ? 0 : groups.indexOf(before.at(-1) as Group<Change>);
    const joined = groups.findLast((group, index) => mayShare && index >= firstAllowed && group.takes(change));
    const others = before.filter((group) => group !== joined);

    const holdsBack = (group: Group<Change>) => group.holdsBack(change);
    const couldOvertake =
      heldEffects.isOrderedWith(change.effects) || underWay.some(holdsBack) || others.some(holdsBack);
    if (couldOvertake && nowMs < heldUntilMs(change)) {
      held.push(change);
      heldEffects.add(change.effects);
      continue;
    }

    for (const group of others) group.isClosed = true;
    if (joined === undefined) groups.push(new Group(change));
    else joined.add(change);
  }
  return { groups, held };
}
