/**
 * The worker thread that copies the write-ahead log into the database file, so that the event loop is not blocked.
 *
 * SQLite syncs the log before it writes to the database, and the database before the log is reused. A pass never waits
 * for a reader or the writer: pages that are still in use stay in the log for the next pass.
 */
import { parentPort, workerData } from "node:worker_threads";
import { assert } from "../../util/assert.js";
import { errorCode } from "./errors.js";
import { connect } from "./open.js";
import { withoutReaders } from "./read-ahead/gate.js";

/** The result of a pass. */
export interface PassResult {
  /** Frames in the log. */
  readonly frames: number;
  /** How many of them are in the database file too. */
  readonly copied: number;
  /** SQLite's code of the error that ended the pass, or "". */
  readonly error: string;
}

const port = parentPort;
assert(port !== null, "this file runs as a worker thread of the storage");
const { file, gate } = workerData as { file: string; gate: Int32Array };
const connection = connect(file);
const pass = connection.prepare<[], [number, number, number]>("PRAGMA wal_checkpoint(PASSIVE)").raw();

function runPass(): PassResult {
  try {
    const [busy, frames, copied] = pass.get() ?? [1, 0, 0];
    return { frames, copied, error: busy === 0 ? "" : "SQLITE_BUSY" };
  } catch (error) {
    if (!errorCode(error).startsWith("SQLITE_")) throw error;
    return { frames: 0, copied: 0, error: errorCode(error) };
  }
}

port.on("message", (order: "passing" | "held" | "end") => {
  if (order === "passing") port.postMessage(runPass());
  else if (order === "held") port.postMessage(withoutReaders(gate, runPass));
  else {
    connection.close();
    port.close();
  }
});
