/** Takes the samples of the soak: from the load, from the nodes' files and metrics, and from the store of the first node. */
import { once } from "node:events";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { MIB } from "../../src/core/config/limits.js";
import type { ClusterNode } from "../../src/testing/test-node.js";
import { cpuMicros } from "../shared/process-usage.js";
import type { Census } from "./census-thread.js";
import type { Mix, Traffic } from "./mix.js";
import { TIMEOUT_MS } from "./waits.js";

type Figures = Readonly<Record<string, number>>;

interface ProcessSample {
  readonly residentMib: number;
  readonly heapMib: number;
  /** The cores that the process has used since the last sample; undefined without /proc. */
  readonly cores: number | undefined;
}

export interface NodeSample extends ProcessSample {
  /** The files of the node without its write-ahead log, and that log. */
  readonly filesMib: number;
  readonly walMib: number;
  /** Gauges as they are, and counters as their rise in a second since the last sample. */
  readonly metrics: Figures;
}

export interface Sample extends Traffic, Census {
  readonly seconds: number;
  /** For each bucket, the stored records less those that the model knows to live. */
  readonly dead: Figures;
  /** A node that does not answer is left out. */
  readonly nodes: Readonly<Record<string, NodeSample>>;
  readonly bench: ProcessSample;
}

const WAL_FILE = "store.db-wal";
const KEPT_METRICS =
  /^murmur_((?:job_(?:seconds|records)|store_(?:free_)?bytes|rows|tombstone|dead|idempotency|purged|hints_pending|sync_rows|sent_bytes|connections\b)\S*) (\S+)$/gm;

export class Sampler {
  private readonly thread = new Worker(new URL("./census-thread.js", import.meta.url));
  private readonly beganMs = performance.now();
  /** The last reading of each counter. */
  private readonly totals = new Map<string, { total: number; atMs: number }>();

  constructor(
    private readonly nodes: readonly ClusterNode[],
    private readonly mix: Mix,
  ) {}

  async take(): Promise<Sample> {
    const seconds = (performance.now() - this.beganMs) / 1000;
    const traffic = this.mix.takeTraffic();
    const live = this.mix.sweep();
    const [census, ...nodes] = await Promise.all([this.census(), ...this.nodes.map((node) => this.entriesOf(node))]);
    // Writes that are under way count as live before they are stored.
    const dead = Object.entries(live).map(([name, count]) => [
      name,
      Math.max(0, (census.buckets[name]?.records ?? 0) - count),
    ]);
    const { rss, heapUsed } = process.memoryUsage();
    const bench = { residentMib: rss / MIB, heapMib: heapUsed / MIB, cores: this.coresOf("bench", process.pid) };
    return {
      seconds,
      ...traffic,
      ...census,
      dead: Object.fromEntries(dead),
      nodes: Object.fromEntries(nodes.flat()),
      bench,
    };
  }

  async close(): Promise<void> {
    await this.thread.terminate();
  }

  private async census(): Promise<Census> {
    this.thread.postMessage(join((this.nodes[0] as ClusterNode).folder, "store.db"));
    return (await once(this.thread, "message"))[0];
  }

  private async entriesOf({ id, url, folder, pid }: ClusterNode): Promise<[string, NodeSample][]> {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const answers = Promise.all([
      fetch(`${url}/metrics`, { signal }).then((page) => page.text()),
      statsOf(url, signal),
    ]);
    const [text, stats] = await answers.catch(() => []);
    if (text === undefined || stats === undefined) return [];
    const metrics: Record<string, number> = {};
    for (const [, name = "", value] of text.matchAll(KEPT_METRICS))
      metrics[name] = name.includes("_total") ? this.perSecond(`${id} ${name}`, Number(value)) : Number(value);
    const mibOf = (name: string) => (statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0) / MIB;
    const filesMib = readdirSync(folder).reduce((sum, name) => sum + (name === WAL_FILE ? 0 : mibOf(name)), 0);
    const memory = { residentMib: stats.rssBytes / MIB, heapMib: stats.heapBytes / MIB };
    return [[id, { filesMib, walMib: mibOf(WAL_FILE), ...memory, cores: this.coresOf(id, pid), metrics }]];
  }

  private coresOf(name: string, pid: number | undefined): number | undefined {
    const micros = cpuMicros([pid]);
    return micros === undefined ? undefined : this.perSecond(name, micros / 1e6);
  }

  private perSecond(counter: string, total: number): number {
    const atMs = performance.now();
    const last = this.totals.get(counter);
    this.totals.set(counter, { total, atMs });
    if (last === undefined) return 0;
    // A restart sets a counter back to zero.
    return (1000 * (total < last.total ? total : total - last.total)) / (atMs - last.atMs);
  }
}

/** Waits for a node's next `stats` event, which is the only report of its heap. */
async function statsOf(url: string, signal: AbortSignal): Promise<{ rssBytes: number; heapBytes: number } | undefined> {
  const { body } = await fetch(`${url}/v1/events`, { signal });
  let text = "";
  for await (const part of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += part;
    const data = /^event: stats\ndata: (.*)\n/m.exec(text)?.[1];
    if (data !== undefined) return JSON.parse(data);
  }
  return undefined;
}
