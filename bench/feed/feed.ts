/**
 * What a feed costs, and how quickly it delivers: writes a second with and without one, the time from a write's answer to
 * the reader, duplicates, and how fast a reader catches up.
 *
 * Two buckets of one cluster take turns, and each figure is divided by the writes without a feed of the same round.
 */

import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { ChangePageResponse } from "../../src/api/responses.js";
import { type Bucket, MurmurClient } from "../../src/client/client.js";
import { inFlight } from "../shared/closed-loop.js";
import { closingAfter } from "../shared/closing.js";
import { benchCluster, pidsOf } from "../shared/cluster.js";
import { cpuMicros, writtenBytes } from "../shared/process-usage.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";

const IN_FLIGHT = 64;
const VALUE = randomBytes(150).toString("base64url");
const WITHOUT = "writes without a feed";
/** The pause between two writes on an idle cluster. */
const IDLE_MS = 30;

interface Turn {
  readonly perSecond: number;
  readonly micros: number;
  readonly bytes: number;
}

export async function run({ quick, tiny, onProgress }: BenchOptions): Promise<Result> {
  const { rounds, keys, probes } = tiny
    ? { rounds: 1, keys: 100, probes: 5 }
    : quick
      ? { rounds: 2, keys: 4000, probes: 50 }
      : { rounds: 5, keys: 20_000, probes: 300 };
  const { rates, delivery } = await closingAfter(async (keep) => {
    const cluster = await benchCluster(keep, { buckets: { plain: {}, fed: { feed: true } }, deadlineMs: 120_000 });
    const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: 30_000 });
    keep({ close: () => db.close() });
    const fed = db.bucket("fed");
    const measure = turnsOn(pidsOf(cluster), keys);
    let written = 0;
    const write = (bucket: Bucket) => inFlight(IN_FLIGHT, keys, () => bucket.put(`key ${written++}`, VALUE));
    const arms = new Map<string, Turn[]>();
    const duplicates = { yielded: [] as number[], sent: [] as number[], following: [] as number[] };
    // The first round only warms up.
    for (let round = tiny ? 1 : 0; round <= rounds; round++) {
      onProgress?.(`round ${round} of ${rounds}`);
      const turn = async (name: string, work: () => Promise<unknown>) => {
        const measured = await measure(work);
        if (round > 0) arms.getOrInsert(name, []).push(measured);
      };
      const perWrite = (into: number[], changes: number) => round > 0 && into.push(changes / keys - 1);
      await turn(WITHOUT, () => write(db.bucket("plain")));
      const before = await cursorOf(fed);
      await turn("writes with a feed", () => write(fed));
      await turn("a reader catches up", async () => perWrite(duplicates.yielded, await readKeys(fed, before, keys)));
      perWrite(duplicates.sent, await changesOverHttp(cluster.urls[0] as string, before));
      const following = readKeys(fed, await cursorOf(fed), keys);
      await turn("writes with a feed and its reader", () => Promise.all([write(fed), following]));
      perWrite(duplicates.following, await following);
    }
    onProgress?.("single writes on an idle cluster");
    const delaysMs = (await delaysOf(fed, probes)).sort((a, b) => a - b);
    const reference = (arms.get(WITHOUT) ?? []).map(({ perSecond }) => perSecond);
    const rates = [...arms].map(([what, turns]): Row => {
      const perSecond = turns.map((turn) => turn.perSecond);
      return {
        what,
        "keys a second": spreadOf(perSecond),
        "of writes without": ratioSpread(perSecond, reference),
        "µs of CPU a key": spreadOf(turns.map(({ micros }) => micros)).median,
        "bytes written a key": spreadOf(turns.map(({ bytes }) => bytes)).median,
      };
    });
    const delivery: Row[] = [
      { what: "ms from a write's answer to the reader, median", figure: spreadOf(delaysMs).median },
      { what: "the same, 99th percentile", figure: delaysMs[Math.floor(0.99 * delaysMs.length)] },
      { what: "duplicates a write, following", figure: spreadOf(duplicates.following).median },
      { what: "duplicates a write, catching up", figure: spreadOf(duplicates.yielded).median },
      { what: "the same over HTTP, without the client", figure: spreadOf(duplicates.sent).median },
    ];
    return { rates, delivery };
  });
  return {
    name: "feed",
    command: "npm run bench -- feed",
    title: "Writes with and without a feed, and its reader",
    columns: [
      { name: "what", isLabel: true },
      { name: "keys a second", digits: 0 },
      { name: "of writes without", digits: 2 },
      { name: "µs of CPU a key", digits: 0 },
      { name: "bytes written a key", digits: 0 },
    ],
    rows: rates,
    more: [
      {
        title: "Delivery",
        columns: [
          { name: "what", isLabel: true },
          { name: "figure", digits: 2 },
        ],
        rows: delivery,
      },
    ],
    reference: WITHOUT,
    notes: [
      `Three nodes, three replicas, QUORUM, synced. ${rounds} rounds of ${keys} new keys of ${VALUE.length} bytes, ${IN_FLIGHT} in flight. CPU and bytes: of all nodes.`,
      `Delay: ${probes} writes, ${IDLE_MS} ms apart. A change that comes before the write's answer counts as 0.`,
    ],
  };
}

