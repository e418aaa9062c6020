/**
 * Decides when a node backs itself up, so that its archive always has a base: when its run has none, and once a day.
 *
 * It also watches the copy, and gives it up if it stalls or endangers the disk of the store. Nothing here touches the
 * archive's volume, which may hang.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ArchiveStatus } from "../../api/reports/reports.js";
import type { Cancel, NodeId, World } from "../../core/ports.js";
import { bytesText } from "../../util/words.js";
import { copyInProcess } from "./copy-process.js";
import { dailyCopyDueMs, reasonToGiveUp, STORE_DISK_LOW, type StoreDisk } from "./copy-rules.js";
import type { CopyOrder, CopyOutcome } from "./own-copy.js";
import type { Recorder } from "./recorder.js";

interface SelfBackupDeps extends Pick<World, "clock" | "log" | "meter"> {
  readonly recorder: Pick<Recorder, "ownBackups" | "isFolderWorking" | "inspect"> &
    Partial<Pick<Recorder, "realPlace">>;
  readonly order: Omit<CopyOrder, "nowMs" | "clusterId">;
  /** Undefined while the node is not ready. */
  membership(): Membership | undefined;
  storeDisk(): StoreDisk;
}

export interface Membership {
  readonly clusterId: string | undefined;
  readonly members: readonly NodeId[];
}

/** A copy whose process has not ended. One that was given up still keeps the next from beginning. */
interface RunningCopy {
  readonly cancel: Cancel;
  readonly firstWalBytes: number;
  progressMs: number;
  silentChecks: number;
  isGivenUp: boolean;
}

const TICK_MS = 500;
/**
 * A copy that follows another one waits first, and each further one twice as long. The count outlasts a crash, so a node
 * that crashes again and again soon dies before it copies. It begins anew when the node has needed no copy for a while.
 */
const FIRST_BACKOFF_MS = 1000;
const BACKOFF_MS_MAX = 3_600_000;
/** A refusal does not count as a copy. Its check is repeated after this time at the latest. */
const RECHECK_MS_MAX = 30_000;
const CALM_MS = 10 * 60_000;
const ATTEMPTS_NOTE = "backup-attempts.txt";
/** A wait up to this length is not worth a warning. */
const BRIEF_MS = 30_000;

export class SelfBackup {
  private attempts: number;
  private dueSinceMs: number | undefined;
  private calmSinceMs: number;
  /** Why the copy that is due has not begun. */
  private obstacle: string | undefined;
  private lastError: string | undefined;
  private hasJustCopied = false;
  private refusal: { readonly reason: string; readonly atMs: number; readonly waitMs: number } | undefined;
  private running: RunningCopy | undefined;
  private cancelTick: Cancel = () => {};

  constructor(
    private readonly deps: SelfBackupDeps,
    private readonly startCopy: typeof copyInProcess = copyInProcess,
  ) {
    this.attempts = this.notedAttempts();
    this.calmSinceMs = deps.clock.nowMs();
    this.tick();
  }

  status(): NonNullable<ArchiveStatus["ownBackups"]> {
    const problem = this.refusal?.reason ?? this.lastError ?? this.obstacle;
    return { bytes: this.deps.recorder.ownBackups?.bytes ?? 0, problem };
  }

  close(): void {
    this.cancelTick();
    this.running?.cancel();
    this.running = undefined;
  }

  private tick(): void {
    if (this.running === undefined) this.copyIfDue();
    else if (!this.running.isGivenUp) this.watch(this.running);
    this.deps.meter.gauge("murmur_archive_backup_failing", Number(this.status().problem !== undefined));
    this.cancelTick = this.deps.clock.after(TICK_MS, () => this.tick());
  }

  private copyIfDue(): void {
    const { clock, recorder, order } = this.deps;
    const { ownBackups } = recorder;
    const membership = this.deps.membership();
    if (ownBackups === undefined || membership === undefined || !recorder.isFolderWorking) return;

    const { base, bytes } = ownBackups;
    const { clusterId, members } = membership;
    const isFresh =
      base !== undefined &&
      base.clusterId === clusterId &&
      clock.wallMs() < dailyCopyDueMs(base.atMs, order.node, members);
    const hasBeenCalm =
      base !== undefined && this.lastError === undefined && clock.nowMs() - this.calmSinceMs >= CALM_MS;
    if (hasBeenCalm && this.attempts > 0) this.noteAttempts(0);
    if (isFresh) return this.onCalm(bytes);

    this.calmSinceMs = clock.nowMs();
    this.dueSinceMs ??= clock.nowMs();
    const dueForMs = clock.nowMs() - this.dueSinceMs;
    const backoffMs = this.attempts && Math.min(FIRST_BACKOFF_MS * 2 ** (this.attempts - 1), BACKOFF_MS_MAX);
    this.obstacle = undefined;
    if (clusterId === undefined) {
      if (dueForMs > BRIEF_MS) this.obstacle = "it waits until the cluster has its log";
    } else if (this.deps.storeDisk().hasLostFiles) {
      this.obstacle = "the files of its store are not in their place";
    } else if (this.deps.storeDisk().isNearlyFull) {
      this.obstacle = STORE_DISK_LOW;
      this.refusal = undefined;
    } else if (dueForMs < backoffMs) {
      const wait = `it has begun ${this.attempts} copies lately, and waits ${backoffMs / 1000} s before the next`;
      if (backoffMs > BRIEF_MS) this.obstacle = wait;
    } else if (this.refusal === undefined || clock.nowMs() - this.refusal.atMs >= this.refusal.waitMs) {
      this.copy(clusterId);
    }
  }

