/**
 * The runner of all background jobs (job.ts). Each of them goes round the same cycle:
 *
 *     pause  ->  read ahead  ->  wait for the throttle  ->  step  ->  outcome
 *
 * A job has at most one step waiting, so one with much work cannot crowd out the others. A step that waits for a peer or
 * a commit holds up only its own job.
 */

import type { Limits } from "../config/limits.js";
import { type Cancel, type Meter, type Storage, StorageDamage } from "../ports.js";
import {
  blocked,
  JOB_NAMES,
  type Job,
  type JobStatus,
  type JobStep,
  type Outcome,
  UNTIL_REPAIRED,
  UNTIL_WOKEN,
  UNTIL_WRITABLE,
} from "./job.js";
import { Throttle, type ThrottleDeps } from "./throttle.js";

interface RunnerDeps extends ThrottleDeps {
  readonly storage: Pick<Storage, "readAhead" | "commit" | "timeCommits">;
  readonly meter: Pick<Meter, "count">;
  readonly limits: Limits;
}

export class JobRunner {
  /** Exchanges with peers are no jobs, but take their steps from the same share of the time. */
  readonly throttle: Throttle;
  private readonly runs = new Set<JobRun>();

  constructor(private readonly deps: RunnerDeps) {
    this.throttle = new Throttle(deps);
  }

  /** Adds a job, which does nothing before it is started. */
  add(job: Job): JobRun {
    const run = new JobRun(this.deps, this.throttle, job);
    this.runs.add(run);
    return run;
  }

  remove(run: JobRun): void {
    run.stop();
    this.runs.delete(run);
  }

  stop(): void {
    for (const run of this.runs) run.stop();
    this.throttle.stop();
  }

  status(): JobStatus[] {
    const statuses = [...this.runs].map((run) => run.status());
    return statuses.sort((a, b) => JOB_NAMES.indexOf(a.name) - JOB_NAMES.indexOf(b.name));
  }
}

interface Pass {
  readonly begunMs: number;
  records: number;
}

/** The cycle of one job. */
export class JobRun {
  private phase: "new" | "pausing" | "queued" | "stepping" | "stopped" = "new";
  /** Counts the changes of the phase. A callback from an earlier phase is ignored. */
  private epoch = 0;
  private cancel: Cancel | undefined;
  /** Whether new work has come during the present step, which may have missed it. */
  private isWoken = false;
  /** How long the steps since the last pause have waited for the disk and the throttle. */
  private behindMs = 0;
  private waitsUntil: string | undefined;
  private pass: Pass | undefined;
  private lastPass: (Pass & { readonly endedMs: number }) | undefined;

  constructor(
    private readonly deps: RunnerDeps,
    private readonly throttle: Throttle,
    private readonly job: Job,
  ) {}

  get isRunning(): boolean {
    return this.phase !== "new" && this.phase !== "stopped";
  }

  /** Begins a pass after a pause, and gives up the one that is under way. */
  start(pauseMs = 0): void {
    if (this.phase === "stopped") return;
    this.forgetPass();
    this.pause(pauseMs);
  }

  /** Does the same as `start`, with a first step that is made within this turn. */
  startWith(first: (step: JobStep) => void): void {
    if (this.phase === "stopped") return;
    this.forgetPass();
    this.step(first, 0);
  }

  /** Ends the pause of a running job, because there is new work. */
  wake(): void {
    if (this.phase === "pausing") this.queue();
    else if (this.phase === "stepping") this.isWoken = true;
  }

  /** Ends the job for good. */
  stop(): void {
    this.enter("stopped");
    this.forgetPass();
  }

