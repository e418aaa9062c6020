/**
 * Notices a store that takes no writes, whatever the cause: a quota, a file system that has turned read-only, or files
 * that were deleted.
 *
 * After a failed commit the store makes trial writes, so that an idle node learns both that the failure lasts and that
 * it has ended. A trial is as large as the largest commit that has failed, because a smaller one may fit under a quota.
 */
import type { FailingDisk } from "../../api/reports/reports.js";
import type { Log, Meter, StorageError } from "../../core/ports.js";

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

  /** `missing` is the name of a file of the store that its path no longer leads to, or undefined if all are there. */
  onFiles(missing: string | undefined): void {
    if ((missing !== undefined) === (this.trouble?.state === "deleted")) return;
    if (missing === undefined) return this.recover("the store's files are in their place again");

    this.trouble = { state: "deleted", detail: `${missing} was deleted, moved or replaced` };
    this.trialBytes = TRIAL_BYTES_MIN;
    this.logError(
      "the store's files were deleted, moved or replaced: this node takes no writes, and its data end with its process; move the files back if you can; otherwise run `murmur ok-to-stop` for this node, save each bucket with `murmur export` if that says no, and only then restart the node with an empty data folder",
      { file: missing },
    );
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
