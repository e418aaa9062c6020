/**
 * One pass of a checkpoint, which copies the write-ahead log (WAL) into the database file.
 *
 * SQLite syncs the WAL before it writes to the database, and the database before the WAL is reused. A pass never waits
 * for a reader or the writer: pages that are still in use stay in the WAL for the next pass.
 */
import { existsSync } from "node:fs";
import { errorCode } from "./errors.js";
import { type Connection, connect } from "./open.js";
import { withoutReaders } from "./read-ahead/gate.js";

/**
 * Writes continue during a `passing` pass. A `held` pass is the last one, during which nothing is written and no thread
 * reads.
 */
export type PassKind = "passing" | "held";

/** The result of a pass. */
export interface PassResult {
  /** The number of frames in the WAL. */
  readonly frames: number;
  /** How many of these frames are in the database file too. */
  readonly copied: number;
  /** SQLite's code of the error that ended the pass, or "". */
  readonly error: string;
}

export interface PassTarget {
  /** The path of store.db. */
  readonly file: string;
  /** Keeps the threads that read ahead out of the last pass: see read-ahead/gate.ts. */
  readonly gate: Int32Array;
}

/** Runs passes in the thread that calls it, with a connection of its own that the first pass opens. */
export class Passes {
  private connection: Connection | undefined;

  constructor(private readonly target: PassTarget) {}

  run(kind: PassKind): PassResult {
    return kind === "held" ? withoutReaders(this.target.gate, () => this.copy()) : this.copy();
  }

  close(): void {
    this.connection?.close();
  }

  private copy(): PassResult {
    // Opening a deleted store would create an empty one, or throw if its folder is gone too.
    if (this.connection === undefined && !existsSync(this.target.file))
      return { frames: 0, copied: 0, error: "SQLITE_CANTOPEN" };
    try {
      this.connection ??= connect(this.target.file);
      const pass = this.connection.prepare<[], [number, number, number]>("PRAGMA wal_checkpoint(PASSIVE)");
      const [busy, frames, copied] = pass.raw().get() ?? [1, 0, 0];
      return { frames, copied, error: busy === 0 ? "" : "SQLITE_BUSY" };
    } catch (error) {
      if (!errorCode(error).startsWith("SQLITE_")) throw error;
      return { frames: 0, copied: 0, error: errorCode(error) };
    }
  }
}
