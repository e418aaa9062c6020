/** Clusters whose wide rows are written straight into the stores, which is many times quicker than through a client. */
import { copyFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { register } from "../../src/core/crdt/register.js";
import type { Row } from "../../src/core/ports.js";
import { encodeRecord, encodeRow, orderedToken } from "../../src/core/replica/rows.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { utf8 } from "../../src/util/bytes.js";
import { tokenOf } from "../../src/util/hash.js";
import { type Keep, temporaryFolder } from "../shared/closing.js";
import { benchCluster } from "../shared/cluster.js";
import { storeOf } from "../shared/large-stores.js";
import { fillFolder } from "./fill-folder.js";

export const BUCKET = "rows";
export const VALUE = "v".repeat(100);
/** The timeout of requests is long, so that a stall shows in the figures and does not end the bench. */
export const TIMEOUT_MS = 20_000;

const DEADLINE_MS = 600_000;
/** The cells are so old that anti-entropy does not take them for writes on their way. */
const AGE_MS = 60_000;

export function sortOf(index: number): string {
  return String(index).padStart(10, "0");
}

/** The stored records of a row with so many cells. */
export function* recordsOf(key: string, cells: number): Generator<Row> {
  const address = { placement: 0, token: orderedToken(tokenOf(utf8(key))), bucket: BUCKET, key: utf8(key) };
  const content = { tombstone: false, contentType: "text/plain", value: utf8(VALUE), expiresAtMs: undefined };
  const firstUs = (Date.now() - AGE_MS) * 1000;
  for (let index = 0; index < cells; index++) {
    const row = encodeRow({ ...address, sort: utf8(sortOf(index)) });
    const state = register.encode({ ...content, stamp: { timeUs: firstUs + index, actor: 1n } });
    yield { key: row, value: encodeRecord(row, state) };
  }
}

/**
 * Three running nodes that all have these rows, given as the number of cells by key. Hinted handoff is off, so that
 * only anti-entropy repairs.
 */
export async function clusterWithRows(keep: Keep, rows: Readonly<Record<string, number>>): Promise<TestCluster> {
  const buckets = { [BUCKET]: { type: "row" } } as const;
  const cluster = await benchCluster(keep, { buckets, limits: { hintRowsMax: 0 }, deadlineMs: DEADLINE_MS });
  await Promise.all(cluster.nodes.map(({ id }) => cluster.kill(id)));
  const filled = keep(temporaryFolder()).path;
  for (const [key, cells] of Object.entries(rows)) await fillFolder(filled, recordsOf(key, cells));
  for (const { id, folder } of cluster.nodes) {
    await cluster.wipe(id);
    mkdirSync(folder, { recursive: true });
    copyFileSync(join(filled, "store.db"), storeOf(cluster, id));
  }
  await cluster.start();
  return cluster;
}

/** The sum of a counter over all running nodes and all labels. */
export async function sumOfMetric({ nodes }: TestCluster, name: string): Promise<number> {
  let sum = 0;
  for (const { url } of nodes.filter(({ pid }) => pid !== undefined)) {
    const metrics = await (await fetch(`${url}/metrics`)).text();
    for (const [, value] of metrics.matchAll(new RegExp(`^${name}(?:\\{\\S*)? (\\S+)`, "gm"))) sum += Number(value);
  }
  return sum;
}
