import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { NAMES, resultsIn } from "../../bench/figures/results.js";
import { comparison, ratesOf, releaseTable } from "../../bench/figures/tables.js";
import { UNKNOWN_BUILD } from "../../bench/shared/report.js";
import { spreadOf } from "../../bench/shared/spread.js";

const measured = { date: "", node: "v20", cores: 2, machine: "a", build: "abc", loadAverage: 0, quick: false };
const result = { name: "peers", title: "", command: "", columns: [], rows: [], notes: [], measured };

test("figures are published only if all are of one committed build, and of full runs", (t) => {
  const folder = mkdtempSync(join(tmpdir(), "murmur-figures-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const save = (name: string, value: object) => writeFileSync(join(folder, `${name}.json`), JSON.stringify(value));
  assert.throws(() => resultsIn(folder), /soak: there is no result/);
  for (const name of NAMES) save(name, result);
  assert.deepEqual(Object.keys(resultsIn(folder)), NAMES);
  for (const [change, objection] of [
    [{ measured: { ...measured, build: "def" } }, /size: its build is def, and not abc$/],
    [{ measured: { ...measured, node: "v24" } }, /size: its node is v24/],
    [{ measured: { ...measured, build: UNKNOWN_BUILD } }, /size: its sources were not committed/],
    [{ measured: { ...measured, quick: true } }, /size: it ran with --quick/],
    [{ hasFailed: true }, /size: the bench has failed/],
  ] as const) {
    save("size", { ...result, ...change });
    assert.throws(() => resultsIn(folder), objection);
  }
});

test("a comparison names the store that is ahead in every round, and needs its peer", () => {
  const ratios = { "read-one/16": [0.5, 0.6, 0.9], "write-one/1": [0.9, 1.2, 1.3], "ycsb-a/16": [1.1, 1.2, 1.3] };
  const rows = Object.entries(ratios).map(([row, each]) => ({ row, "calls/s": 1200, "of etcd": spreadOf(each) }));
  const theirs = rows.map(({ row }) => ({ row, store: "etcd", "calls/s": spreadOf([900, 1000, 2000]) }));
  const peers = { ...result, rows, more: [{ ...result, rows: theirs }] };
  assert.deepEqual(comparison("etcd", ratesOf(peers, "etcd")).split("\n").slice(2, -1), [
    "| reads at ONE, 16 in flight | 1,200 | 1,000 | 0.60 | 0.50 | 0.90 | etcd |",
    "| writes at ONE, 1 in flight | 1,200 | 1,000 | 1.20 | 0.90 | 1.30 | within the noise |",
    "| YCSB A, 16 in flight | 1,200 | 1,000 | 1.20 | 1.10 | 1.30 | MurmurDB |",
  ]);
  assert.throws(() => ratesOf(peers, "Cassandra"), /peers: read-one\/16 has no ratio to Cassandra/);
});

test("the table beside the last release has a column for each setup, and needs that release", () => {
  const rowOf = (row: string, median: number) => ({ row, "of 0.4.0": spreadOf([0.9, median, 1.9]) });
  const rows = [rowOf("os/write-one/16", 1.5), rowOf("os/read-one/64", 1.7), rowOf("synced/write-one/16", 1.1)];
  const besidePeer = { row: "warm-write", "of Cassandra": spreadOf([3, 3, 3]) };
  const size = { ...result, rows: [{ ...besidePeer, ...rowOf("warm-write", 1.4) }] };
  assert.deepEqual(
    releaseTable({ ...result, rows }, size)
      .split("\n")
      .slice(2, -1),
    [
      "| writes at ONE, 16 in flight | 1.50 (0.90 to 1.90) |  | 1.10 (0.90 to 1.90) |",
      "| reads at ONE, 64 in flight | 1.70 (0.90 to 1.90) |  |  |",
      "| a million keys: writes | 1.40 (0.90 to 1.90) |  |  |",
    ],
  );
  assert.throws(() => releaseTable(result, { ...result, rows: [besidePeer] }), /warm-write has no ratio to the last/);
});
