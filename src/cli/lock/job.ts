/**
 * The command that `murmur lock` runs. It has a process group of its own, so that a signal reaches all that it has
 * started: a shell script that is stopped alone leaves its present step running. Windows has no such groups: see
 * windows.ts.
 */
import { type ChildProcess, spawn } from "node:child_process";
import type { Writable } from "node:stream";
import { invocation } from "../invocation.js";
import { sayFailure, shown } from "../output/terminal.js";
import { killTree, spawnOnWindows } from "./windows.js";

const HAS_GROUPS = process.platform !== "win32";
/** The exit codes of shells for a command that is not there, and for one that cannot run. */
const NOT_FOUND = 127;
const CANNOT_RUN = 126;

/**
 * After `kill -9` of `murmur lock`, nobody renews the lock, and the command must not go on. So a shell reads the group from
 * this process, and waits for a second line. If its input ends without one, it stops the group, and kills it after `$1`
 * seconds.
 */
const WATCHDOG = 'read -r id && ! read -r _ && kill -s TERM -- "-$id" && sleep "$1" && kill -s KILL -- "-$id"';

export class Job {
  /** The exit code of the command, or the signal that has ended it. */
  readonly ended: Promise<number | NodeJS.Signals>;
  private readonly child: ChildProcess;
  private killing: NodeJS.Timeout | undefined;
  private hasEnded = false;

  /** Starts the command. `graceMs` is how long it may take to exit after `stop`. */
  constructor(
    [file = "", ...words]: readonly string[],
    more: Readonly<Record<string, string>>,
    private readonly graceMs: number,
  ) {
    // The watchdog comes first, because starting a process takes long enough for a kill in between.
    const watchdog = HAS_GROUPS ? startWatchdog(graceMs) : undefined;
    const options = { stdio: "inherit", env: { ...invocation().env, ...more } } as const;
    this.child = HAS_GROUPS ? spawn(file, words, { ...options, detached: true }) : spawnOnWindows(file, words, options);
    if (this.child.pid !== undefined) watchdog?.write(`${this.child.pid}\n`);
    // Ctrl-Z would pause the renewals, but not the command.
    process.on("SIGTSTP", ignore);
    this.ended = new Promise<number | NodeJS.Signals>((resolve) => {
      this.child.once("exit", (code, signal) => resolve(signal ?? (code as number)));
      this.child.once("error", ({ code }: NodeJS.ErrnoException) => {
        sayFailure(`${shown(file)}: ${code === "ENOENT" ? "there is no such command" : `cannot be run (${code})`}`);
        resolve(code === "ENOENT" ? NOT_FOUND : CANNOT_RUN);
      });
    }).finally(() => {
      if (this.killing !== undefined) this.send("SIGKILL");
      clearTimeout(this.killing);
      this.hasEnded = true;
      process.off("SIGTSTP", ignore);
      watchdog?.end(this.child.pid === undefined ? "" : "\n");
    });
  }

  send(signal: NodeJS.Signals): void {
    const { pid } = this.child;
    if (pid === undefined || this.hasEnded) return;
    try {
      if (HAS_GROUPS) process.kill(-pid, signal);
      // The console of Windows gives Ctrl-C to the command itself, which may want to clean up.
      else if (signal !== "SIGINT") killTree(pid);
    } catch {
      // All its processes have ended just now.
    }
  }

  /** Asks the command to exit, and kills what is left of it after the grace period. */
  stop(): void {
    if (this.hasEnded) return;
    this.send("SIGTERM");
    this.killing ??= setTimeout(() => this.send("SIGKILL"), this.graceMs);
  }
}

/** Starts the watchdog, and returns its stdin. Some containers have no shell: the command runs there all the same. */
function startWatchdog(graceMs: number): Writable {
  const words = ["-c", WATCHDOG, "murmur-lock", String(Math.floor(graceMs / 1000))];
  const watchdog = spawn("/bin/sh", words, { stdio: ["pipe", "ignore", "ignore"], detached: true });
  return watchdog.on("error", ignore).stdin.on("error", ignore);
}

function ignore(): void {}
