/**
 * Decides which of the waiting changes of one record share a write (shared-changes.ts).
 *
 * A *group* is the changes of one write, which a replica makes in the order of their arrival. The writes of several groups
 * run side by side, and have no order.
 */

import type { Op } from "../../crdt/operation.js";

/** What the grouping needs to know of a change. */
export interface Groupable {
  /** Only changes of one kind share a write. */
  readonly kind: string;
  /** The most changes in its group. */
  readonly groupMax: number;
  readonly op: Op;
  readonly bytes: number;
  /** Whether its caller gets the new value, which must then show what this change has done. */
  readonly isShown: boolean;
  readonly deadlineMs: number;
  readonly timeoutMs: number;
}

/** The operations of one write have at most so many bytes, because a replica applies them all in one turn. */
const GROUP_BYTES_MAX = 32 * 1024;
/** A write has one deadline, which may differ from that of a change by this share of its timeout. */
const DEADLINE_SHARE = 1 / 4;
/** A change tries only so many of the latest groups of its kind, so that thousands of changes are grouped quickly. */
const TRIED_GROUPS_MAX = 8;

/** What a change does to an element of a set, or to an outermost field of a map. */
type Effect = readonly [name: string, how: "adds" | "removes" | "replaces"];

/** The increment of a counter has no effect that another could hide: its caller gets the sum. */
function effectsOf(op: Op): Effect[] {
  const each = (names: readonly string[], how: Effect[1]) => names.map((name): Effect => [name, how]);
  if (op.kind === "edit-set") return [...each(op.add, "adds"), ...each(op.remove, "removes")];
  if (op.kind !== "edit-map") return [];
  return [
    ...[...op.set, ...op.counters, ...op.maps].map(([name]): Effect => [name, "replaces"]),
    ...op.sets.map(([name, { remove }]): Effect => [name, remove.length === 0 ? "adds" : "replaces"]),
    ...each(op.remove, "removes"),
  ];
}

class Group<Change extends Groupable> {
  readonly changes: [Change, ...Change[]];
  /** The effects that callers must find in the value after the write. */
  private readonly shown = new Map<string, Effect[1]>();
  private bytes = 0;

  constructor(first: Change) {
    this.changes = [first];
    this.note(first);
  }

  takes(change: Change): boolean {
    const [first] = this.changes;
    const hasRoom = this.changes.length < first.groupMax && this.bytes + change.bytes <= GROUP_BYTES_MAX;
    const hasTime = Math.abs(change.deadlineMs - first.deadlineMs) <= DEADLINE_SHARE * change.timeoutMs;
    return hasRoom && hasTime && !this.isHiddenBy(change);
  }

  add(change: Change): void {
    this.changes.push(change);
    this.note(change);
  }

  /** Whether the value after this further change may not show what an earlier one has done. */
  private isHiddenBy({ op }: Change): boolean {
    if (this.shown.size === 0) return false;
    return effectsOf(op).some(([name, how]) => {
      const earlier = this.shown.get(name);
      return earlier !== undefined && (earlier !== how || how === "replaces");
    });
  }

  private note({ op, isShown, bytes }: Change): void {
    this.bytes += bytes;
    if (!isShown) return;
    for (const [name, how] of effectsOf(op)) {
      const earlier = this.shown.get(name) ?? how;
      this.shown.set(name, earlier === how ? how : "replaces");
    }
  }
}

/** Divides changes, which are in the order of their arrival, into those of each write. */
export function groupsOf<Change extends Groupable>(changes: readonly Change[]): (readonly [Change, ...Change[]])[] {
  const groups: Group<Change>[] = [];
  const latestByKind = new Map<string, Group<Change>[]>();
  for (const change of changes) {
    const latest = latestByKind.get(change.kind) ?? [];
    const joined = latest.findLast((group) => group.takes(change));
    if (joined !== undefined) {
      joined.add(change);
      continue;
    }

    const group = new Group(change);
    groups.push(group);
    latestByKind.set(change.kind, [...latest, group].slice(-TRIED_GROUPS_MAX));
  }
  return groups.map((group) => group.changes);
}
