/**
 * `npm test` runs the *.test.ts that fit its budget (quick-run.ts). With --all, and in CI, it runs all of them, and with
 * words those that have one in their names.
 *
 * With --long it runs every *.long.ts. The first long file that fails ends the run, unless --keep-going is given.
 * Their nodes and commands start from bundles, unless --unbundled is given.
 * With --shard=2/3, only the second of three even shares of the long tests runs (times.ts).
 *
 * The list is made from the sources, so that compiled files of deleted tests do not run. A test that hangs is ended
 * after a time limit and named, and all processes that it started end with it.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { constants, setPriority, tmpdir } from "node:os";
import { join } from "node:path";
import { namesBelow } from "./names-below.js";
import { beginPhase } from "./phases.js";
import { leftOutText, quickFiles } from "./quick-run.js";
import type { FileTime } from "./run-files.js";
import { filesOfShard, recordedTimes, recordTimes, shardNamed } from "./times.js";
import { GC_FLAGS, NO_GC_THREADS } from "./v8-flags.js";

/**
 * Time limits for all short tests, one file of long tests, and all files given. They end tests that hang, and leave
 * room for two slow cores.
 */
const SHORT_MINUTES_MAX = 20;
const LONG_FILE_MINUTES_MAX = 12;
const LONG_MINUTES_MAX = 80;
const MS_PER_MINUTE = 60_000;
/** A failed test with its error, in the Test Anything Protocol. */
const FAILURE = /^ *not ok .*?^ *\.\.\.$/gms;
const FAILURE_LENGTH_MAX = 3000;
/**
 * Short tests whose names begin so share a process, because they run much the same code. The first match counts. All
 * processes take about the same time and run at once, so those that simulate use the cores while the others wait.
 */
const TOGETHER = [
  ["core/coordinator/", "core/agreement/", "core/feed/", "core/indexes/", "core/crdt/", "sim/"],
  ["core/"],
  ["machine/", "testing/", "util/"],
  ["server/", "backup/", "cluster-file/", "cluster/"],
  ["client/"],
  [""],
];
/** Long tests whose names begin so run first. They do the same each time, so a failure there is never a matter of luck. */
const DETERMINISTIC = [
  "sim/",
  "core/crdt/",
  "core/agreement/",
  "core/cluster-log/second-tries",
  "core/jobs/",
  "core/repair/",
  "core/rpc/",
];
/** They yield to the real nodes of the packed package, which CI runs beside them. */
const DETERMINISTIC_PRIORITY = 5;
/** These take minutes, and no real time matters to them. So they run beside all others, while those leave a core idle. */
const IN_IDLE_TIME = [
  "sim/simulation.long.ts",
  "sim/calls/histories.long.ts",
  "sim/large-clusters-changing.long.ts",
  "sim/large-clusters.long.ts",
];
const IDLE_TIME_FACTOR = 8;
/** These take longest among the tests with real processes. They start first, so that no core is idle at the end. */
const LONGEST = ["bench/", "web/"];
/** So many of the other long tests run at a time. */
const PATIENT_AT_ONCE = 3;
const SLOWEST_SHOWN = 10;
/**
 * Long tests whose names begin so run alone: they use all cores, or count the requests that fail under load. All others
 * mostly wait, and pass on a busy machine.
 */
const ALONE = [
  "bench/no-failed-request",
  "client/faults",
  "client/rolling",
  "cluster/drill",
  "cluster/extremes/settings",
  "cluster/fuzz",
  "cluster/https",
  "cluster/narrow-link",
  "cluster/torture",
  "cluster/upgrade/releases",
  "cluster/upgrade/stopped",
  "walkthroughs",
];
/** Of the rest, these have the timeouts of users but need only about one core. So two of them run at a time. */
const IN_PAIRS = ["cluster/hosts/", "cluster/upgrade/"];

/** Windows has no groups of processes. There, the children of Node.js end with it unless they are detached. */
const HAS_GROUPS = process.platform !== "win32";

