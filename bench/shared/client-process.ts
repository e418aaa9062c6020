/**
 * A process that sends requests, so that its CPU time is not counted as the store's. It gets orders as messages, and
 * answers each with a report.
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import type { Closable } from "./closing.js";
import { killAtEnd } from "./leftovers.js";

export class ClientProcess<Order extends object, Report> implements Closable {
  private readonly child: ChildProcess;
  private readonly ended: Promise<undefined>;

  constructor(file: string) {
    this.child = killAtEnd(fork(file, { execArgv: [] }));
    this.ended = once(this.child, "exit").then(() => undefined);
  }

  /** Runs one order at a time. */
  async run(order: Order): Promise<Report> {
    const report = once(this.child, "message");
    this.child.send(order);
    const first = await Promise.race([report, this.ended]);
    if (first === undefined) throw new Error("a client process ended before its report");
    return first[0] as Report;
  }

  async close(): Promise<void> {
    if (this.child.exitCode !== null || this.child.signalCode !== null) return;
    this.child.kill("SIGKILL");
    await this.ended;
  }
}
