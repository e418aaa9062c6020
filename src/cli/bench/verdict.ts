/**
 * What a measurement allows to say: its figures, what was wrong with the run, and one sentence. The sentence claims a
 * difference only if the run was sound and the confidence interval of the ratio does not include 1.
 */

import { IDLE_PERCENT_TARGET, type Trial } from "../../testing/load/fit-rate.js";
import { idlePercentOf } from "../../testing/load/machine-time.js";
import { type Ratio, ROUNDS_MIN, ratioOf } from "../../testing/load/ratio.js";
import {
  allErrors,
  type Histogram,
  type LoadReport,
  merged,
  PERCENTILES,
  samplesFor,
} from "../../testing/load/report.js";
import { sumOf } from "../../util/exact-sum.js";
import { counted, figure, grouped } from "../output/terminal.js";
import type { Measurement } from "./measure.js";
import { NEVER, secondsFor, subjectOf } from "./settings.js";

/** With a larger share of failed requests, the run has failed. */
const FAILED_SHARE_MAX = 0.01;
/** With a smaller share of its requests served in time, the rate was not reached. */
export const REACHED_SHARE_MIN = 0.9;
/** A machine is too busy if one in a hundred of the floor's bytes, or of the generator's requests, waits this long. */
export const BUSY_MS = 25;
/** With less idle CPU time, requests wait for the cores so often that the tail is theirs. */
export const IDLE_PERCENT_MIN = 30;
export const STOLEN_PERCENT_MAX = 5;
const TAIL = 0.999;

/** The percentiles that a sentence can be about, the highest first. */
const SLOWEST: ReadonlyArray<readonly [percentile: string, share: number, among: string]> = [
  ["p99.9", TAIL, "a thousand"],
  ["p99", 0.99, "a hundred"],
  ["p90", 0.9, "ten"],
];

/** The figures of one side. */
export interface Figures {
  readonly report: LoadReport;
  readonly reads: Histogram;
  readonly writes: Histogram;
  /** One of these two, as `subjectOf` says. The floor has only reads. */
  readonly measured: Histogram;
  readonly errors: ReadonlyMap<string, number>;
  readonly requests: number;
  readonly perSecond: number;
  /** The hedges of nodes and client, in percent of the reads and writes. */
  readonly extraPercent: number;
  /** How late requests left the generator, at p99. */
  readonly waitedMs: number | undefined;
  /** The shares of this machine's CPU time in the side's slots; undefined where the system does not tell them. */
  readonly idlePercent: number | undefined;
  readonly stolenPercent: number | undefined;
}

export interface Verdict {
  /** `gain` and `loss`: of the second policy against the first. `measured`: a sound run of one policy. */
  readonly kind: "gain" | "loss" | "unknown" | "measured";
  readonly sentence: string;
}

export interface BenchResult extends Measurement {
  readonly figures: readonly Figures[];
  readonly floorFigures: Figures;
  /** The ratio between the two policies at each percentile. The map is empty without a comparison. */
  readonly ratios: ReadonlyMap<string, Ratio | undefined>;
  readonly warnings: readonly string[];
  readonly verdict: Verdict;
  readonly hasFailed: boolean;
}

export function judged(measurement: Measurement): BenchResult {
  const { sides, isComplete } = measurement;
  const subject = subjectOf(measurement.settings);
  const figures = sides.map((side) => figuresOf(side, subject));
  const floorFigures = figuresOf(measurement.floor, "read");
  const [first, second] = sides;
  const rounds = `${subject}Rounds` as const;
  const compared = (share: number) => first && second && ratioOf(first[rounds], second[rounds], share);
  const ratios = new Map(second === undefined ? [] : PERCENTILES.map(([name, share]) => [name, compared(share)]));
  const flaws = flawsOf(measurement, figures, floorFigures);
  const warnings = [...flaws, ...remarksOn(measurement, figures)];
  const verdict =
    second === undefined
      ? aboutOne(figures[0] as Figures, floorFigures, flaws, subject)
      : aboutTwo(figures, ratios, flaws, subject);
  const hasFailed = !isComplete || figures.some(hasTooManyErrors);
  return { ...measurement, figures, floorFigures, ratios, warnings, verdict, hasFailed };
}

