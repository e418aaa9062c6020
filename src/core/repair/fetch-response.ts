/**
 * The responding side of a fetch: a page of stored records, for a peer that lacks most of them (transfer.ts).
 *
 * Records that cannot be read are left out without a word: the comparison that follows each fetch finds them. Cells
 * that a mark covers are left out too (covered-cells.ts).
 */

import { compareBytes } from "../../util/bytes.js";
import { DIGEST_BYTES } from "../../util/hash.js";
import { syncBatchSize } from "../jobs/step-size.js";
import { whenCached } from "../replica/read-ahead.js";
import { ownsAt } from "../replica/readiness.js";
import { readSlice } from "../replica/slice.js";
import { ALL_RECORDS, isSoundRecord, isStorageKey } from "../replica/storage-keys.js";
import type { MessageOf, Refused } from "../rpc/messages.js";
import type { SyncDeps } from "./blocks.js";
import { CoveredCells } from "./rows/covered-cells.js";

export function serveFetch(
  deps: SyncDeps,
  { from, to }: MessageOf<"sync-fetch">,
  reply: (reply: MessageOf<"sync-fetch-reply"> | Refused) => void,
): void {
  const { storage, limits, ring, replica, throttle } = deps;
  const isAmongRecords =
    compareBytes(ALL_RECORDS.from, from) <= 0 && compareBytes(from, to) < 0 && compareBytes(to, ALL_RECORDS.to) <= 0;
  if (!isAmongRecords) return reply({ kind: "refused", reason: "malformed" });
  const size = throttle.stepSize("light", syncBatchSize(limits));
  const respond = () => {
    const slice = readSlice(storage, from, to, size);
    const covered = new CoveredCells(deps);
    const records = slice.entries
      .filter(({ key, value }) => isStorageKey(key) && ownsAt(ring, key) && isSoundRecord(key, value))
      .filter(({ key, value }) => !covered.leavesOut(key, value.subarray(DIGEST_BYTES)))
      .map(({ key, value }) => ({
        storageKey: key,
        state: value.subarray(DIGEST_BYTES),
        isReady: replica.isOwnAndReady(key),
      }));
    reply({ kind: "sync-fetch-reply", records, next: slice.next });
  };
  whenCached(storage, { from, to, ...size }, () => throttle.soon(respond));
}
