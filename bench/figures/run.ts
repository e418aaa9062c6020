/**
 * `npm run figures -- [--measure] [SECTION…]` writes sections of docs/speed.md, with their pictures and their sentences
 * in the README, from bench/results/. With `--measure` it first runs the benches that have no result of this build.
 */

import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { withBlock } from "../shared/page-blocks.js";
import { collectRuns, isMachineBusy, REASONS, refusalsText } from "../shared/refusals.js";
import { type Circumstances, chartText, circumstances, save, UNKNOWN_BUILD } from "../shared/report.js";
import { isCurrent, type Name, type Results, resultsIn, type Saved, savedResult, Unfit, wordsOf } from "./results.js";
import { SECTIONS, type Section } from "./tables.js";

const ROOT = new URL("../../../", import.meta.url);
const RESULTS = fileURLToPath(new URL("bench/results/", ROOT));
const BENCH = join(import.meta.dirname, "../run.js");
/** This word stands for all sections that the README quotes. */
const README = "readme";
/** `--block NAME` is another way to write `NAME`. */
const FLAGS = ["--measure", "--block"];

async function main(words: readonly string[]): Promise<number> {
  const asked = words.filter((word) => !FLAGS.includes(word));
  const known = [README, ...Object.keys(SECTIONS)];
  const unknown = asked.find((word) => !known.includes(word));
  if (unknown !== undefined) {
    process.stderr.write(`There is no section ${unknown}. Give --measure, and any of: ${known.join(", ")}.\n`);
    return 2;
  }

  const now = words.includes("--measure") ? circumstances({ quick: false }) : undefined;
  const chosen = Object.entries(SECTIONS).filter(
    ([name, { headline }]) => asked.length === 0 || asked.includes(name) || (headline && asked.includes(README)),
  );
  const failures: string[] = [];
  for (const [name, section] of chosen) {
    try {
      if (now !== undefined) for (const bench of section.benches) await measure(bench, now);
      write(name, section, resultsIn(RESULTS, section.benches, now));
    } catch (error) {
      if (!(error instanceof Unfit)) throw error;
      failures.push(`not written: ${error.message}\n  again: npm run figures -- --measure ${name}\n`);
    }
  }
  process.stderr.write(failures.join(""));
  return failures.length === 0 ? 0 : 1;
}

async function measure(name: Name, now: Circumstances): Promise<void> {
  if (now.build === UNKNOWN_BUILD) throw new Unfit("the docs name the commit of their figures, so commit src/ first");
  if (isCurrent(RESULTS, name, now)) return;

  const { runs, refused } = await collectRuns(
    { wanted: 1, repeatsMax: 1 },
    () => runBench(name),
    ({ measured }) => (measured.wasBusy ? REASONS.busy : undefined),
  );
  const [result] = runs;
  const note = refusalsText("run", refused);
  if (result === undefined) throw new Unfit(`${name}: ${note}`);
  if (refused.length > 0) save({ ...result, notes: [...result.notes, note] }, result.measured, RESULTS);
}

async function runBench(name: Name): Promise<Saved> {
  if (await isMachineBusy()) throw new Unfit(`${name}: ${REASONS.busy}; end other processes first`);
  const startDate = new Date().toISOString();
  spawnSync(process.execPath, [BENCH, ...wordsOf(name)], { stdio: "inherit" });

  const result = savedResult(RESULTS, name);
  if (result === undefined || result.measured.date < startDate) throw new Unfit(`${name}: it ended without a result`);
  return result;
}

/** All texts are made before the first is written, so that the README and the manual never disagree. */
function write(name: string, { text, headline, pictured }: Section, results: Results): void {
  const files = new Map<string, string>();
  const fill = (page: string, content: string) =>
    files.set(page, withBlock(page, readFileSync(new URL(page, ROOT), "utf8"), name, content));
  fill("docs/speed.md", text(results));
  if (headline !== undefined) fill("README.md", headline(results));
  if (pictured !== undefined) files.set(`docs/${name}.svg`, chartText(results[pictured], results[pictured].measured));

  for (const [path, content] of files) writeFileSync(new URL(path, ROOT), content);
  process.stdout.write(`written: ${name}, in ${[...files.keys()].join(", ")}\n`);
}

process.exitCode = await main(process.argv.slice(2));
