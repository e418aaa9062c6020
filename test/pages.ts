/**
 * The tables in docs/ that are made from the code. Each stands between `<!-- NAME -->` and `<!-- end -->`.
 *
 * `node dist/test/pages.js` writes them again; pages.test.ts checks that they are up to date.
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import { withBlock } from "../bench/shared/page-blocks.js";
import { HOUR_MS, KIB, LIMITS, MIB, MINUTE_MS, SECOND_MS, YEAR_MS } from "../src/core/config/limits.js";
import { METRIC_GROUPS } from "../src/server/system/metrics.js";
import { clientReference } from "./client-reference.js";

export const ROOT = new URL("../../", import.meta.url);

/** By page: the content of its tables, by name. */
export const TABLES: Readonly<Record<string, Readonly<Record<string, () => string>>>> = {
  "docs/reference/client.md": { reference: clientReference },
  "docs/reference/limits.md": {
    limits: limitsTable,
  },
  "docs/reference/metrics.md": { metrics: metricsTables },
};

/** The text of the page with tables from the present code. */
export function renewed(page: string, text: string): string {
  let result = text;
  for (const [name, table] of Object.entries(TABLES[page] ?? {})) {
    result = withBlock(page, result, name, table());
  }
  return result;
}

export function pageText(page: string): string {
  return readFileSync(new URL(page, ROOT), "utf8");
}

/** The limits that people set are those that another page or an alert names, and these. */
const SIZES = ["keyBytesMax", "valueBytesMax", "batchItemsMax", "batchBytesMax", "listKeysMax", "rangeItemsMax"];

function limitsTable(): string {
  const pages = readdirSync(new URL("docs/", ROOT), { recursive: true, encoding: "utf8" }).filter(
    (name) => name.endsWith(".md") && !/^(reference\/)?(limits|client)/.test(name),
  );
  const texts = [...pages.map((name) => `docs/${name}`), "monitoring/alerts.yml"].map(pageText);
  const words = new Set([...SIZES, ...texts.join(" ").split(/\W+/)]);
  const rows = Object.entries(LIMITS)
    .filter(([name]) => words.has(name))
    .map(([name, { value, reason }]) => [`\`${name}\``, withUnit(name, value), reason]);
  return tableOf(["limit", "default", "why"], rows);
}

function metricsTables(): string {
  const parts = Object.entries(METRIC_GROUPS).map(([heading, metrics]) => {
    const rows = Object.entries(metrics).map(([name, { labels, help }]) => [
      `\`${name}\``,
      [help, ...Object.entries(labels).map(([label, values]) => `\`${label}\`: ${values}.`)].join(" "),
    ]);
    return `\n## ${heading}\n\n${tableOf(["metric", "tells, with its labels"], rows)}`;
  });
  return parts.join("");
}

function tableOf(heads: readonly string[], rows: readonly (readonly string[])[]): string {
  const lines = [heads, heads.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |\n`);
  return lines.join("");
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
function withUnit(name: string, value: number): string {
  const units = name.includes("Bytes") ? BYTES : /Ms(Max|Min)?$/.test(name) ? TIMES : [];
  const fitting = units.find(([, size]) => value >= size && value % size === 0);
  return fitting === undefined ? String(value) : `${value / fitting[1]} ${fitting[0]}`;
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? "").href) {
  for (const page of Object.keys(TABLES))
    writeFileSync(fileURLToPath(new URL(page, ROOT)), renewed(page, pageText(page)));
}
