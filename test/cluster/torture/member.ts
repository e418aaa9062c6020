/**
 * A node of a torture run, with the clock error and the boot id that it starts with. Faults overlap in a storm, so each
 * can be applied in any state.
 */
import { cpSync, renameSync } from "node:fs";
import { dirname, join } from "node:path";
import { loadClusterFile } from "../../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../../src/core/config/cluster.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { limitFileSize } from "../../failing-disks.js";
import { releaseSyncs, slowSyncs, withSyncFaults } from "../../sync-faults.js";

const NOTE_SYNCS = join(import.meta.dirname, "note-syncs.js");

/** What a node needs to run an earlier release. */
export interface EarlierRelease {
  readonly version: string;
  readonly processFile: string;
  readonly loadClusterFile: typeof loadClusterFile;
}

export class Member {
  readonly id: string;
  readonly datacenter: string;
  readonly url: string;
  readonly dataDir: string;
  /** See synced.ts. */
  readonly noteFile: string;
  /** Used from the next start on. */
  wallOffsetMs = 0;
  /** Used from the next start on; undefined: this release. */
  earlierRelease: EarlierRelease | undefined;
  /** Used from the next start on; undefined: the file that all nodes share. */
  ownFile: string | undefined;
  private readonly copyDir: string;
  private boots = 1;
  /** Of the present process; "ending" from the moment at which its end is expected. */
  private run: { phase: "starting" | "ready" | "ending" } = { phase: "ending" };
  private started: Promise<string | undefined> | undefined;

  constructor(
    private readonly node: TestNode,
    /** The cluster file, which the node reads at each start. */
    private readonly file: string,
    /** The port on which this node reaches another. */
    private readonly dialPort: (peer: string) => number,
    /** Called when the process ended by itself. */
    private readonly onCrash: (how: string) => void,
  ) {
    this.id = node.id;
    this.datacenter = node.datacenter;
    this.url = node.url;
    this.dataDir = node.folder;
    this.noteFile = join(dirname(file), `${node.id}.synced`);
    this.copyDir = join(dirname(file), `${node.id}.copy`);
  }

  get isUp(): boolean {
    return this.run.phase !== "ending";
  }

  /** Whether the node can answer. */
  get isRunning(): boolean {
    return this.run.phase === "ready" && this.node.state === "running";
  }

  /** Starts the node, unless it is up. Returns why it could not start; undefined when it is ready. */
  async start(): Promise<string | undefined> {
    while (!this.isUp && this.node.state !== "down") await this.node.ended();
    if (!this.isUp) this.started = this.launch();
    return this.started;
  }

  /** kill -9. Works for paused processes too. */
  async kill(): Promise<void> {
    this.run.phase = "ending";
    if (this.node.state !== "down") await this.node.kill();
  }

  /** Stops the node as an operator does. */
  async stop(): Promise<void> {
    this.run.phase = "ending";
    if (this.node.state !== "down") await this.node.drain();
  }

  pause(): void {
    this.node.signal("SIGSTOP");
  }

  resume(): void {
    this.node.signal("SIGCONT");
  }

  /** Lets the node drop the frames from and to these peers, and no others. */
  ignore(peers: readonly string[]): Promise<void> {
    for (const cut of [this.node.cutTo, this.node.cutFrom]) {
      cut.clear();
      for (const peer of peers) cut.add(peer);
    }
    return this.node.applyFaults();
  }

  /** Delays the syncs of the present process, if there is one, until the returned function is called. */
  delaySyncs(delayMs: number): () => void {
    const { pid } = this.node;
    if (pid !== undefined) slowSyncs({ pid }, delayMs);
    return () => releaseSyncs({ pid });
  }

  /** Lets the store's writes fail in the present process, until the returned function is called. */
  refuseWrites(): () => void {
    // The note of syncs still fits.
    limitFileSize(this.node, 128);
    return () => limitFileSize(this.node, "unlimited");
  }

  wipe(): void {
    this.node.wipe();
  }

  /** Keeps a copy of the data of a stopped node. */
  save(): void {
    cpSync(this.dataDir, this.copyDir, { recursive: true });
  }

  /** Puts that copy in the place of the data, as from a backup. */
  restore(): void {
    this.wipe();
    renameSync(this.copyDir, this.dataDir);
  }

  /** The next start sees another boot id, as after a reboot. */
  reboot(): void {
    this.boots++;
  }

  /** The settings of the cluster file, with the ports of this node's proxies in place of those of its peers. */
  private readConfig(): ClusterConfig {
    const config = (this.earlierRelease?.loadClusterFile ?? loadClusterFile)(this.ownFile ?? this.file);
    if (Array.isArray(config)) throw new Error(`the cluster file has mistakes: ${JSON.stringify(config)}`);
    const nodes = config.nodes.map((node) => (node.id === this.id ? node : { ...node, peer: this.dialPort(node.id) }));
    return { ...config, nodes };
  }

  private async launch(): Promise<string | undefined> {
    const { node, wallOffsetMs, earlierRelease } = this;
    const run: Member["run"] = { phase: "starting" };
    this.run = run;
    node.launch = {
      ...(earlierRelease && { processFile: earlierRelease.processFile, version: earlierRelease.version }),
      env: withSyncFaults({ NODE_OPTIONS: `--require=${JSON.stringify(NOTE_SYNCS)}`, MURMUR_SYNC_NOTE: this.noteFile }),
      config: this.readConfig(),
      wallOffsetMs,
      bootId: `boot ${this.boots}`,
    };
    const starting = node.start();
    node.onEnd((how) => {
      // A node that refuses to start is killed by `start`. Any other end that nobody asked for is a crash.
      const isCrash = run.phase === "ready" || (run.phase === "starting" && how !== "SIGKILL");
      if (isCrash) this.onCrash(`${this.id} ended by itself: ${how}\n${node.lastLines}`);
      if (run.phase === "ready") run.phase = "ending";
    });
    try {
      await starting;
      if (run.phase === "starting") run.phase = "ready";
      return undefined;
    } catch (error) {
      const wasKilled = run.phase === "ending";
      run.phase = "ending";
      return wasKilled ? undefined : (error as Error).message;
    }
  }
}
