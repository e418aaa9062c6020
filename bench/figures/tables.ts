/** The tables of docs/speed.md and of the README, made from the results. */

import { FAULT_TEXTS } from "../../src/cli/bench/own-cluster.js";
import { counted } from "../../src/cli/output/terminal.js";
import { CALLS } from "../calls/calls.js";
import { THIS_BUILD } from "../release/builds.js";
import { type Cell, numberText, type Row } from "../shared/report.js";
import type { Spread } from "../shared/spread.js";
import { type Name, type Results, type Saved, Unfit } from "./results.js";

const OURS = "MurmurDB";
const CASSANDRA = "Cassandra";
/** The words for the rows of the comparisons, by the beginning of their names. */
const LOADS: Readonly<Record<string, string>> = {
  "warm-read": "reads",
  "warm-write": "writes",
  "cold-read": "reads, after the page cache was emptied",
  "cold-write": "writes, after the page cache was emptied",
  "cas-new": "compare-and-set of new keys",
  "put-sustained": "puts of one key, sustained",
  "create-10": "transactions that create ten keys",
  "shared-2": "transfers among 2 of 20 keys",
  "shared-10": "transfers among 10 of 20 keys",
  ...Object.fromEntries(CALLS.map(({ name, text }) => [name, text])),
};
/** The README has these everyday calls, and all those with a ratio below 1, even if that is within the noise. */
const HEADLINE_CALLS = ["get", "get-many", "put", "increment"];
/** Two clusters of one build can differ by this share in every round. */
const NOISE = 0.05;
const PERCENTILES = ["p50 ms", "p99 ms", "p99.9 ms"];
const TAIL_HEADS = [...PERCENTILES, "p99.9, least", "p99.9, most", "additional requests, %"];
/** The bench `tail` has these rows for each fault, in this order. */
const sidesOf = (calls: string): string[] => [
  `${calls} without hedging`,
  `${calls} with hedging`,
  "no database (the floor)",
];
const SIDES_PER_FAULT = 3;
/** Of each of these, less is better. */
const FOOTPRINT = {
  "written, new": "write amplification of a new value",
  "files MB": "files of a node, MB",
  "memory MiB": "memory of a node, MiB",
};

type Block = (results: Results) => string;

export interface Section {
  readonly benches: readonly Name[];
  /** The text between `<!-- NAME -->` and `<!-- end -->` in docs/speed.md. */
  readonly text: Block;
  /** The text between the same lines in the README. */
  readonly headline?: Block;
  /** The bench whose picture is docs/NAME.svg. */
  readonly pictured?: Name;
}

export const SECTIONS: Readonly<Record<string, Section>> = {
  tail: { ...sectionOf("tail", tailTable), headline: ({ tail }) => headlineTail(tail), pictured: "tail" },
  calls: {
    ...sectionOf("calls", (calls) => comparison(CASSANDRA, ratesOf(calls, CASSANDRA))),
    headline: ({ calls }) => headlineCalls(calls),
  },
  size: sectionOf("size", (size) => `${comparison(CASSANDRA, ratesOf(size, CASSANDRA))}\n${footprintTable(size)}`),
  agreed: {
    benches: ["agreed", "transactions"],
    text: ({ agreed, transactions }) =>
      comparison("etcd", [...ratesOf(agreed, "etcd"), ...ratesOf(transactions, "etcd")]) +
      methodOf(agreed, transactions),
  },
};

function sectionOf(name: Name, tablesOf: (result: Saved) => string): Section {
  return { benches: [name], text: (results) => tablesOf(results[name]) + methodOf(results[name]) };
}

/** Whether the figures of all these stores count in a row. */
function counts({ leftOut = [] }: Saved, row: Cell, ...stores: string[]): boolean {
  return !leftOut.some((each) => each.row === row && stores.includes(each.store));
}

/** One load at MurmurDB and at a peer. */
interface Rates {
  readonly load: string;
  readonly ours: Cell;
  readonly theirs: Cell;
  readonly ratio: Spread;
}

