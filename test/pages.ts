/**
 * The tables in docs/ that are made from the code. Each stands between `<!-- NAME -->` and `<!-- end -->`.
 *
 * `node dist/test/pages.js` writes them again; pages.test.ts checks that they are up to date.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import { withBlock } from "../bench/shared/page-blocks.js";
import { LIMITS } from "../src/core/config/limits.js";
import { METRIC_GROUPS } from "../src/server/system/metrics.js";
import { manualPages } from "./names-below.js";
import { clientLimitsTable, clientReference } from "./reference/client.js";
import { commandTables } from "./reference/commands.js";
import { errorsTable, routesTable } from "./reference/http.js";
import { tableOf, withUnit } from "./reference/markdown.js";
import { refusedTable, servedTable } from "./reference/redis.js";
import { SETTINGS_TABLES } from "./reference/settings.js";

export const ROOT = new URL("../../", import.meta.url);

/** By page: the content of its tables, by name. */
export const TABLES: Readonly<Record<string, Readonly<Record<string, () => string>>>> = {
  "docs/reference/client.md": { reference: clientReference, limits: clientLimitsTable },
  "docs/reference/command.md": { commands: commandTables },
  "docs/reference/configuration.md": SETTINGS_TABLES,
  "docs/reference/http.md": { routes: routesTable, errors: errorsTable },
  "docs/reference/redis-commands.md": { served: servedTable, refused: refusedTable },
  "docs/reference/limits.md": { limits: limitsTable },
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

/** These limits are listed even if no other page names them: the sizes that an application's requests can exceed. */
const SIZES = [
  "keyBytesMax",
  "valueBytesMax",
  "contentTypeBytesMax",
  "contextBytesMax",
  "elementBytesMax",
  "batchItemsMax",
  "batchBytesMax",
  "listKeysMax",
  "rangeItemsMax",
];

/** Lists the sizes above, the limits with an alias, and all that another page or an alert names. */
function limitsTable(): string {
  const pages = manualPages().filter((name) => !/^(reference\/)?(limits|client)/.test(name));
  const texts = [...pages.map((name) => `docs/${name}`), "monitoring/alerts.yml"].map(pageText);
  const words = new Set([...SIZES, ...texts.join(" ").split(/\W+/)]);
  const rows = (Object.keys(LIMITS) as (keyof typeof LIMITS)[])
    .filter((name) => words.has(name))
    .map((name) => {
      const { value, reason } = LIMITS[name];
      return [`\`${name}\``, withUnit(name, value), reason];
    });
  return tableOf(["limit", "default", "meaning"], rows);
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

if (import.meta.url === pathToFileURL(process.argv[1] ?? "").href) {
  for (const page of Object.keys(TABLES))
    writeFileSync(fileURLToPath(new URL(page, ROOT)), renewed(page, pageText(page)));
}
