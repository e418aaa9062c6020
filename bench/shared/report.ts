/**
 * The result of a bench: as a table for people, as JSON for programs, and as a picture and tables in Markdown for the docs.
 * The first three name the machine and the date, because the figures mean nothing without them.
 */

import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { availableParallelism, cpus, loadavg, type as systemName, totalmem } from "node:os";
import { join } from "node:path";
import { type CurvePanel, curveChart } from "../../src/cli/bench/svg.js";
import type { SizeOptions } from "../size/options.js";
import type { SoakOptions } from "../soak/options.js";
import { barChart } from "./bar-chart.js";
import type { Choice } from "./choice.js";
import type { LeftOut } from "./refusals.js";
import type { Spread } from "./spread.js";
import { type Timeline, timeChart } from "./time-chart.js";

const ROOT = new URL("../../../", import.meta.url);

/** How much of a bench to run. */
export interface BenchOptions {
  /** Takes seconds, not a minute: to see that the bench works, not for figures to quote. */
  readonly quick: boolean;
  /** For tests: the smallest run that still uses all code. */
  readonly tiny?: boolean;
  readonly choice?: Choice;
  readonly size?: SizeOptions;
  readonly soak?: SoakOptions;
  /** The words of `--builds`. */
  readonly builds?: readonly string[] | undefined;
  /** Called with the present step. */
  readonly onProgress?: (text: string) => void;
  /** A long bench calls this with the figures of each step when the step is done, so that an interruption loses little. */
  readonly onStep?: (step: Result) => void;
}

export interface Column {
  readonly name: string;
  /**
   * The column describes the case and is no measure. Labels come first, and together they name a bar of the picture.
   */
  readonly isLabel?: boolean;
  /** Digits after the decimal point; by default, as many as give three significant digits. */
  readonly digits?: number;
}

/** Undefined: no value. */
export type Cell = string | number | Spread | undefined;
/** Cells by the name of their column. */
export type Row = Readonly<Record<string, Cell>>;

export interface Table {
  readonly title: string;
  readonly columns: readonly Column[];
  readonly rows: readonly Row[];
}

export interface Result extends Table {
  readonly name: string;
  /** The command that runs the bench again. */
  readonly command: string;
  /** Further tables, below the first. */
  readonly more?: readonly Table[];
  readonly notes: readonly string[];
  /** A check has failed, or a step, so that figures are missing. A note says which. */
  readonly hasFailed?: boolean;
  readonly leftOut?: readonly LeftOut[];
  /** Curves, shown in the picture in place of bars. */
  readonly panels?: readonly CurvePanel[];
  /** Measures over time, shown in the picture in place of bars. */
  readonly timeline?: Timeline;
  /** The measurements behind the tables, which only the JSON has. */
  readonly samples?: readonly object[];
  /** The column that the picture shows; by default the first measure. */
  readonly charted?: string;
  /** Rows with this label are the ones that others are compared with; drawn grey. */
  readonly reference?: string;
}

/** When and on what machine the bench was run. */
export interface Circumstances {
  readonly date: string;
  readonly node: string;
  readonly cores: number;
  readonly machine: string;
  /** The version in package.json. */
  readonly version: string;
  /** The last commit that has changed the product. */
  readonly build: string;
  /** The load average of the minute before the bench: what else the machine was doing. */
  readonly loadAverage: number;
  readonly quick: boolean;
  /** Whether other processes filled the cores before or after the bench, or the host took them during it. */
  readonly wasBusy?: boolean;
}

export function circumstances({ quick }: BenchOptions): Circumstances {
  const loadAverage = Math.round((loadavg()[0] ?? 0) * 100) / 100;
  const machine = `${cpus()[0]?.model.trim()}, ${Math.round(totalmem() / 2 ** 30)} GiB of memory, ${systemName()}`;
  const date = new Date().toISOString();
  return {
    date,
    node: process.version,
    cores: availableParallelism(),
    machine,
    version: JSON.parse(readFileSync(new URL("package.json", ROOT), "utf8")).version,
    build: presentBuild(),
    loadAverage,
    quick,
  };
}

/** The product has changes that are not committed, or there is no git. */
export const UNKNOWN_BUILD = "unknown";

function presentBuild(): string {
  const options = { cwd: ROOT, encoding: "utf8" } as const;
  const git = (...words: string[]) =>
    spawnSync("git", [...words, "--", "src", "package-lock.json"], options).stdout?.trim();
  return (git("status", "--porcelain") === "" && git("log", "-1", "--format=%h")) || UNKNOWN_BUILD;
}

/** The result as text: the tables with their titles, and the notes. */
export function tableText(result: Result, measured: Circumstances): string {
  const { title, command, notes, more = [] } = result;
  const head = [title, setting(measured), "", ...linesOf(result)];
  const others = more.flatMap((table) => ["", table.title, "", ...linesOf(table)]);
  const foot = notes.length === 0 ? [] : ["", ...notes];
  return `${[...head, ...others, ...foot, "", `again: ${command}`].join("\n")}\n`;
}

