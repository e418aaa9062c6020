/**
 * The parts of a result that the terminal and the page have in common: settings, table, counts and curves.
 */
import { availableParallelism } from "node:os";
import type { Trial } from "../../testing/load/fit-rate.js";
import { SCAN_KEYS_MAX } from "../../testing/load/mix.js";
import { type Histogram, PERCENTILES } from "../../testing/load/report.js";
import type { Curve } from "../../web/parts/tail.js";
import { counted, figure, grouped } from "../output/terminal.js";
import { FAULT_TEXTS } from "./own-cluster.js";
import { FITTED_RATES, NEVER, subjectOf } from "./settings.js";
import type { CurvePanel } from "./svg.js";
import type { BenchResult, Figures } from "./verdict.js";

/** A curve ends at so many reads: the very slowest would add a power of ten to its axis, and tell nothing. */
const CURVE_END_READS = 3;
const FLOOR = "floor";
export const FLOOR_TEXT = "a byte through two bare Node.js processes on this machine, on the same schedule";
const KIND_TEXTS = {
  latest: "reads of the latest keys",
  scan: `scans of 1 to ${SCAN_KEYS_MAX} keys`,
  insert: "inserts",
  "read-modify-write": "read-modify-writes",
};

/** The consistency levels that were used. */
export function levelsOf({ settings, setup }: BenchResult): { read: string; write: string } {
  return {
    read: settings.readLevel ?? setup.consistency.read.toString(),
    write: settings.writeLevel ?? setup.consistency.write.toString(),
  };
}

/** The policy of each side, as the options name it. */
export function sideNames({ settings }: BenchResult): string[] {
  return settings.policies.map((policy) => policy ?? "default");
}

/** The settings of the run, in one line for each subject. */
export function settingLines(result: BenchResult): Array<readonly [subject: string, text: string]> {
  const { settings, setup, isComplete, fitted } = result;
  const { rate, seconds, warmUpSeconds, readShare, keys, valueBytes, distribution, bucket, policies, fault } = settings;
  const { read, write } = levelsOf(result);
  const reads = `${settings.reads === undefined ? "reads" : KIND_TEXTS[settings.reads]} at ${read}`;
  const writes = `${settings.writes === undefined ? "writes" : KIND_TEXTS[settings.writes]} at ${write}`;
  const mix = readShare === 1 ? reads : readShare === 0 ? writes : `${100 * readShare} % ${reads}, ${writes}`;
  const hedging = policies.map((policy) => policy ?? `default (${setup.hedge})`).join(" and ");
  const time = `${seconds} s${policies.length > 1 ? " each, in turns" : ""}, after ${warmUpSeconds} s of warm-up`;
  const place = settings.datacenter === undefined ? "" : ` in the datacenter ${settings.datacenter}`;
  const via = setup.via === "client" ? `through MurmurClient${place}` : "plain HTTP";
  return [
    ["load", `${mix}${settings.inSessions ? ", in sessions" : ""}, ${grouped(rate)} a second, ${via}`],
    ...(fitted === undefined ? [] : [["rate", fittedText(fitted)] as const]),
    ["hedging", `${hedging}; ${time}; ${isComplete ? "the run was complete" : "stopped early"}`],
    ["cluster", clusterText(result)],
    ...(fault === undefined ? [] : [["fault", FAULT_TEXTS[fault]] as const]),
    ["data", `${counted(keys, "key")} of ${counted(valueBytes, "byte")} in the bucket ${bucket}, ${distribution}`],
  ];
}

function fittedText({ rate, idlePercent }: Trial): string {
  if (idlePercent === undefined) return "a guess, because the system does not tell how busy its cores are";
  const aim = `chosen from ${FITTED_RATES.least} to ${grouped(FITTED_RATES.most)} to keep half of the CPU time idle`;
  return `${aim}; a trial of ${grouped(rate)} a second left ${idlePercent.toFixed(0)} %`;
}

function clusterText({ setup: { urls, via, replication, source } }: BenchResult): string {
  const nodes = counted(urls.length, "node");
  const replicas = replication === undefined ? "" : `, replication ${JSON.stringify(replication).replaceAll('"', "")}`;
  if (source === undefined) return `${via === "http" ? `${urls[0]} alone` : `the running one, ${nodes} up`}${replicas}`;
  const fewer = source.nodes > urls.length ? ` in place of ${source.nodes}` : "";
  const settings = `the settings of ${source.name}, but not its hosts, ports, data or security`;
  return `its own, ${nodes}${fewer} on this machine${replicas}; ${settings}`;
}

/** When and on what kind of machine the run was measured. */
export function machineText(): string {
  return `${new Date().toISOString().slice(0, 10)}, Node.js ${process.version}, ${counted(availableParallelism(), "core")}`;
}