  status(): JobStatus {
    const { job, pass, lastPass, waitsUntil } = this;
    const nowMs = this.deps.clock.nowMs();
    const figuresOf = ({ records, begunMs }: Pass, endMs: number) => ({
      records,
      durationMs: Math.round(endMs - begunMs),
    });
    return {
      name: job.name,
      subject: job.subject,
      state: waitsUntil !== undefined ? "blocked" : pass === undefined ? "idle" : "busy",
      waitsUntil,
      pass: pass && { ...figuresOf(pass, nowMs), progress: job.shareDone?.() },
      lastPass: lastPass && {
        ...figuresOf(lastPass, lastPass.endedMs),
        endedAgoMs: Math.round(nowMs - lastPass.endedMs),
      },
    };
  }

  /** Returns a function that tells whether this phase still lasts. */
  private enter(phase: JobRun["phase"]): () => boolean {
    const epoch = ++this.epoch;
    this.phase = phase;
    this.cancel?.();
    this.cancel = undefined;
    return () => this.epoch === epoch;
  }

  private pause(pauseMs: number): void {
    if (pauseMs <= 0) return this.queue();
    this.enter("pausing");
    if (pauseMs !== UNTIL_WOKEN) this.cancel = this.deps.clock.after(pauseMs, () => this.queue());
  }

  private queue(): void {
    const { job, throttle } = this;
    const { storage, clock } = this.deps;
    const isCurrent = this.enter("queued");
    const queuedMs = clock.nowMs();
    const onTurn = () => this.step((step) => job.step(step), clock.nowMs() - queuedMs);
    const onCached = () => {
      if (isCurrent()) this.cancel = throttle.soon(onTurn, job.priority);
    };
    const reads = job.nextReads();
    if (reads.length === 0 || storage.readAhead?.(reads, onCached) !== true) onCached();
  }

  private step(work: (step: JobStep) => void, waitedMs: number): void {
    const { clock, storage, meter, limits } = this.deps;
    const isCurrent = this.enter("stepping");
    const labels = { name: this.job.name };
    const begunMs = clock.nowMs();
    const pass = this.pass ?? { begunMs, records: 0 };
    this.pass = pass;
    this.isWoken = false;
    this.behindMs += waitedMs;
    const end = (outcome: Outcome) => {
      if (isCurrent()) this.onOutcome(pass, outcome);
    };
    const count = (records: number) => {
      pass.records += records;
      if (records > 0) meter.count("murmur_job_records_total", labels, records);
    };
    const tryCommit: JobStep["tryCommit"] = (writes, onEnd) =>
      storage.commit(writes, (error) => {
        if (isCurrent()) end(onEnd(error === undefined));
      });
    const commit: JobStep["commit"] = (writes, onDurable) =>
      tryCommit(writes, (isDurable) => (isDurable ? onDurable() : blocked(UNTIL_WRITABLE, limits.recordRepairRetryMs)));
    try {
      work({ waitedMs, count, end, commit, tryCommit });
    } catch (error) {
      // What is thrown after the end of the step comes from others, whom the job has called back.
      if (!(error instanceof StorageDamage) || !isCurrent()) throw error;
      end(blocked(UNTIL_REPAIRED, limits.recordRepairRetryMs));
    }
    const workedMs = clock.nowMs() - begunMs;
    if (workedMs > 0) meter.count("murmur_job_seconds_total", labels, workedMs / 1000);
  }

  private onOutcome(pass: Pass, { kind, pauseMs, until }: Outcome): void {
    const { clock, meter } = this.deps;
    this.waitsUntil = until;
    if (kind === "done") {
      this.lastPass = { ...pass, endedMs: clock.nowMs() };
      meter.count("murmur_job_passes_total", { name: this.job.name });
    }
    if (kind === "done" || kind === "idle") this.pass = undefined;
    // A steady job keeps its pace under load: what it has waited is taken off its next pause.
    const savedMs = this.job.priority === "steady" ? this.behindMs : 0;
    if (pauseMs > 0) this.behindMs = 0;
    if (kind === "blocked") this.pause(pauseMs);
    else this.pause(this.isWoken ? 0 : pauseMs - savedMs);
  }

  private forgetPass(): void {
    this.pass = undefined;
    this.waitsUntil = undefined;
    this.behindMs = 0;
  }
}
