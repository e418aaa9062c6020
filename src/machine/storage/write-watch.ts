/**
 * Notices a store that takes no writes, whatever the cause: a quota, a file system that has turned read-only, or files
 * that were deleted.
 *
 * After a failed commit the store makes trial writes, so that an idle node learns both that the failure lasts and that
 * it has ended. A trial is as large as the largest commit that has failed, because a smaller one may fit under a quota.
 */
import type { FailingDisk } from "../../api/reports/reports.js";
import type { Log, Meter, StorageError } from "../../core/ports.js";
import type { MissingFile } from "./file-places.js";
import { lostFilesAdvice } from "./lost-files-advice.js";

/** The shortest pause between two trials. */
const TRIAL_PAUSE_MS = 400;
const TRIAL_BYTES_MIN = 64 * 1024;
/** A round ends with a trial, and is bad if any write has failed in it. So many in a row change the report. */
const ROUNDS = { bad: 3, good: 3 };

export class WriteWatch {
  /** Undefined while the store takes writes. */
  trouble: FailingDisk | undefined;
  /** The size of the next trial, or 0 if none is needed. */
  trialBytes = 0;
  private lastTrialMs = Number.NEGATIVE_INFINITY;
  private failureOfRound: StorageError | undefined;
  private rounds = { bad: 0, good: 0 };

  constructor(
    private readonly dir: string,
    private readonly log?: Log,
    private readonly meter?: Pick<Meter, "count">,
  ) {}

  /** The error for each write while the store's files are not in their place. */
  get refusal(): StorageError | undefined {
    return this.trouble?.state === "deleted" ? { kind: "io", detail: this.trouble.detail } : undefined;
  }

  isTrialDue(nowMs: number): boolean {
    return this.trialBytes > 0 && nowMs - this.lastTrialMs >= TRIAL_PAUSE_MS;
  }

  /** Notes that a group of so many commits has failed, which would have written about `bytes`. */
  onFailed(error: StorageError, bytes: number, commits: number): void {
    if (this.trouble !== undefined) this.meter?.count("murmur_disk_refusals_total", {}, commits);
    // A damaged page fails only the writes that meet it, until it is repaired. The trial shows whether it fails all.
    if (!error.isDamage) this.failureOfRound = error;
    this.trialBytes = Math.max(this.trialBytes, TRIAL_BYTES_MIN, error.isDamage ? 0 : bytes);
  }

  onTrial(error: StorageError | undefined, nowMs: number): void {
    const failure = error ?? this.failureOfRound;
    this.failureOfRound = undefined;
    this.lastTrialMs = nowMs;
    if (failure === undefined) return this.onGoodRound();

    this.rounds = { bad: this.rounds.bad + 1, good: 0 };
    if (this.trouble === undefined && this.rounds.bad >= ROUNDS.bad) this.onRefusing(failure);
    // The alert rests on this counter, and must also fire for a node that gets no requests.
    if (this.trouble !== undefined && error !== undefined) this.meter?.count("murmur_disk_refusals_total");
  }

  /** `missing` is a file of the store that its path no longer leads to, or undefined if all are there. */
  onFiles(missing: MissingFile | undefined): void {
    const wasMissing = this.trouble?.state === "deleted";
    if (missing === undefined)
      return wasMissing ? this.recover("the store's files are in their place again") : undefined;
    // A directory may be empty for a moment before another store appears in it, which changes the advice.
    const { name, isReplaced } = missing;
    if (wasMissing && isReplaced === (this.trouble?.isReplaced === true)) return;

    const detail = isReplaced ? `${name} was replaced by another file` : `${name} was deleted, moved or replaced`;
    this.trouble = { state: "deleted", detail, ...(isReplaced && { isReplaced }) };
    this.trialBytes = TRIAL_BYTES_MIN;
    const what = isReplaced
      ? "another store lies in the data directory, as when a volume is mounted late: this node takes no writes"
      : "the store's files were deleted, moved or replaced: this node takes no writes, and its data may end with its process";
    this.logError(`${what}; ${lostFilesAdvice("NODE", isReplaced)}`, { file: name });
  }

  private onGoodRound(): void {
    this.rounds = { bad: 0, good: this.rounds.good + 1 };
    if (this.trouble === undefined) this.trialBytes = 0;
    else if (this.rounds.good >= ROUNDS.good) this.recover("the disk takes writes again");
  }

  private onRefusing({ detail }: StorageError): void {
    this.trouble = { state: "refusing", detail };
    this.logError(
      "the disk refuses writes: this node stores none until a trial write succeeds; check for a quota, a limit on the size of files, a read-only file system, and errors of the device",
      { error: detail },
    );
  }

  private recover(sentence: string): void {
    this.trouble = undefined;
    this.trialBytes = 0;
    this.failureOfRound = undefined;
    this.rounds = { bad: 0, good: 0 };
    this.log?.info(sentence, { directory: this.dir });
  }

  private logError(sentence: string, facts: Record<string, unknown>): void {
    const { log } = this;
    (log?.error ?? log?.warn)?.call(log, sentence, { directory: this.dir, ...facts });
  }
}