type Subject = ReturnType<typeof subjectOf>;

function figuresOf(report: LoadReport, subject: Subject): Figures {
  const errors = allErrors([report]);
  const reads = merged(report.readRounds);
  const writes = merged([report.writes]);
  const { all, stolen } = report.machineTime;
  return {
    report,
    reads,
    writes,
    measured: subject === "read" ? reads : writes,
    errors,
    requests: report.answered + sumOf([...errors.values()]),
    perSecond: report.answered / Math.max(0.001, report.seconds),
    extraPercent: (100 * (report.nodeHedges + report.clientHedges)) / Math.max(1, reads.count + writes.count),
    waitedMs: merged([report.waits]).quantile(0.99),
    idlePercent: idlePercentOf(report.machineTime),
    stolenPercent: stolen === undefined || all <= 0 ? undefined : (100 * stolen) / all,
  };
}

function hasTooManyErrors({ requests, report }: Figures): boolean {
  return requests - report.answered > FAILED_SHARE_MAX * requests;
}

/** The reasons not to believe the figures of a run. */
function flawsOf({ settings, sides, isComplete }: Measurement, figures: readonly Figures[], floor: Figures): string[] {
  const flaws = isComplete ? [] : ["the run was stopped before its end"];
  const requests = sumOf(figures.map((side) => side.requests));
  const served = sumOf(sides.map((side) => side.answered));
  if (figures.some(hasTooManyErrors)) {
    const limit = `more than ${100 * FAILED_SHARE_MAX} %${figures.length > 1 ? " of one side" : ""}`;
    flaws.push(`${grouped(requests - served)} of ${counted(requests, "request")} failed, ${limit}`);
  }
  // Requests come by chance, so the rate is compared with those that were due.
  const seconds = sumOf(sides.map((side) => side.seconds));
  const dueSeconds = seconds - sumOf(sides.map((side) => side.overrunSeconds));
  if (served / seconds < (REACHED_SHARE_MIN * requests) / dueSeconds) {
    flaws.push(`the rate was not reached: asked ${grouped(settings.rate)}/s, reached ${grouped(served / seconds)}/s`);
  }
  const floorMs = floor.reads.quantile(0.99) ?? 0;
  const waitedMs = Math.max(...figures.map((side) => side.waitedMs ?? 0));
  if (floorMs > BUSY_MS) flaws.push(`this machine was too busy: p99 of its floor was ${figure(floorMs)} ms`);
  else if (waitedMs > BUSY_MS)
    flaws.push(`this machine was too busy: requests left ${figure(waitedMs)} ms late at p99`);
  return flaws;
}

/** What a reader should know, although the figures are right. */
function remarksOn({ settings, setup, sides }: Measurement, figures: readonly Figures[]): string[] {
  const { rate, readShare, policies, seconds } = settings;
  const remarks: string[] = [];
  const enough = secondsFor(TAIL, rate * (readShare || 1));
  if (figures.some(({ measured }) => measured.count < samplesFor(TAIL))) {
    remarks.push(
      `p99.9 needs ${grouped(samplesFor(TAIL))} ${subjectOf(settings)}s${seconds < enough ? `: --seconds ${enough}` : ""}`,
    );
  }
  if (policies.length > 1 && readShare > 0 && (policies[1] ?? setup.hedge) === NEVER) {
    remarks.push(
      "the bucket's policy is never, so the nodes do the same on both sides; --hedge p95 compares with another",
    );
  }
  const idlePercent = Math.min(...figures.map((side) => side.idlePercent ?? 100));
  if (idlePercent < IDLE_PERCENT_MIN) {
    const advised = Math.max(1, Number(((rate * (100 - IDLE_PERCENT_TARGET)) / (100 - idlePercent)).toPrecision(1)));
    const cause = `only ${idlePercent.toFixed(0)} % of the CPU time was idle, so requests have waited for the cores`;
    remarks.push(`${cause}: end other programs, or lower the rate, as with --rate ${advised}`);
  }
  const stolenPercent = Math.max(...figures.map((side) => side.stolenPercent ?? 0));
  if (stolenPercent > STOLEN_PERCENT_MAX)
    remarks.push(
      `the host of this machine has taken ${stolenPercent.toFixed(0)} % of its CPU time: measure again later`,
    );
  const missing = sumOf(sides.map((side) => side.missing));
  if (missing > 0)
    remarks.push(`${counted(missing, "read")} found no value: it had expired, or not yet reached that replica`);
  return remarks;
}

