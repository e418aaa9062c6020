/**
 * `npm run figures` writes the tables and pictures of docs/speed.md and of the README from bench/results/. With
 * `-- --measure` it first runs those benches that have no result of this build yet. With `-- --block NAME` it writes
 * only the tables of that name.
 */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { FAULT_TEXTS } from "../../src/cli/bench/own-cluster.js";
import { withBlock } from "../shared/page-blocks.js";
import { chartText, circumstances, UNKNOWN_BUILD } from "../shared/report.js";
import {
  NAMES,
  objectionTo,
  PUBLISHED,
  type Results,
  resultsIn,
  savedResult,
  singleResultsIn,
  Unfit,
} from "./results.js";
import { BLOCKS } from "./tables.js";

const ROOT = new URL("../../../", import.meta.url);
const RESULTS = fileURLToPath(new URL("bench/results/", ROOT));
const BENCH = fileURLToPath(new URL("../run.js", import.meta.url));

function measure(): void {
  const now = circumstances({ quick: false });
  if (now.build === UNKNOWN_BUILD) throw new Unfit("The docs name the commit of their figures, so commit src/ first.");
  for (const name of NAMES) {
    if (objectionTo(savedResult(RESULTS, name), now) === undefined) continue;
    spawnSync(process.execPath, [BENCH, name, ...(PUBLISHED[name].match(/\S+/g) ?? [])], { stdio: "inherit" });
  }
}

/** The new text of each picture, by its path. */
function picturesOf({ tail, soak }: Results): [string, string][] {
  const panels = tail.panels?.filter(({ title }) => title === FAULT_TEXTS.stall) ?? [];
  return [
    ["docs/tail.svg", chartText({ ...tail, panels }, tail.measured)],
    ["docs/soak.svg", chartText(soak, soak.measured)],
  ];
}

/** The new text of each page that has the block `only`, or of all, by its path. */
function pagesOf(results: Results, only?: string): [string, string][] {
  return Object.entries(BLOCKS).flatMap(([page, blocks]) => {
    const chosen = Object.entries(blocks).filter(([name]) => name === (only ?? name));
    let text = readFileSync(new URL(page, ROOT), "utf8");
    for (const [name, textOf] of chosen) text = withBlock(page, text, name, textOf(results));
    return chosen.length === 0 ? [] : [[page, text]];
  });
}

function filesFor(words: readonly string[]): [string, string][] {
  if (words.length === 2 && words[0] === "--block") {
    const pages = pagesOf(singleResultsIn(RESULTS), words[1]);
    if (pages.length === 0) throw new Unfit(`There is no block ${words[1]}.`);
    return pages;
  }
  if (words.some((word) => word !== "--measure")) throw new Unfit("Give --measure, --block NAME, or nothing.");
  if (words.length > 0) measure();
  const results = resultsIn(RESULTS);
  return [...picturesOf(results), ...pagesOf(results)];
}

try {
  const files = new Map(filesFor(process.argv.slice(2)));
  for (const [path, text] of files) writeFileSync(new URL(path, ROOT), text);
  process.stdout.write(`written: ${[...files.keys()].join(", ")}\n`);
} catch (error) {
  if (!(error instanceof Unfit)) throw error;
  const remedy = "Remove incomplete results from bench/results/, and run `npm run figures -- --measure`.";
  process.stderr.write(`${error.message}\nNothing was written. ${remedy}\n`);
  process.exitCode = 1;
}
