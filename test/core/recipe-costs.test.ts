/**
 * The requests of the manual's recipes for followers and for a leaderboard read and send as much with many members as
 * with few. `MURMUR_RECIPE_MEMBERS` sets how many.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { PROMISED_MS_MAX } from "../../src/core/agreement/agreed-cells.js";
import { DEFAULT_HEDGE } from "../../src/core/config/cluster.js";
import type { WriteRequest } from "../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../src/core/crdt/causal-context.js";
import { utf8 } from "../../src/util/bytes.js";
import { IndexedCluster, NO_REPAIRS, putOf } from "./indexed-cluster.js";

const FEW = 200;
const MANY = Number(process.env.MURMUR_RECIPE_MEMBERS ?? 2000);
const ROW = { bucket: "row of set", key: utf8("ada"), level: "QUORUM", timeoutMs: 2000 } as const;
const READ = { ...ROW, hedge: DEFAULT_HEDGE, readRepair: true };
const WRITE = { ...ROW, context: EMPTY_CONTEXT };

function edit(member: number, add: string[], remove: string[] = []): WriteRequest {
  return { ...WRITE, sort: utf8(`m${member}`), op: { kind: "edit-set", add, remove } };
}

const CALLS: Record<string, (cluster: IndexedCluster, member: number) => boolean> = {
  unfollow: (cluster, member) => cluster.write("n1", edit(member, [], [""])).ok,
  follow: (cluster, member) => cluster.write("n1", edit(member, [""])).ok,
  follows: (cluster, member) => cluster.read("n1", { ...READ, sort: utf8(`m${member}`), isInParts: true }).ok,
  prefix: (cluster) => cluster.range("n1", { ...READ, from: utf8("m1"), to: utf8("m2"), cellsMax: 10 }).ok,
  increment: (cluster) => cluster.write("n1", { ...WRITE, bucket: "counter", op: { kind: "add", by: 1 } }).ok,
  count: (cluster) => cluster.read("n1", { ...READ, bucket: "counter" }).ok,
  score: (cluster, member) => cluster.write("n1", putOf(`m${member}`, { n: member + 1 })).ok,
  topTen: (cluster) => cluster.page({ itemsMax: 10 }).ok,
};

/** Counts the bytes that the nodes send, and those that they read from their disks. */
function countBytes(cluster: IndexedCluster): { bytes: number } {
  const counted = { bytes: 0 };
  const depart = cluster.network.depart.bind(cluster.network);
  cluster.network.depart = (from, to, frames) => {
    for (const { length } of frames) counted.bytes += length;
    depart(from, to, frames);
  };
  for (const disk of cluster.ids.map((node) => cluster.disk(node))) {
    const [read, scan] = [disk.read.bind(disk), disk.scan.bind(disk)];
    disk.read = (name) => {
      const record = read(name);
      counted.bytes += name.length + (record?.value.length ?? 0);
      return record;
    };
    disk.scan = (...bounds) => {
      const records = scan(...bounds);
      for (const { key, value } of records) counted.bytes += key.length + value.length;
      return records;
    };
  }
  return counted;
}

function costsWith(members: number): Map<string, number> {
  const cluster = new IndexedCluster({ types: [ROW.bucket, "counter"], limits: NO_REPAIRS }, { isAgreed: true });
  cluster.build(["-n"]);
  for (let first = 0; first < members; first += FEW) {
    const numbers = Array.from({ length: FEW }, (_, index) => first + index);
    const writes = numbers.flatMap((n) => [edit(n, [""]), putOf(`m${n}`, { n })]);
    assert.ok(cluster.batch("n1", { reads: [], writes }).writes.every(({ ok }) => ok));
  }

  // A write skips the prepare phase if its key is among the latest that were written. That would favour the few members.
  cluster.run(2 * PROMISED_MS_MAX);

  const counted = countBytes(cluster);
  const costs = new Map<string, number>();
  for (const [name, call] of Object.entries(CALLS)) {
    const tries = [101, 102, 103, 104, 105].map((member) => {
      cluster.run(50);
      counted.bytes = 0;
      assert.ok(call(cluster, member), name);
      return counted.bytes;
    });
    // The median leaves out the tries that have met background work.
    costs.set(name, tries.sort((a, b) => a - b)[2] as number);
  }
  return costs;
}

test("the calls of the recipes for followers and a leaderboard cost the same at any size", (context) => {
  const [few, many] = [costsWith(FEW), costsWith(MANY)];
  for (const [name, bytes] of few) {
    const line = `${name}: ${bytes} bytes with ${FEW} members, ${many.get(name)} with ${MANY}`;
    context.diagnostic(line);
    assert.ok(bytes > 0 && (many.get(name) as number) < 1.5 * bytes, line);
  }
});
