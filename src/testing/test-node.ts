/**
 * One node of a test cluster: its process and its faults. The faults are kept here, so that they stay after a restart.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { inspect } from "node:util";
import type { NodeConfig } from "../core/config/cluster.js";
import type { NodeId } from "../core/ports.js";
import { hasTag } from "../machine/system/own-messages.js";
import { type Distances, distanceMsBetween } from "../util/distances.js";
import { type Faults, NO_FAULTS, type Slowness } from "./fault-transport.js";
import { type JsonRequest, type JsonResponse, jsonRequest } from "./json-request.js";
import {
  type Command,
  type Confirmation,
  isStartupReport,
  type NodeMessage,
  type StartMessage,
  type View,
} from "./node-messages.js";
import { Forked, processFiles, within } from "./processes.js";

/** A node of the cluster, as tests see it. */
export interface ClusterNode {
  readonly id: string;
  readonly rack: string;
  readonly datacenter: string;
  /** Its address for clients, such as `http://127.0.0.1:20123`. */
  readonly url: string;
  /** The node's address for Redis' clients, such as `redis://127.0.0.1:20123`. */
  readonly redisUrl: string;
  /** The folder of its data. */
  readonly folder: string;
  readonly state: "running" | "paused" | "down";
  /** The id of its process; undefined while it is down. */
  readonly pid: number | undefined;
}

/** What the process of an earlier release reads in place of `distances`. It knows one delay for all far nodes. */
interface EarlierFaults {
  readonly distance: { readonly to: readonly NodeId[]; readonly delayMs: number };
}

/** How MurmurDB's own tests start a node otherwise: from an earlier release, behind proxies, or as `murmur node`. */
export interface Launch extends Pick<StartMessage, "wallOffsetMs" | "bootId"> {
  readonly processFile?: string;
  readonly argv?: readonly string[];
  /** In addition to the environment of this process. */
  readonly env?: Readonly<Record<string, string>>;
  /** In place of the cluster's, in the form that this process expects. */
  readonly config?: unknown;
}

/** What all nodes of a cluster have in common. */
export interface Shared extends Pick<StartMessage, "token"> {
  /** The cluster file. It changes with the members, and a node reads it at its start. */
  config: StartMessage["config"];
  readonly timeoutMs: number;
  readonly distanceMs: Distances;
  readonly onLine: (line: string) => void;
  /** Called when a process has begun or ended. */
  readonly onPid: () => void;
}

/** A node may also be launched as `murmur node`. */
function endsStart(message: unknown): boolean {
  return hasTag("kind", ["ready", "failed"])(message) || isStartupReport(message);
}

export class TestNode implements ClusterNode {
  readonly id: NodeId;
  readonly rack: string;
  readonly datacenter: string;
  readonly url: string;
  readonly redisUrl: string;
  readonly folder: string;
  readonly peerPort: number;
  /** Applies from its next start on. */
  launch: Launch | undefined;
  /** Nodes that get nothing from this one. */
  readonly cutTo = new Set<NodeId>();
  /** Nodes from which this one gets nothing. */
  readonly cutFrom = new Set<NodeId>();
  slowness: Slowness = NO_FAULTS.slowness;
  private forked: Forked | undefined;
  private isPaused = false;
  /** A process that was launched from another file may not know all commands. */
  private runsOwnFile = true;

