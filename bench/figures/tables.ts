/** The tables of docs/speed.md and of the README, made from the results. */
import { FAULT_TEXTS } from "../../src/cli/bench/own-cluster.js";
import { counted } from "../../src/cli/output/terminal.js";
import { THIS_BUILD } from "../release/builds.js";
import { type Cell, numberText, type Row } from "../shared/report.js";
import type { Spread } from "../shared/spread.js";
import { type Results, type Saved, Unfit } from "./results.js";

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
};
/** The words for the setups of the bench `release`, with which the names of its rows begin. */
const SETUPS = { os: "`durability: os`", tokens: "the same, with tokens", synced: "default durability" };
const HEADLINE_LOADS = {
  "read-quorum/16": "concurrent reads",
  "write-quorum/16": "concurrent writes",
  "write-quorum/1": "one write at a time",
};
const PERCENTILES = ["p50 ms", "p99 ms", "p99.9 ms"];
const TAIL_HEADS = [...PERCENTILES, "p99.9, least", "p99.9, most", "additional reads, %"];
/** The bench `tail` has these rows for each fault, in this order. */
const SIDES = ["without hedging", "with hedging", "the floor of this machine"];
/** Of each of these, less is better. */
const FOOTPRINT = {
  "written, new": "write amplification of a new value",
  "files MB": "files of a node, MB",
  "memory MiB": "memory of a node, MiB",
};

type Block = (results: Results) => string;

/** By page: what makes the texts that stand between `<!-- NAME -->` and `<!-- end -->`, by name. */
export const BLOCKS: Readonly<Record<string, Readonly<Record<string, Block>>>> = {
  "README.md": { tail: ({ tail }) => headlineTail(tail), peers: ({ peers }) => headlinePeers(peers) },
  "docs/speed.md": {
    machine: ({ tail }) => machineText(tail),
    tail: ({ tail }) => tailTable(tail) + methodOf(tail),
    sessions: ({ sessions }) => sessionsTable(sessions) + methodOf(sessions),
    peers: ({ peers }) => comparison(CASSANDRA, ratesOf(peers, CASSANDRA)) + methodOf(peers),
    stall: ({ peers }) => stallTable(peers),
    release: ({ release, size }) => releaseTable(release, size),
    size: ({ size }) =>
      `${comparison(CASSANDRA, ratesOf(size, CASSANDRA))}\n${sideBySide(footprintOf(size))}${methodOf(size)}`,
    agreed: ({ agreed, transactions }) =>
      comparison("etcd", [...ratesOf(agreed, "etcd"), ...ratesOf(transactions, "etcd")]) +
      methodOf(agreed, transactions),
    redis: ({ redis }) => comparison("Redis", redisRates(redis)) + methodOf(redis),
    dynamodb: ({ dynamodb }) => ownTable(dynamodb) + methodOf(dynamodb),
    soak: ({ soak }) => ownTable(soak) + methodOf(soak),
  },
};

/** One load at MurmurDB and at a peer. */
interface Rates {
  readonly load: string;
  readonly ours: Cell;
  readonly theirs: Cell;
  readonly ratio: Spread;
}

export function ratesOf(result: Saved, peer: string): Rates[] {
  return result.rows.map(({ row, "calls/s": ours, [`of ${peer}`]: ratio }) => {
    if (typeof ratio !== "object") throw new Unfit(`${result.name}: ${row} has no ratio to ${peer}`);
    return { load: loadText(String(row)), ours, theirs: rowOf(result, { row, store: peer })["calls/s"], ratio };
  });
}

function loadText(row: string): string {
  const [, kind = "", inFlight] = /^([\w-]+)(?:\/(\d+))?/.exec(row) ?? [];
  return `${LOADS[kind] ?? kind}${inFlight === undefined ? "" : `, ${inFlight} in flight`}`;
}