export function ratesOf(result: Saved, peer: string): Rates[] {
  const rows = result.rows.filter(({ row }) => counts(result, row, THIS_BUILD.name, peer));
  return rows.map(({ row, "calls/s": ours, [`of ${peer}`]: ratio }) => {
    if (typeof ratio !== "object") throw new Unfit(`${result.name}: ${row} has no ratio to ${peer}`);
    return { load: loadText(String(row)), ours, theirs: rowOf(result, { row, store: peer })["calls/s"], ratio };
  });
}

function loadText(row: string): string {
  const [, kind = "", inFlight] = /^([\w-]+)(?:\/(\d+))?/.exec(row) ?? [];
  return `${LOADS[kind] ?? kind}${inFlight === undefined ? "" : `, ${inFlight} in flight`}`;
}

export function comparison(peer: string, rates: readonly Rates[]): string {
  const rows = rates.map(({ load, ours, theirs, ratio }) => {
    return [load, ours, theirs, ratio.median, ratio.least, ratio.most, leaderOf(ratio, peer)];
  });
  return tableOf(["per second", OURS, peer, "ratio", "least", "most", "ahead"], rows);
}

/** A store is ahead only if it leads in every round. Our own lead must also exceed the noise, so that no doubt favours us. */
function leaderOf({ least, most }: Spread, peer: string): string {
  if (least > 1 + NOISE) return OURS;
  return most < 1 ? peer : "within the noise";
}

function footprintTable(size: Saved): string {
  const rows = [THIS_BUILD.name, CASSANDRA].map((store) => rowOf(size, { keys: "1000000", store }));
  const cells = Object.entries(FOOTPRINT).map(([column, words]) => {
    const [ours, theirs] = rows.map((row) => row[column]);
    return [words, ours, theirs, Number(ours) < Number(theirs) ? OURS : CASSANDRA];
  });
  return tableOf(["", OURS, CASSANDRA, "ahead"], cells);
}

/** It leaves out the ratio. That is the median of the rounds' ratios, and would seem wrong beside the two rates. */
export function headlineCalls(calls: Saved): string {
  const rows = ratesOf(calls, CASSANDRA).flatMap(({ load, ours, theirs, ratio }) => {
    const leader = leaderOf(ratio, CASSANDRA);
    const isShown = ratio.median < 1 || HEADLINE_CALLS.some((name) => LOADS[name] === load);
    return isShown ? [[load, ours, theirs, leader]] : [];
  });
  if (rows.length === 0) throw new Unfit("calls: no row counts");
  return tableOf(["per second", `${OURS} ${calls.measured.version}`, CASSANDRA, "ahead"], rows);
}

/** Two digits are as many as repeated runs agree on. */
function roughly(cell: Cell): string {
  return Number(typeof cell === "object" ? cell.median : cell).toLocaleString("en-US", { maximumSignificantDigits: 2 });
}

function isOfPuts({ side }: Row): boolean {
  return String(side).startsWith("puts");
}

function tailCells(row: Row, index: number): Cell[] {
  const { least, most } = (row["p99.9 ms"] ?? {}) as Partial<Spread>;
  const side = sidesOf(isOfPuts(row) ? "puts" : "gets")[index % SIDES_PER_FAULT];
  return [side, ...PERCENTILES.map((name) => row[name]), least, most, row["extra reads %"]];
}

function tailTable({ rows }: Saved): string {
  const cells = rows.map((row, index) => [index % SIDES_PER_FAULT === 0 ? row.fault : "", ...tailCells(row, index)]);
  return tableOf(["fault", "calls", ...TAIL_HEADS], cells);
}

