/** The tables of docs/speed.md and of the README, made from the results. */

import { FAULT_TEXTS } from "../../src/cli/bench/own-cluster.js";
import { counted } from "../../src/cli/output/terminal.js";
import { CALLS } from "../calls/calls.js";
import { USUAL } from "../chores/cases.js";
import { FAULTS } from "../limping/cases.js";
import { HEAVY_LOADS } from "../neighbours/loads.js";
import { THIS_BUILD } from "../release/builds.js";
import { type Cell, type Circumstances, numberText, type Row } from "../shared/report.js";
import type { Spread } from "../shared/spread.js";
import { type Name, type Results, type Saved, Unfit } from "./results.js";

const OURS = "MurmurDB";
const CASSANDRA = "Cassandra";
/** The words for the rows of the comparisons, by the beginning of their names. */
const LOADS: Readonly<Record<string, string>> = {
  "read-one": "reads at ONE",
  "read-quorum": "reads at QUORUM",
  "write-one": "writes at ONE",
  "write-quorum": "writes at QUORUM",
  "ten-read-one": "`getMany` of ten keys at ONE",
  "ten-read-quorum": "`getMany` of ten keys at QUORUM",
  "ten-write-quorum": "batches of ten writes at QUORUM",
  "ycsb-a": "YCSB A",
  "ycsb-b": "YCSB B",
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
/** The words for the setups of the bench `release`, with which the names of its rows begin. */
const SETUPS: Readonly<Record<string, string>> = { os: "", tokens: ", with tokens", synced: ", with fsync" };
/** The README has these everyday calls, and all those in which Cassandra is ahead. */
const HEADLINE_CALLS = ["get", "get-many", "put", "increment"];
/** Two clusters of one build can differ by this share in every round. */
const NOISE = 0.05;
const PERCENTILES = ["p50 ms", "p99 ms", "p99.9 ms"];
const TAIL_HEADS = [...PERCENTILES, "p99.9, least", "p99.9, most", "additional reads, %"];
/** The bench `tail` has these rows for each fault, in this order. */
const SIDES = ["without hedging", "with hedging", "no database (the floor)"];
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
  neighbours: {
    ...sectionOf("neighbours", neighboursTable),
    headline: ({ neighbours }) => headlineNeighbours(neighbours),
  },
  calls: {
    ...sectionOf("calls", (calls) => comparison(CASSANDRA, ratesOf(calls, CASSANDRA))),
    headline: ({ calls }) => headlineCalls(calls),
  },
  peers: sectionOf("peers", (peers) => `${comparison(CASSANDRA, ratesOf(peers, CASSANDRA))}\n${stallTable(peers)}`),
  "mild-faults": sectionOf("mild-faults", tailTable),
  limping: sectionOf("limping", limpingTable),
  chores: sectionOf("chores", choresTable),
  sessions: sectionOf("sessions", sessionsTable),
  release: sectionOf("release", releaseTable),
  size: sectionOf("size", (size) => `${comparison(CASSANDRA, ratesOf(size, CASSANDRA))}\n${footprintTable(size)}`),
  agreed: {
    benches: ["agreed", "transactions"],
    text: ({ agreed, transactions }) =>
      comparison("etcd", [...ratesOf(agreed, "etcd"), ...ratesOf(transactions, "etcd")]) +
      methodOf(agreed, transactions),
  },
  archive: {
    benches: ["archive", "rewind"],
    text: ({ archive, rewind }) => archiveTable(archive, rewind) + methodOf(archive, rewind),
  },
  redis: sectionOf("redis", (redis) => comparison("Redis", redisRates(redis))),
  dynamodb: sectionOf("dynamodb", ownTable),
  soak: { ...sectionOf("soak", ownTable), pictured: "soak" },
};

function sectionOf(name: Name, tablesOf: (result: Saved) => string): Section {
  return { benches: [name], text: (results) => tablesOf(results[name]) + methodOf(results[name]) };
}

/** A page outlasts the build that it has measured, so it names that build by its version. */
function versionOf(build: Cell, { version }: Circumstances): Cell {
  return build === THIS_BUILD.name ? version : build;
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
  const [setup = "", ...rest] = row.split("/");
  if (setup in SETUPS) return loadText(rest.join("/")) + SETUPS[setup];
  const [, kind = "", inFlight] = /^([\w-]+)(?:\/(\d+))?/.exec(row) ?? [];
  return `${LOADS[kind] ?? kind}${inFlight === undefined ? "" : `, ${inFlight} in flight`}`;
}

/** The rates beside the last release, and the CPU time of lone requests. */
export function releaseTable(result: Saved): string {
  const release = Object.keys(result.rows[0] ?? {})
    .find((column) => /^of \d/.test(column))
    ?.slice("of ".length);
  if (release === undefined) throw new Unfit("release: there is no ratio to the last release");

  const builds = [THIS_BUILD.name, release];
  const lone = result.rows.filter(({ row }) => String(row).endsWith("/1") && counts(result, row, ...builds));
  const costs = lone.map(({ row }) => [
    loadText(String(row)),
    ...builds.map((store) => rowOf(result, { row, store })["servers us"]),
  ]);
  const { version } = result.measured;
  const rates = comparison(release, ratesOf(result, release), version);
  return `${rates}\n${tableOf(["CPU time of all nodes for a request, µs", version, release], costs)}`;
}