/** The tables in Markdown, for the docs. */
export function markdownText(result: Result): string {
  const tables = [result, ...(result.more ?? [])].map((table) => {
    const [heads = [], ...rows] = textsOf(table, "to");
    const lines = [heads, heads.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`);
    return `${table.title}\n\n${lines.join("\n")}\n`;
  });
  return tables.join("\n");
}

/** Those that have values. */
function columnsOf({ columns, rows }: Table): Column[] {
  return columns.filter(({ name }) => rows.some((row) => row[name] !== undefined));
}

/** The names of the columns, and below them the cells of each row. */
function textsOf(table: Table, between: string): string[][] {
  const columns = columnsOf(table);
  const rows = table.rows.map((row) => columns.map((column) => cellText(row[column.name], column, between)));
  return [columns.map(({ name }) => name), ...rows];
}

function linesOf(table: Table): string[] {
  const columns = columnsOf(table);
  const lines = textsOf(table, "-");
  const widths = columns.map((_, index) => Math.max(...lines.map((line) => (line[index] ?? "").length)));
  const isText = columns.map(({ name }) => table.rows.some((row) => typeof row[name] === "string"));
  const aligned = lines.map((line) =>
    line
      .map((text, index) => (isText[index] ? text.padEnd(widths[index] ?? 0) : text.padStart(widths[index] ?? 0)))
      .join("  ")
      .trimEnd(),
  );
  return [aligned[0] ?? "", widths.map((width) => "-".repeat(width)).join("  "), ...aligned.slice(1)];
}

/** The result as a picture: its curves, or one bar per row. */
export function chartText(result: Result, measured: Circumstances): string {
  const { title, panels, timeline } = result;
  if (timeline !== undefined) return timeChart(title, timeline, setting(measured));
  if (panels !== undefined) return curveChart({ title, panels, footer: setting(measured) });
  const labels = result.columns.filter(({ isLabel }) => isLabel);
  const column = chartedColumn(result);
  const bars = result.rows.flatMap((row) => {
    const cell = row[column.name];
    if (cell === undefined || typeof cell === "string") return [];
    const spread = typeof cell === "number" ? { median: cell, least: cell, most: cell } : cell;
    const texts = labels.map(({ name, isLabel: _, ...label }) => cellText(row[name], label));
    const label = texts.filter((text) => text !== "-").join(" · ");
    const isReference = result.reference !== undefined && labels.some(({ name }) => row[name] === result.reference);
    return [{ label, spread, text: numberText(spread.median, column.digits), isReference }];
  });
  return barChart({ title: result.title, axis: column.name, footer: setting(measured), bars });
}

/** Writes `<name>.json`, `.svg` and `.md` into the folder; returns their paths. */
export function save(result: Result, measured: Circumstances, folder: string): string[] {
  mkdirSync(folder, { recursive: true });
  const [json, svg, md] = ["json", "svg", "md"].map((type) => join(folder, `${result.name}.${type}`)) as [
    string,
    string,
    string,
  ];
  writeFileSync(json, `${JSON.stringify({ ...result, measured }, undefined, 2)}\n`);
  writeFileSync(svg, chartText(result, measured));
  writeFileSync(md, markdownText(result));
  return [json, svg, md];
}

function chartedColumn(result: Result): Column {
  const { columns, charted } = result;
  const column = columns.find(({ name, isLabel }) => (charted === undefined ? isLabel !== true : name === charted));
  if (column === undefined) throw new Error(`${result.name} has no column ${charted ?? "to chart"}`);
  return column;
}

function setting({ version, date, node, cores, loadAverage, quick }: Circumstances): string {
  const load = `load ${loadAverage} before`;
  const warning = quick ? ", quick: do not quote" : "";
  return `MurmurDB ${version}, ${date.slice(0, 10)}, Node ${node}, ${cores} cores, ${load}${warning}`;
}

function cellText(cell: Cell, { digits }: Omit<Column, "name">, between = "-"): string {
  if (cell === undefined) return "-";
  if (typeof cell === "string") return cell;
  if (typeof cell === "number") return numberText(cell, digits);
  if (cell.least === cell.most) return numberText(cell.median, digits);
  const [median, least, most] = [cell.median, cell.least, cell.most].map((value) => numberText(value, digits));
  return `${median} (${least} ${between} ${most})`;
}

export function numberText(value: number, digits?: number): string {
  if (!Number.isFinite(value)) return "-";
  const size = Math.abs(value);
  const fractionDigits = digits ?? (size >= 100 || Number.isInteger(value) ? 0 : size >= 10 ? 1 : 2);
  const options = { minimumFractionDigits: fractionDigits, maximumFractionDigits: fractionDigits };
  return value.toLocaleString("en-US", options);
}
