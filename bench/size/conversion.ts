/**
 * For how long the conversion of a bucket to agreed writes pauses them, with few keys and with many. Callers write and
 * read the bucket meanwhile, and write another one.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterLogReport } from "../../src/api/reports/layout-reports.js";
import { MurmurClient } from "../../src/client/client.js";
import { keyName } from "../../src/testing/load/plan.js";
import { commandOf } from "../shared/choice.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { filledCluster } from "./filled-cluster.js";

const BUCKET = "values";
const NODES = 3;
const VALUE_BYTES = 100;
/** So many callers of each kind send one request after the other. */
const CALLERS = 8;
const TIMEOUT_MS = 60_000;
const ERRORS_SHOWN = 3;
const MEASURES = ["pause s", "whole s", "longest put s", "longest get s", "puts/s before", "failed"];

export async function run({ quick, tiny, size = {}, onProgress = () => {} }: BenchOptions): Promise<Result> {
  const sizes = size.keys !== undefined ? [size.keys] : tiny ? [300] : quick ? [10_000] : [10_000, 1_000_000];
  const rows: Row[] = [];
  const errors = new Set<string>();
  for (const keys of sizes) {
    onProgress(`converting a bucket of ${keys} keys`);
    rows.push(await closingAfter((keep) => measure(keep, keys, tiny ? 200 : 5000, errors)));
  }
  return {
    name: "conversion",
    command: commandOf("conversion", size),
    title: "The conversion of a bucket to agreed writes",
    columns: [{ name: "keys", isLabel: true }, ...MEASURES.map((name) => ({ name }))],
    rows,
    notes: [
      `${NODES} nodes hold every key, with values of ${VALUE_BYTES} bytes. The pause is taken from the times in the cluster log.`,
      `${CALLERS} callers each put and get the keys of the bucket at QUORUM, and put into another bucket.`,
      ...[...errors].slice(0, ERRORS_SHOWN).map((message) => `A call has failed: ${message}`),
    ],
  };
}

async function measure(keep: Keep, keys: number, warmUpMs: number, errors: Set<string>): Promise<Row> {
  // The stores are copies, which join consensus only after a multiple of `clockSkewMsMax`.
  const cluster = await filledCluster(keep, { nodes: NODES, limits: { clockSkewMsMax: 500 } }, keys, VALUE_BYTES);
  const db = keep(new MurmurClient({ nodes: cluster.urls, timeoutMs: TIMEOUT_MS }));
  const value = "x".repeat(VALUE_BYTES);
  const anyKey = () => keyName(Math.floor(Math.random() * keys));
  const puts = new Callers(() => db.bucket(BUCKET).put(anyKey(), value));
  const gets = new Callers(() => db.bucket(BUCKET).exists(anyKey()));
  const others = new Callers(() => db.bucket("other").put(anyKey(), value));
  const all = [puts, gets, others];

  await sleep(warmUpMs);
  const rate = puts.done / (warmUpMs / 1000);
  for (const callers of all) callers.longestMs = 0;
  const startedMs = performance.now();
  let wholeMs: number;
  try {
    await db.alterBucket(BUCKET, { writes: "agreed", timeoutMs: 4 * TIMEOUT_MS });
    wholeMs = performance.now() - startedMs;
    await sleep(warmUpMs / 2);
  } finally {
    await Promise.all(all.map((callers) => callers.stop()));
  }

  for (const message of all.flatMap(({ failures }) => failures)) errors.add(message);

  const { entries } = (await (await fetch(`${cluster.urls[0]}/v1/log`)).json()) as ClusterLogReport;
  const timeOf = (words: string) => Date.parse(entries.find(({ text }) => text.includes(words))?.at ?? "");
  return {
    keys: keys.toLocaleString("en-US"),
    "pause s": (timeOf("its writes are agreed") - timeOf("its writes are paused")) / 1000,
    "whole s": wholeMs / 1000,
    "longest put s": puts.longestMs / 1000,
    "longest get s": gets.longestMs / 1000,
    "puts/s before": rate,
    failed: all.reduce((sum, { failures }) => sum + failures.length, 0),
  };
}

class Callers {
  done = 0;
  readonly failures: string[] = [];
  longestMs = 0;
  private isStopped = false;
  private readonly loops: readonly Promise<void>[];

  constructor(private readonly call: () => Promise<unknown>) {
    this.loops = Array.from({ length: CALLERS }, () => this.loop());
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await Promise.all(this.loops);
  }

  private async loop(): Promise<void> {
    while (!this.isStopped) {
      const startedMs = performance.now();
      await this.call().then(
        () => this.done++,
        (error: Error) => this.failures.push(error.message),
      );
      this.longestMs = Math.max(this.longestMs, performance.now() - startedMs);
    }
  }
}
