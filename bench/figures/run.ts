/**
 * `npm run figures` writes the tables and pictures of docs/speed.md and of the README from bench/results/. With
 * `-- --measure` it first runs those benches that have no result of this build yet.
 */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { FAULT_TEXTS } from "../../src/cli/bench/own-cluster.js";
import { withBlock } from "../shared/page-blocks.js";
import { chartText, circumstances, UNKNOWN_BUILD } from "../shared/report.js";
import { NAMES, objectionTo, PUBLISHED, type Results, resultsIn, savedResult, Unfit } from "./results.js";
import { blocksOf } from "./tables.js";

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

/** The new text of each file, by its path. */
function filesOf(results: Results): Map<string, string> {
  const { tail, soak } = results;
  const panels = tail.panels?.filter(({ title }) => title === FAULT_TEXTS.stall) ?? [];
  const files = new Map([
    ["docs/tail.svg", chartText({ ...tail, panels }, tail.measured)],
    ["docs/soak.svg", chartText(soak, soak.measured)],
  ]);
  for (const [page, blocks] of Object.entries(blocksOf(results))) {
    let text = readFileSync(new URL(page, ROOT), "utf8");
    for (const [name, content] of Object.entries(blocks)) text = withBlock(page, text, name, content);
    files.set(page, text);
  }
  return files;
}

try {
  const words = process.argv.slice(2);
  if (words.some((word) => word !== "--measure")) throw new Unfit("The only option is --measure.");
  if (words.length > 0) measure();
  const files = filesOf(resultsIn(RESULTS));
  for (const [path, text] of files) writeFileSync(new URL(path, ROOT), text);
  process.stdout.write(`written: ${[...files.keys()].join(", ")}\n`);
} catch (error) {
  if (!(error instanceof Unfit)) throw error;
  const remedy = "Remove incomplete results from bench/results/, and run `npm run figures -- --measure`.";
  process.stderr.write(`${error.message}\nNothing was written. ${remedy}\n`);
  process.exitCode = 1;
}
