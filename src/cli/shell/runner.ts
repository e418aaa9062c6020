/**
 * Runs the commands of a shell in a second process, which keeps its connections from one command to the next.
 *
 * So Ctrl-C does to each command what it does outside the shell: the command stops in order, or its process ends.
 * Nothing of an interrupted command can go on behind the prompt. The shell then starts a new process.
 */
import { type ChildProcess, fork } from "node:child_process";
import { convertProcessSignalToExitCode } from "node:util";
import { hasField, onOwnMessage } from "../../machine/system/own-messages.js";
import { invocation } from "../invocation.js";
import type { Settings } from "./settings.js";

export interface RunRequest {
  readonly words: readonly string[];
  readonly settings: Settings;
}

export interface RunResult {
  readonly exitCode: number;
  /** The time of the command's work. It is missing if the line was refused, or asked for help. */
  readonly elapsedMs?: number | undefined;
  /** The process has ended before the command did. */
  readonly isInterrupted?: boolean;
  readonly hasReadTerminal?: boolean;
  /** Nothing can be written to stdout any more. */
  readonly isOutputLost?: boolean;
}

export class Runner {
  private child: ChildProcess | undefined;
  private exited: Promise<void> = Promise.resolve();
  private onResult: (result: RunResult) => void = () => {};

  /** With `hasTerminal`, commands may read stdin, for example the response to a question. */
  constructor(private readonly hasTerminal: boolean) {}

  /**
   * Starts the process unless it runs. The terminal must not be in raw mode meanwhile, because Node.js restores at
   * its exit the mode that it has found at its start.
   */
  async start(): Promise<RunResult | undefined> {
    if (this.child !== undefined) return undefined;
    const child = fork(new URL("./runner-process.js", import.meta.url), {
      stdio: [this.hasTerminal ? "inherit" : "ignore", "inherit", "inherit", "ipc"],
      env: invocation().env,
    });
    this.child = child;
    this.exited = new Promise((resolve) => {
      child.once("exit", (code, signal) => {
        this.child = undefined;
        const exitCode = code ?? convertProcessSignalToExitCode(signal as NodeJS.Signals);
        this.onResult({ exitCode, isInterrupted: true });
        resolve();
      });
    });
    onOwnMessage(child, hasField("exitCode"), (result: RunResult) => this.onResult(result));
    return new Promise((resolve, reject) => {
      this.onResult = resolve;
      child.on("error", (error) => {
        this.child = undefined;
        reject(error);
      });
    });
  }

  async run(request: RunRequest): Promise<RunResult> {
    const started = await this.start();
    if (started?.isInterrupted) return started;
    return new Promise((resolve) => {
      this.onResult = resolve;
      // Sending fails only if the process has just ended, and its exit is then the result.
      this.child?.send(request, () => {});
    });
  }

  signal(signal: NodeJS.Signals): void {
    this.child?.kill(signal);
  }

  async stop(): Promise<void> {
    if (this.child === undefined) return;
    if (this.child.connected) this.child.disconnect();
    await this.exited;
  }
}
