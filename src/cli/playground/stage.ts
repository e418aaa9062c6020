/**
 * The nodes of `murmur up`, and what the playground does to them. A node has one fault at a time.
 *
 * It knows only the nodes that were in the cluster file when `murmur up` started.
 */

import { CleanupProcess } from "../../testing/cleanup.js";
import type { Send } from "../lessons/requests.js";
import type { NodeShown } from "../lessons/shown.js";
// This import tells the harness where the files of its processes are.
import "../../testing/start-cluster.js";
import { type Faults, NO_FAULTS, type Slowness } from "../../testing/fault-transport.js";
import type { NodeProcess } from "../run/node-process.js";
import type { Action } from "./api.js";
import { Refusal } from "./refusal.js";

const SLOW: Slowness = { percent: 100, delayMs: 100 };
const OUTSIDE_RESPONSE_TIMEOUT_MS = 1000;

export class Stage {
  private readonly faults = new Map<NodeProcess, "slow" | "cut">();
  /** The nodes whose process here has ended, and which somebody has started by hand. */
  private readonly outside = new Set<NodeProcess>();
  /** The delay of all nodes that have no fault of their own, during an experiment. */
  private networkSlowness = NO_FAULTS.slowness;
  /** A paused node would not notice that `murmur up` was killed, and would keep its ports for ever. */
  private cleanup: CleanupProcess | undefined;

  /** `urls` has the addresses of the nodes, in the order of `processes`. */
  constructor(
    private readonly processes: readonly NodeProcess[],
    private readonly urls: readonly string[],
    private readonly send: Send,
  ) {
    process.on("SIGCONT", this.resumeAll);
  }

  get nodes(): NodeShown[] {
    return this.processes.map((node, index) => {
      const isOutside = this.isOutside(node);
      const state = node.state === "running" || isOutside ? (this.faults.get(node) ?? "up") : node.state;
      return { id: node.id, url: this.urls[index] as string, state, apart: [], isOutside };
    });
  }

  /** The nodes that serve clients. */
  get running(): NodeShown[] {
    return this.nodes.filter(({ state }) => state === "up" || state === "slow" || state === "cut");
  }

  /** Asks at the ports of the stopped nodes whether they run in another process. */
  async findOutside(): Promise<void> {
    await Promise.all(this.processes.map((node) => this.probe(node)));
  }

  /** Applies an action to a node, and resolves when it is in effect. */
  async act(id: string, action: Action): Promise<void> {
    const node = this.processes.find((each) => each.id === id);
    if (node === undefined) throw new Refusal(404, `there is no node ${id}`);
    if (action === "heal") return this.heal(node);
    if (this.isOutside(node)) throw new Refusal(409, `${id} was started elsewhere: stop it there, and start it here`);
    if (action === "pause") {
      this.cleanup ??= new CleanupProcess();
      await this.cleanup.listening;
    }
    if (node.state !== "running") throw new Refusal(409, `${id} is ${node.state}: heal it first`);
    this.faults.delete(node);
    if (action === "stop") return node.kill();
    if (action === "pause") {
      node.pause();
      this.reportPaused();
    } else this.faults.set(node, action);
    await node.setFaults(this.faultsOf(node));
  }

  async healAll(): Promise<void> {
    await Promise.all(this.processes.map((node) => this.heal(node)));
  }

  /** Runs `work` while all healthy nodes are this slow. */
  async during<Result>(networkSlowness: Slowness, work: () => Promise<Result>): Promise<Result> {
    const change = (to: Slowness) => {
      this.networkSlowness = to;
      return Promise.all(this.processes.map((node) => node.setFaults(this.faultsOf(node))));
    };
    try {
      await change(networkSlowness);
      return await work();
    } finally {
      await change(NO_FAULTS.slowness);
    }
  }

  async close(): Promise<void> {
    process.off("SIGCONT", this.resumeAll);
    this.resumeAll();
    await this.cleanup?.dismiss();
  }

  /** After Ctrl-Z the shell continues all processes of the terminal, also those that were paused here. */
  private readonly resumeAll = (): void => {
    for (const node of this.processes) node.resume();
    this.reportPaused();
  };

  private async heal(node: NodeProcess): Promise<void> {
    this.faults.delete(node);
    node.resume();
    this.reportPaused();
    await this.probe(node);
    if (node.state === "down" && !this.isOutside(node)) await this.restart(node);
    await node.setFaults(this.faultsOf(node));
  }

  /** A node that is being started by hand holds its store before it responds at its port. */
  private async restart(node: NodeProcess): Promise<void> {
    try {
      await node.restart();
    } catch (error) {
      if (!(error as Error).message.includes("in use by another process")) throw error;
      throw new Refusal(
        409,
        `${node.id} was started elsewhere, and does not answer yet: wait for it, or stop it there`,
      );
    }
  }

  private isOutside(node: NodeProcess): boolean {
    return node.state === "down" && this.outside.has(node);
  }

  private async probe(node: NodeProcess): Promise<void> {
    if (node.state !== "down") return void this.outside.delete(node);
    const url = this.urls[this.processes.indexOf(node)] as string;
    const request = { method: "GET", path: "/health/live" } as const;
    const { body, elapsedMs } = await this.send<{ live?: boolean } | undefined>(
      url,
      request,
      OUTSIDE_RESPONSE_TIMEOUT_MS,
    );
    // A closed port refuses at once. A node that is only late stays what it was.
    if (body?.live === undefined && elapsedMs < OUTSIDE_RESPONSE_TIMEOUT_MS / 2) this.outside.delete(node);
    if (body?.live === undefined || node.state !== "down") return;
    this.outside.add(node);
    this.faults.delete(node);
  }

  private faultsOf(node: NodeProcess): Faults {
    const fault = this.faults.get(node);
    const others = fault === "cut" ? this.processes.filter((each) => each !== node).map(({ id }) => id) : [];
    return { ...NO_FAULTS, cutTo: others, cutFrom: others, slowness: fault === "slow" ? SLOW : this.networkSlowness };
  }

  private reportPaused(): void {
    const pids = this.processes.flatMap(({ state, pid }) => (state === "paused" ? (pid ?? []) : []));
    this.cleanup?.watch(pids);
  }
}
