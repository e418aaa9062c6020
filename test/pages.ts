/**
 * The tables in docs/ that are made from the code. Each stands between `<!-- NAME -->` and `<!-- end -->`.
 *
 * `node dist/test/pages.js` writes them again; pages.test.ts checks that they are up to date.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { withBlock } from "../bench/shared/page-blocks.js";
import { LIMITS } from "../src/core/config/limits.js";
import { METRIC_GROUPS, type Metric } from "../src/machine/system/metrics.js";
import { clientLimits, clientReference } from "./reference/client.js";
import { commandLists } from "./reference/commands.js";
import { HTTP_LISTS } from "./reference/http.js";
import { codeList, listOf, tableOf, withUnit } from "./reference/markdown.js";
import { refusedTable, servedTable } from "./reference/redis.js";
import { SETTINGS_TABLES } from "./reference/settings.js";

export const ROOT = new URL("../../", import.meta.url);

/** By page: the content of its tables, by name. */
export const TABLES: Readonly<Record<string, Readonly<Record<string, () => string>>>> = {
  "docs/reference/client.md": { reference: clientReference, limits: clientLimits },
  "docs/reference/command.md": { commands: commandLists },
  "docs/reference/configuration.md": SETTINGS_TABLES,
  "docs/reference/http.md": HTTP_LISTS,
  "docs/reference/redis-commands.md": { served: servedTable, refused: refusedTable },
  "docs/reference/limits.md": { sizes: () => limitsTable(SIZES), operation: () => limitsTable(OPERATION) },
  "docs/reference/metrics.md": { metrics: metricLists },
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

type LimitName = keyof typeof LIMITS;

/** The sizes that an application's requests can exceed. */
const SIZES: readonly LimitName[] = [
  "keyBytesMax",
  "valueBytesMax",
  "contentTypeBytesMax",
  "contextBytesMax",
  "elementBytesMax",
  "stateBytesMax",
  "siblingsMax",
  "keptIdsMax",
  "batchItemsMax",
  "batchBytesMax",
  "listKeysMax",
  "rangeItemsMax",
];

/** The limits that an operator has a reason to set. `murmur config limits` shows all. */
const OPERATION: readonly LimitName[] = [
  "requestDeadlineMs",
  "requestDeadlineMsMax",
  "slowRequestMs",
  "idKeptMs",
  "connectionsMax",
  "requestsPendingMax",
  "bodyBytesPendingMax",
  "readBytesPendingMax",
  "drainMsMax",
  "hotKeyCacheMs",
  "clockSkewMsMax",
  "tombstoneCollectionIntervalMs",
  "feedKeptMs",
  "feedBytesMax",
  "diskReserveBytes",
  "hintAgeMsMax",
  "hintBytesMax",
  "scrubIntervalMs",
  "backgroundIdlePercent",
  "backgroundBusyPercent",
  "backupHoldMsMax",
  "subscriberBytesPendingMax",
  "mergeMsMax",
  "scriptMsMax",
];

function limitsTable(names: readonly LimitName[]): string {
  const rows = names.map((name) => [`\`${name}\``, withUnit(name, LIMITS[name].value), LIMITS[name].reason]);
  return tableOf(["limit", "default", "meaning"], rows);
}

/** The page explains these labels once, above the lists. */
const SHARED_LABELS = /^(the other node|the job, as in|the consistency level of|the first 50 buckets)/;

/** Explains the metrics that an alert uses or the guide recommends, and names the others. */
function metricLists(): string {
  const watched =
    ["monitoring/alerts.yml", "docs/monitoring.md"]
      .map(pageText)
      .join()
      .match(/murmur_\w+/g) ?? [];
  const isWatched = (name: string) => watched.some((each) => each === name || each === `${name}_bucket`);
  const parts = Object.entries(METRIC_GROUPS).map(([heading, metrics]) => {
    const all = Object.entries<Metric>(metrics);
    const items = all
      .filter(([name]) => isWatched(name))
      .map(([name, metric]) => [`\`${withLabels(name, metric)}\``, meaningOf(metric)]);
    const others = all.filter(([name]) => !isWatched(name)).map(([name, metric]) => withLabels(name, metric));
    return `\n## ${heading}\n\n${listOf(items)}${others.length === 0 ? "" : `\nAlso ${codeList(others)}.\n`}`;
  });
  return parts.join("");
}

function withLabels(name: string, { labels }: Metric): string {
  const names = Object.keys(labels);
  return names.length === 0 ? name : `${name}{${names.join(",")}}`;
}

function meaningOf({ help, labels }: Metric): string {
  const explained = Object.entries(labels).filter(([, values]) => !SHARED_LABELS.test(values));
  return [help, ...explained.map(([label, values]) => `\`${label}\`: ${values}.`)].join(" ");
}

if (import.meta.main) {
  for (const page of Object.keys(TABLES))
    writeFileSync(fileURLToPath(new URL(page, ROOT)), renewed(page, pageText(page)));
}
