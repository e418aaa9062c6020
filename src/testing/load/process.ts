/**
 * Runs a load generator in a process of its own, so that its CPU time is measured separately and slows down neither the
 * store nor the caller.
 */

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { hasTag, onOwnMessage } from "../../machine/system/own-messages.js";
import type { LoadPlan } from "./plan.js";
import type { LoadProgress, LoadReport } from "./report.js";

const CHILD = join(import.meta.dirname, "process-child.js");

export type LoadOrder = { readonly kind: "run"; readonly plan: LoadPlan } | { readonly kind: "stop" };

export type LoadMessage =
  | { readonly kind: "progress"; readonly progress: LoadProgress }
  | { readonly kind: "failed"; readonly message: string }
  | { readonly kind: "reports"; readonly reports: readonly LoadReport[] };

/**
 * The generator's own collections would look like latency of the store. With a large heap it makes few small ones, and
 * no full one in a run of the usual length.
 */
const HEAP_FLAGS = ["--min-semi-space-size=16", "--initial-old-space-size=256", "--no-memory-reducer"];

const isLoadMessage = hasTag("kind", ["progress", "failed", "reports"]);

type OnProgress = (progress: LoadProgress) => void;

export class LoadProcess {
  private readonly child: ChildProcess;
  private readonly exited: Promise<unknown>;
  private onMessage: (message: LoadMessage) => void = () => {};

  constructor() {
    this.child = fork(CHILD, { serialization: "advanced", execArgv: [...process.execArgv, ...HEAP_FLAGS] });
    this.exited = once(this.child, "exit");
    onOwnMessage(this.child, isLoadMessage, (message: LoadMessage) => this.onMessage(message));
  }

  /** Runs a plan with one side. */
  async run(plan: LoadPlan, onProgress?: OnProgress): Promise<LoadReport> {
    return (await this.runSides(plan, onProgress))[0] as LoadReport;
  }

  /**
   * Runs a plan, and resolves with a report for each side. Only one plan may run at a time. The first progress comes when
   * the schedule begins.
   */
  runSides(plan: LoadPlan, onProgress: OnProgress = () => {}): Promise<readonly LoadReport[]> {
    return new Promise((resolve, reject) => {
      void this.exited.then(() => reject(new Error("the load generator ended without a report")));
      this.onMessage = (message) => {
        if (message.kind === "progress") onProgress(message.progress);
        else if (message.kind === "failed") reject(new Error(`the load generator has failed: ${message.message}`));
        else resolve(message.reports);
      };
      this.order({ kind: "run", plan });
    });
  }

  /** Ends the current run early. Its report still comes. */
  stop(): void {
    this.order({ kind: "stop" });
  }

  async close(): Promise<void> {
    this.child.kill("SIGKILL");
    await this.exited;
  }

  private order(order: LoadOrder): void {
    // Errors are ignored: the process has ended then, and its exit tells that.
    this.child.send(order, () => {});
  }
}