  constructor(
    { id, host, http, peer, rack, datacenter }: NodeConfig,
    private readonly shared: Shared,
  ) {
    this.id = id;
    this.rack = rack;
    this.datacenter = datacenter;
    this.url = `http://${host}:${http}`;
    this.redisUrl = `redis://${host}:${http}`;
    this.peerPort = peer;
    this.folder = join(shared.config.data, id);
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
    const { id, rack, datacenter, url, redisUrl, folder, state, pid } = this;
    return { id, rack, datacenter, url, redisUrl, folder, state, pid };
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
  async start(): Promise<void> {
    this.expect("down");
    const { id, folder: dataDir, faults } = this;
    const { config, token, onLine, onPid } = this.shared;
    const ownFile = join(processFiles.folder, "node-process.js");
    const { processFile = ownFile, argv = [id], env = {}, ...changes } = this.launch ?? {};
    const forked = new Forked(processFile, argv, { env, onLine });
    forked.unref();
    this.forked = forked;
    this.runsOwnFile = processFile === ownFile;
    this.isPaused = false;
    onPid();
    void forked.ended.then(onPid);
    const message: StartMessage = { config, token, id, dataDir, faults };
    forked.send({ ...message, ...changes });
    try {
      const complaint = () => `${this.id} does not get ready`;
      const first = await within(this.shared.timeoutMs, forked.firstMessage<NodeMessage>(endsStart), complaint);
      if (first === undefined) throw new Error(`${this.id} ended while it started: ${await forked.ended}`);
      if ("message" in first) throw new Error(`${this.id} cannot start: ${first.message}`);
    } catch (error) {
      await forked.kill();
      throw new Error(`${(error as Error).message}\n${forked.lastLines}`.trimEnd());
    }
  }

  /** Kills it, even while it is paused. */
  async kill(): Promise<void> {
    this.expect("running", "paused");
    await this.forked?.kill();
  }

  /** Stops it after it has finished its requests. */
  async drain(): Promise<void> {
    this.expect("running");
    void this.forked?.command({ kind: "drain" });
    await this.ended();
  }

  /** Waits for the end of its process, and returns the exit code; null after a signal. */
  async ended(): Promise<number | null> {
    const { forked } = this;
    if (forked === undefined) return null;
    const complaint = () => `${this.id} does not end`;
    await within(this.shared.timeoutMs, forked.ended, complaint, () => forked.lastLines);
    return forked.exitCode;
  }

  /** Calls `listener` when the present process has ended, with how it did. */
  onEnd(listener: (how: string) => void): void {
    void this.forked?.ended.then(listener);
  }

  /** Does nothing while the node is down. */
  signal(signal: NodeJS.Signals): void {
    this.forked?.signal(signal);
    if (signal === "SIGSTOP" || signal === "SIGCONT") this.isPaused = signal === "SIGSTOP";
  }

  /** Takes effect at once: after the signal, no code of the process runs. */
  pause(): void {
    if (process.platform === "win32") {
      throw new Error("pause needs the signals SIGSTOP and SIGCONT, which Windows lacks; use partition or slow");
    }
    this.expect("running");
    this.signal("SIGSTOP");
  }

  /** Resolves when the process runs again and has its faults. */
  async resume(): Promise<void> {
    this.expect("paused");
    this.signal("SIGCONT");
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
    else if (this.state === "paused") void this.forked?.command(command);
  }

  /** What this node says of all nodes; empty if it ends before it responds. */
  async look(): Promise<readonly View[]> {
    return (await this.ask({ kind: "look" }))?.views ?? [];
  }

  /** Lets its process send a request to any node. */
  async request(request: JsonRequest): Promise<JsonResponse> {
    if (!this.runsOwnFile) return jsonRequest(request);
    const { response, refusal = `${this.id} has ended` } = (await this.ask({ kind: "request", request })) ?? {};
    if (response === undefined) throw new Error(`${request.method} ${request.url} has failed: ${refusal}`);
    return response;
  }

  /** Empties a bucket in the whole cluster. Returns why that is not possible now. */
  async empty(bucket: string): Promise<string | undefined> {
    const confirmation = await this.ask({ kind: "empty", bucket });
    if (confirmation === undefined) throw new Error(`${this.id} has ended during the reset\n${this.lastLines}`);
    return confirmation.refusal;
  }

  private get faults(): Faults & EarlierFaults {
    const { cutTo, cutFrom, slowness, shared } = this;
    const distances = shared.config.nodes.flatMap(({ id, datacenter }) => {
      const delayMs = distanceMsBetween(shared.distanceMs, this.datacenter, datacenter);
      return delayMs ? { to: id, delayMs } : [];
    });
    const delayMs = distances.reduce((longest, each) => Math.max(longest, each.delayMs), 0);
    const distance = { to: distances.map(({ to }) => to), delayMs };
    return { cutTo: [...cutTo], cutFrom: [...cutFrom], slowness, distances, distance };
  }

  private async ask(command: Command): Promise<Confirmation | undefined> {
    const confirmed = (this.forked as Forked).command(command);
    const complaint = () => `${this.id} does not confirm a command`;
    return within(this.shared.timeoutMs, confirmed, complaint, () => this.lastLines);
  }

  private expect(...states: readonly ClusterNode["state"][]): void {
    if (states.includes(this.state)) return;
    throw new Error(`${this.id} is ${this.state}; this needs it ${states.join(" or ")}`);
  }
}
