/**
 * `npm run torture -- --minutes 2 [--seed S] [--nodes 5] [--json FILE] [--markdown FILE]`, or for one store alone
 * `npm run torture -- --cuts 500 --flips 1000 [--seed S] [--format 1]`. product/run.ts has `npm run torture -- product`.
 */
import { writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { NEW_STORE_FORMAT } from "../../../src/machine/storage/format.js";
import { markdownOf, ruleOfThree, textOf } from "./report.js";
import { cutStore } from "./store-cuts.js";
import { rotStore } from "./store-rot.js";
import { torture } from "./torture.js";

if (process.argv[2] === "product") {
  const { runProduct } = await import("./product/run.js");
  process.exit(await runProduct(process.argv.slice(3)));
}

const { values } = parseArgs({
  options: {
    minutes: { type: "string" },
    seed: { type: "string" },
    nodes: { type: "string", default: "5" },
    cuts: { type: "string", default: "0" },
    flips: { type: "string", default: "0" },
    format: { type: "string", default: `${NEW_STORE_FORMAT}` },
    json: { type: "string" },
    markdown: { type: "string" },
  },
});

const cuts = Number(values.cuts);
const flips = Number(values.flips);
const nodes = Number(values.nodes);
const format = Number(values.format);
const seed = Number(values.seed ?? Math.floor(Math.random() * 2 ** 31));
const minutes = Number(values.minutes ?? (cuts + flips > 0 ? 0 : 2));
if (![cuts, flips, nodes, seed, format].every(Number.isSafeInteger) || !(minutes >= 0) || nodes < 1) {
  process.stderr.write("--minutes takes a number, --cuts, --flips, --nodes, --seed and --format whole numbers\n");
  process.exit(2);
}
const startedMs = performance.now();
const say = (sentence: string) => {
  process.stderr.write(`${((performance.now() - startedMs) / 1000).toFixed(1).padStart(7)} s  ${sentence}\n`);
};

async function cutAndFlip(): Promise<boolean> {
  if (flips > 0) {
    const rot = await rotStore(flips, seed, format);
    process.stdout.write(`seed ${seed}, flips of one bit of a store: ${JSON.stringify(rot)}\n`);
    if (rot.wrong > 0) return false;
  }
  if (cuts === 0) return true;
  const cut = await cutStore(cuts, seed, format);
  const bound = `at 95 %: fewer than ${ruleOfThree(cut.acknowledged).toExponential(1)}`;
  process.stdout.write(`seed ${seed}, power losses of one node: ${JSON.stringify(cut)} (${bound})\n`);
  return cut.violations.length === 0;
}

async function tortureCluster(): Promise<boolean> {
  const report = await torture({ minutes, seed, nodes, say });
  process.stdout.write(textOf(report));
  if (values.json !== undefined) writeFileSync(values.json, `${JSON.stringify(report, undefined, 2)}\n`);
  if (values.markdown !== undefined) writeFileSync(values.markdown, markdownOf(report));
  return report.ok;
}

const ok = (await cutAndFlip()) && (minutes === 0 || (await tortureCluster()));
process.exit(ok ? 0 : 1);
