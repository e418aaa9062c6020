/**
 * What bulk gains: new keys a second by single puts, by batches of 100, and by `murmur import`.
 *
 * The three ways take turns on one cluster, and each is divided by the single puts of the same round.
 */
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { MurmurClient } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { MAIN_FILE } from "../../test/process-cluster.js";
import { beginTurn } from "../profile/profile.js";
import { closingAfter, temporaryFolder } from "../shared/closing.js";
import { benchCluster, pidsOf } from "../shared/cluster.js";
import { inFlight } from "../shared/in-flight.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";

const BATCH_KEYS = 100;
const PUTS_IN_FLIGHT = 64;
const BATCHES_IN_FLIGHT = 8;
/** An import is a new process, and sorts windows that begin small. Both would dominate a file of two seconds. */
const IMPORT_FACTOR = 8;
const BUCKET = "bulk";
const SINGLE = "single puts";

interface Way {
  readonly name: string;
  /** How many times as many keys it stores in a round as the single puts do. */
  readonly factor: number;
  /** Resolves with the seconds that it took. */
  store(keys: readonly string[], value: string): Promise<number>;
}

export async function run({ quick, tiny, onProgress }: BenchOptions): Promise<Result> {
  const [rounds, keys] = tiny ? [1, 100] : quick ? [2, 4000] : [3, 10_000];
  const rows = await closingAfter(async (keep) => {
    const cluster = await benchCluster(keep, {});
    const client = new MurmurClient({ nodes: cluster.urls, timeoutMs: 30_000 });
    keep({ close: () => client.close() });
    const ways = waysOf(cluster, client, join(keep(temporaryFolder()).path, "records.ndjson"));
    let written = 0;
    const turn = async (way: Way, valueBytes: number) => {
      const count = keys * way.factor;
      const names = Array.from({ length: count }, () => `key ${written++}`);
      const endTurn = beginTurn(`keys with ${valueBytes} bytes, by ${way.name}`, pidsOf(cluster));
      const seconds = await way.store(names, randomBytes(valueBytes).toString("base64url").slice(0, valueBytes));
      return { perSecond: count / seconds, micros: (endTurn(count) ?? 0) / count };
    };
    onProgress?.("warming up");
    for (const way of tiny ? [] : [...ways, ...ways.slice(0, 1)]) await turn(way, 100);
    const rows: Row[] = [];
    for (const valueBytes of tiny ? [100] : [100, 1000]) {
      const arms = ways.map((way) => ({ way, rates: [] as number[], micros: [] as number[] }));
      for (let round = 1; round <= rounds; round++) {
        onProgress?.(`values of ${valueBytes} bytes, round ${round} of ${rounds}`);
        for (const { way, rates, micros } of arms) {
          const measured = await turn(way, valueBytes);
          rates.push(measured.perSecond);
          micros.push(measured.micros);
        }
      }
      for (const { way, rates, micros } of arms) {
        rows.push({
          "value bytes": valueBytes,
          by: way.name,
          "keys a second": spreadOf(rates),
          "of single puts": ratioSpread(rates, arms[0]?.rates ?? []),
          "µs of CPU a key": spreadOf(micros).median,
        });
      }
    }
    return rows;
  });
  return {
    name: "batches",
    command: "npm run bench -- batches",
    title: "New keys a second, one by one and in bulk",
    columns: [
      { name: "value bytes", isLabel: true },
      { name: "by", isLabel: true },
      { name: "keys a second", digits: 0 },
      { name: "of single puts", digits: 2 },
      { name: "µs of CPU a key", digits: 0 },
    ],
    rows,
    reference: SINGLE,
    notes: [
      `Three nodes, three replicas, QUORUM, synced. ${rounds} rounds of ${keys} keys, and ${IMPORT_FACTOR} times as many for an import; ${PUTS_IN_FLIGHT} puts or ${BATCHES_IN_FLIGHT} batches in flight. CPU: of all nodes.`,
    ],
  };
}

function waysOf(cluster: TestCluster, client: MurmurClient, file: string): Way[] {
  const bucket = client.bucket(BUCKET);
  const inBatches = (keys: readonly string[], value: string) =>
    inFlight(BATCHES_IN_FLIGHT, keys.length / BATCH_KEYS, (index) => {
      const some = keys.slice(index * BATCH_KEYS, (index + 1) * BATCH_KEYS);
      return client.batch({ writes: some.map((key) => ({ bucket: BUCKET, key, value })), partial: false });
    });
  const imported = async (keys: readonly string[], value: string) => {
    writeFileSync(file, keys.map((key) => `${JSON.stringify({ key, value })}\n`).join(""));
    const words = ["import", file, "--bucket", BUCKET, "--key", "key", "--value", "value", "--json"];
    const { stdout } = await promisify(execFile)(process.execPath, [MAIN_FILE, ...words, "--config", cluster.file]);
    return (JSON.parse(stdout) as { seconds: number }).seconds;
  };
  return [
    {
      name: SINGLE,
      factor: 1,
      store: (keys, value) =>
        inFlight(PUTS_IN_FLIGHT, keys.length, (index) => bucket.put(keys[index] as string, value)),
    },
    { name: `batches of ${BATCH_KEYS}`, factor: 1, store: inBatches },
    { name: "murmur import", factor: IMPORT_FACTOR, store: imported },
  ];
}
