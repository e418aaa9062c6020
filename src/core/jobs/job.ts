/**
 * A job: a walk over stored records in the background, made in steps that are short enough not to hold up requests.
 *
 * A job has no timer. Each step ends with an outcome, from which the runner (runner.ts) schedules the next one:
 *
 *     step(step: JobStep): void {
 *       const deletes = this.nextDeletes();
 *       if (deletes.length === 0) return step.end(done(INTERVAL_MS));
 *       step.commit(deletes, () => busy());
 *     }
 *
 * A *pass* is the steps from the first one up to that which says `done`.
 */

import type { Read, Write } from "../ports.js";
import type { Priority } from "./throttle.js";

/** Operators know the jobs by these names, and see them in this order. */
export const JOB_NAMES = [
  // Computes the Merkle trees from the records, after damage and at the start of a restored store.
  "merkle-rebuild",
  // Checks all records against their checksums.
  "scrub",
  // Finds the tombstones and expiring values, after a change of the layout, a restore or damage.
  "tombstone-search",
  // Removes tombstones and expired values when they are due.
  "tombstone-collection",
  // Deletes the expired values of agreed buckets.
  "expiry-sweep",
  // Deletes the cells of cleared ranges.
  "purge",
  // Finishes the transactions of a dropped agreed bucket.
  "bucket-close",
  // Deletes the records of a dropped bucket, and shelves those that fit no bucket.
  "bucket-purge",
  // Counts the records on the shelf, and deletes expired ones.
  "shelf",
  // Deletes old entries of feeds.
  "journal-trim",
  // Deletes old records of agreements, and settles those that were left open.
  "agreement-upkeep",
  // Builds or checks one index.
  "index-walk",
  // Writes and removes the entries of long arrays.
  "index-backlog",
  // Deletes the entries of dropped indexes.
  "index-drop",
  // Builds the directory for listings, and takes large buckets out of it.
  "key-directory",
  // Deletes partitions that other nodes have taken over.
  "hand-over",
] as const;
export type JobName = (typeof JOB_NAMES)[number];

export interface Job {
  readonly name: JobName;
  /** Tells jobs of the same name apart. */
  readonly subject?: string;
  /** The runner asks for the priority before each step, so it may follow a backlog. */
  readonly priority: Priority;
  /** What the next step will read. While the disk is slow, the step waits until that is cached. */
  nextReads(): readonly Read[];
  /** Does a bounded piece of work. If it throws `StorageDamage`, the job counts as blocked, and is tried again. */
  step(step: JobStep): void;
  /** The share of the present pass that is done, from 0 to 1. A job that cannot know its end has no such method. */
  shareDone?(): number;
}

/** A step that has begun. It lasts until `end` or `commit` ends it, which may be in a later turn. */
export interface JobStep {
  /** How long the step has waited for the disk and the throttle. */
  readonly waitedMs: number;
  /** Counts the records that the step has dealt with. */
  count(records: number): void;
  end(outcome: Outcome): void;
  /** Commits the writes, and ends the step with the outcome of `onDurable`. If the commit fails, the job is blocked. */
  commit(writes: readonly Write[], onDurable: () => Outcome): void;
  /** Leaves a failure to the job. Neither kind of commit calls back if the job was stopped or started again meanwhile. */
  tryCommit(writes: readonly Write[], onEnd: (isDurable: boolean) => Outcome): void;
}

export interface Outcome {
  readonly kind: "busy" | "done" | "idle" | "blocked";
  /** The pause before the next step. */
  readonly pauseMs: number;
  /** What a blocked job waits for, in words that follow "waits until". */
  readonly until?: string;
}

export const UNTIL_WOKEN = Number.POSITIVE_INFINITY;
export const UNTIL_REPAIRED = "a damaged record is repaired (`murmur repair`)";
export const UNTIL_WRITABLE = "the disk can be written";

/** The pass goes on. */
export const busy = (pauseMs = 0): Outcome => ({ kind: "busy", pauseMs });
/** The pass is complete. */
export const done = (pauseMs = UNTIL_WOKEN): Outcome => ({ kind: "done", pauseMs });
/** There is nothing to do. A pass that was under way does not count. */
export const idle = (pauseMs = UNTIL_WOKEN): Outcome => ({ kind: "idle", pauseMs });
/** The pass cannot go on now. */
export const blocked = (until: string, pauseMs: number): Outcome => ({ kind: "blocked", pauseMs, until });

export interface JobStatus {
  readonly name: JobName;
  readonly subject: string | undefined;
  /** A job is `busy` throughout a pass, also in the pauses between its steps. */
  readonly state: "busy" | "blocked" | "idle";
  readonly waitsUntil: string | undefined;
  readonly pass: (PassFigures & { readonly progress: number | undefined }) | undefined;
  /** The last complete pass since this node's start. */
  readonly lastPass: (PassFigures & { readonly endedAgoMs: number }) | undefined;
}

interface PassFigures {
  readonly records: number;
  readonly durationMs: number;
}