/** The table of latencies, with its head. */
export function tableRows(result: BenchResult): string[][] {
  const { figures, floorFigures, ratios } = result;
  const names = sideNames(result);
  const rowOf = (name: string, histogram: Histogram) => {
    const percentiles = PERCENTILES.map(([, share]) => figure(histogram.quantile(share)));
    return histogram.count === 0 ? [] : [[name, ...percentiles, figure(histogram.mostMs), grouped(histogram.count)]];
  };
  const rowsOf = (kind: "reads" | "writes") =>
    figures.flatMap((side, index) => rowOf(names.length > 1 ? `${kind}, hedge ${names[index]}` : kind, side[kind]));
  const all = [...ratios.values()];
  const comparison = [
    [`${subjectOf(result.settings)}s, ${names.join(" / ")}`, ...all.map((ratio) => figure(ratio?.value))],
    ["  confidence interval, from", ...all.map((ratio) => figure(ratio?.spread?.[0]))],
    ["  confidence interval, to", ...all.map((ratio) => figure(ratio?.spread?.[1]))],
  ];
  return [
    ["ms", ...PERCENTILES.map(([name]) => name), "longest", "requests"],
    ...rowsOf("reads"),
    ...rowsOf("writes"),
    ...rowOf(FLOOR, floorFigures.reads),
    // A ratio without its confidence interval would be taken for a result.
    ...(all.some((ratio) => ratio?.spread !== undefined) ? comparison : []),
  ];
}

/** For each side its requests, errors and hedges, and the load of the generator. */
export function countLines(result: BenchResult): string[][] {
  const names = sideNames(result);
  return result.figures.map((side, index) => {
    const { requests, perSecond, errors, report, waitedMs } = side;
    const rates = `reached ${grouped(perSecond)}/s, asked ${grouped(result.settings.rate)}/s`;
    const failed = [...errors].map(([code, count]) => `${grouped(count)} ${code}`).join(", ") || "none";
    const waited = waitedMs === undefined ? "" : `, requests left ${figure(waitedMs)} ms late at p99`;
    const hedges = `${grouped(report.nodeHedges)} by nodes, ${grouped(report.clientHedges)} by the client`;
    return [
      `${names.length > 1 ? `hedge ${names[index]}: ` : ""}${counted(requests, "request")}, ${rates}; errors: ${failed}`,
      `hedges: ${side.extraPercent.toFixed(2)} % of the ${side.writes.count === 0 ? "reads" : "requests"} (${hedges})`,
      ...(result.settings.policies[index] === NEVER ? [] : [`held back: ${heldBackText(result, side)}`]),
      `machine: ${machineUseText(side)}`,
      `generator: ${coresOf(side).toFixed(2)} of a core, loop lag ${figure(report.loopLagMs)} ms at p99${waited}`,
    ];
  });
}

/** The nodes count for all their clients. */
function heldBackText({ clusterCounts }: BenchResult, { report: { clientHeldBack } }: Figures): string {
  const { withoutBudget, withoutSpare } = clientHeldBack;
  const byClient = `by the client ${grouped(withoutBudget)} for its budget, ${grouped(withoutSpare)} as all nodes were late`;
  if (clusterCounts === undefined) return byClient;
  const [refused, postponed] = ["refused", "postponed"].map((outcome) =>
    grouped(clusterCounts.hedges.get(outcome) ?? 0),
  );
  return `by nodes ${refused} for their budget, ${postponed} for their own lag; ${byClient}`;
}

function machineUseText({ idlePercent, stolenPercent }: Figures): string {
  if (idlePercent === undefined) return "the system does not tell how busy its cores were";
  const stolen = stolenPercent === undefined ? "" : `, and ${stolenPercent.toFixed(0)} % was stolen by the host`;
  return `${idlePercent.toFixed(0)} % of the CPU time was idle${stolen}`;
}

export function coresOf({ report }: Figures): number {
  return report.cpuMicros / 1e6 / Math.max(0.001, report.seconds);
}

/** The measured requests of each side and of the floor, with the kind of curve that they get. */
export function distributions(result: BenchResult): Array<Omit<Curve, "points"> & { readonly reads: Histogram }> {
  const { figures, floorFigures } = result;
  const sides = sideNames(result).map((name, index) => {
    const kind = index < figures.length - 1 ? "reference" : "subject";
    return { name: `hedge ${name}`, kind, reads: (figures[index] as Figures).measured } as const;
  });
  return [...sides, { name: FLOOR, kind: "floor", reads: floorFigures.reads } as const].filter(
    ({ reads }) => reads.count > 0,
  );
}

export function panelOf(result: BenchResult): CurvePanel {
  const { fault, rate } = result.settings;
  const curves = distributions(result).map(({ name, kind, reads }) => {
    const steps = reads.steps().filter(({ shareAbove }) => shareAbove * reads.count >= CURVE_END_READS);
    return { name, kind, points: steps.map(({ ms, shareAbove }) => [ms, shareAbove] as const) };
  });
  const load = `${grouped(rate)} requests a second`;
  return { title: fault === undefined ? load : `${load}, ${FAULT_TEXTS[fault]}`, curves };
}