/** The ratios to the last release: a row for each load, and a column for each setup. */
export function releaseTable(release: Saved, size: Saved): string {
  const ratios = new Map(release.rows.map((each) => [String(each.row), ratioToRelease(each)]));
  const loads = new Set([...ratios.keys()].map((row) => row.slice(row.indexOf("/") + 1)));
  const setups = Object.keys(SETUPS);
  const small = [...loads].map((load) => [loadText(load), ...setups.map((setup) => ratios.get(`${setup}/${load}`))]);
  const large = size.rows.map((each) => [
    `a million keys: ${loadText(String(each.row))}`,
    ratioToRelease(each),
    "",
    "",
  ]);
  return tableOf(["", ...Object.values(SETUPS)], [...small, ...large]);
}

function ratioToRelease(row: Row): string {
  const ratio = Object.entries(row).find(([column]) => /^of \d+\.\d+\.\d+$/.test(column))?.[1];
  if (typeof ratio !== "object") throw new Unfit(`${row.row} has no ratio to the last release`);
  return `${numberText(ratio.median)} (${numberText(ratio.least)} to ${numberText(ratio.most)})`;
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

export function comparison(peer: string, rates: readonly Rates[]): string {
  const rows = rates.map(({ load, ours, theirs, ratio }) => {
    return [load, ours, theirs, ratio.median, ratio.least, ratio.most, leaderOf(ratio, peer)];
  });
  return tableOf(["per second", OURS, peer, "ratio", "least", "most", "ahead"], rows);
}

/** A store is ahead only if it is so in every round. */
function leaderOf({ least, most }: Spread, peer: string): string {
  if (least > 1) return OURS;
  return most < 1 ? peer : "within the noise";
}

function footprintOf(size: Saved): Cell[][] {
  const rows = [THIS_BUILD.name, CASSANDRA].map((store) => rowOf(size, { keys: "1000000", store }));
  return Object.entries(FOOTPRINT).map(([column, words]) => {
    const [ours, theirs] = rows.map((row) => row[column]);
    return [words, ours, theirs, Number(ours) < Number(theirs) ? OURS : CASSANDRA];
  });
}

function sideBySide(rows: readonly Cell[][]): string {
  return tableOf(["", OURS, CASSANDRA, "ahead"], rows);
}

/** The README has a figure only where one store is ahead in every round. */
export function headlinePeers({ rows }: Saved): string {
  const clauses = Object.entries(HEADLINE_LOADS).map(([name, load]) => {
    const ratio = rows.find(({ row }) => row === name)?.[`of ${CASSANDRA}`];
    if (typeof ratio !== "object") throw new Unfit(`peers: ${name} has no ratio to ${CASSANDRA}`);
    if (ratio.least <= 1 && ratio.most >= 1) return `about the same for ${load}`;
    return `${ratio.most < 1 ? "only " : ""}${roughly(ratio.median)} times Cassandra's for ${load}`;
  });
  const setting = "[Beside Cassandra](docs/speed.md#beside-cassandra), at `QUORUM` and without fsync";
  return `${setting}, MurmurDB's throughput is ${new Intl.ListFormat("en").format(clauses)}.\n`;
}

/** Two digits are as many as repeated runs agree on. */
function roughly(cell: Cell): string {
  return Number(typeof cell === "object" ? cell.median : cell).toLocaleString("en-US", { maximumSignificantDigits: 2 });
}

function tailCells(row: Row, index: number): Cell[] {
  const { least, most } = row["p99.9 ms"] as Spread;
  return [SIDES[index % SIDES.length], ...PERCENTILES.map((name) => row[name]), least, most, row["extra reads %"]];
}

function tailTable({ rows }: Saved): string {
  const cells = rows.map((row, index) => [index % SIDES.length === 0 ? row.fault : "", ...tailCells(row, index)]);
  return tableOf(["fault", "reads", ...TAIL_HEADS], cells);
}

export function headlineTail({ rows, measured }: Saved): string {
  const [unhedged, hedged] = rows.filter(({ fault }) => fault === FAULT_TEXTS.stall);
  if (unhedged === undefined || hedged === undefined) throw new Unfit("tail: no run with a stalled node counts");
  const [withoutMs, withMs] = [unhedged, hedged].map((row) => roughly(row["p99.9 ms"]));
  return (
    `While ${FAULT_TEXTS.stall}, the slowest read in a thousand takes **${withoutMs} ms** without hedging ` +
    `and **${withMs} ms** with it, for ${roughly(hedged["extra reads %"])} % more reads ` +
    `([measured on ${counted(measured.cores, "core")}](docs/speed.md#the-tail)).\n`
  );
}

function stallTable(peers: Saved): string {
  const rows = [THIS_BUILD.name, CASSANDRA, `${CASSANDRA}, tuned`].map((store) => {
    const row = rowOf(peers, { row: "stall", store });
    return [store.replace(THIS_BUILD.name, OURS), ...PERCENTILES.map((name) => row[name])];
  });
  return tableOf(["", ...PERCENTILES], rows);
}

function sessionsTable({ rows }: Saved): string {
  const cells = rows.map(({ datacenters, load, level, ...row }) => {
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
  const where = `One machine with ${cores} cores (${machine}) ran all nodes and clients together.`;
  return `All figures are of commit \`${build}\`, measured on ${date.slice(0, 10)} with Node.js ${node.slice(1)}. ${where}\n`;
}

/** Notes on the last release, on columns that the page lacks, and on what its tables or benchmarks.md say already. */
const LEFT_OUT =
  /\b0\.\d+\.\d+: |^(disk read|written|calls\/s and ms)\b|^(cas-new|put-sustained|shared-\d+|create-\d+): |^3 alternating rounds of 5000|^[^:]*, (one run|the middle one of \d+ runs): (?!Nothing)/;

/** Joins the notes that say the same of one store in several rows. */
function joined(notes: readonly string[]): string[] {
  const rows = new Map<string, string[]>();
  for (const note of notes) {
    const [, row, store, doubt] =
      /^(.*), (\w+): it (needed over twice its usual CPU time|was not warm)/.exec(note) ?? [];
    const said = row === undefined ? note : `${store} ${doubt} in some rounds of`;
    rows.set(said, row === undefined ? [] : [...(rows.get(said) ?? []), row.replace(/,.*/, "")]);
  }
  return [...rows].map(([said, names]) => (names.length === 0 ? said : `${said} ${names.join(", ")}.`));
}

/** The notes say how a bench has measured, and what makes a figure doubtful. */
function methodOf(...results: Saved[]): string {
  const commands = results.map(({ command }) => command).join("\n");
  const all = results.flatMap(({ notes }) => notes).filter((note) => !LEFT_OUT.test(note));
  const ours = all.map((note) => note.replace(/\b0\.\d+\.\d+ [^;]*; /, "").replaceAll(THIS_BUILD.name, OURS));
  const notes = joined(ours).map((note) => `- ${note}\n`);
  return `\n<details><summary>Command and method</summary>\n\n\`\`\`sh\n${commands}\n\`\`\`\n\n${notes.join("")}\n</details>\n\n`;
}

/** The first row, in any table of the result, that has these cells. */
function rowOf({ name, rows, more = [] }: Saved, labels: Row): Row {
  const all = [...rows, ...more.flatMap((table) => table.rows)];
  const found = all.find((row) => Object.entries(labels).every(([column, cell]) => row[column] === cell));
  if (found === undefined) throw new Unfit(`${name}: there is no row for ${Object.values(labels).join(", ")}`);
  return found;
}

function tableOf(heads: readonly string[], rows: readonly Cell[][]): string {
  const alignments = heads.map((_, index) => (typeof rows[0]?.[index] === "string" ? "---" : "--:"));
  return [heads, alignments, ...rows].map((cells) => `| ${cells.map(figureOf).join(" | ")} |\n`).join("");
}

/** JSON has `null` for a number that could not be measured. */
function figureOf(cell: Cell | null): string {
  const figure = typeof cell === "object" ? cell?.median : cell;
  return typeof figure === "number" ? numberText(figure) : (figure ?? "");
}
