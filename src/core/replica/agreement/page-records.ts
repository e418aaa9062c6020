/**
 * The records of pages of ids (core/crdt/agreement/id-page.ts).
 *
 * A page lies behind all cells of its key, under a sort key that is not UTF-8. So repair, moves and backups carry it as
 * any record, and no range or client reaches it. It has no value, so listings and indexes pass over it.
 */

import { NO_VERSION } from "../../crdt/agreement/agreed.js";
import { neededUntilMs, PAGE_NAME_BYTES, pageName } from "../../crdt/agreement/id-page.js";
import { unlessUnusable } from "../damage.js";
import type { ReplicaDeps } from "../replica.js";
import { isSoundRecord, isStorageKey, positionBehindKey, sortIn } from "../storage-keys.js";

/** So long after its time, tombstone collection has deleted a page, unless a replica is down or the layout changes. */
const OVERDUE_MS = 120_000;
/** Each new page removes several overdue ones, so that their number falls. */
const DROPPED_MAX = 4;

export function storageKeyOfPage(cell: Uint8Array, name: Uint8Array): Uint8Array {
  return Buffer.concat([positionBehindKey(cell), name]);
}

export function isPageKey(storageKey: Uint8Array): boolean {
  return (
    storageKey.length > PAGE_NAME_BYTES &&
    storageKey[storageKey.length - 1 - PAGE_NAME_BYTES] === 0xff &&
    isStorageKey(storageKey) &&
    sortIn(storageKey).length === 1 + PAGE_NAME_BYTES
  );
}

/**
 * Deletes the overdue pages of a key that has got a new one, without a vote. A busy key would otherwise fill the disk
 * while a replica is down. Only pages far older than the new one go, so replicas that exchange old pages become equal.
 */
export function dropOverduePages({ world, merkle, entryAges }: ReplicaDeps, newPage: Uint8Array): void {
  if (entryAges.isClockOff) return;
  unlessUnusable(() => {
    const passedMs = Math.min(Math.floor(entryAges.passedMs), neededUntilMs(newPage.subarray(-PAGE_NAME_BYTES)));
    const end = storageKeyOfPage(newPage, pageName(Math.max(0, passedMs - OVERDUE_MS), NO_VERSION));
    for (const { key } of world.storage.scan(positionBehindKey(newPage), end, DROPPED_MAX)) {
      const record = world.storage.latest(key);
      // A damaged record is left to record repair.
      if (record !== undefined && isSoundRecord(key, record)) merkle.commit(key, record, undefined, () => {});
    }
  }, undefined);
}
