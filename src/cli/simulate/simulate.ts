/**
 * `murmur simulate`: runs simulated clusters on virtual time, with random faults.
 *
 * A seed gives the same run on every machine. A failure prints the command that replays
 * it; `--trace` prints its events, and `--shrink` finds fewer steps that still fail.
 */

import { availableParallelism } from "node:os";
import { setFlagsFromString } from "node:v8";
import { Worker } from "node:worker_threads";
import { hasField, onOwnMessage } from "../../machine/system/own-messages.js";
import { Checks } from "../../sim/checkers/checks.js";
import { PROBES } from "../../sim/probes.js";
import { drawScript } from "../../sim/script/draw.js";
import type { Script } from "../../sim/script/script.js";
import { shrink } from "../../sim/shrink.js";
import { type RunResult, replayTwice, simulate as runScript } from "../../sim/simulation.js";
import { EXIT, type ExitCode, usage } from "../exit.js";
import { counted, grouped, ProgressLine, print, printJson, say, sayFailure, span, table } from "../output/terminal.js";

interface SimulateOptions {
  readonly seed?: string;
  readonly seeds?: string;
  readonly once?: boolean;
  readonly trace?: boolean;
  readonly shrink?: boolean;
  readonly json?: boolean;
}

/** A run makes much short-lived garbage. With more room for new objects, it is collected a tenth as often. */
const MEMORY_LIMITS = { maxYoungGenerationSizeMb: 96 };
/**
 * V8 inlines less into one function than by default (920 bytes of bytecode). With the default, it would optimise nearly
 * all the code of a cluster, which takes a third of the time of the first forty seeds.
 */
const INLINED_BYTES_MAX = 300;
const SHRINK_RUNS_MAX = 600;
const SEED_MAX = 2 ** 32;

export async function simulate(options: SimulateOptions): Promise<ExitCode> {
  const first = wholeNumber("--seed", options.seed ?? "1", 0);
  const count = wholeNumber("--seeds", options.seeds ?? "1", 1);
  if (count > 1 && (options.trace || options.shrink))
    throw usage("--trace and --shrink are for one seed: leave out --seeds");
  return count === 1 ? runOne(first, options) : runMany(first, count, options);
}

function runOne(seed: number, options: SimulateOptions): ExitCode {
  const script = drawScript(seed);
  const result = options.once ? runScript(script) : replayTwice(script);
  const smallest = options.shrink && !result.ok ? shrunk(script) : script;
  if (options.trace || (options.shrink && !result.ok)) runScript(smallest, options.json ? say : print);
  return report(result, options);
}

function shrunk(script: Script): Script {
  const { script: smallest, runs } = shrink(script, (candidate) => !runScript(candidate).ok, SHRINK_RUNS_MAX);
  say(`shrunk from ${script.steps.length} to ${counted(smallest.steps.length, "step")} in ${counted(runs, "run")}`);
  say(JSON.stringify(smallest));
  return smallest;
}

function report(result: RunResult, { json }: SimulateOptions): ExitCode {
  const summary = new SimulationSummary();
  summary.add(result);
  if (json) printJson(result);
  else print(summary.text());
  if (!result.ok) sayFailureOf(result);
  return result.ok ? EXIT.ok : EXIT.failure;
}

/** Each worker takes the next seed when it has finished one. Results are reported in the order of seeds. */
async function runMany(first: number, count: number, { json, once = false }: SimulateOptions): Promise<ExitCode> {
  const summary = new SimulationSummary();
  const progress = new ProgressLine(() => ({
    share: summary.runs / count,
    text: summary.line,
  }));
  const finished = new Map<number, RunResult>();
  let nextSeed = first;
  const onResult = (result: RunResult) => {
    finished.set(result.seed, result);
    for (let next = finished.get(nextSeed); next !== undefined; next = finished.get(nextSeed)) {
      finished.delete(nextSeed++);
      summary.add(next);
      if (json) printJson(next);
      if (!next.ok) progress.interject(failureText(next));
    }
  };
  await inWorkers(first, count, once, onResult).finally(() => progress.end());
  const speed = summary.speed(progress.elapsedMs, Math.min(count, availableParallelism()), once);
  if (json) say(speed);
  else print(`${summary.text()}\n${speed}`);
  return summary.failures === 0 ? EXIT.ok : EXIT.failure;
}

