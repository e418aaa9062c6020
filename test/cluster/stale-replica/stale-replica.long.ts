/**
 * At QUORUM, a replica that has missed a write must not spoil the next call.
 *
 * Each sequence of matrix.ts has a key of its own: a write to all replicas, a write through n1 that n3 misses, and a call
 * through n3. The call's result and effect are compared with those of the same sequence on a single node.
 */
import assert from "node:assert/strict";
import { before, test } from "node:test";
import { Redis } from "ioredis";
import { BadRequestError, MurmurClient } from "../../../src/client/client.js";
import type { TestCluster } from "../../../src/testing/start-cluster.js";
import { Deadline, eventually } from "../../eventually.js";
import { DETECTS_FAILURES_SLOWLY, PATIENCE_MS } from "../../patience.js";
import { startCluster } from "../../patient-cluster.js";
import { type Call, MATRIX, type Row, SIBLINGS_MAX } from "./matrix.js";

interface Sequence {
  readonly title: string;
  readonly bucket: string;
  readonly row: Row;
  readonly missed: Call;
  readonly call: Call;
  key: string;
}

interface Outcomes {
  readonly results: ReadonlyMap<Sequence, string>;
  readonly effects: ReadonlyMap<Sequence, string>;
}

const CALLERS = 16;
/** The fields of results that differ between any two clusters. */
const IGNORED = new Set(["context", "version", "replicas", "repaired", "siblings", "next", "fence"]);

const sequences = Object.entries(MATRIX).flatMap(([bucket, row]) =>
  Object.entries(row.missed).flatMap(([missedName, missed]) =>
    Object.entries(row.current).map(([name, call]): Sequence => {
      const title = `${name} after ${missedName}`;
      return { title, bucket, row, missed, call, key: `${bucket}:${title}.` };
    }),
  ),
);

let stale: Outcomes;
let single: Outcomes;
let metricsOfStale: string;

before(async () => {
  stale = await withCluster(3, async (cluster) => {
    await forAll((sequence) => chooseKey(cluster, sequence));
    await callAll(cluster, "n3", ({ row }) => row.shared, "ALL");
    // Both sides keep a quorum with n2.
    await cluster.partition(["n1"], ["n3"]);
    for (const id of ["n1", "n3"]) await eventually(() => seesNodeDown(cluster, id));
    const outcomes = await missAndCall(cluster, "n3");
    metricsOfStale = await (await fetch(`${cluster.node("n3").url}/metrics`)).text();
    return outcomes;
  });
  single = await withCluster(1, async (cluster) => {
    await callAll(cluster, "n1", ({ row }) => row.shared);
    return missAndCall(cluster, "n1");
  });
});

for (const bucket of Object.keys(MATRIX)) {
  test(`${bucket}: calls at a stale replica do what they do on a single node`, () => {
    const own = sequences.filter((sequence) => sequence.bucket === bucket);
    const linesOf = ({ results, effects }: Outcomes) => [
      ...own.map((each) => `${each.title} leaves ${effects.get(each)}`),
      ...own.map((each) => `${each.title} returns ${results.get(each)}`),
    ];
    assert.deepEqual(linesOf(stale), linesOf(single));
  });
}

test("the replica was stale indeed, as its merged changes show", () => {
  assert.match(metricsOfStale, /^murmur_updates_merged_total\S* [1-9]/m);
});

async function withCluster(nodes: number, use: (cluster: TestCluster) => Promise<Outcomes>): Promise<Outcomes> {
  const rows = Object.entries(MATRIX);
  const buckets = Object.fromEntries(rows.map(([name, { settings }]) => [name, settings]));
  const rules = rows.flatMap(([bucket, { settings }]) =>
    settings.type === "redis" ? { keys: `${bucket}:*`, bucket } : [],
  );
  // Without hints and anti-entropy, a replica stays behind until a call repairs it.
  const limits = { hintRowsMax: 0, syncIntervalMs: 600_000, siblingsMax: SIBLINGS_MAX, siblingsWarn: SIBLINGS_MAX };
  const cluster = await startCluster(
    { nodes, partitions: 16, buckets, limits, redis: { rules } },
    DETECTS_FAILURES_SLOWLY,
  );
  return use(cluster).finally(() => cluster.stop());
}

async function missAndCall(cluster: TestCluster, staleNode: string): Promise<Outcomes> {
  await callAll(cluster, "n1", ({ missed }) => missed);
  const results = await callAll(
    cluster,
    staleNode,
    ({ call }) =>
      (place) =>
        call(place).catch(refusalOf),
  );
  return { results, effects: await callAll(cluster, "n1", ({ row }) => row.read) };
}

/** Makes one call of each sequence through this node, and returns the results as texts. */
async function callAll(
  cluster: TestCluster,
  id: string,
  callOf: (sequence: Sequence) => Call,
  level: "QUORUM" | "ALL" = "QUORUM",
): Promise<Map<Sequence, string>> {
  const { url, redisUrl } = cluster.node(id);
  const db = new MurmurClient({ nodes: [url], onlyGivenNodes: true, timeoutMs: PATIENCE_MS });
  const redis = new Redis(redisUrl);
  const texts = new Map<Sequence, string>();
  try {
    await redis.call("MURMUR.LEVEL", `w=${level}`);
    await forAll(async (sequence) => {
      const { type, writes } = sequence.row.settings;
      const bucket = db.bucket(sequence.bucket, { w: writes === "agreed" ? "QUORUM" : level });
      const options = type === "row" ? { sort: "cell" } : {};
      const result = await callOf(sequence)({ db, redis, bucket, key: sequence.key, options });
      texts.set(sequence, JSON.stringify(result, comparable));
    });
    return texts;
  } finally {
    redis.disconnect();
    await db.close();
  }
}

async function forAll(work: (sequence: Sequence) => Promise<void>): Promise<void> {
  const remaining = sequences.values();
  const caller = async () => {
    for (const sequence of remaining) await work(sequence);
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
}

function comparable(field: string, value: unknown): unknown {
  if (IGNORED.has(field)) return undefined;
  // Siblings have no order.
  return field === "values" ? (value as unknown[]).map((each) => JSON.stringify(each)).sort() : value;
}

function refusalOf(error: unknown): { refused: string } {
  if (error instanceof BadRequestError) return { refused: error.code };
  throw error;
}

/** Lengthens a key until it has the first replica that its row needs. */
async function chooseKey(cluster: TestCluster, sequence: Sequence): Promise<void> {
  const { bucket, row } = sequence;
  for (const deadline = new Deadline(); row.firstReplica !== undefined; deadline.check()) {
    const response = await fetch(`${cluster.node("n1").url}/v1/owners/${bucket}/${encodeURIComponent(sequence.key)}`);
    const { owners } = (await response.json()) as { owners: { node: string }[] };
    if (owners[0]?.node === row.firstReplica) return;
    sequence.key += ".";
  }
}

async function seesNodeDown(cluster: TestCluster, id: string): Promise<boolean> {
  const response = await fetch(`${cluster.node(id).url}/v1/cluster`);
  const { nodes } = (await response.json()) as { nodes: { state: string }[] };
  return nodes.some(({ state }) => state === "down");
}