/**
 * Only these tests reach a registry. The others run without NODE_EXTRA_CA_CERTS, because reading that file can take
 * longer than the rest of Node's start, and they start thousands of processes.
 */
const INSTALLING = /fresh-project|wine/;

const root = join(import.meta.dirname, "../../");
const isLong = process.argv.includes("--long");
const keepsGoing = process.argv.includes("--keep-going");
const only = process.argv.slice(2).filter((word) => !word.startsWith("--"));
const runsAll = isLong || only.length > 0 || process.argv.includes("--all") || process.env.MURMUR_REQUIRE_ALL === "1";

const suffix = isLong ? ".long.ts" : ".test.ts";
const candidates = ofShard(
  namesBelow(join(root, "test"))
    .filter((name) => name.endsWith(suffix) && (only.length === 0 || only.some((word) => name.includes(word))))
    .sort(),
);
const sources = runsAll ? candidates : quickFiles(candidates, recordedTimes());
const missing = sources.map(compiled).find((file) => !existsSync(file));
if (sources.length === 0 || missing !== undefined) {
  process.stderr.write(`no compiled test ${missing ?? `for ${only.join(" ")}`}: run npm run build\n`);
  process.exit(1);
}
const recordsTimes = process.env.MURMUR_RECORD_TIMES === "1";
// Some tests start a run of their own, whose times are not the usual ones.
delete process.env.MURMUR_RECORD_TIMES;
const scratch = mkdtempSync(join(tmpdir(), "murmur-tests-"));
process.once("exit", () => rmSync(scratch, { recursive: true, force: true }));
let isInterrupted = false;
process.env.MURMUR_TEST_NODE_FLAGS ??= NO_GC_THREADS;
if (isLong && !process.argv.includes("--unbundled")) await useBundles();
const ending = new AbortController();
process.exitCode = isLong ? await runLong() : await runShort();
ending.abort();
if (!runsAll) process.stderr.write(leftOutText(candidates, sources));

function ofShard(names: string[]): string[] {
  const word = process.argv.find((each) => each.startsWith("--shard"));
  if (word === undefined) return names;
  const shard = shardNamed(word.slice("--shard=".length));
  if (shard === undefined || !isLong) {
    process.stderr.write(`${word}: write a share of the long tests as --long --shard=2/3\n`);
    process.exit(2);
  }
  const stages = stagesOf(names);
  // A simulation waits for idle time, so only a small part of its time is work.
  const atOnce = (name: string) =>
    IN_IDLE_TIME.includes(name) ? IDLE_TIME_FACTOR : (stages.find((stage) => stage.names.includes(name))?.atOnce ?? 1);
  return filesOfShard(names, shard, atOnce);
}

function compiled(source: string): string {
  return join(root, "dist", "test", source.replace(/\.ts$/, ".js"));
}

async function useBundles(): Promise<void> {
  const endPhase = beginPhase("long tests: writing the bundles");
  const { writeBundles } = await import("./bundles/bundles.js");
  const flag = await writeBundles(join(scratch, "bundles"));
  endPhase("passed");
  // Some tests run a node as another user.
  chmodSync(scratch, 0o755);
  for (const name of ["NODE_OPTIONS", "MURMUR_TEST_NODE_FLAGS"])
    process.env[name] = `${process.env[name] ?? ""} ${flag}`;
}