async function inWorkers(
  first: number,
  count: number,
  once: boolean,
  onResult: (result: RunResult) => void,
): Promise<void> {
  setFlagsFromString(`--max-inlined-bytecode-size-cumulative=${INLINED_BYTES_MAX}`);
  let next = first;
  const work = () =>
    new Promise<void>((resolve, reject) => {
      const worker = new Worker(new URL("./simulate-worker.js", import.meta.url), {
        resourceLimits: MEMORY_LIMITS,
        workerData: { once },
      });
      const assignNext = () => (next < first + count ? worker.postMessage(next++) : worker.terminate());
      onOwnMessage(worker, hasField("traceHash"), (result: RunResult) => {
        onResult(result);
        assignNext();
      });
      worker.on("error", reject).on("exit", () => resolve());
      assignNext();
    });
  await Promise.all(Array.from({ length: Math.min(count, availableParallelism()) }, work));
}

function sayFailureOf(result: RunResult): void {
  for (const line of failureText(result).split("\n")) sayFailure(line);
}

function failureText({ seed, failure }: RunResult): string {
  return `seed ${seed}: ${failure}\nreplay it with: murmur simulate --seed ${seed} --trace`;
}

function wholeNumber(name: string, text: string, least: number): number {
  const value = Number(text);
  if (/^\d+$/.test(text) && value >= least && value < SEED_MAX) return value;
  throw usage(`${name}: expected a whole number of at least ${least}, found ${JSON.stringify(text)}`);
}

/** With fewer seeds, most rare paths are missed by chance, so they are not listed. */
const RUNS_FOR_MISSED_MIN = 100;

/** Sums up many runs: operations, faults, checks, and the rare paths that were taken or missed. */
class SimulationSummary {
  runs = 0;
  failures = 0;
  private simulatedMs = 0;
  private readonly operations = new Map<string, number>();
  private readonly faults = new Map<string, number>();
  private readonly probes = new Map<string, number>();
  private readonly checks = new Checks();

  add(result: RunResult): void {
    this.runs++;
    if (!result.ok) this.failures++;
    this.simulatedMs += result.simulatedMs;
    for (const [kind, count] of Object.entries(result.operations)) addTo(this.operations, kind, count);
    for (const [kind, count] of Object.entries(result.faults)) addTo(this.faults, kind, count);
    this.checks.add(result.checks);
    for (const probe of result.probes) addTo(this.probes, probe, 1);
  }

  /** The totals so far, in one line. */
  get line(): string {
    return `${counted(this.runs, "seed")}, ${span(this.simulatedMs)} of virtual time, ${counted(this.failures, "failure")}`;
  }

  /** How many times faster than real time the runs were. */
  speed(elapsedMs: number, threads: number, once: boolean): string {
    const times = ((once ? 1 : 2) * this.simulatedMs) / elapsedMs / threads;
    return `${grouped(times)} times real time per thread (${threads}), each seed run ${once ? "once" : "twice"}, in ${(elapsedMs / 1000).toFixed(0)} s`;
  }

  text(): string {
    // Hanley and Lippman-Hand 1983: after n runs without a failure, the failure rate is at most 3/n, with 95 %
    // confidence.
    const bound =
      this.failures === 0 && this.runs > 3
        ? `; with 95 % confidence fewer than ${(300 / this.runs).toPrecision(2)} % of all seeds fail`
        : "";
    const missed = PROBES.filter((probe) => !this.probes.has(probe));
    const checks = this.checks.all.map(({ promise, made, excused }) => [
      `  ${promise}`,
      grouped(made),
      grouped(excused),
    ]);
    return [
      `${this.line}${bound}`,
      section("operations", this.operations),
      section("faults", this.faults),
      table([["checks", "made", "excused"], ...checks], [1, 2]),
      section("rare paths, and the number of seeds that took them", this.probes),
      ...(this.runs < RUNS_FOR_MISSED_MIN
        ? []
        : [
            `never taken: ${missed.join("; ") || "none, every rare path was taken"}`,
            `never made: ${this.checks.neverMade.join("; ") || "none, every check was made"}`,
          ]),
    ].join("\n\n");
  }
}

function section(title: string, counts: ReadonlyMap<string, number>): string {
  const rows = [...counts].sort(([a], [b]) => (a < b ? -1 : 1)).map(([name, count]) => [`  ${name}`, grouped(count)]);
  return `${title}\n${table(rows, [1])}`;
}

function addTo(counts: Map<string, number>, name: string, count: number): void {
  counts.set(name, (counts.get(name) ?? 0) + count);
}