/** Returns a function that measures a turn in which `keys` keys are written or read. */
function turnsOn(pids: readonly (number | undefined)[], keys: number): (work: () => Promise<unknown>) => Promise<Turn> {
  const usage = () => ({ ms: performance.now(), micros: cpuMicros(pids) ?? 0, bytes: writtenBytes(pids) ?? 0 });
  return async (work) => {
    const before = usage();
    await work();
    const { ms, micros, bytes } = usage();
    return {
      perSecond: (1000 * keys) / (ms - before.ms),
      micros: (micros - before.micros) / keys,
      bytes: (bytes - before.bytes) / keys,
    };
  };
}

async function cursorOf(bucket: Bucket): Promise<string> {
  for await (const { cursor } of bucket.changes({ after: "now" })) return cursor;
  throw new Error("the feed has ended");
}

/** Reads until `count` different keys have come, and returns how many changes that took. */
async function readKeys(bucket: Bucket, after: string, count: number): Promise<number> {
  const keys = new Set<string>();
  let changes = 0;
  for await (const change of bucket.changes({ after })) {
    if (change.kind !== "put") continue;
    changes++;
    if (keys.add(change.key).size >= count) break;
  }
  return changes;
}

/** The number of changes that a node sends for all that follows a cursor. */
async function changesOverHttp(url: string, cursor: string): Promise<number> {
  let changes = 0;
  for (let page = { next: cursor, hasMore: true }; page.hasMore;) {
    const answer = await fetch(`${url}/v1/buckets/fed/changes?after=${page.next}&limit=1000&timeout=30s`);
    if (!answer.ok) throw new Error(await answer.text());
    const read = (await answer.json()) as ChangePageResponse;
    changes += read.changes.length;
    page = read;
  }
  return changes;
}

/** Writes single keys, and returns for each how long after the write's answer a waiting reader had it. */
async function delaysOf(bucket: Bucket, count: number): Promise<number[]> {
  const changes = bucket.changes({ after: await cursorOf(bucket) });
  const arrival = async (key: string) => {
    for (;;) {
      const { value: change } = await changes.next();
      if (change?.kind === "put" && change.key === key) return performance.now();
    }
  };
  const delaysMs: number[] = [];
  for (let index = 0; index < count; index++) {
    const key = `probe ${index}`;
    const answered = sleep(IDLE_MS).then(async () => {
      await bucket.put(key, VALUE);
      return performance.now();
    });
    const [arrivedMs, respondedMs] = await Promise.all([arrival(key), answered]);
    delaysMs.push(Math.max(0, arrivedMs - respondedMs));
  }
  await changes.return();
  return delaysMs;
}
