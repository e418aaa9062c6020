/**
 * A thread that reads ahead (read-ahead.ts). After its start and each order, it posts how long it waited for the disk.
 */
import { parentPort, workerData } from "node:worker_threads";
import { type ScanOrder, StorageDamage } from "../../../core/ports.js";
import { assert } from "../../../util/assert.js";
import { connectReader } from "../open.js";
import { Table } from "../table.js";
import { throughGate } from "./gate.js";
import { ReadTimer } from "./read-timer.js";

export interface ThreadData {
  readonly file: string;
  /** Keeps this thread out of the last pass of a checkpoint: see gate.ts. */
  readonly gate: Int32Array;
  /** Whether orders get no responses, because their sender is too busy to take them (walk-ahead.ts). */
  readonly isSilent?: boolean;
}

interface ThreadScan {
  readonly from: string;
  readonly to: string;
  readonly rowsMax: number;
  readonly bytesMax: number;
  readonly order: ScanOrder | undefined;
}

/** A `Read` of ports.ts, with a character for each byte. */
export type ThreadRead = string | ThreadScan;
export type ThreadOrder = readonly ThreadRead[] | "end";

/** A scan goes in steps, because a checkpoint waits for each of them. */
const STEP_ENTRIES = 16;
/** SQLite's own cache is small, because the pages are wanted in the kernel's cache. */
const CACHE_KIB = 256;

const port = parentPort;
assert(port !== null, "this file runs as a worker thread of the storage");
const { file, gate, isSilent } = workerData as ThreadData;
const connection = connectReader(file);
connection.pragma(`cache_size = -${CACHE_KIB}`);
const table = new Table(connection);
const timer = new ReadTimer();

function get(key: string): number {
  timer.start();
  const bytes = table.get(Buffer.from(key, "latin1"))?.length ?? 0;
  return timer.stop(1, bytes);
}

function scan({ from, to, rowsMax, bytesMax, order }: ThreadScan): number {
  timer.start();
  let end: Uint8Array = Buffer.from(to, "latin1");
  let position = Buffer.from(from, "latin1");
  let count = 0;
  let bytes = 0;
  while (count < rowsMax && bytes < bytesMax) {
    const entries = throughGate(gate, () =>
      table.scan(position, end, Math.min(STEP_ENTRIES, rowsMax - count), bytesMax - bytes, order),
    );
    const last = entries.at(-1);
    if (last === undefined) break;
    if (order === "descending") end = last.key;
    else position = Buffer.concat([last.key, Uint8Array.of(0)]);
    count += entries.length;
    for (const { value } of entries) bytes += value.length;
  }
  return timer.stop(count, bytes);
}

function waitOf(read: ThreadRead): number {
  try {
    return typeof read === "string" ? throughGate(gate, () => get(read)) : scan(read);
  } catch (error) {
    // The event loop meets the same damage, and knows what to do.
    if (error instanceof StorageDamage) return 0;
    throw error;
  }
}

port.on("message", (order: ThreadOrder) => {
  if (order === "end") {
    connection.close();
    return port.close();
  }
  const waitedMs = order.reduce((sum, read) => sum + waitOf(read), 0);
  if (!isSilent) port.postMessage(waitedMs);
});
port.postMessage(0);
