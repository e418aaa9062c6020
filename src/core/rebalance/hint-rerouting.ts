/**
 * Rerouting of hints whose target will not take them, because it no longer owns the record.
 *
 * At ANY a hint may be the only copy of a write, so it becomes a hint for each present replica. A node that leaves the
 * cluster does the same with its hints for a replica that is down: it cannot wait for that replica. A node outside the
 * datacenters of the bucket makes no new hints, and sends the state to the replicas itself.
 */

import { each } from "../../util/each.js";
import { hintBatchSize } from "../jobs/step-size.js";
import type { NodeId } from "../ports.js";
import type { SyncDeps } from "../repair/blocks.js";
import type { SentHint } from "../replica/hint-index.js";
import type { HintStore } from "../replica/hints.js";
import { ownsAt } from "../replica/readiness.js";
import { partitionIn, placementIn } from "../replica/storage-keys.js";
import type { Ring } from "../ring/ring.js";
import type { Entry } from "../rpc/messages.js";

export interface ReroutingDeps
  extends Pick<SyncDeps, "ring" | "rpc" | "limits" | "replica" | "throttle" | "isAlive" | "entryAges"> {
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
  deps: ReroutingDeps,
  isOver: () => boolean,
  onDone: (areAllRerouted: boolean) => void,
): void {
  const { hints, ring, limits, throttle, isAlive } = deps;
  // A former member is not "down for too long".
  for (const { node } of hints.counts()) if (!ring.members.some(({ id }) => id === node)) hints.onUp(node);
  const walk = hints.walk();
  const callback = (areAllRerouted: boolean): void => {
    if (isOver()) return onDone(false);
    const stranded: Stranded[] = [];
    const isLeaving = isOutside(ring);
    const { rowsMax, bytesMax } = throttle.stepSize("heavy", hintBatchSize(limits));
    let isAtEnd = false;
    for (let seen = 0, bytes = 0; !isAtEnd && seen < rowsMax && bytes < bytesMax; seen++) {
      const { done, value } = walk.next();
      isAtEnd = done === true;
      if (done || (ownsAt(ring, value.storageKey, value.target) && (!isLeaving || isAlive(value.target)))) continue;
      const sent = value.read();
      if (sent !== undefined) stranded.push({ target: value.target, sent });
      bytes += sent?.record.length ?? 0;
    }
    each(
      stranded,
      (hint, onRerouted: (isRerouted: boolean) => void) => reroute(deps, hint, onRerouted),
      (results) => {
        const areAll = areAllRerouted && !results.includes(false);
        if (isAtEnd) onDone(areAll);
        else throttle.soon(() => callback(areAll));
      },
    );
  };
  callback(true);
}

/**
 * Gives a hint to the present replicas of its record. It is enough that one takes it: the others get the state from it
 * by sync.
 */
function reroute(deps: ReroutingDeps, { target, sent }: Stranded, onDone: (isRerouted: boolean) => void): void {
  const { hints, ring, isAlive, entryAges } = deps;
  const { entry } = sent;
  const replicas = ring.replicasOf(placementIn(entry.storageKey), partitionIn(entry.storageKey, ring.partitions));
  const takers = replicas.filter((replicaId) => replicaId !== target && (!isOutside(ring) || isAlive(replicaId)));
  const giveTo = (taker: NodeId, onTaken: (isTaken: boolean) => void) => give(deps, taker, entry, onTaken);
  each(takers, giveTo, (taken) => {
    // No replica will ever take a hint that is too old.
    const isDone = taken.includes(true) || (!entryAges.isClockOff && !entryAges.isAcceptable(entry.createdAtUs));
    if (isDone) hints.onDelivered(target, sent);
    onDone(isDone);
  });
}

function give(deps: ReroutingDeps, taker: NodeId, entry: Entry, onTaken: (isTaken: boolean) => void): void {
  const { hints, ring, rpc, replica, limits, isAlive } = deps;
  if (taker === ring.self) return replica.merge("hint", [entry], ([result]) => onTaken(result?.status === "ok"));
  if (!ring.isForeign(ring.self, placementIn(entry.storageKey)))
    return hints.keep(taker, [entry], ([isKept]) => onTaken(isKept === true));
  if (!isAlive(taker)) return onTaken(false);
  rpc.call(taker, { kind: "merge", cause: "hint", entries: [entry] }, limits.syncDeadlineMs, (reply) => {
    const status = reply?.kind === "merge-reply" ? reply.results[0]?.status : undefined;
    onTaken(status === "ok" || status === "superseded");
  });
}
