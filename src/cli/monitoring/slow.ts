/**
 * `murmur slow`: the latest slow requests of all nodes. One node asks the others.
 */
import type { SlowReport, SlowRequest } from "../../api/reports/slow-reports.js";
import { silenceText } from "../../util/words.js";
import { checkBucket, countOf } from "../arguments.js";
import { askJson, type ClusterOptions, openCluster } from "../connection/cluster.js";
import { EXIT, type ExitCode } from "../exit.js";
import { invocation } from "../invocation.js";
import { counted, grouped, paint, print, printJson, say, shown, table } from "../output/terminal.js";
import { cut } from "../output/width.js";

export interface SlowOptions extends ClusterOptions {
  readonly bucket?: string;
  readonly id?: string;
  readonly limit?: string;
}

const SHOWN = 20;
const SHOWN_MAX = 999_999;
/** The room for a key on a terminal. */
const NAME_COLUMNS = 30;
const HEADS = ["ended", "node", "ms", "request", "of", "result", "waited for", "caller"];
const WHY_MISSING = { down: "is down", silent: "has not answered in time", unable: "has sent no readable report" };

export async function slow(options: SlowOptions): Promise<ExitCode> {
  const { bucket, id } = options;
  const limit = options.limit === undefined ? SHOWN : countOf("--limit", options.limit, SHOWN_MAX);
  if (bucket !== undefined) checkBucket(bucket);
  const request = { method: "GET", path: "/v1/cluster/slow", query: { bucket, id, limit: String(limit) } } as const;
  const report = await askJson<SlowReport>(await openCluster(options), request);
  if (options.json) printJson(report);
  else printReport(report);
  // A script may look for a request that only the missing node knows.
  return report.missing.length === 0 ? EXIT.ok : EXIT.failure;
}

function printReport({ requests, thresholdMs, skipped, missing }: SlowReport): void {
  if (requests.length > 0) print(table([HEADS.map((head) => paint("bold", head)), ...requests.map(rowOf)], [2], 4));
  else say(`found no request that took ${thresholdMs} ms or longer (slowRequestMs)`);
  if (skipped > 0) say(`the nodes have skipped ${counted(skipped, "slow request")}, because too many came at once`);
  for (const { node, why } of missing) say(`${node} ${WHY_MISSING[why]}, so its requests are missing`);
}

function rowOf(request: SlowRequest): string[] {
  const { at, node, ms, operation, level, result, waitedFor, requestId, traceparent, clientName, client } = request;
  const silence = paint("yellow", ` (${silenceText(result)})`);
  const waits = waitedFor.map(
    (wait) => `${wait.node} ${grouped(Math.round(wait.ms))} ms${wait.answered ? "" : silence}`,
  );
  if (request.queuedMs !== undefined) waits.unshift(`the queue ${grouped(Math.round(request.queuedMs))} ms`);
  return [
    at.replace(/\.\d+/, ""),
    node,
    grouped(Math.round(ms)),
    level === undefined ? shown(operation) : `${shown(operation)} ${shown(level)}`,
    subjectOf(request),
    result,
    waits.join(", ") || "-",
    shown(requestId ?? traceparent?.split("-")[1] ?? traceparent ?? clientName ?? client ?? "-"),
  ];
}

function subjectOf({ buckets, key, keys }: SlowRequest): string {
  const name = key === undefined ? buckets.join(", ") || "-" : `${buckets[0]}/${shown(key)}`;
  return `${invocation().stdout.isTTY ? cut(name, NAME_COLUMNS) : name}${keys > 1 ? ` (${grouped(keys)} keys)` : ""}`;
}
