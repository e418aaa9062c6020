/** What the bench and its load generators, one process for each store, say to each other. */
import type { Distribution } from "../../src/testing/load/plan.js";
import type { Counts } from "../../src/testing/load/report.js";
import type { Access } from "./store.js";

export type Level = "ONE" | "QUORUM";

export interface Requests {
  /** The share of reads, from 0 to 1. The other requests are writes. */
  readonly readShare: number;
  readonly level: Level;
  /** That of the keys. The default is `uniform`. */
  readonly distribution?: Distribution;
  /** If it is set, each call is a `getMany` or a batch of so many keys. Only MurmurDB takes these. */
  readonly keysPerCall?: number;
}

/** A closed loop, or an open one whose requests leave when they are due, however late the answers are. */
export type Arrivals = { readonly inFlight: number } | { readonly perSecond: number };

export interface LoadOrder {
  readonly access: Access;
  /** The first order writes all keys, before anything is measured. */
  readonly keys: number;
  readonly valueBytes: number;
  readonly requests: Requests;
  readonly arrivals: Arrivals;
  readonly lastingMs: number;
  /** If it is set, a closed loop makes so many calls, however long they take. */
  readonly calls?: number | undefined;
}

export interface LoadReport {
  readonly answers: number;
  readonly failures: number;
  /** The failures that may have been applied, where the load tells them apart. */
  readonly unknownOutcomes?: number;
  /** The attempts of calls that begin again after a conflict. */
  readonly runs?: number;
  /** The message of the last failure. */
  readonly complaint: string | undefined;
  readonly seconds: number;
  readonly tookMs: Counts;
  readonly cpuMicros: number;
}
