/**
 * Reading ahead, as the core uses it: while the disk is slow, work waits until its rows are cached, and other work goes on.
 * See `Storage.readAhead`.
 */

import type { Limits } from "../config/limits.js";
import type { Cancel, Read, Storage } from "../ports.js";
import type { Refused, Request } from "../rpc/messages.js";
import { keyOf } from "./acceptor.js";
import { ALL_ROWS, isRow } from "./rows.js";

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

  constructor(
    private readonly storage: Storage,
    private readonly limits: Limits,
  ) {}

  /** See `RpcHost.waitForDisk`. */
  wait(request: Request, onDone: (refusal?: Refused["reason"]) => void): boolean {
    const { storage, limits } = this;
    if (storage.isSlow?.() !== true) return false;
    const reads = readsOf(request, limits);
    if (this.pendingReads >= limits.diskReadsPendingMax && reads.some((read) => storage.isSlow?.(read))) {
      onDone("overloaded");
      return true;
    }
    const isWaiting = storage.readAhead?.(reads, () => {
      this.pendingReads -= reads.length;
      onDone();
    });
    if (isWaiting) this.pendingReads += reads.length;
    return isWaiting === true;
  }
}

/** What a request will read, more or less. A write reads the row that it replaces. */
function readsOf(request: Request, { scanRowsMax, scanBytesMax, rangeBytesMax }: Limits): readonly Read[] {
  const rowsOf = (items: readonly { readonly row: Uint8Array }[]) => items.map(({ row }) => row);
  const withRecords = (rows: readonly Uint8Array[]) => [...rows, ...rows.filter(isRow).map(keyOf)];
  /** The pages of one message share their limits. */
  const shareOf = (wanted: number, pages: number) => Math.min(wanted, Math.ceil(scanRowsMax / pages));
  switch (request.kind) {
    case "read":
      return request.rows;
    case "merge":
      return rowsOf(request.entries);
    case "update":
      return rowsOf(request.changes);
    case "tombstone-vote":
    case "collect-tombstones":
      return rowsOf(request.rows);
    case "prepare":
      return withRecords(rowsOf(request.rows));
    case "accept":
      return withRecords(rowsOf(request.proposals));
    case "range": {
      const rowsMax = shareOf(request.cellsMax, request.spans.length);
      return request.spans.map(({ from, to }) => ({ from, to, rowsMax, bytesMax: rangeBytesMax }));
    }
    case "scan": {
      const rowsMax = shareOf(request.keysMax, request.positions.length);
      return request.positions.map((from) => ({ from, to: ALL_ROWS.to, rowsMax, bytesMax: scanBytesMax }));
    }
    default:
      return [];
  }
}