/** One process runs whole folders: see run-files.ts. */
async function runShort(): Promise<number> {
  const groupOf = (name: string) => TOGETHER.find((starts) => starts.some((start) => name.startsWith(start)));
  const groups = TOGETHER.map((starts) => sources.filter((name) => groupOf(name) === starts)).filter(
    (names) => names.length > 0,
  );
  const library = JSON.stringify(new URL("run-files.js", import.meta.url));
  const timesFile = join(scratch, "times");
  writeFileSync(timesFile, "");
  const entries = groups.map((names, index) => {
    const entry = join(scratch, `${index}.mjs`);
    const argv = JSON.stringify([names, `${entry}.note`, timesFile]);
    writeFileSync(entry, `import { runFiles } from ${library};\nawait runFiles(...${argv});\n`);
    return entry;
  });
  const notes = () => entries.map((entry) => `${entry}.note`).filter((note) => existsSync(note));
  const running = () => notes().map((note) => readFileSync(note, "utf8"));
  const code = await run(entries, SHORT_MINUTES_MAX, running);
  const lines = readFileSync(timesFile, "utf8").split("\n").slice(0, -1);
  reportTimes(
    "slowest, by CPU time",
    lines.map((line) => JSON.parse(line) as FileTime),
  );
  return code;
}

function reportTimes(title: string, times: readonly FileTime[]): void {
  if (recordsTimes) recordTimes(times);
  const slowest = times.toSorted((a, b) => b.seconds - a.seconds).slice(0, SLOWEST_SHOWN);
  const list = slowest.map(({ name, seconds }) => `${name} ${seconds.toFixed(1)} s`).join(", ");
  process.stderr.write(`${title}: ${list}\n`);
}

async function runLong(): Promise<number> {
  const failed: string[] = [];
  const failures: string[] = [];
  const times: FileTime[] = [];
  const endMs = performance.now() + LONG_MINUTES_MAX * MS_PER_MINUTE;
  const runInTurn = async (queue: string[]) => {
    while (queue.length > 0 && !isInterrupted && (keepsGoing || failed.length === 0)) {
      const name = queue.shift() as string;
      const startedMs = performance.now();
      const minutesLeft = (endMs - startedMs) / MS_PER_MINUTE;
      const minutesMax = IN_IDLE_TIME.includes(name) ? minutesLeft : Math.min(LONG_FILE_MINUTES_MAX, minutesLeft);
      const { code, output } = minutesMax > 0 ? await runAndShow(name, minutesMax) : { code: 1, output: "" };
      if (ending.signal.aborted) return;
      const seconds = (performance.now() - startedMs) / 1000;
      times.push({ name, seconds });
      if (code !== 0) failed.push(name);
      failures.push(...(output.match(FAILURE) ?? []));
      process.stderr.write(`${code === 0 ? "ok" : "FAILED"} ${name} (${Math.round(seconds)} s)\n`);
    }
  };
  /** Returns whether all files were begun. After a failure or an interruption, some may be left. */
  const runStage = async (title: string, names: readonly string[], atOnce: number): Promise<boolean> => {
    if (names.length === 0) return true;
    const queue = [...names];
    const endPhase = beginPhase(`long tests: ${title}`);
    await Promise.all(Array.from({ length: atOnce }, () => runInTurn(queue)));
    const hasBegunAll = queue.length === 0;
    const hasPassed = hasBegunAll && !names.some((name) => failed.includes(name));
    if (!ending.signal.aborted) endPhase(hasPassed ? "passed" : "failed");
    return hasBegunAll;
  };
  const simulations = IN_IDLE_TIME.filter((name) => sources.includes(name));
  const inIdleTime = runStage("simulations in idle time", simulations, 2);
  for (const { title, names, atOnce } of stagesOf(sources.filter((name) => !IN_IDLE_TIME.includes(name)))) {
    const hasBegunAll = await runStage(title, names, atOnce);
    if (!hasBegunAll) break;
  }
  if (keepsGoing || failed.length === 0) await inIdleTime;
  reportTimes("slowest", times);
  // The end of a long output is what one reads, and often all that is kept.
  for (const failure of failures) process.stdout.write(`${failure.slice(0, FAILURE_LENGTH_MAX)}\n`);
  if (failed.length > 0) process.stderr.write(`failed: ${failed.join(", ")}\n`);
  return failed.length === 0 && !isInterrupted ? 0 : 1;
}

