/** The warning of `murmur status` for a cluster that is larger than any that has been measured. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import type { ClusterStatus } from "../../src/api/reports/reports.js";
import { MEASURED_SIZES, sizeFindings } from "../../src/server/survey/measured-sizes.js";
import { startOneNode } from "../one-node.js";
import { murmur } from "./harness.js";

function reportOf(self: string, { nodes = 3, buckets = 1, connections = 1, storeBytes = 1 }): ClusterStatus {
  const sizes = { nodes: new Array(nodes), buckets: new Array(buckets), process: { connections, storeBytes } };
  return { self, ...sizes } as unknown as ClusterStatus;
}

test("each size is passed over up to its limit, and then named once with its largest node", () => {
  for (const [name, most, beyond, expected] of [
    ["nodes", 100, 101, "n2 has 101 nodes in its cluster, and MurmurDB has been measured with 100"],
    ["buckets", 5000, 5001, "n2 has 5,001 buckets, and MurmurDB has been measured with 5,000"],
    ["connections", 5000, 7000, "n2 has 7,000 connections of clients, and MurmurDB has been measured with 5,000"],
    ["storeBytes", 8.9e9, 9e9, "n2 has 9 GB in its store, and MurmurDB has been measured with 8"],
  ] as const) {
    const said = (...sizes: number[]) =>
      sizeFindings(sizes.map((size, index) => reportOf(`n${index + 1}`, { [name]: size }))).map(
        ({ sentence }) => sentence.split(":")[0],
      );
    assert.deepEqual([said(most, most), said(most, beyond, beyond)], [[], [expected]]);
  }
});

test("the manual states the sizes past which the command warns", () => {
  const page = readFileSync(new URL("../../../docs/planning.md", import.meta.url), "utf8");
  const rows = page.slice(page.indexOf("## Limits")).split("\n").slice(0, 12);
  const stated = rows.flatMap((row) => /^\|[^|]+\| ([\d,]+)/.exec(row)?.[1]?.replace(",", "") ?? []).map(Number);
  assert.deepEqual(
    stated,
    MEASURED_SIZES.map(({ most }) => most),
  );
});

test("murmur status warns of too many buckets, still exits with 0, and knows the size of the store", async (context) => {
  const node = await startOneNode(
    `buckets: { ${Array.from({ length: 5001 }, (_, index) => `b${index}: {}`).join(", ")} }`,
  );
  context.after(() => node.stop());
  const { code, stdout } = await murmur(["status", "--json", "--node", node.url]);
  const { verdict, process } = JSON.parse(stdout);
  assert.match(verdict.sentence, /^n1 has 5,001 buckets, .* docs\/planning\.md#limits/);
  assert.deepEqual([code, verdict.level], [0, "warning"]);
  assert.ok(process.storeBytes >= 4096 && process.storeBytes % 4096 === 0);
});
