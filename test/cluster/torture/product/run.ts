/**
 * `npm run torture -- product`: episodes from a seed on, or the replay or shrinking of a script.
 * See docs/internals/testing.md.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { writeBundles } from "../../../bundles/bundles.js";
import { changedFiles, SOUND_BUILD } from "../../../sim/mutants/build.js";
import { NO_GC_THREADS } from "../../../v8-flags.js";
import { type Outcome, runEpisode } from "./episode.js";
import { MUTANT_EPISODES_MAX, PRODUCT_MUTANTS } from "./mutants.js";
import { drawScript, type Script } from "./script.js";
import { shrink } from "./shrink.js";
import { Tally } from "./tally.js";

const MINUTE_MS = 60_000;
const SHRINK_MINUTES = 30;
const TRIES = 3;

const OPTIONS = {
  seed: { type: "string" },
  episodes: { type: "string" },
  minutes: { type: "string" },
  parallel: { type: "string", default: "3" },
  tally: { type: "string" },
  replay: { type: "string" },
  shrink: { type: "string" },
  mutant: { type: "string" },
  regions: { type: "boolean" },
} as const;

const print = (text: string) => process.stdout.write(`${text}\n`);

/** Resolves to the exit code. */
export async function runProduct(args: string[]): Promise<number> {
  const { values } = parseArgs({ args, options: OPTIONS });
  const seed = Number(values.seed ?? Math.floor(Math.random() * 2 ** 31));
  const parallel = Number(values.parallel);
  const hasMinutes = values.minutes !== undefined;
  const episodes = Number(values.episodes ?? (hasMinutes ? Number.MAX_SAFE_INTEGER : values.seed ? 1 : parallel));
  const minutes = Number(values.minutes ?? (values.shrink ? SHRINK_MINUTES : Number.POSITIVE_INFINITY));
  if (![seed, episodes, parallel].every(Number.isSafeInteger) || !(minutes > 0) || episodes < 1 || parallel < 1) {
    process.stderr.write("--minutes takes a positive number, and --seed, --episodes and --parallel whole numbers\n");
    return 2;
  }
  if (values.mutant !== undefined) return huntMutant(values.mutant, seed);
  await useBundles();
  const untilMs = performance.now() + minutes * MINUTE_MS;
  const isOver = () => performance.now() > untilMs;
  if (values.shrink !== undefined) return shrinkFile(values.shrink, isOver);
  const { replay, tally: file } = values;
  const tally = new Tally(file !== undefined && existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : {});
  let begun = 0;
  let failures = 0;
  const runInTurn = async () => {
    while (begun < episodes && failures === 0 && !isOver()) {
      const script =
        replay === undefined ? drawScript(seed + begun, { hasRegions: values.regions }) : readScript(replay);
      begun++;
      const outcome = await runAndShow(script);
      if (outcome.failure !== undefined) failures++;
      tally.add(outcome.tally);
      tally.count("episodes");
      if (file !== undefined) writeFileSync(file, JSON.stringify(tally.counts));
    }
  };
  await Promise.all(Array.from({ length: parallel }, runInTurn));
  const gaps = tally.gaps();
  const hasOverdueGaps = replay === undefined && tally.hasOverdueGaps();
  print(tally.text());
  print(`${gaps.length} drawn names and pairs have not come up${hasOverdueGaps ? `: ${gaps.join(", ")}` : ""}`);
  print(`${begun} episodes, of which ${failures} failed`);
  return failures > 0 || hasOverdueGaps ? 1 : 0;
}

async function runAndShow(script: Script): Promise<Outcome> {
  const beganMs = performance.now();
  const outcome = await runEpisode(script);
  const { failure } = outcome;
  const head = `seed ${script.seed} (${Math.round((performance.now() - beganMs) / 1000)} s)`;
  if (failure === undefined) {
    print(`${head}: ok`);
    return outcome;
  }
  const file = join(failure.folder, "script.json");
  print(`${head}: FAILED after ${failure.steps} of ${script.steps.length} steps: ${failure.violation}`);
  print(`  history and logs: ${failure.folder}`);
  print(`  npm run torture -- product --replay ${file}    # or --shrink`);
  return outcome;
}

/** Runs episodes on nodes with a defect, one at a time. Resolves to 0 if one of the first few finds it. */
async function huntMutant(name: string, seed: number): Promise<number> {
  const mutant = PRODUCT_MUTANTS.find((each) => each.name === name);
  if (mutant === undefined) {
    process.stderr.write(`--mutant takes one of these: ${PRODUCT_MUTANTS.map((each) => each.name).join(", ")}\n`);
    return 2;
  }
  await useBundles(new Map([...changedFiles(mutant)].map(([file, text]) => [join(SOUND_BUILD, "src", file), text])));

  for (let episode = 0; episode < MUTANT_EPISODES_MAX; episode++) {
    const { failure } = await runAndShow(drawScript(seed + episode, { hasRegions: mutant.needsRegions === true }));
    if (failure === undefined || !mutant.checks.test(failure.check)) continue;
    print(`${name}: killed in episode ${episode + 1}`);
    return 0;
  }
  print(`${name}: NOT KILLED in ${MUTANT_EPISODES_MAX} episodes`);
  return 1;
}

/** Writes each smaller script to shrunk.json beside the first, so that shrinking can go on from there. */
async function shrinkFile(file: string, isOver: () => boolean): Promise<number> {
  const script = readScript(file);
  const shrunkFile = join(dirname(file), "shrunk.json");
  const fails = async (candidate: Script) => {
    const outcomes = await Promise.all(Array.from({ length: TRIES }, () => runEpisode(candidate)));
    const failures = outcomes.flatMap(({ failure }) => failure ?? []);
    for (const { folder } of failures) rmSync(folder, { recursive: true });
    return failures.some(({ check }) => check === script.failedCheck);
  };
  const onSmaller = (smaller: Script) => {
    writeFileSync(shrunkFile, `${JSON.stringify(smaller, undefined, 2)}\n`);
    print(`still fails with ${smaller.steps.length} steps and ${smaller.workloads.length} workloads`);
  };
  const { steps, workloads } = await shrink(script, { fails, onSmaller, isOver });
  print(
    `steps: ${steps.map(({ kind, bucket }) => `${kind} (${bucket})`).join(", ")}\nworkloads: ${workloads.join(", ")}`,
  );
  if (existsSync(shrunkFile)) print(`npm run torture -- product --replay ${shrunkFile}`);
  return 0;
}

function readScript(file: string): Script {
  return JSON.parse(readFileSync(file, "utf8"));
}

/** An episode starts some twenty nodes, so they start from bundles, as in the long tests. */
async function useBundles(changed?: ReadonlyMap<string, string>): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "murmur-bundles-"));
  process.once("exit", () => rmSync(folder, { recursive: true, force: true }));
  process.env.MURMUR_TEST_NODE_FLAGS = `${process.env.MURMUR_TEST_NODE_FLAGS ?? NO_GC_THREADS} ${await writeBundles(folder, changed)}`;
  // Reading that file can take longer than the rest of a start.
  delete process.env.NODE_EXTRA_CA_CERTS;
}