export function headlineTail({ rows, measured }: Saved): string {
  const stalled = rows.filter(({ fault }) => fault === FAULT_TEXTS.stall);
  const gets = gainOf(stalled.filter((row) => !isOfPuts(row)));
  const puts = gainOf(stalled.filter(isOfPuts));
  return (
    `While ${FAULT_TEXTS.stall}, the slowest get in a thousand takes\n` +
    `**${gets.withoutMs} ms** without hedging and **${gets.withMs} ms** with it, for ${gets.extraPercent} % more reads. ` +
    "The client hedges puts too,\n" +
    `which takes theirs from ${puts.withoutMs} ms to ${puts.withMs} ms\n` +
    `([${measured.version} on ${counted(measured.cores, "core")}](docs/speed.md#tail-latency-and-hedged-reads)).\n`
  );
}

function gainOf([unhedged, hedged]: readonly Row[]): Record<"withoutMs" | "withMs" | "extraPercent", string> {
  if (!unhedged?.["p99.9 ms"] || !hedged?.["p99.9 ms"]) throw new Unfit("tail: there are too few calls for a p99.9");
  return {
    withoutMs: roughly(unhedged["p99.9 ms"]),
    withMs: roughly(hedged["p99.9 ms"]),
    extraPercent: roughly(hedged["extra reads %"]),
  };
}

function machineText({ measured: { build, date, node, cores, machine } }: Saved): string {
  const where = `${counted(cores, "core")} (${machine})`;
  return `Commit \`${build}\`, measured on ${date.slice(0, 10)} with Node.js ${node.slice(1)}, on ${where}.`;
}

/** Notes on columns that the page lacks, and on what its tables or its introduction say already. */
const SAID_ELSEWHERE =
  /^(disk read|written|calls\/s and ms)\b|^(cas-new|put-sustained|shared-\d+|create-\d+): |^3 alternating rounds of 5000/;

/** The notes say how a bench has measured, and what it has refused. Failures and missing rows are not folded away. */
function methodOf(...results: [Saved, ...Saved[]]): string {
  const commands = results.map(({ command }) => command).join("\n");
  const all = results
    .flatMap((result) => result.notes.map((note) => noteOnPage(result, note)))
    .filter((note) => !SAID_ELSEWHERE.test(note));
  const notes = [machineText(results[0]), ...new Set(all)].map((note) => `- ${note}\n`);
  const needsReading = results.some(({ hasFailed, leftOut = [] }) => hasFailed || leftOut.length > 0);
  const summary = `Measured on ${OURS} ${results[0].measured.version}: command and method`;
  const head = `<details${needsReading ? " open" : ""}><summary>${summary}</summary>`;
  return `\n${head}\n\n\`\`\`sh\n${commands}\n\`\`\`\n\n${notes.join("")}\n</details>\n\n`;
}

function noteOnPage({ name: bench }: Saved, note: string): string {
  // Two benches may refuse equally many rounds, and then both notes must stay.
  return note.replace(/^Refused/, `Refused in \`${bench}\``).replaceAll(THIS_BUILD.name, OURS);
}

/** The first row, in any table of the result, that has these cells. */
function rowOf({ name, rows, more = [] }: Saved, labels: Row): Row {
  const all = [...rows, ...more.flatMap((table) => table.rows)];
  const found = all.find((row) => Object.entries(labels).every(([column, cell]) => row[column] === cell));
  if (found === undefined) throw new Unfit(`${name}: there is no row for ${Object.values(labels).join(", ")}`);
  return found;
}

function tableOf(heads: readonly string[], rows: readonly Cell[][]): string {
  if (rows.length === 0) return "";
  const alignments = heads.map((_, index) => (typeof rows[0]?.[index] === "string" ? "---" : "--:"));
  return [heads, alignments, ...rows].map((cells) => `| ${cells.map(figureOf).join(" | ")} |\n`).join("");
}

/** JSON has `null` for a number that could not be measured. */
function figureOf(cell: Cell | null): string {
  const figure = typeof cell === "object" ? cell?.median : cell;
  return typeof figure === "number" ? numberText(figure) : (figure ?? "");
}
