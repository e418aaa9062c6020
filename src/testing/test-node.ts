/**
 * One node of a test cluster: its process and its faults. The faults are kept here, so that they stay after a restart.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { inspect } from "node:util";
import type { NodeConfig } from "../config/cluster.js";
import type { NodeId } from "../ports.js";
import { type Faults, NO_FAULTS, type Slowness } from "./fault-transport.js";
import type { Command, NodeMessage, StartMessage, View } from "./node-messages.js";
import { Forked, processFiles, within } from "./processes.js";

/** A node of the cluster, as tests see it. */
export interface ClusterNode {
  readonly id: string;
  readonly rack: string;
  readonly datacenter: string;
  /** Its address for clients, such as `http://127.0.0.1:20123`. */
  readonly url: string;
  /** The folder of its data. */
  readonly folder: string;
  readonly state: "running" | "paused" | "down";
  /** The id of its process; undefined while it is down. */
  readonly pid: number | undefined;
}

export class TestNode implements ClusterNode {
  readonly id: NodeId;
  readonly rack: string;
  readonly datacenter: string;
  readonly url: string;
  readonly folder: string;
  /** Nodes that get nothing from this one. */
  readonly cutTo = new Set<NodeId>();
  /** Nodes from which this one gets nothing. */
  readonly cutFrom = new Set<NodeId>();
  slowness: Slowness = NO_FAULTS.slowness;
  /** For tests of upgrades: the next start runs this file of another release, with the config as that one loads it. */
  release: { readonly processFile: string; readonly config: unknown } | undefined;
  private readonly distance: Faults["distance"];
  private forked: Forked | undefined;
  private isPaused = false;
  private commands = 0;
  private readonly acknowledged = new Map<number, (views: readonly View[]) => void>();

  constructor(
    { id, host, http, rack, datacenter }: NodeConfig,
    private readonly settings: Pick<StartMessage, "config" | "token">,
    private readonly deadlineMs: number,
    private readonly onLine: (line: string) => void,
    distanceMs = 0,
  ) {
    const { config } = settings;
    const far = config.nodes.filter((node) => node.datacenter !== datacenter);
    this.distance = { to: far.map((node) => node.id), delayMs: distanceMs };
    this.id = id;
    this.rack = rack;
    this.datacenter = datacenter;
    this.url = `http://${host}:${http}`;
    this.folder = join(config.data, id);
  }

  get state(): ClusterNode["state"] {
    if (this.forked === undefined || this.forked.hasEnded) return "down";
    return this.isPaused ? "paused" : "running";
  }

  get pid(): number | undefined {
    return this.state === "down" ? undefined : this.forked?.pid;
  }

  /** JSON and console.log show only the public fields. */
  toJSON(): ClusterNode {
    const { id, rack, datacenter, url, folder, state, pid } = this;
    return { id, rack, datacenter, url, folder, state, pid };
  }

  [inspect.custom](): ClusterNode {
    return this.toJSON();
  }

  /** Whether its messages leave without a delay. */
  get isPrompt(): boolean {
    return this.slowness.percent === 0;
  }

  /** The end of its log, for error messages. */
  get lastLines(): string {
    return this.forked?.lastLines ?? "";
  }

  /** Starts its process, on the same ports and data, and waits until it is ready. */
  async start(onForked: () => void): Promise<void> {
    this.expect("down");
    const { processFile = join(processFiles.folder, "node-process.js"), config = this.settings.config } =
      this.release ?? {};
    const forked = new Forked(processFile, [this.id], { onLine: this.onLine });
    forked.unref();
    this.forked = forked;
    this.isPaused = false;
    onForked();
    const { id, folder: dataDir, faults } = this;
    forked.send({ ...this.settings, config, id, dataDir, faults } as StartMessage);
    try {
      const complaint = () => `${this.id} does not get ready`;
      const first = await within(this.deadlineMs, forked.firstMessage<NodeMessage>(), complaint);
      if (first === undefined) throw new Error(`${this.id} ended while it started: ${await forked.ended}`);
      if (first.kind === "failed") throw new Error(`${this.id} cannot start: ${first.message}`);
    } catch (error) {
      await forked.kill();
      throw new Error(`${(error as Error).message}\n${forked.lastLines}`.trimEnd());
    }
    forked.onMessage((message) => this.onMessage(message as NodeMessage));
  }

  /** Kills it, even while it is paused. */
  async kill(): Promise<void> {
    this.expect("running", "paused");
    await this.forked?.kill();
  }

  /** Stops it after it has finished its requests. */
  async drain(): Promise<void> {
    this.expect("running");
    this.send({ kind: "drain" });
    const { ended } = this.forked as Forked;
    await within(
      this.deadlineMs,
      ended,
      () => `${this.id} does not end`,
      () => this.lastLines,
    );
  }

  /** Takes effect at once: after the signal, no code of the process runs. */
  pause(): void {
    if (process.platform === "win32") {
      throw new Error("pause needs the signals SIGSTOP and SIGCONT, which Windows lacks; use partition or slow");
    }
    this.expect("running");
    this.forked?.signal("SIGSTOP");
    this.isPaused = true;
  }

  /** Resolves when the process runs again and has its faults. */
  async resume(): Promise<void> {
    this.expect("paused");
    this.forked?.signal("SIGCONT");
    this.isPaused = false;
    await this.applyFaults();
  }

  /** Deletes its data. */
  wipe(): void {
    this.expect("down");
    rmSync(this.folder, { recursive: true, force: true });
  }

  /** Resolves when the faults are in effect. A paused node gets them when it continues. */
  async applyFaults(): Promise<void> {
    const command = { kind: "fault", faults: this.faults } as const;
    if (this.state === "running") await this.ask(command);
    else if (this.state === "paused") this.send(command);
  }

  /** What this node says of all nodes; empty if it ends before it answers. */
  look(): Promise<readonly View[]> {
    return this.ask({ kind: "look" });
  }

  private get faults(): Faults {
    const { cutTo, cutFrom, slowness, distance } = this;
    return { cutTo: [...cutTo], cutFrom: [...cutFrom], slowness, distance };
  }

  private async ask(command: Command): Promise<readonly View[]> {
    const number = this.send(command);
    const answer = new Promise<readonly View[]>((resolve) => this.acknowledged.set(number, resolve));
    const ended = (this.forked as Forked).ended.then((): readonly View[] => []);
    const complaint = () => `${this.id} does not confirm a command`;
    try {
      return await within(this.deadlineMs, Promise.race([answer, ended]), complaint, () => this.lastLines);
    } finally {
      this.acknowledged.delete(number);
    }
  }

  private send(command: Command): number {
    const number = ++this.commands;
    this.forked?.send({ ...command, number });
    return number;
  }

  private onMessage(message: NodeMessage): void {
    if (message.kind === "done") this.acknowledged.get(message.number)?.(message.views ?? []);
  }

  private expect(...states: readonly ClusterNode["state"][]): void {
    if (states.includes(this.state)) return;
    throw new Error(`${this.id} is ${this.state}; this needs it ${states.join(" or ")}`);
  }
}
