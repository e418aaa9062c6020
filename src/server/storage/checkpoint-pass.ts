/**
 * One pass of a checkpoint, which copies the write-ahead log into the database file.
 *
 * SQLite syncs the log before it writes to the database, and the database before the log is reused. A pass never waits
 * for a reader or the writer: pages that are still in use stay in the log for the next pass.
 */
import { errorCode } from "./errors.js";
import { type Connection, connect } from "./open.js";
import { withoutReaders } from "./read-ahead/gate.js";

/** `held`: the last pass, during which nothing is written and no thread reads. */
export type PassKind = "passing" | "held";

/** The result of a pass. */
export interface PassResult {
  /** Frames in the log. */
  readonly frames: number;
  /** How many of them are in the database file too. */
  readonly copied: number;
  /** SQLite's code of the error that ended the pass, or "". */
  readonly error: string;
}

export interface PassTarget {
  /** The path of store.db. */
  readonly file: string;
  /** See read-ahead/gate.ts. */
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
