/**
 * Rerouting of hints whose target will not take them, because it no longer owns the row.
 *
 * At ANY a hint may be the only copy of a write, so it becomes a hint for each present owner. A node that leaves the
 * cluster does the same with its hints for an owner that is down: it cannot wait for that owner.
 */

import { each } from "../../util/each.js";
import type { NodeId } from "../ports.js";
import type { SyncParts } from "../repair/blocks.js";
import type { SentHint } from "../replica/hint-index.js";
import type { HintStore } from "../replica/hints.js";
import { ownsAt } from "../replica/readiness.js";
import { partitionOfRow, placementOfRow } from "../replica/rows.js";
import type { Ring } from "../ring/ring.js";

export interface ReroutingParts
  extends Pick<SyncParts, "ring" | "limits" | "replica" | "throttle" | "isAlive" | "entryAges"> {
  readonly hints: HintStore;
}

interface Stranded {
  readonly target: NodeId;
  readonly sent: SentHint;
}

/** Whether this node is in no layout. */
export function isOutside(ring: Ring): boolean {
  return !ring.members.some(({ id }) => id === ring.self);
}

/** Walks over all hints, in throttled turns. `onDone` gets whether all that needed it were rerouted. */
export function rerouteHints(
  parts: ReroutingParts,
  isOver: () => boolean,
  onDone: (areAllRerouted: boolean) => void,
): void {
  const { hints, ring, limits, throttle, isAlive } = parts;
  // A former member is not "down for too long".
  for (const { node } of hints.counts()) if (!ring.members.some(({ id }) => id === node)) hints.onUp(node);
  const walk = hints.walk();
  const step = (areAllRerouted: boolean): void => {
    if (isOver()) return onDone(false);
    const stranded: Stranded[] = [];
    const isLeaving = isOutside(ring);
    let isAtEnd = false;
    for (let seen = 0, bytes = 0; !isAtEnd && seen < limits.hintBatchRows && bytes < limits.hintBatchBytes; seen++) {
      const { done, value } = walk.next();
      isAtEnd = done === true;
      if (done || (ownsAt(ring, value.row, value.target) && (!isLeaving || isAlive(value.target)))) continue;
      const sent = value.read();
      if (sent !== undefined) stranded.push({ target: value.target, sent });
      bytes += sent?.record.length ?? 0;
    }
    each(
      stranded,
      (hint, onRerouted: (isRerouted: boolean) => void) => reroute(parts, hint, onRerouted),
      (results) => {
        const areAll = areAllRerouted && !results.includes(false);
        if (isAtEnd) onDone(areAll);
        else throttle.soon(() => step(areAll));
      },
    );
  };
  step(true);
}

/**
 * Gives a hint to the present owners of its row. It is enough that one takes it: the others get the state from it by
 * sync.
 */
function reroute(parts: ReroutingParts, { target, sent }: Stranded, onDone: (isRerouted: boolean) => void): void {
  const { hints, ring, replica, isAlive, entryAges } = parts;
  const { entry } = sent;
  const owners = ring.ownersOf(placementOfRow(entry.row), partitionOfRow(entry.row, ring.partitions));
  const takers = owners.filter((owner) => owner !== target && (!isOutside(ring) || isAlive(owner)));
  const give = (owner: NodeId, onTaken: (isTaken: boolean) => void) =>
    owner === ring.self
      ? replica.merge("hint", [entry], ([result]) => onTaken(result?.status === "ok"))
      : hints.keep(owner, [entry], ([isKept]) => onTaken(isKept === true));
  each(takers, give, (taken) => {
    // No owner will ever take a hint that is too old.
    const isDone = taken.includes(true) || (!entryAges.isClockOff && !entryAges.isAcceptable(entry.createdAtUs));
    if (isDone) hints.onDelivered(target, sent);
    onDone(isDone);
  });
}
