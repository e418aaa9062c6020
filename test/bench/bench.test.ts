/** What all benches are made of: tables, pictures, closing. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { BENCHES } from "../../bench/benches.js";
import { barChart } from "../../bench/shared/bar-chart.js";
import { closeAll, closingAfter, temporaryFolder } from "../../bench/shared/closing.js";
import { chartText, type Result, save, tableText } from "../../bench/shared/report.js";
import { ratioSpread, spreadOf } from "../../bench/shared/spread.js";
import { MEASURED } from "./shape.js";

const SMALL: Result = {
  name: "small",
  command: "npm run bench -- small",
  title: "Small & < large",
  columns: [{ name: "arm", isLabel: true }, { name: "rows/s" }, { name: "of old", digits: 1 }, { name: "never" }],
  rows: [
    { arm: "old", "rows/s": spreadOf([1000, 3000, 1500]), "of old": 1, never: undefined },
    { arm: "new one", "rows/s": 12.345, "of old": ratioSpread([2000, 3000], [1000, 3000]), never: undefined },
  ],
  notes: ["a note"],
  reference: "old",
};

test("a table is aligned, and has no column for which nothing is known", () => {
  const [, , , ...lines] = tableText(SMALL, MEASURED).split("\n");
  assert.deepEqual(lines, [
    "arm                     rows/s           of old",
    "-------  ---------------------  ---------------",
    "old      1,500 (1,000 - 3,000)              1.0",
    "new one                   12.3  1.5 (1.0 - 2.0)",
    "",
    "a note",
    "",
    "again: npm run bench -- small",
    "",
  ]);
});

test("a picture has bars, whiskers and a logarithmic axis where values span decades", () => {
  const svg = chartText(SMALL, MEASURED);
  assert.match(svg, /Small &amp; &lt; large/);
  assert.match(svg, /rows\/s, logarithmic axis/);
  assert.equal(svg.match(/class="bar reference"/g)?.length, 1);
  assert.equal(svg.match(/class="whisker"/g)?.length, 1, "what does not vary has no whisker");
  const bar = { label: "one", spread: spreadOf([4, 8]), text: "6", isReference: false };
  const linear = barChart({ title: "", axis: "ms", footer: "", bars: [bar] });
  assert.match(linear, /ms; whiskers/);
  assert.deepEqual(
    linear.match(/text-anchor="middle">[^<]+/g)?.map((text) => text.slice(21)),
    ["0", "2", "4", "6", "8"],
  );
});

test("a picture of distributions has every curve on the same two logarithmic axes", () => {
  const curve = {
    name: "on",
    kind: "subject",
    points: [
      [1, 0.5],
      [10, 0.01],
      [20, 0],
    ],
  } as const;
  const slow = {
    name: "off",
    kind: "reference",
    points: [
      [2, 0.5],
      [900, 0.002],
      [950, 0],
    ],
  } as const;
  const panels = ["a", "b & c"].map((title) => ({ title, curves: [slow, curve] }));
  const svg = chartText({ ...SMALL, panels }, MEASURED);
  assert.match(svg, /b &amp; c/);
  const ticks = svg.match(/text-anchor="(?:middle|end)">[^<]+/g)?.map((text) => text.replace(/.*>/, ""));
  const panel = ["1 ms", "10 ms", "100 ms", "1,000 ms", "0.1 %", "1 %", "10 %", "100 %"];
  assert.deepEqual(ticks, [...panel, ...panel]);
  const paths = svg.match(/class="curve \w+" d="[^"]+/g)?.map((path) => path.match(/[ML]/g)?.join(""));
  assert.deepEqual(paths, ["ML", "ML", "ML", "ML"], "where nothing is above, a curve ends");
});

test("JSON, picture and Markdown are written beside one another", () =>
  closingAfter(async (keep) => {
    const [json, svg, md] = save(SMALL, MEASURED, keep(temporaryFolder()).path);
    const saved = JSON.parse(readFileSync(json as string, "utf8"));
    assert.deepEqual([saved.rows[1]["rows/s"], saved.measured.node], [12.345, process.version]);
    assert.match(readFileSync(svg as string, "utf8"), /^<svg [\s\S]*<\/svg>\n$/);
    assert.deepEqual(readFileSync(md as string, "utf8").split("\n"), [
      ...["Small & < large", "", "| arm | rows/s | of old |", "| --- | --- | --- |"],
      ...["| old | 1,500 (1,000 to 3,000) | 1.0 |", "| new one | 12.3 | 1.5 (1.0 to 2.0) |", ""],
    ]);
  }));

test("what is kept is closed, the last first, also after a failure", async () => {
  const closed: string[] = [];
  const work = closingAfter(async (keep) => {
    for (const name of ["first", "second"]) keep({ close: async () => void closed.push(name) });
    throw new Error("a failure");
  });
  await assert.rejects(work, /a failure/);
  assert.deepEqual(closed, ["second", "first"]);
});

test("whoever closes all waits for what is being closed, and nothing is closed twice", async () => {
  const closed: string[] = [];
  let finish = () => {};
  const slow = async () => {
    await new Promise<void>((resolve) => {
      finish = resolve;
    });
    closed.push("slow");
  };
  const work = closingAfter(async (keep) => void keep({ close: slow }));
  const turn = () => new Promise((resume) => setImmediate(resume));
  await turn();
  const all = closeAll().then(() => closed.push("all"));
  await turn();
  finish();
  await Promise.all([work, all]);
  assert.deepEqual(closed, ["slow", "all"]);
});

const RUN = join(import.meta.dirname, "../../bench/run.js");

test("without a name, and for an unknown one, the benches are listed with what they measure", () => {
  const run = (...words: string[]) => spawnSync(process.execPath, [RUN, ...words], { encoding: "utf8" });
  const listed = run();
  const unknown = run("levls", "--quick");
  assert.deepEqual([listed.status, unknown.status, unknown.stderr.endsWith(listed.stdout)], [0, 2, true]);
  for (const [name, { purpose }] of BENCHES) assert.ok(listed.stdout.includes(`${name.padEnd(14)}${purpose}`), name);
});