  private onCalm(bytes: number): void {
    const { log, order } = this.deps;
    if (this.hasJustCopied) {
      const room = `its own backups take ${bytesText(bytes)}, and \`backups: false\` in \`archive\` turns them off`;
      log.info(`this node has backed itself up: ${room}`, { folder: order.nodeFolder });
    }
    this.hasJustCopied = false;
    this.dueSinceMs = undefined;
    this.obstacle = undefined;
    this.lastError = undefined;
    this.refusal = undefined;
  }

  private copy(clusterId: string): void {
    const { clock, order, recorder, storeDisk } = this.deps;
    this.noteAttempts(this.attempts + 1);
    const cancel = this.startCopy(
      { ...order, ...recorder.realPlace, clusterId, nowMs: clock.wallMs() },
      { onProgress: () => this.onProgress(), onEnd: (outcome) => this.onEnd(outcome) },
    );
    this.running = {
      cancel,
      firstWalBytes: storeDisk().walBytes,
      progressMs: clock.nowMs(),
      silentChecks: 0,
      isGivenUp: false,
    };
  }

  private onProgress(): void {
    if (this.running === undefined) return;
    this.running.progressMs = this.deps.clock.nowMs();
    this.running.silentChecks = 0;
    this.refusal = undefined;
  }

  private watch(copy: RunningCopy): void {
    const { clock, storeDisk } = this.deps;
    copy.silentChecks++;
    const reason = reasonToGiveUp({ ...copy, silentMs: clock.nowMs() - copy.progressMs }, storeDisk());
    if (reason === undefined) return;
    copy.isGivenUp = true;
    copy.cancel();
    this.onFailed(`its copy was given up, because ${reason}`);
  }

  private onEnd(outcome: CopyOutcome): void {
    if (this.running === undefined) return;
    const { isGivenUp } = this.running;
    this.running = undefined;
    if (outcome.kind === "refused") return this.onRefused(outcome.reason);

    if (outcome.kind === "copied") this.lastError = undefined;
    else if (!isGivenUp) this.onFailed(outcome.reason);
    if (outcome.kind === "copied" && outcome.corruptFile !== undefined) {
      const effect = "the times that depend on it may need the archives of the other nodes; check the volume";
      this.deps.log.warn(`an earlier backup is corrupt, so this node has made a full copy: ${effect}`, {
        file: outcome.corruptFile,
      });
    }
    this.dueSinceMs = undefined;
    this.hasJustCopied = outcome.kind === "copied";
    this.deps.recorder.inspect();
  }

  private onRefused(reason: string): void {
    if (this.refusal === undefined) this.warn(reason);
    const waitMs = this.refusal === undefined ? FIRST_BACKOFF_MS : Math.min(2 * this.refusal.waitMs, RECHECK_MS_MAX);
    this.refusal = { reason, atMs: this.deps.clock.nowMs(), waitMs };
    this.noteAttempts(this.attempts - 1);
  }

  private onFailed(reason: string): void {
    this.warn(reason);
    this.lastError = reason;
    this.refusal = undefined;
  }

  private warn(reason: string): void {
    this.deps.log.warn(`this node cannot back itself up: ${reason}`, { folder: this.deps.order.nodeFolder });
  }

  private notedAttempts(): number {
    try {
      return Math.max(0, Number.parseInt(readFileSync(join(this.deps.order.dataDir, ATTEMPTS_NOTE), "utf8"), 10) || 0);
    } catch {
      return 0;
    }
  }

  private noteAttempts(attempts: number): void {
    this.attempts = attempts;
    try {
      writeFileSync(join(this.deps.order.dataDir, ATTEMPTS_NOTE), String(attempts));
    } catch {
      // The disk of the store is full or broken. This process still backs off.
    }
  }
}
