/** What the bench and its load generators, one process for each store, say to each other. */
import type { Counts } from "../../src/testing/load/report.js";
import type { Access } from "./store.js";

export type Level = "ONE" | "QUORUM";
export type Request = "read" | "write";

export interface LoadOrder {
  readonly access: Access;
  /** The first order writes all keys, before anything is measured. */
  readonly keys: number;
  readonly valueBytes: number;
  readonly request: Request;
  readonly level: Level;
  readonly inFlight: number;
  readonly lastingMs: number;
}

export interface LoadReport {
  readonly answers: number;
  readonly failures: number;
  /** The message of the last failure. */
  readonly complaint: string | undefined;
  readonly seconds: number;
  readonly tookMs: Counts;
  readonly cpuMicros: number;
}
