/** Turns values and comments of the code into the Markdown of the pages in docs/reference/. */
import { readFileSync } from "node:fs";
import { posix } from "node:path";
import { HOUR_MS, KIB, MIB, MINUTE_MS, SECOND_MS, YEAR_MS } from "../../src/core/config/limits.js";

export function tableOf(heads: readonly string[], rows: readonly (readonly string[])[]): string {
  const lines = [heads, heads.map(() => "---"), ...rows].map((cells) => `| ${cells.map(cellOf).join(" | ")} |\n`);
  return lines.join("");
}

/** A list of names, each with its meaning. It reads better than a table where the meanings are sentences. */
export function listOf(items: readonly (readonly string[])[]): string {
  return items.map((parts) => `- ${lineOf(parts.filter((part) => part !== "").join(": "))}\n`).join("");
}

function cellOf(text: string): string {
  return lineOf(text).replaceAll("|", "\\|");
}

/** A text in one line, with a link for each page of the docs that it names. */
function lineOf(text: string): string {
  return text
    .replace(
      /docs\/((?:\w+\/)?([a-z-]+)\.md(?:#[\w-]+)?)/g,
      (_, path, name) => `[${name.replaceAll("-", " ")}](${posix.relative("/reference", `/${path}`)})`,
    )
    .replace(/```\w*/g, "`")
    .replace(/\s+/g, " ")
    .trim();
}

export function codeList(names: readonly string[]): string {
  return names.map((name) => `\`${name}\``).join(", ");
}

export function fenced(code: string): string {
  return `\`\`\`ts\n${code}\n\`\`\``;
}

/** A comment as Markdown, with its indented examples as blocks of code. */
export function proseOf(comment: string): string {
  return comment
    .replace(/^ *\* ?/gm, "")
    .replace(/(?:^ {4}.*\n)+/gm, (example) => `${fenced(example.replace(/^ {4}/gm, "").trimEnd())}\n`)
    .replace(/\{@link (\S+)\}/g, "`$1`")
    .trim();
}

/** The comments on the entries of a table in a source file, by the entries' names. */
export function commentsIn(file: string): Map<string, string> {
  const text = readFileSync(new URL(`../../../${file}`, import.meta.url), "utf8");
  const entries = [...text.matchAll(/^ {2}\/\*\*((?:(?!\*\/).)*)\*\/\n {2}"?([\w-]+)"?:/gms)];
  return new Map(entries.map(([, comment = "", name = ""]) => [name, proseOf(comment)]));
}

const BYTES: readonly (readonly [string, number])[] = [
  ["GiB", 1024 * MIB],
  ["MiB", MIB],
  ["KiB", KIB],
];
const TIMES: readonly (readonly [string, number])[] = [
  ["years", YEAR_MS],
  ["d", 24 * HOUR_MS],
  ["h", HOUR_MS],
  ["min", MINUTE_MS],
  ["s", SECOND_MS],
];

/** The value in the largest unit that fits. */
export function withUnit(name: string, value: number): string {
  const units = name.includes("Bytes") ? BYTES : /Ms(Max|Min)?$/.test(name) ? TIMES : [];
  const fitting = units.find(([, size]) => value >= size && value % size === 0);
  return fitting === undefined ? String(value) : `${value / fitting[1]} ${fitting[0]}`;
}
