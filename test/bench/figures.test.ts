import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { CASES } from "../../bench/chores/cases.js";
import type { Sample } from "../../bench/chores/round.js";
import { failuresOf, rowOf } from "../../bench/chores/table.js";
import { isCurrent, resultsIn } from "../../bench/figures/results.js";
import { comparison, headlineCalls, headlineTail, ratesOf, SECTIONS } from "../../bench/figures/tables.js";
import { collectRuns, REASONS, refusalsText } from "../../bench/shared/refusals.js";
import { type Row, UNKNOWN_BUILD } from "../../bench/shared/report.js";
import { spreadOf } from "../../bench/shared/spread.js";
import { FAULT_TEXTS } from "../../src/cli/bench/own-cluster.js";
import { Tally } from "../../src/testing/load/tally.js";

const measured = {
  version: "0.8.0",
  date: "",
  node: "v20",
  cores: 2,
  machine: "a",
  build: "abc",
  loadAverage: 0,
  quick: false,
};
const result = { name: "agreed", title: "", command: "", columns: [], rows: [{}], notes: [], measured };

test("a section needs full runs of one committed build on a quiet machine, whatever their outcome", (t) => {
  const folder = mkdtempSync(join(tmpdir(), "murmur-figures-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const save = (name: string, value: object) => writeFileSync(join(folder, `${name}.json`), JSON.stringify(value));
  const names = ["calls", "size"] as const;
  assert.throws(() => resultsIn(folder, names), /calls: there is no result/);
  for (const name of names)
    save(name, { ...result, command: `npm run bench -- ${name} --stores cassandra`, hasFailed: true });
  assert.deepEqual(Object.keys(resultsIn(folder, names)), names);
  assert.ok(isCurrent(folder, "calls", measured));
  assert.ok(!isCurrent(folder, "size", measured), "a run with other options is measured again");
  for (const [change, objection] of [
    [{ measured: { ...measured, build: "def" } }, /size: its build is def, and not abc$/],
    [{ measured: { ...measured, node: "v24" } }, /size: its node is v24/],
    [{ measured: { ...measured, build: UNKNOWN_BUILD } }, /size: its sources were not committed/],
    [{ measured: { ...measured, quick: true } }, /size: it ran with --quick/],
    [{ measured: { ...measured, wasBusy: true } }, /size: the machine was too busy/],
  ] as const) {
    save("size", { ...result, ...change });
    assert.throws(() => resultsIn(folder, names), objection);
  }
});

test("a comparison names the store that is ahead in every round, and needs its peer", () => {
  const ratios = { "cas-new/16": [0.5, 0.6, 0.9], "create-10/1": [0.9, 1.2, 1.3], "shared-2/16": [1.1, 1.2, 1.3] };
  const rows = Object.entries(ratios).map(([row, each]) => ({ row, "calls/s": 1200, "of etcd": spreadOf(each) }));
  const theirs = rows.map(({ row }) => ({ row, store: "etcd", "calls/s": spreadOf([900, 1000, 2000]) }));
  const agreed = { ...result, rows, more: [{ ...result, rows: theirs }] };
  assert.deepEqual(comparison("etcd", ratesOf(agreed, "etcd")).split("\n").slice(2, -1), [
    "| compare-and-set of new keys, 16 in flight | 1,200 | 1,000 | 0.60 | 0.50 | 0.90 | etcd |",
    "| transactions that create ten keys, 1 in flight | 1,200 | 1,000 | 1.20 | 0.90 | 1.30 | within the noise |",
    "| transfers among 2 of 20 keys, 16 in flight | 1,200 | 1,000 | 1.20 | 1.10 | 1.30 | MurmurDB |",
  ]);
  assert.throws(() => ratesOf(agreed, "Cassandra"), /agreed: cas-new\/16 has no ratio to Cassandra/);
});

test("the README tells wins, ties and losses, and no figure that does not count", () => {
  const ratios = {
    get: [1.5, 1.7],
    put: [1.04, 1.2],
    batch: [0.6, 0.8],
    append: [0.9, 1.02],
    query: [2],
    increment: [9],
  };
  const rows = Object.entries(ratios).map(([row, each]) => ({ row, "calls/s": 120, "of Cassandra": spreadOf(each) }));
  const theirs = rows.map(({ row }) => ({ row, store: "Cassandra", "calls/s": 100 }));
  const leftOut = [{ row: "increment", store: "Cassandra", reason: REASONS.cold }];
  assert.deepEqual(headlineCalls({ ...result, rows, leftOut, more: [{ ...result, rows: theirs }] }).split("\n"), [
    "| per second | MurmurDB 0.8.0 | Cassandra | ahead |",
    "| --- | --: | --: | --- |",
    "| a get | 120 | 100 | MurmurDB |",
    "| a put | 120 | 100 | within the noise |",
    "| a batch of ten puts | 120 | 100 | Cassandra |",
    "| appending a cell to a row | 120 | 100 | within the noise |",
    "",
  ]);

  const tails = [180, 57.9, 190, 71].map((ms, index) => ({
    fault: FAULT_TEXTS.stall,
    side: index < 2 ? "hedge" : "puts, hedge",
    "p99.9 ms": spreadOf([ms]),
    "extra reads %": 2.64,
  }));
  assert.match(headlineTail({ ...result, rows: tails }), /180 ms\W+without hedging and \W+58 ms\W+with it, for 2\.6 %/);
  assert.match(headlineTail({ ...result, rows: tails }), /puts too,\s+which takes theirs from 190 ms to 71 ms/);
  const short = tails.map((row) => ({ ...row, "p99.9 ms": undefined }));
  assert.throws(() => headlineTail({ ...result, rows: short }), /too few calls/);
});

test("refused runs are repeated up to a bound, and counted", async () => {
  const collect = (all: number[]) =>
    collectRuns(
      { wanted: 2, repeatsMax: 2 },
      async () => all.shift(),
      (run) => (run === 0 ? REASONS.busy : undefined),
    );
  assert.deepEqual(await collect([1, 0, 2, 3]), { runs: [1, 2], refused: [REASONS.busy] });
  const { runs, refused } = await collect([0, 0, 1, 0, 2]);
  assert.deepEqual([runs, refusalsText("run", refused)], [[1], "Refused: 3 runs, because the machine was too busy."]);
});

test("a chore's p99 is compared with the control of its own round and build, and failures add up", () => {
  const sampleOf = (row: string, build: string, p99Ms: number): Sample => {
    const tally = new Tally(1);
    for (const ms of [...Array(98).fill(1), p99Ms, 5000]) {
      tally.record(0, false, ms, undefined);
      tally.record(0, true, 2 * ms, undefined);
    }
    if (p99Ms > 100) tally.record(0, false, 1, "overloaded");
    return { row, build, seconds: 9, application: tally.report(0, { sent: 0, withoutBudget: 0, withoutSpare: 0 }, 0) };
  };
  const samples = [
    ...[5, 10, 20].map((ms) => sampleOf("busy-cores", "this build", ms)),
    ...[20, 40, 10].map((ms) => sampleOf("import", "this build", ms)),
    ...[5, 5, 5].map((ms) => sampleOf("busy-cores", "0.7.0", ms)),
    ...[40, 160, 160].map((ms) => sampleOf("import", "0.7.0", ms)),
  ];
  const cases = CASES.filter(({ name }) => samples.some(({ row }) => row === name));
  const rows = cases.flatMap((each) => ["this build", "0.7.0"].map((build) => rowOf(samples, each, build)));
  const figuresOf = (row: Row) => [row.build, row["gets, of busy cores"], row["puts, of busy cores"], row.failed];
  assert.deepEqual(rows.filter(({ row }) => row === "import").map(figuresOf), [
    ["this build", spreadOf([4, 4, 0.5]), spreadOf([4, 4, 0.5]), 0],
    ["0.7.0", spreadOf([8, 32, 32]), spreadOf([8, 32, 32]), 2],
  ]);
  assert.deepEqual(failuresOf({ ...sampleOf("import", "0.7.0", 160), failure: "exit code 1" }), [
    "FAILED in a round of import, 0.7.0: 1 of the application's requests, overloaded.",
    "FAILED in a round of import, 0.7.0: the chore, exit code 1",
  ]);
});

test("the pages name the version that each table has measured", () => {
  const page = readFileSync(new URL("../../../docs/speed.md", import.meta.url), "utf8");
  assert.doesNotMatch(page, /this build/);
  assert.equal(page.match(/<summary>Measured on MurmurDB \d/g)?.length, Object.keys(SECTIONS).length);
});

test("each section has its place in the pages", () => {
  for (const [name, { headline }] of Object.entries(SECTIONS)) {
    for (const page of ["docs/speed.md", ...(headline ? ["README.md"] : [])]) {
      const text = readFileSync(new URL(`../../../${page}`, import.meta.url), "utf8");
      assert.ok(text.includes(`<!-- ${name} -->\n`), `${page} lacks ${name}`);
    }
  }
});