/** Each line has a figure, the one with which it took turns, and their ratio. */
export function archiveTable(archive: Saved, rewind: Saved): string {
  const lineOf = (what: string, [row, other]: readonly Row[], column: string, ratioColumn: string, beside: string) => {
    const { median, least, most } = (row?.[ratioColumn] ?? {}) as Partial<Spread>;
    return [what, row?.[column], beside, other?.[column], median, least, most];
  };
  const rates = ["writes", "transactions"].map((load) => {
    const rows = ["on", "off"].map((side) => rowOf(archive, { what: `${load}, archive ${side}` }));
    return lineOf(`${load} a second with the archive`, rows, "a second", "of the rate without", "without it");
  });
  const latencies = ["running", "none"].map((backup) => rowOf(rewind, { backup }));
  const timeOf = (what: string, step: string) => {
    const times = [rowOf(rewind, { step }), rowOf(rewind, { step: "import" })];
    return lineOf(`${what}, s`, times, "seconds", "of the import", "the import that damaged them");
  };
  return tableOf(
    ["measure", "figure", "beside", "its figure", "ratio", "least", "most"],
    [
      ...rates,
      lineOf("p99 while a node backs itself up, ms", latencies, "p99 ms", "of that without", "no backup"),
      timeOf(rewind.title.toLowerCase(), "rewind"),
      timeOf("the same with `--until`", "rewind --until"),
    ],
  );
}

function redisRates(result: Saved): Rates[] {
  const ours = result.rows.filter(({ server }) => server === OURS);
  return ours.map(({ command, pipeline, ...row }) => ({
    load: pipeline === "1" ? String(command) : `${command}, in pipelines of ${pipeline}`,
    ours: row["commands/s"],
    theirs: rowOf(result, { command, pipeline, server: "Redis" })["commands/s"],
    ratio: row["of Redis"] as Spread,
  }));
}

export function comparison(peer: string, rates: readonly Rates[], ourName = OURS): string {
  const rows = rates.map(({ load, ours, theirs, ratio }) => {
    return [load, ours, theirs, ratio.median, ratio.least, ratio.most, leaderOf(ratio, ourName, peer)];
  });
  return tableOf(["per second", ourName, peer, "ratio", "least", "most", "ahead"], rows);
}