/** What to tell the user before minutes of measuring, if even the chosen trial has found the machine too busy. */
export function busyWarningOf({ rate, idlePercent }: Trial): string | undefined {
  if (idlePercent === undefined || idlePercent >= IDLE_PERCENT_MIN) return undefined;
  return (
    `warning: this machine is too busy: a trial of ${rate} a second left only ${idlePercent.toFixed(0)} % of its CPU time idle, ` +
    "so the run will mostly measure the wait for the cores; stop it with Ctrl-C, end other programs, and try again"
  );
}

function aboutOne({ measured }: Figures, floor: Figures, flaws: readonly string[], subject: Subject): Verdict {
  if (flaws[0] !== undefined) return unknown(flaws[0]);
  const [, share, among] = SLOWEST.find(([, each]) => measured.quantile(each) !== undefined) ?? [];
  if (share === undefined) return unknown(`there were too few ${subject}s`);
  const floorMs = floor.reads.quantile(share);
  const beside = floorMs === undefined ? "" : `; the floor of this machine is ${rounded(floorMs)} ms`;
  const sentence = `The slowest ${subject} in ${among} took ${rounded(measured.quantile(share))} ms${beside}.`;
  return { kind: "measured", sentence };
}

function aboutTwo(
  figures: readonly Figures[],
  ratios: BenchResult["ratios"],
  flaws: readonly string[],
  subject: Subject,
): Verdict {
  const [never, hedged] = figures as [Figures, Figures];
  if (flaws[0] !== undefined) return unknown(flaws[0]);
  if (hedged.extraPercent === 0) {
    return unknown(
      `no hedge was sent, so both sides did the same: no ${subject} was slow, or its consistency level leaves no spare replica`,
    );
  }
  // One pause of the machine can hide a gain at the highest percentile, so the next one is looked at too.
  const known = SLOWEST.flatMap(([name, share, among]) => {
    const ratio = ratios.get(name);
    return ratio?.spread === undefined ? [] : [{ name, share, among, value: ratio.value, spread: ratio.spread }];
  }).slice(0, 2);
  const clear = known.find(({ spread: [least, most] }) => least > 1 || most < 1);
  const told = clear ?? known[0];
  if (told === undefined) return unknown(`a comparison needs at least 100 ${subject}s and --seconds ${ROUNDS_MIN}`);
  const [withMs, withoutMs] = [hedged, never].map(({ measured }) => rounded(measured.quantile(told.share)));
  const took = `the slowest ${subject} in ${told.among} (${told.name}) took ${withMs} ms`;
  if (clear === undefined) {
    const spread = told.spread.map(figure).join(" to ");
    return unknown(
      `${took} with hedging and ${withoutMs} without, but the confidence interval of their ratio (${spread}) includes 1`,
    );
  }
  const cost = `for ${hedged.extraPercent < 0.1 ? "less than 0.1" : rounded(hedged.extraPercent)} % more ${subject}s`;
  if (clear.value > 1) return { kind: "gain", sentence: `With hedging ${took} in place of ${withoutMs}, ${cost}.` };
  return { kind: "loss", sentence: `Hedging did harm: ${took} in place of ${withoutMs}, ${cost}.` };
}

function unknown(reason: string): Verdict {
  return { kind: "unknown", sentence: `Nothing can be told: ${reason}.` };
}

function rounded(value = 0): string {
  return value < 9.95 ? value.toFixed(1) : grouped(value);
}
