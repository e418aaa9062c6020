/**
 * Decides when a node backs itself up, so that its archive always has a base: when its run has none, and once a day.
 *
 * The copy runs in a process of its own (self-backup-process.ts). A thread would not do, because closing the store's file
 * releases all locks that its process has on that file.
 */
import { type ChildProcess, fork } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ArchiveStatus } from "../../api/reports/reports.js";
import type { Cancel, NodeId, World } from "../../core/ports.js";
import { messageOf } from "../../util/text.js";
import { bytesText } from "../../util/words.js";
import { LateFile } from "../system/late-file.js";
import type { CopyOrder } from "./own-copy.js";
import type { Recorder } from "./recorder.js";
import type { CopyOutcome } from "./self-backup-process.js";

interface SelfBackupDeps extends Pick<World, "clock" | "log"> {
  readonly recorder: Pick<Recorder, "ownBackups" | "isFolderWorking" | "inspect">;
  readonly order: Omit<CopyOrder, "nowMs" | "clusterId">;
  /** Undefined while the node is not ready. */
  membership(): { readonly clusterId: string | undefined; readonly earlierMembers: readonly NodeId[] } | undefined;
}

/** Starts a copy, and calls `onEnd` once it is over. The result ends it early. */
type StartCopy = (order: CopyOrder, onEnd: (outcome: CopyOutcome) => void) => Cancel;

const PROCESS_URL = new URL("./self-backup-process.js", import.meta.url);
const PROCESS_FILE = new LateFile(PROCESS_URL);

const TICK_MS = 500;
const BACKUP_EVERY_MS = 86_400_000;
/**
 * A copy that follows another one waits first, and each further one twice as long. The count outlasts a crash, so a node
 * that crashes again and again soon dies before it copies. It begins anew when the node has needed no copy for a while.
 */
const FIRST_BACKOFF_MS = 1000;
const BACKOFF_MS_MAX = 3_600_000;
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
  private cancelCopy: Cancel | undefined;
  private cancelTick: Cancel = () => {};

  constructor(
    private readonly deps: SelfBackupDeps,
    private readonly startCopy: StartCopy = copyInProcess,
  ) {
    this.attempts = this.notedAttempts();
    this.calmSinceMs = deps.clock.nowMs();
    this.tick();
  }

  status(): NonNullable<ArchiveStatus["ownBackups"]> {
    return { bytes: this.deps.recorder.ownBackups?.bytes ?? 0, problem: this.lastError ?? this.obstacle };
  }

  close(): void {
    this.cancelTick();
    this.cancelCopy?.();
  }

  private tick(): void {
    if (this.cancelCopy === undefined) this.copyIfDue();
    this.cancelTick = this.deps.clock.after(TICK_MS, () => this.tick());
  }

  private copyIfDue(): void {
    const { clock, recorder } = this.deps;
    const { ownBackups } = recorder;
    const membership = this.deps.membership();
    if (ownBackups === undefined || membership === undefined || !recorder.isFolderWorking) return;

    const { base, bytes } = ownBackups;
    const { clusterId, earlierMembers } = membership;
    const isFresh = base !== undefined && base.clusterId === clusterId && clock.wallMs() - base.atMs < BACKUP_EVERY_MS;
    if (isFresh) return this.onCalm(bytes);

    this.calmSinceMs = clock.nowMs();
    this.dueSinceMs ??= clock.nowMs();
    const dueForMs = clock.nowMs() - this.dueSinceMs;
    const backoffMs = this.attempts && Math.min(FIRST_BACKOFF_MS * 2 ** (this.attempts - 1), BACKOFF_MS_MAX);
    this.obstacle = undefined;
    if (earlierMembers.length > 0) {
      this.obstacle = `it waits until it has seen all members run 0.7.0 or later, also ${earlierMembers.join(", ")}`;
    } else if (clusterId === undefined) {
      if (dueForMs > BRIEF_MS) this.obstacle = "it waits until the cluster has its log";
    } else if (dueForMs < backoffMs) {
      const wait = `it has begun ${this.attempts} copies lately, and waits ${backoffMs / 1000} s before the next`;
      if (backoffMs > BRIEF_MS) this.obstacle = wait;
    } else this.copy(clusterId);
  }

  private onCalm(bytes: number): void {
    const { clock, log, order } = this.deps;
    if (this.hasJustCopied) {
      const room = `its own backups take ${bytesText(bytes)}, and \`backups: false\` in \`archive\` turns them off`;
      log.info(`this node has backed itself up: ${room}`, { folder: order.nodeFolder });
    }
    this.hasJustCopied = false;
    this.dueSinceMs = undefined;
    this.obstacle = undefined;
    this.lastError = undefined;
    if (this.attempts > 0 && clock.nowMs() - this.calmSinceMs >= CALM_MS) this.noteAttempts(0);
  }

  private copy(clusterId: string): void {
    const { clock, log, order, recorder } = this.deps;
    this.noteAttempts(this.attempts + 1);
    this.cancelCopy = this.startCopy({ ...order, clusterId, nowMs: clock.wallMs() }, ({ error }) => {
      if (error !== undefined) log.warn(`this node cannot back itself up: ${error}`, { folder: order.nodeFolder });
      this.cancelCopy = undefined;
      this.dueSinceMs = undefined;
      this.lastError = error;
      this.hasJustCopied = error === undefined;
      recorder.inspect();
    });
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

function copyInProcess(order: CopyOrder, onEnd: (outcome: CopyOutcome) => void): Cancel {
  let child: ChildProcess | undefined;
  let outcome: CopyOutcome | undefined;
  let isOver = false;
  const end = (error: string): void => {
    if (!isOver) onEnd(outcome ?? { error });
    isOver = true;
  };

  try {
    PROCESS_FILE.checkRelease();
    child = fork(PROCESS_URL, {
      execArgv: [],
      serialization: "advanced",
      // Whoever waits for the end of the node's output, to delete its folder, thus waits for the copy's end too.
      stdio: ["ignore", "ignore", "inherit", "ipc"],
    });
    child.on("error", (error) => end(`the process that copies the store cannot start: ${messageOf(error)}`));
    child.on("close", (code, signal) => end(`the process that copies the store has ended with ${signal ?? code}`));
    child.on("message", (message: CopyOutcome) => {
      outcome = message;
      // The process may have threads that are still copying, or that hang in the archive's file system.
      child?.kill("SIGKILL");
    });
    child.send(order);
  } catch (error) {
    setImmediate(end, messageOf(error));
  }

  return () => {
    isOver = true;
    child?.kill("SIGKILL");
    child?.unref();
    child?.channel?.unref();
  };
}
