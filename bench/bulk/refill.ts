/**
 * Work on a whole store: how soon an empty disk is filled and what clients notice of it, how often the store is read after
 * a kill, and how long `murmur buckets` takes.
 *
 * A node is wiped again and again. It gets its rows in turns by fetching whole blocks, and row by row as from a peer of an
 * earlier release.
 */
import { execFile } from "node:child_process";
import { createReadStream, statSync } from "node:fs";
import { finished } from "node:stream/promises";
import { promisify } from "node:util";
import { LIMITS } from "../../src/core/config/limits.js";
import type { LoadPlan } from "../../src/testing/load/plan.js";
import { LoadProcess } from "../../src/testing/load/process.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { MAIN_FILE } from "../../test/process-cluster.js";
import { closingAfter } from "../shared/closing.js";
import type { BenchOptions, Result, Row, Table } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import { evict } from "../size/page-cache.js";
import { filledCluster, p99Ms, readsOf, startWith, storeOf, VALUE_BYTES } from "./large-stores.js";

const WIPED = "n3";
const ROW_BY_ROW = "row by row";
const WAYS = { [ROW_BY_ROW]: { syncFetchRowsMin: LIMITS.syncFetchRowsMin.most }, fetched: {} };
const FOR_EVER_MS = 3_600_000;

export async function run({ quick, tiny, onProgress = () => {} }: BenchOptions): Promise<Result> {
  const [rounds, keys] = tiny ? [1, 300] : quick ? [1, 50_000] : [3, 150_000];
  const [usualMs, rate] = tiny ? [500, 40] : [4000, 400];
  return closingAfter(async (keep) => {
    onProgress(`filling three stores with ${keys} keys`);
    const cluster = await filledCluster(keep, 3, keys);
    await cluster.start();
    const load = keep(new LoadProcess());
    const mixed = (lastingMs: number, perSecond?: number): LoadPlan => {
      return { ...readsOf(cluster, keys, lastingMs, perSecond), readShare: 0.5 };
    };
    if (!tiny) await load.run(mixed(1.5 * usualMs));
    const rows: Row[] = [];
    for (const isBusy of tiny ? [true] : [false, true]) {
      const arms = Object.entries(WAYS)
        .slice(isBusy ? 1 : 0)
        .map(([way, limits]) => ({ way, limits, rates: [] as number[], p99s: [] as number[], failed: 0 }));
      const usualP99s: number[] = [];
      for (let round = 1; round <= rounds; round++) {
        if (isBusy) usualP99s.push(p99Ms(await load.run(mixed(usualMs, rate))));
        for (const arm of arms) {
          onProgress(`${isBusy ? "busy" : "idle"}, ${arm.way}, round ${round} of ${rounds}`);
          await cluster.kill(WIPED);
          await cluster.wipe(WIPED);
          const loading = isBusy ? load.run(mixed(FOR_EVER_MS, rate)) : undefined;
          const seconds = await secondsOf(() => startWith(cluster, WIPED, arm.limits));
          arm.rates.push((keys * VALUE_BYTES) / 1e6 / seconds);
          if (loading === undefined) continue;
          load.stop();
          const report = await loading;
          arm.p99s.push(p99Ms(report));
          for (const [, count] of report.errors) arm.failed += count;
        }
      }
      for (const { way, rates, p99s, failed } of arms) {
        const clients = isBusy && { "p99 ms": spreadOf(p99s), "of the usual": ratioSpread(p99s, usualP99s), failed };
        const speed = {
          "MB a second": spreadOf(rates),
          [`of ${ROW_BY_ROW}`]: isBusy ? undefined : ratioSpread(rates, arms[0]?.rates ?? []),
        };
        rows.push({ cluster: isBusy ? "busy" : "idle", rows: way, ...speed, ...clients });
      }
    }
    onProgress("a kill, and murmur buckets");
    return {
      name: "refill",
      command: "npm run bench -- refill",
      title: "An empty disk is filled from the other replicas",
      columns: [
        { name: "cluster", isLabel: true },
        { name: "rows", isLabel: true },
        ...["MB a second", `of ${ROW_BY_ROW}`, "p99 ms", "of the usual", "failed"].map((name) => ({ name })),
      ],
      rows,
      reference: ROW_BY_ROW,
      more: [await readingOf(cluster, "n1")],
      notes: [
        `Three nodes, ${keys} keys of ${VALUE_BYTES} bytes, ${rounds} rounds. The time counts from the start of the process until it is ready.`,
        `busy: ${rate} requests a second at QUORUM, half of them writes.`,
      ],
    };
  });
}

async function readingOf(cluster: TestCluster, id: string): Promise<Table> {
  const file = storeOf(cluster, id);
  const uncached = (work: () => Promise<unknown>) => {
    evict([cluster.node(id).folder]);
    return secondsOf(work);
  };
  await cluster.kill(id);
  const copy = await uncached(() => finished(createReadStream(file, { highWaterMark: 2 ** 20 }).resume()));
  const words = [MAIN_FILE, "buckets", id, "--config", cluster.file];
  const buckets = await uncached(() => promisify(execFile)(process.execPath, words));
  const start = await uncached(() => cluster.start(id));
  return {
    title: `Reading a store of ${(statSync(file).size / 1e6).toFixed(0)} MB that is not cached`,
    columns: [
      { name: "by", isLabel: true },
      { name: "seconds", digits: 2 },
    ],
    rows: [
      { by: "one pass through the file", seconds: copy },
      { by: "murmur buckets", seconds: buckets },
      { by: "a start after a kill", seconds: start },
    ],
  };
}

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return (performance.now() - startedMs) / 1000;
}