function stagesOf(names: readonly string[]): { title: string; names: string[]; atOnce: number }[] {
  const beginningWith = (starts: string[]) => [
    ...new Set(starts.flatMap((start) => names.filter((name) => name.startsWith(start)))),
  ];
  const deterministic = beginningWith(DETERMINISTIC);
  const alone = beginningWith(ALONE);
  const paired = beginningWith(IN_PAIRS).filter((name) => !alone.includes(name));
  const elsewhere = [...deterministic, ...alone, ...paired];
  const patient = beginningWith([...LONGEST, ""]).filter((name) => !elsewhere.includes(name));
  return [
    { title: "deterministic tests", names: deterministic, atOnce: 2 },
    { title: "tests with real processes", names: patient, atOnce: PATIENT_AT_ONCE },
    { title: "tests that run in pairs", names: paired, atOnce: 2 },
    { title: "tests that run alone", names: alone, atOnce: 1 },
  ];
}

/** Shows the output only at the end, so that it is not mixed with that of another run. */
async function runAndShow(name: string, minutesMax: number): Promise<{ code: number; output: string }> {
  const file = join(mkdtempSync(join(scratch, "run-")), "output");
  const descriptor = openSync(file, "w");
  const code = await run([compiled(name)], minutesMax, () => [name], descriptor);
  closeSync(descriptor);
  const output = readFileSync(file, "utf8");
  process.stdout.write(output);
  return { code, output };
}

/** `running` names the tests that are not over. */
async function run(
  files: readonly string[],
  minutesMax: number,
  running: () => string[],
  output: number | "inherit" = "inherit",
): Promise<number> {
  const concurrency = `--test-concurrency=${files.length}`;
  const isSimulation = IN_IDLE_TIME.some((name) => files.includes(compiled(name)));
  const reporter = `--test-reporter=${output === "inherit" && process.stdout.isTTY ? "spec" : "tap"}`;
  const runner = spawn(process.execPath, [...GC_FLAGS, "--test", reporter, concurrency, ...files], {
    cwd: root,
    env: files.some((file) => INSTALLING.test(file)) ? process.env : { ...process.env, NODE_EXTRA_CA_CERTS: undefined },
    stdio: ["inherit", output, output],
    detached: HAS_GROUPS,
  });
  if (isSimulation) runInIdleTime(runner);
  else if (isLong && DETERMINISTIC.some((start) => files[0]?.startsWith(compiled(start))))
    lowerPriority(runner, DETERMINISTIC_PRIORITY);
  const forward = (signal: NodeJS.Signals) => {
    isInterrupted = true;
    kill(runner, signal);
  };
  process.on("SIGINT", forward).on("SIGTERM", forward);
  const timer = setTimeout(() => {
    process.stderr.write(`not over after ${Math.round(minutesMax)} minutes, and ended: ${running().join("; ")}\n`);
    kill(runner, "SIGKILL");
  }, minutesMax * MS_PER_MINUTE);
  const [code] = (await once(runner, "exit")) as [number | null];
  clearTimeout(timer);
  process.off("SIGINT", forward).off("SIGTERM", forward);
  return code ?? 1;
}

/** Gives a runner the lowest priority, and ends it when another test has failed. */
function runInIdleTime(runner: ChildProcess): void {
  ending.signal.addEventListener("abort", () => runner.exitCode === null && kill(runner, "SIGKILL"));
  lowerPriority(runner, constants.priority.PRIORITY_LOW);
}

function lowerPriority(runner: ChildProcess, priority: number): void {
  try {
    setPriority(runner.pid as number, priority);
    // Linux first shares the cores among the groups of detached processes, which have priorities of their own.
    writeFileSync(`/proc/${runner.pid}/autogroup`, String(priority));
  } catch {
    // Other systems have no such file.
  }
}

/** Ends the test runner and all processes that it and its tests have started. */
function kill(runner: ChildProcess, signal: NodeJS.Signals): void {
  try {
    if (runner.pid !== undefined) process.kill(HAS_GROUPS ? -runner.pid : runner.pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}
