/**
 * What large MGETs of exact keys cost the writers of single keys. The reference is the same reads as pipelines of GETs, on
 * the same cluster in the same round.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { type Build, inOrderOf, lastRelease, THIS_BUILD } from "../release/builds.js";
import { ChosenStores, chosenRows, commandOf, ROUND_SECONDS_MIN, ROUNDS } from "../shared/choice.js";
import { closedLoop } from "../shared/closed-loop.js";
import { closingAfter } from "../shared/closing.js";
import { benchCluster } from "../shared/cluster.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { tableOf } from "../shared/round-tables.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";

const READERS = 3;
const WRITERS = 4;
/** A writer pauses after each SET, as the misses of a cache do. */
const PAUSE_MS = 10;
const FILLED_AT_ONCE = 100;
const TARGET = 0.8;
const RATIO = "SETs, of those beside GETs";

const SIZES = [200, 1000, 2000].map((keys) => ({ name: `mget/${keys}`, keys }));
type Size = (typeof SIZES)[number];

const READS = {
  GETs: async (redis: Redis, keys: string[]) => {
    const replies = await redis.pipeline(keys.map((key) => ["get", key])).exec();
    for (const [error] of replies ?? []) if (error !== null) throw error;
  },
  MGET: (redis: Redis, keys: string[]) => redis.mget(keys),
} as const;
type Way = keyof typeof READS;
const WAYS = Object.keys(READS) as Way[];

interface Plan {
  readonly rounds: number;
  readonly lastingMs: number;
  readonly warmUpMs: number;
}

interface Turn {
  readonly setsPerSecond: number;
  readonly pagesPerSecond: number;
  readonly slowestSetMs: number;
  readonly failed: number;
}

export async function run({ quick, tiny, choice, onProgress = () => {} }: BenchOptions): Promise<Result> {
  const sizes = chosenRows(SIZES, { rows: choice?.rows ?? (tiny ? ["mget/200"] : undefined) });
  const chosen = new ChosenStores(["release"], [], choice);
  const release = await chosen.start("release", async () => lastRelease());
  const lastingMs = 1000 * (choice?.seconds ?? (tiny ? 0.2 : ROUND_SECONDS_MIN));
  const plan = { rounds: choice?.rounds ?? (quick ? 1 : ROUNDS), lastingMs, warmUpMs: quick ? 0 : lastingMs };

  const rows: Row[] = [];
  for (const build of release === undefined ? [THIS_BUILD] : [THIS_BUILD, release]) {
    for (const size of sizes) {
      onProgress(`${size.name}, ${build.name}`);
      rows.push(await measure(build, size, plan));
    }
  }
  return {
    ...tableOf("SETs of exact keys beside large MGETs of the same keys", rows),
    name: "large-reads",
    command: commandOf("large-reads", choice),
    charted: RATIO,
    notes: [
      `Three nodes with fsync. ${READERS} connections read all keys again and again, and ${WRITERS} SET single ones, with a pause of ${PAUSE_MS} ms.`,
      `Rounds: ${plan.rounds}, each with ${lastingMs / 1000} s beside MGETs and as long beside pipelines of GETs. The ratio should be at least ${TARGET}.`,
      ...chosen.notes,
    ],
  };
}

function measure(build: Build, { name, keys: count }: Size, plan: Plan): Promise<Row> {
  return closingAfter(async (keep) => {
    const cluster = await benchCluster(keep, { redis: "exact" }, build);
    const clients = Array.from({ length: READERS + WRITERS }, (_, index) => connect(cluster, index));
    for (const redis of clients) keep({ close: async () => redis.disconnect() });
    const keys = Array.from({ length: count }, (_, index) => `item:${index}`);
    // The keys have the marks of transactions, which a read must recognize as old.
    for (let from = 0; from < count; from += FILLED_AT_ONCE) {
      await clients[0]?.mset(keys.slice(from, from + FILLED_AT_ONCE).flatMap((key) => [key, "old"]));
    }

    for (const way of plan.warmUpMs > 0 ? WAYS : []) await takeTurn(clients, keys, way, plan.warmUpMs);
    const turns: Record<Way, Turn[]> = { GETs: [], MGET: [] };
    for (let round = 0; round < plan.rounds; round++) {
      for (const way of inOrderOf(round, WAYS)) turns[way].push(await takeTurn(clients, keys, way, plan.lastingMs));
    }

    const all = (way: Way, figure: keyof Turn) => turns[way].map((turn) => turn[figure]);
    const failedBeside = (way: Way) => all(way, "failed").reduce((sum, failed) => sum + failed, 0);
    return {
      row: name,
      build: build.name,
      [RATIO]: ratioSpread(all("MGET", "setsPerSecond"), all("GETs", "setsPerSecond")),
      "SETs a second": spreadOf(all("MGET", "setsPerSecond")),
      "slowest SET, ms": Math.max(...all("MGET", "slowestSetMs")),
      "MGETs a second": spreadOf(all("MGET", "pagesPerSecond")),
      "pipelines a second": spreadOf(all("GETs", "pagesPerSecond")),
      "failed beside MGETs": failedBeside("MGET"),
      "failed beside GETs": failedBeside("GETs"),
    };
  });
}

function connect({ nodes }: TestCluster, index: number): Redis {
  return new Redis((nodes[index % nodes.length] as TestCluster["nodes"][number]).redisUrl);
}

async function takeTurn(clients: readonly Redis[], keys: string[], way: Way, lastingMs: number): Promise<Turn> {
  const counts = { pages: 0, sets: 0, failed: 0 };
  let slowestSetMs = 0;
  const count = (call: Promise<unknown>, kind: "pages" | "sets") =>
    call.then(
      () => counts[kind]++,
      () => counts.failed++,
    );
  const [readSeconds, setSeconds] = await Promise.all([
    closedLoop(READERS, { lastingMs }, (_, lane) => count(READS[way](clients[lane] as Redis, keys), "pages")),
    closedLoop(WRITERS, { lastingMs }, async (_, lane) => {
      const key = keys[Math.floor(Math.random() * keys.length)] as string;
      const beganMs = performance.now();
      await count((clients[READERS + lane] as Redis).set(key, "new"), "sets");
      slowestSetMs = Math.max(slowestSetMs, performance.now() - beganMs);
      await sleep(PAUSE_MS);
    }),
  ]);
  const { pages, sets, failed } = counts;
  return { setsPerSecond: sets / setSeconds, pagesPerSecond: pages / readSeconds, slowestSetMs, failed };
}
