/**
 * `murmur log-level`: shows or sets what nodes log, while they run.
 */

import type { LogLevelReport } from "../../api/reports/reports.js";
import type { LogLevel } from "../../core/ports.js";
import { askJson, type ClusterOptions, type ClusterRequest, targetsOf } from "../connection/cluster.js";
import { askTargets, exitCodeOfAll, reportOf, sayFailures, targetNamed } from "../connection/each-node.js";
import type { ExitCode } from "../exit.js";
import { print, printJson, table } from "../output/terminal.js";

const LOG_LEVEL_PATH = "/v1/log-level";

/** Sets what nodes log until they exit, or without `level` only shows it. Empty `ids` mean all nodes. */
export async function logLevel(
  level: LogLevel | undefined,
  ids: readonly string[],
  options: ClusterOptions,
): Promise<ExitCode> {
  const named = ids.map((id) => targetNamed(id, options));
  const targets = ids.length > 0 ? await Promise.all(named) : await targetsOf(options);
  const request: ClusterRequest =
    level === undefined
      ? { method: "GET", path: LOG_LEVEL_PATH }
      : { method: "POST", path: LOG_LEVEL_PATH, query: { level }, isRepeatable: true };
  const responses = await askTargets(targets, 0, (node) => askJson<LogLevelReport>(node, request));
  if (options.json) {
    printJson(responses.map(reportOf));
  } else {
    const rows = responses.flatMap(({ status }) => (status === undefined ? [] : [[status.node, status.level ?? "?"]]));
    print(table(rows));
    sayFailures(responses);
  }
  return exitCodeOfAll(responses);
}
