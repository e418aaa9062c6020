/**
 * Reading ahead, as the core uses it: while the disk is slow, work waits until its records are cached, and other work
 * goes on. See `Storage.readAhead`.
 */

import type { Limits } from "../config/limits.js";
import type { Cancel, Read, Storage } from "../ports.js";
import { bytesOfKeyChange } from "../rpc/codec-fields.js";
import type { MessageOf, Refused, Request } from "../rpc/messages.js";
import { agreementKeyOf } from "./agreement/acceptor.js";
import { isStorageKey } from "./storage-keys.js";

/** Calls `schedule`, which sets a timer for a turn of background work, as soon as that turn will find `read` cached. */
export function whenCached(storage: Pick<Storage, "readAhead">, read: Read, schedule: () => Cancel): Cancel {
  let cancel: Cancel | undefined;
  let isWanted = true;
  const onCached = () => {
    if (isWanted) cancel = schedule();
  };
  if (storage.readAhead?.([read], onCached) !== true) onCached();
  return () => {
    isWanted = false;
    cancel?.();
  };
}

/** The requests that wait for a slow disk. */
export class DiskQueue {
  private pendingReads = 0;
  /** The bytes of the waiting writes' values, which stay in memory while they wait. */
  private pendingBytes = 0;

  constructor(
    private readonly storage: Storage,
    private readonly limits: Limits,
    /** What the query of an index reads first. */
    private readonly firstScanOf: (request: MessageOf<"find">, rowsMax: number) => Read,
    /** What a listing reads. */
    private readonly readsOfScan: (request: MessageOf<"scan">) => readonly Read[],
  ) {}

  /** See `RpcHost.waitForDisk`. */
  wait(request: Request, onDone: (refusal?: Refused["reason"]) => void): boolean {
    const { storage, limits } = this;
    if (storage.isSlow?.() !== true) return false;
    const reads = this.readsOf(request);
    const bytes = bytesOf(request);
    const isFull =
      this.pendingReads >= limits.diskReadsPendingMax ||
      (bytes > 0 && this.pendingBytes >= limits.pendingCommitBytesMax);
    if (isFull && reads.some((read) => storage.isSlow?.(read))) {
      onDone("overloaded");
      return true;
    }
    // A page counts once however scattered its records are, so that a few listings do not have other requests refused.
    const count = request.kind === "scan" ? request.positions.length : reads.length;
    const isWaiting = storage.readAhead?.(reads, () => {
      this.pendingReads -= count;
      this.pendingBytes -= bytes;
      onDone();
    });
    if (isWaiting !== true) return false;
    this.pendingReads += count;
    this.pendingBytes += bytes;
    return true;
  }

  private readsOf(request: Request): readonly Read[] {
    if (request.kind === "find") return [this.firstScanOf(request, this.limits.scanRowsMax)];
    return request.kind === "scan" ? this.readsOfScan(request) : readsOf(request, this.limits);
  }
}

function bytesOf(request: Request): number {
  if (request.kind === "update") return request.changes.reduce((sum, change) => sum + bytesOfKeyChange(change), 0);
  const items = request.kind === "merge" ? request.entries : request.kind === "accept" ? request.proposals : [];
  return items.reduce((sum, { state }) => sum + state.length, 0);
}

/** What a request will read, more or less. A write reads the record that it replaces. */
function readsOf(request: Request, { scanRowsMax, rangeBytesMax }: Limits): readonly Read[] {
  const storageKeysOf = (items: readonly { readonly storageKey: Uint8Array }[]) =>
    items.map(({ storageKey }) => storageKey);
  const withRecords = (storageKeys: readonly Uint8Array[]) => [
    ...storageKeys,
    ...storageKeys.filter(isStorageKey).map(agreementKeyOf),
  ];
  /** The records that one page may read. The pages of one message share their limits. */
  const shareOf = (wanted: number, pages: number) => Math.min(wanted, Math.ceil(scanRowsMax / pages));
  switch (request.kind) {
    case "read":
      return request.storageKeys;
    case "merge":
      return storageKeysOf(request.entries);
    case "update":
      return storageKeysOf(request.changes);
    case "conditional-read":
    case "tombstone-vote":
    case "collect-tombstones":
      return storageKeysOf(request.records);
    case "prepare":
      return withRecords(storageKeysOf(request.records));
    case "accept":
      return withRecords(storageKeysOf(request.proposals));
    case "range":
    case "reverse-range": {
      const rowsMax = shareOf(request.cellsMax, request.spans.length);
      const order = request.kind === "range" ? "ascending" : "descending";
      return request.spans.map(({ from, to }) => ({ from, to, rowsMax, bytesMax: rangeBytesMax, order }));
    }
    default:
      return [];
  }
}
