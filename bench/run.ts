/**
 * `npm run bench` lists the benches, `npm run bench -- tail --quick` runs the named ones, quickly. Tables go to
 * stdout, progress to stderr, JSON, pictures and tables in Markdown to bench/results/.
 */

import { join, relative } from "node:path";
import { parseArgs } from "node:util";
import { machineTime } from "../src/testing/load/machine-time.js";
import { BENCHES } from "./benches.js";
import { NETWORKS_FLAGS, NETWORKS_HELP } from "./networks/options.js";
import { Missing } from "./other-stores/store.js";
import { profiled } from "./profile/profile.js";
import { BadChoice, CHOICE_FLAGS, CHOICE_HELP, COMPARISONS, choiceOf } from "./shared/choice.js";
import { closeAll, INTERRUPTED, interruptWith } from "./shared/closing.js";
import { startCleanup } from "./shared/leftovers.js";
import { isMachineBusy, REASONS, wasStolenSince } from "./shared/refusals.js";
import { type BenchOptions, circumstances, type Result, save, tableText } from "./shared/report.js";
import { SIZE_FLAGS, SIZE_HELP, sizeOptionsOf } from "./size/options.js";
import { SOAK_FLAGS, SOAK_HELP, soakOptionsOf } from "./soak/options.js";

const RESULTS_FOLDER = join(import.meta.dirname, "../../bench/results/");
const EXIT = { ok: 0, failure: 1, usage: 2 } as const;

let isInterrupted = false;

async function main(words: readonly string[]): Promise<number> {
  let call: ReturnType<typeof callOf>;
  try {
    call = callOf(words);
  } catch (error) {
    say(`${(error as Error).message}\n\n${listText()}`);
    return EXIT.usage;
  }
  const { asked, help, profile, ...options } = call;
  if (asked.length === 0 || help) {
    process.stdout.write(`${listText()}\n`);
    return EXIT.ok;
  }
  const unknown = asked.find((name) => !BENCHES.has(name));
  if (unknown !== undefined) {
    say(`there is no bench ${JSON.stringify(unknown)}\n\n${listText()}`);
    return EXIT.usage;
  }
  interruptWith(interrupt);
  await startCleanup();
  let exitCode: number = EXIT.ok;
  for (const name of asked) {
    try {
      const result = await runOne(name, options, profile);
      if (result?.hasFailed) exitCode = EXIT.failure;
    } catch (error) {
      if (!(error instanceof Missing || error instanceof BadChoice)) throw error;
      say(`${name} cannot run: ${error.message}`);
      exitCode = error instanceof BadChoice ? EXIT.usage : EXIT.failure;
    }
  }
  return exitCode;
}

function callOf(args: readonly string[]) {
  const options = {
    quick: { type: "boolean" },
    profile: { type: "boolean" },
    help: { type: "boolean" },
    ...CHOICE_FLAGS,
    ...SIZE_FLAGS,
    ...SOAK_FLAGS,
    ...NETWORKS_FLAGS,
  } as const;
  const { values, positionals } = parseArgs({ args: [...args], options, allowPositionals: true });
  const { quick = false, profile = false, help } = values;
  const asked = positionals.flatMap((word) => (word === "all" ? [...BENCHES.keys()] : word));
  const { keys, bytes, nodes, ...onlyOfSize } = SIZE_FLAGS;
  const { rows, ...onlyOfComparisons } = CHOICE_FLAGS;
  const owners: [readonly string[], object][] = [
    [[...COMPARISONS, "networks"], { rows }],
    [COMPARISONS, onlyOfComparisons],
    [["size", "rewind", "conversion", "chores"], { keys }],
    [["size", "rewind"], { bytes, nodes }],
    [["size"], onlyOfSize],
    [["soak"], SOAK_FLAGS],
    [["networks"], NETWORKS_FLAGS],
  ];
  for (const [names, flags] of owners) {
    const flag = Object.keys(values).find((given) => given in flags);
    if (flag !== undefined && !names.some((name) => asked.includes(name)))
      throw new TypeError(`--${flag} is an option of ${names.join(", ")}`);
  }
  return {
    asked,
    help,
    profile,
    quick,
    choice: choiceOf(values),
    size: sizeOptionsOf(values),
    soak: soakOptionsOf(values),
    builds: values.builds?.split(","),
  };
}

function listText(): string {
  const rows: [string, string][] = [...BENCHES].map(([name, { purpose }]) => [name, purpose]);
  rows.push(["all", "all of them, one after the other"]);
  const lines = rows.map(([name, purpose]) => `  ${name.padEnd(14)}${purpose}`);
  return [
    "npm run bench -- NAME… [--quick] [--profile]",
    "",
    ...lines,
    "",
    "--quick shows that a bench works; do not quote its figures.",
    "--profile adds where the nodes spend the CPU time of a request (Linux). The profiler slows them down.",
    CHOICE_HELP,
    SIZE_HELP,
    SOAK_HELP,
    NETWORKS_HELP,
  ].join("\n");
}

async function runOne(name: string, given: BenchOptions, withProfile: boolean): Promise<Result | undefined> {
  const startedMs = performance.now();
  const onProgress = (text: string) => say(`${name} ${((performance.now() - startedMs) / 1000).toFixed(0)} s: ${text}`);
  const measured = circumstances(given);
  const onStep = (step: Result) => process.stdout.write(`\n${tableText(step, measured)}\n`);
  const bench = await BENCHES.get(name)?.load();
  if (bench === undefined) return undefined;
  const run = () => bench.run({ ...given, onProgress, onStep });
  const wasBusyBefore = !given.quick && (await isMachineBusy());
  const timeBefore = machineTime();
  const result = await (withProfile ? runProfiled(run) : run());
  if (isInterrupted) return undefined;

  const wasBusy = !given.quick && (wasBusyBefore || wasStolenSince(timeBefore) || (await isMachineBusy()));
  if (wasBusy) onProgress(`${REASONS.busy}, so do not quote these figures`);
  process.stdout.write(`\n${tableText(result, measured)}`);
  const files = save(result, { ...measured, wasBusy }, RESULTS_FOLDER).map((path) => relative(process.cwd(), path));
  process.stdout.write(`files: ${files.join(", ")}\n\n`);
  return result;
}

async function runProfiled(run: () => Promise<Result>): Promise<Result> {
  const { result, tables } = await profiled(run);
  const note =
    tables.length > 0
      ? "The nodes ran with a profiler, so do not quote the figures of the first table."
      : "There is no profile: it needs nodes of `murmurdb/testing` that serve requests until the bench ends.";
  const more = [...(result.more ?? []), ...tables];
  return { ...result, command: `${result.command} --profile`, more, notes: [...result.notes, note] };
}

/** Ends all processes and removes all folders first. The benches then fail, which needs no message. */
function interrupt(): void {
  isInterrupted = true;
  say("stopping");
  void closeAll().then(() => process.exit(INTERRUPTED));
}

function say(text: string): void {
  process.stderr.write(`${text}\n`);
}

try {
  process.exitCode = await main(process.argv.slice(2));
} catch (error) {
  if (!isInterrupted) throw error;
}
