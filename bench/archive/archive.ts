/**
 * What the archive costs writes and transactions, and how the time of a fold grows with the archive.
 *
 * Two clusters take turns. A turn lasts one step of the archive, so that it has exactly one cut.
 */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { MurmurClient } from "../../src/client/client.js";
import { ARCHIVE_STEP_MS } from "../../src/core/config/archive.js";
import { perSecond } from "../shared/closed-loop.js";
import { closingAfter, type Keep, temporaryFolder } from "../shared/closing.js";
import { benchCluster } from "../shared/cluster.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import { foldSeconds } from "./fold.js";

const VALUE_BYTES = 200;
const IN_FLIGHT = 32;
/** Each value is another part of this text, so that the archive cannot compress them away. */
const TEXT = randomBytes(1_000_000).toString("base64url");

function valueAt(count: number): string {
  const start = (count * VALUE_BYTES) % (TEXT.length - VALUE_BYTES);
  return TEXT.slice(start, start + VALUE_BYTES);
}

const LOADS: Record<string, (db: MurmurClient, count: number) => Promise<unknown>> = {
  writes: (db, count) => db.bucket("plain").put(`key ${count}`, valueAt(count)),
  transactions: (db, count) =>
    db.transaction(async (tx) => {
      for (const index of [2 * count, 2 * count + 1]) tx.put("agreed", `key ${index}`, valueAt(index));
    }),
};

export async function run({ quick, tiny, onProgress }: BenchOptions): Promise<Result> {
  const rounds = quick ? 1 : 3;
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
  const rows = await closingAfter(async (keep) => {
    const { path } = keep(temporaryFolder());
    const clients = { off: await connect(keep, undefined), on: await connect(keep, { folder: join(path, "archive") }) };
    const measured: Row[] = [];
    let count = 0;
    for (const [load, request] of Object.entries(LOADS)) {
      const turns = { off: [] as Turn[], on: [] as Turn[] };
      // The rounds before the first only warm up. New nodes need two of them.
      const warmUps = tiny ? 0 : measured.length === 0 ? 2 : 1;
      for (let round = 1 - warmUps; round <= rounds; round++) {
        onProgress?.(round > 0 ? `${load}, round ${round} of ${rounds}` : `${load}, warming up`);
        for (const side of round % 2 === 0 ? (["off", "on"] as const) : (["on", "off"] as const)) {
          const turn = await measure(() => request(clients[side], count++), tiny ? 100 : ARCHIVE_STEP_MS);
          if (round > 0) turns[side].push(turn);
        }
      }
      for (const [side, own] of Object.entries(turns)) measured.push(rowOf(`${load}, archive ${side}`, own, turns.off));
    }
    return measured;
  });

  onProgress?.("folding");
  const folds: Row[] = [];
  for (const records of tiny ? [100, 1000] : [30_000, 300_000]) {
    const seconds = await foldSeconds(records, valueAt);
    folds.push({ records: String(records), seconds, "records a second": records / seconds });
  }

  return {
    name: "archive",
    command: "npm run bench -- archive",
    title: "Writes and transactions with and without the archive",
    columns: [
      { name: "what", isLabel: true },
      { name: "a second", digits: 0 },
      { name: "of the rate without", digits: 2 },
      { name: "p99 ms", digits: 1 },
      { name: "p99.9 ms", digits: 1 },
    ],
    rows,
    more: [
      {
        title: "The fold of one node's archive, in which all keys differ",
        columns: [
          { name: "records", isLabel: true },
          { name: "seconds", digits: 2 },
          { name: "records a second", digits: 0 },
        ],
        rows: folds,
      },
    ],
    reference: "writes, archive off",
    notes: [
      `Writes and transactions: three nodes, QUORUM, synced. ${rounds} rounds, new keys of ${VALUE_BYTES} bytes, ${IN_FLIGHT} in flight. A transaction writes two keys.`,
    ],
  };
}

async function connect(keep: Keep, archive: { folder: string } | undefined): Promise<MurmurClient> {
  const cluster = await benchCluster(keep, { buckets: { agreed: { writes: "agreed" } }, archive, deadlineMs: 120_000 });
  return keep(new MurmurClient({ nodes: cluster.urls, timeoutMs: 30_000 }));
}

interface Turn {
  readonly rate: number;
  readonly latenciesMs: readonly number[];
}

async function measure(request: () => Promise<unknown>, lastingMs: number): Promise<Turn> {
  const latenciesMs: number[] = [];
  const timed = async () => {
    const beganMs = performance.now();
    await request();
    latenciesMs.push(performance.now() - beganMs);
  };
  return { rate: await perSecond(timed, IN_FLIGHT, lastingMs), latenciesMs };
}

function rowOf(what: string, turns: readonly Turn[], reference: readonly Turn[]): Row {
  const ratesOf = (some: readonly Turn[]) => some.map(({ rate }) => rate);
  const sortedMs = turns.flatMap(({ latenciesMs }) => latenciesMs).sort((a, b) => a - b);
  return {
    what,
    "a second": spreadOf(ratesOf(turns)),
    "of the rate without": ratioSpread(ratesOf(turns), ratesOf(reference)),
    "p99 ms": sortedMs[Math.floor(0.99 * sortedMs.length)],
    "p99.9 ms": sortedMs[Math.floor(0.999 * sortedMs.length)],
  };
}
