/**
 * The command that `murmur lock` runs. It has a process group of its own, so that a signal reaches all that it has
 * started: a shell script that is stopped alone leaves its present step running. Windows has no such groups.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { invocation } from "../shared/invocation.js";
import { sayFailure, shown } from "../shared/terminal.js";

const HAS_GROUPS = process.platform !== "win32";
/** The exit codes of shells for a command that is not there, and for one that cannot run. */
const [NOT_FOUND, CANNOT_RUN] = [127, 126];

/**
 * After `kill -9` of `murmur lock`, nobody renews the lock, and the command must not go on. So a shell waits for a line
 * from this process. If its input ends without one, it stops the group `$1`, and kills it after `$2` seconds.
 */
const WATCHDOG = 'read -r line || { kill -s TERM -- "-$1" && sleep "$2" && kill -s KILL -- "-$1"; }';

export class Job {
  /** Its exit code, or the signal that has ended it. */
  readonly ended: Promise<number | NodeJS.Signals>;
  private readonly child: ChildProcess;
  private killing: NodeJS.Timeout | undefined;
  private hasEnded = false;

  /** `graceMs`: how long it may take to end after `stop`. */
  constructor(
    [file = "", ...words]: readonly string[],
    more: Readonly<Record<string, string>>,
    private readonly graceMs: number,
  ) {
    this.child = spawn(file, words, { stdio: "inherit", detached: HAS_GROUPS, env: { ...invocation().env, ...more } });
    const dismiss = this.watch();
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
      dismiss();
    });
  }

  send(signal: NodeJS.Signals): void {
    const { pid } = this.child;
    if (pid === undefined || this.hasEnded) return;
    try {
      process.kill(HAS_GROUPS ? -pid : pid, signal);
    } catch {
      // All its processes have ended just now.
    }
  }

  /** Asks it to end, and kills what is left of it after the time of grace. */
  stop(): void {
    if (this.hasEnded) return;
    this.send("SIGTERM");
    this.killing ??= setTimeout(() => this.send("SIGKILL"), this.graceMs);
  }

  /** Guards against the command going on without this process. Returns a function that ends the guard. */
  private watch(): () => void {
    const { pid } = this.child;
    if (!HAS_GROUPS || pid === undefined) return () => {};
    const seconds = String(Math.floor(this.graceMs / 1000));
    const words = ["-c", WATCHDOG, "murmur-lock", String(pid), seconds];
    const watchdog = spawn("/bin/sh", words, { stdio: ["pipe", "ignore", "ignore"], detached: true });
    // Some containers have no shell. The command runs all the same.
    watchdog.on("error", () => {});
    watchdog.stdin?.on("error", () => {});
    // Ctrl-Z would pause the renewals, but not the command.
    const ignore = () => {};
    process.on("SIGTSTP", ignore);
    return () => {
      process.off("SIGTSTP", ignore);
      watchdog.stdin?.end("\n");
    };
  }
}
