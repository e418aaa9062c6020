/**
 * Limits with which a cluster collects tombstones within seconds and not hours, so that one run has many of the races
 * of tombstone collection (core/replica/tombstones.ts).
 *
 * Collection depends on clocks. So the clocks of these runs are right within the limit, and do not jump.
 */

import type { Limits } from "../../core/config/limits.js";
import { neededUntilMs } from "../../core/crdt/agreement/id-page.js";
import type { AnyLattice } from "../../core/crdt/registry.js";
import type { NodeId, StoreEntry } from "../../core/ports.js";
import { COLLECT_INTERVAL_SPREAD } from "../../core/repair/collection/tombstone-collection.js";
import { isPageKey } from "../../core/replica/agreement/page-records.js";
import { entriesGoneAfterMs, skewMsMax } from "../../core/replica/entry-age.js";
import { bucketIn, sortIn, stateOfRecord } from "../../core/replica/storage-keys.js";
import { pick, type Random } from "../../util/seeded-random.js";
import type { Shape } from "./script.js";

const CLOCK_SKEW_MS = 200;
/** The times for which ids are kept: enough for one or two retries. A later retry counts again. */
const ID_KEPT_MS: readonly number[] = [3000, 6000];
/** The time for both votes and the deletion of one slice of records, on a network without faults. */
const EXCHANGES_MS = 10;
/**
 * Pages of ids are deleted after about two minutes (core/replica/agreement/page-records.ts), whatever the limits.
 * The name of a page says until when it is needed, which is about a minute. This long after that, it is overdue.
 */
const PAGE_OVERDUE_MS = 90_000;

/** Returns the cluster with short limits. */
export function withShortLimits(random: Random, shape: Shape): Shape {
  const short = {
    writeAgeMsMax: pick(random, [600, 2000]),
    clockSkewMsMax: CLOCK_SKEW_MS,
    tombstoneCollectionIntervalMs: pick(random, [20, 200]),
  };
  const clocks = shape.clocks.map(({ offsetMs, driftPpm }) => ({ offsetMs: offsetMs % (CLOCK_SKEW_MS / 2), driftPpm }));
  // Stamps are bounded by a value on disk, at most a quarter of the clock skew ahead. On a slow disk it would always
  // be late.
  return { ...shape, commitMs: Math.min(shape.commitMs, 20), limits: { ...shape.limits, ...short }, clocks };
}

/** Returns the cluster with this maximum age of entries, and clocks that are right within the limit. */
export function forgetsWithin(shape: Shape, writeAgeMsMax: number): Shape {
  const { clockSkewMsMax: _, ...limits } = shape.limits;
  const clocks = shape.clocks.map(({ offsetMs }) => ({ offsetMs: offsetMs % (CLOCK_SKEW_MS / 2), driftPpm: 0 }));
  return { ...shape, limits: { ...limits, writeAgeMsMax }, clocks };
}

/** Returns the cluster with limits under which it also forgets the ids of changes within the run. */
export function forgettingIds(random: Random, shape: Shape): Shape {
  return { ...shape, limits: { ...shape.limits, idKeptMs: pick(random, ID_KEPT_MS) } };
}

/** Whether ids are forgotten within the run. */
function forgetsIds({ idKeptMs }: Limits): boolean {
  return idKeptMs <= Math.max(...ID_KEPT_MS);
}

export function collectsWithinSeconds({ limits }: Shape): boolean {
  return limits.writeAgeMsMax !== undefined;
}

/**
 * How long after convergence all dead records are collected.
 *
 * First every node's clock must have passed the time of the delete. A pass over the records finds the record for the
 * first vote. Then all entries on their way must be too old, and another pass finds it for the second vote.
 */
export function forgetMsMax(limits: Limits, { commitMs, distanceMs }: Shape, rowsMax: number): number {
  // One more slice finds no record, which ends the pass. A vote takes a tick longer; a deletion takes two commits, at
  // the other replicas and then here.
  const slices = Math.ceil(rowsMax / limits.scanRowsMax) + 1;
  const passMs =
    slices *
    (limits.tombstoneCollectionIntervalMs * (1 + COLLECT_INTERVAL_SPREAD) +
      2 * commitMs +
      EXCHANGES_MS +
      4 * distanceMs);
  const votedMs = skewMsMax(limits) + entriesGoneAfterMs(limits) + 2 * passMs;
  // A record that is kept only for its ids is dead when they are forgotten.
  return forgetsIds(limits) ? limits.idKeptMs + 2 * votedMs : votedMs;
}

/**
 * The first stored record that has only a tombstone or an expired value, as text for people; undefined if there is
 * none.
 */
export function deadRecord(
  node: NodeId,
  stored: readonly StoreEntry[],
  latticeOf: (bucket: string) => AnyLattice,
  wallMs: number,
): string | undefined {
  const dead = stored.find(({ key, value }) => {
    if (isPageKey(key)) return neededUntilMs(sortIn(key).subarray(1)) + PAGE_OVERDUE_MS < wallMs;
    const lattice = latticeOf(bucketIn(key));
    return lattice.isDead(lattice.decode(stateOfRecord(key, value)), wallMs);
  });
  return dead && `${node} has not forgotten row ${Buffer.from(dead.key).toString("hex")}`;
}
