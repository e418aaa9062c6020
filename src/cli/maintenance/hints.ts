/**
 * `murmur hints`: lists the hints of each node, which are writes kept for replicas that
 * missed them. `--wait` waits until all hints that are kept now are delivered.
 *
 * A node waits at most `requestDeadlineMsMax` in one request. For a longer wait the command
 * sends another request, which then waits for newer hints too.
 */

import type { HintsReport } from "../../api/reports/reports.js";
import { timeoutMsIn } from "../arguments.js";
import { type Cluster, type ClusterOptions, limitFromRefusal, successOf } from "../connection/cluster.js";
import { askEach, eachNode, exitCodeOfAll, reportOf, sayFailures } from "../connection/each-node.js";
import { EXIT, type ExitCode, usage } from "../exit.js";
import { counted, grouped, paint, print, printJson, say, span, table } from "../output/terminal.js";

export interface HintsOptions extends ClusterOptions {
  readonly wait?: boolean;
  readonly timeout?: string;
}

/** The response of one node to `--wait`. */
interface Flushed {
  readonly node: string;
  readonly hints: number;
  readonly left: number;
  readonly complete: boolean;
}

const WAIT_MS = 30_000;

export async function hints(options: HintsOptions): Promise<ExitCode> {
  if (options.wait) return flush(options);
  if (options.timeout !== undefined) throw usage("--timeout goes with --wait");
  const responses = await askEach<HintsReport>(options, "/v1/hints");
  const exitCode = exitCodeOfAll(responses);
  if (options.json) {
    printJson(responses.map(reportOf));
    return exitCode;
  }
  const rows = responses.flatMap(({ status }) => status?.targets.map((target) => rowOf(status.node, target)) ?? []);
  if (rows.length > 0) print(table([["kept by", "for", "hints", "bytes", "oldest", "state"], ...rows], [2, 3, 4]));
  else if (exitCode === EXIT.ok) say("no hints: no write waits for a replica that missed it");
  else say("no hints at the nodes that answer");
  sayFailures(responses);
  return exitCode;
}

function rowOf(node: string, target: HintsReport["targets"][number]): string[] {
  const { state, oldestAgeMs } = target;
  const colour = state === "delivering" ? "green" : state === "expired" ? "red" : "yellow";
  const age = oldestAgeMs === undefined ? "-" : span(oldestAgeMs);
  return [node, target.node, grouped(target.hints), grouped(target.bytes), age, paint(colour, state)];
}

/** Waits until all nodes have delivered their hints. Fails when hints are left, or when a node does not respond. */
async function flush(options: HintsOptions): Promise<ExitCode> {
  const timeoutMs = options.timeout === undefined ? WAIT_MS : timeoutMsIn(options.timeout, "500ms or 30s", 1);
  const responses = await eachNode(options, timeoutMs, (node) => flushNode(node, timeoutMs));
  if (options.json) printJson(responses.map(reportOf));
  else for (const { status } of responses) if (status !== undefined) print(sentenceOf(status));
  if (!options.json) sayFailures(responses);
  return responses.every(({ status }) => status?.complete) ? EXIT.ok : EXIT.failure;
}

/**
 * Waits for the hints of one node. If some are left, both counts are those of the last request: how many of the first
 * hints are left is not known.
 */
async function flushNode(node: Cluster, timeoutMs: number): Promise<Flushed> {
  const untilMs = performance.now() + timeoutMs;
  let longestMs = timeoutMs;
  let first: Flushed | undefined;
  for (;;) {
    const leftMs = Math.max(1, Math.round(untilMs - performance.now()));
    const waitMs = Math.min(leftMs, longestMs);
    const query = { timeout: `${waitMs}ms` };
    const response = await node.ask({ method: "POST", path: "/v1/hints/flush", isRepeatable: true, query });
    const nodeLimitMs = limitFromRefusal(response, "requestDeadlineMsMax");
    if (nodeLimitMs !== undefined && nodeLimitMs < waitMs) {
      longestMs = nodeLimitMs;
      continue;
    }
    const flushed = successOf<Flushed>(response);
    first ??= flushed;
    if (flushed.complete) return { ...flushed, hints: first.hints };
    if (waitMs === leftMs) return flushed;
  }
}

function sentenceOf({ node, hints, left, complete }: Flushed): string {
  if (hints === 0) return `${node}: nothing to deliver`;
  if (complete) return `${node}: ${counted(hints, "hint")} delivered`;
  return `${node}: ${grouped(left)} of ${counted(hints, "hint")} still kept; murmur hints shows for which nodes`;
}