/** A store is ahead only if it leads in every round. Our own lead must also exceed the noise, so that no doubt favours us. */
function leaderOf({ least, most }: Spread, ourName: string, peer: string): string {
  if (least > 1 + NOISE) return ourName;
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

export function headlineCalls(calls: Saved): string {
  const rows = ratesOf(calls, CASSANDRA).flatMap(({ load, ours, theirs, ratio }) => {
    const leader = leaderOf(ratio, OURS, CASSANDRA);
    const isShown = leader === CASSANDRA || HEADLINE_CALLS.some((name) => LOADS[name] === load);
    return isShown ? [[load, ours, theirs, ratio.median, leader]] : [];
  });
  if (rows.length === 0) throw new Unfit("calls: no row counts");
  return tableOf(["per second", `${OURS} ${calls.measured.version}`, CASSANDRA, "ratio", "ahead"], rows);
}

/** The README has the range of the light caller's p99 over all heavy loads, and the number of its failed calls. */
export function headlineNeighbours({ rows }: Saved): string {
  const ours = rows.filter(({ build }) => build === THIS_BUILD.name);
  const p99sMs = ours.flatMap(({ "light p99, ms": cell }) => (typeof cell === "object" ? cell.median : []));
  if (p99sMs.length < ours.length) throw new Unfit("neighbours: all light calls of a row have failed");

  const failures = ours.reduce((sum, row) => sum + Number(row["failed light calls"]), 0);
  const range = `${roughly(Math.min(...p99sMs))} to ${roughly(Math.max(...p99sMs))} ms`;
  return (
    `[Beside a heavy caller](docs/speed.md#beside-a-heavy-caller) that keeps the cluster busy, a light\n` +
    `caller has a p99 of **${range}**, depending on the load, and ${failures || "none"} of its calls failed.\n`
  );
}

/** Two digits are as many as repeated runs agree on. */
function roughly(cell: Cell): string {
  return Number(typeof cell === "object" ? cell.median : cell).toLocaleString("en-US", { maximumSignificantDigits: 2 });
}

function tailCells(row: Row, index: number): Cell[] {
  const { least, most } = (row["p99.9 ms"] ?? {}) as Partial<Spread>;
  const side = `${String(row.side).startsWith("puts") ? "puts, " : ""}${SIDES[index % SIDES.length]}`;
  return [side, ...PERCENTILES.map((name) => row[name]), least, most, row["extra reads %"]];
}

function tailTable({ rows }: Saved): string {
  const cells = rows.map((row, index) => [index % SIDES.length === 0 ? row.fault : "", ...tailCells(row, index)]);
  return tableOf(["fault", "reads", ...TAIL_HEADS], cells);
}

export function headlineTail({ rows, measured }: Saved): string {
  const [unhedged, hedged] = rows.filter(
    ({ fault, side }) => fault === FAULT_TEXTS.stall && !String(side).startsWith("puts"),
  );
  if (!unhedged?.["p99.9 ms"] || !hedged?.["p99.9 ms"]) throw new Unfit("tail: there are too few reads for a p99.9");
  const [withoutMs, withMs] = [unhedged, hedged].map((row) => roughly(row["p99.9 ms"]));
  return (
    `While ${FAULT_TEXTS.stall}, the slowest get in a thousand takes\n` +
    `**${withoutMs} ms** without hedging and **${withMs} ms** with it, for ${roughly(hedged["extra reads %"])} % more reads\n` +
    `([${measured.version} on ${counted(measured.cores, "core")}](docs/speed.md#tail-latency-and-hedged-reads)).\n`
  );
}

/** Each fault has a line for each build. */
function limpingTable({ columns, rows, measured }: Saved): string {
  const heads = columns.slice(2).map(({ name }) => name);
  const cells = rows.map((row) => [
    row.build === THIS_BUILD.name ? (FAULTS.find(({ name }) => name === row.row)?.text ?? row.row) : "",
    versionOf(row.build, measured),
    ...heads.map((name) => row[name]),
  ]);
  return tableOf(["one node", "version", ...heads], cells);
}

function withRange(cell: Cell): Cell {
  return typeof cell === "object" ? `${roughly(cell)} (${roughly(cell.least)} to ${roughly(cell.most)})` : cell;
}

/** Each heavy load has a line for each build. */
function neighboursTable({ columns, rows, measured }: Saved): string {
  const heads = columns.slice(2).map(({ name }) => name);
  const cells = rows.map((row) => [
    row.build === THIS_BUILD.name ? (HEAVY_LOADS.find(({ name }) => name === row.row)?.text ?? row.row) : "",
    versionOf(row.build, measured),
    ...heads.map((name) => withRange(row[name])),
  ]);
  return tableOf(["beside", "version", ...heads], cells);
}

/** Each chore has a line for each build. */
export function choresTable({ rows, measured }: Saved): string {
  const cells = rows.map(({ row, build, ...figures }) => [
    build === THIS_BUILD.name ? (USUAL.chores.find(({ name }) => name === row)?.text ?? row) : "",
    versionOf(build, measured),
    ...["gets", "puts"].flatMap((kind) => [withRange(figures[`${kind} p99 ms`]), figures[`${kind}, of busy cores`]]),
    figures.failed,
    figures.seconds,
  ]);
  const tails = ["p99 of gets, ms", "ratio", "p99 of puts, ms", "ratio"];
  return tableOf(["beside", "version", ...tails, "failed requests", "seconds"], cells);
}

function stallTable(peers: Saved): string {
  const stores = [THIS_BUILD.name, CASSANDRA, `${CASSANDRA}, tuned`].filter((store) => counts(peers, "stall", store));
  const rows = stores.map((store) => {
    const row = rowOf(peers, { row: "stall", store });
    return [store.replace(THIS_BUILD.name, OURS), ...PERCENTILES.map((name) => row[name])];
  });
  return tableOf(["reads while a node stalls", ...PERCENTILES], rows);
}

function sessionsTable({ rows, leftOut = [] }: Saved): string {
  const kept = rows.filter(({ load, datacenters }) => !leftOut.some(({ row }) => row === `${load} (${datacenters})`));
  const cells = kept.map(({ datacenters, load, level, ...row }) => {
    const { median, least, most } = (row["of ONE"] ?? {}) as Partial<Spread>;
    const labels = level === "ONE" ? [datacenters, load] : ["", ""];
    return [...labels, level, row["calls/s"], median, least, most, row["p99 ms"], row["stale reads, %"]];
  });
  const heads = ["datacenters", "load", "level", "per second", "of ONE", "least", "most", "p99 ms", "stale reads, %"];
  return tableOf(heads, cells);
}

/** The first table of a bench as it is, with the medians alone. */
function ownTable({ columns, rows }: Saved): string {
  const heads = columns.map(({ name }) => name);
  const cells = rows.map((row) => heads.map((name) => row[name]));
  return tableOf(heads, cells);
}

function machineText({ measured: { build, date, node, cores, machine } }: Saved): string {
  const where = `${counted(cores, "core")} (${machine})`;
  return `Commit \`${build}\`, measured on ${date.slice(0, 10)} with Node.js ${node.slice(1)}, on ${where}.`;
}

/** Notes on columns that the page lacks, and on what its tables or benchmarks.md say already. */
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

function noteOnPage({ name: bench, measured }: Saved, note: string): string {
  // Two benches may refuse equally many rounds, and then both notes must stay.
  const text = note.replace(/^Refused/, `Refused in \`${bench}\``);
  // Beside the last release, both stores are MurmurDB.
  const hasTwoBuilds = ["release", "chores", "neighbours", "limping"].includes(bench);
  return text.replaceAll(THIS_BUILD.name, hasTwoBuilds ? measured.version : OURS);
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
