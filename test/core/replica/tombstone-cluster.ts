/** Simulated clusters that collect tombstones within a second, for tests of what is deleted and what comes back. */
import assert from "node:assert/strict";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import type { NodeId } from "../../../src/core/ports.js";
import { ALL_RECORDS, SPACE } from "../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

/**
 * A tombstone is collected 700 ms after the first vote at the earliest: 500 for entries on their way, twice 100 for
 * clocks.
 */
export const LIMITS = {
  writeAgeMsMax: 500,
  clockSkewMsMax: 100,
  tombstoneCollectionIntervalMs: 50,
  settleMs: 100,
} as const;
export const WAIT_MS = 700;

export function clusterOf(options: SimClusterOptions): SimCluster {
  const cluster = new SimCluster({ ...options, limits: { ...LIMITS, ...options.limits } });
  cluster.startAll();
  return cluster;
}

export function write(cluster: SimCluster, at: NodeId, key: string, op: Op, level: Level = "QUORUM") {
  return cluster.write(at, { bucket: "b", key: utf8(key), op, context: EMPTY_CONTEXT, level, timeoutMs: 5000 });
}

export function putOf(value: string, expiresAtMs?: number): Op {
  return { kind: "put", contentType: "", value: utf8(value), expiresAtMs };
}

export const DELETE: Op = { kind: "delete" };

export function readOf(
  cluster: SimCluster,
  at: NodeId,
  key: string,
  level: Level = "ALL",
  bucket = "b",
): string | undefined {
  const asked = {
    bucket,
    key: utf8(key),
    level,
    timeoutMs: 1000,
    hedge: DEFAULT_HEDGE,
    readRepair: true,
  } as const;
  const outcome = cluster.read(at, asked);
  assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
  const [content] = outcome.view.contents;
  return content === undefined ? undefined : Buffer.from(content.value).toString();
}

export function recordCountOf(cluster: SimCluster, node: NodeId): number {
  const records = cluster.disk(node).scan(ALL_RECORDS.from, ALL_RECORDS.to, 1_000_000, Number.POSITIVE_INFINITY).length;
  if (cluster.runs(node)) assert.equal(cluster.member(node).describe().rows, records, "a tree counts other rows");
  return records;
}

export function recordsOfAll(cluster: SimCluster): number[] {
  return cluster.ids.map((id) => recordCountOf(cluster, id));
}

/** Writes the keys `name 0`, `name 1` and so on in one batch, through n1. */
export function writeMany(cluster: SimCluster, name: string, count: number, op: Op, level: Level = "ALL"): void {
  const common = { bucket: "b", op, context: EMPTY_CONTEXT, level, timeoutMs: 5000 };
  const writes = Array.from({ length: count }, (_, index) => ({ ...common, key: utf8(`${name} ${index}`) }));
  assert.ok(cluster.batch("n1", { reads: [], writes }).writes.every(({ ok }) => ok));
}

/** The storage keys in a node's schedule of tombstone collection. */
export function scheduleOf(cluster: SimCluster, node: NodeId): Uint8Array[] {
  return cluster.disk(node).keys(Uint8Array.of(SPACE.schedule), Uint8Array.of(SPACE.schedule + 1), 1_000_000);
}

/** Stops a node in order or kills it, and starts it again. */
export function restart(cluster: SimCluster, node: NodeId, how: "stop" | "kill", downMs = 0): void {
  if (how === "kill") cluster.crash(node);
  else cluster.stop(node, () => {});
  cluster.runUntil(() => !cluster.runs(node));
  cluster.run(downMs);
  cluster.start(node);
}
