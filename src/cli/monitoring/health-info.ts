/**
 * Commands that ask each node about itself. `murmur health` shows whether it is ready, and `murmur info` its process.
 *
 * `murmur status` differs: it shows what one node knows of the others, which may be seconds old.
 */

import type { ClusterStatus, ProcessStatus } from "../../api/reports/reports.js";
import { askJson, type ClusterOptions, targetsOf } from "../connection/cluster.js";
import {
  askTargets,
  eachNode,
  exitCodeOfAll,
  type ResponseOfNode,
  sayFailures,
  targetNamed,
} from "../connection/each-node.js";
import { askReadiness, type NodeReadiness } from "../connection/readiness.js";
import { EXIT, type ExitCode } from "../exit.js";
import { grouped, paint, print, printJson, shown, span, table } from "../output/terminal.js";

const MIB = 1024 * 1024;

export async function health(options: ClusterOptions): Promise<ExitCode> {
  const responses = await eachNode(options, 0, askReadiness);
  if (options.json) printJson(responses.map(healthOf));
  else print(table(responses.map(healthRow)));
  return responses.every(({ status }) => status?.isReady) ? EXIT.ok : EXIT.failure;
}

function healthOf({ target, status, failure }: ResponseOfNode<NodeReadiness>): object {
  return {
    node: target.node,
    ready: status?.isReady === true,
    reason: status?.reason ?? failure?.message,
    disk: status?.disk,
  };
}

function healthRow({ target, status, failure }: ResponseOfNode<NodeReadiness>): string[] {
  if (status === undefined) return [target.node, paint("red", failure?.message ?? "")];
  const disk = status.disk === undefined ? "" : ` (${diskMark(status.disk)})`;
  if (status.isReady) return [target.node, paint("green", "ready") + disk];
  const reason = status.reason === undefined ? "" : `: ${status.reason}`;
  return [target.node, paint("yellow", `not ready${reason}`) + disk];
}

function diskMark(disk: "low" | "full"): string {
  return disk === "full"
    ? paint("red", "its disk is full: it accepts only deletes")
    : paint("yellow", "its disk is getting full");
}

export async function info(id: string | undefined, options: ClusterOptions): Promise<ExitCode> {
  const targets = id === undefined ? await targetsOf(options) : [await targetNamed(id, options)];
  const responses = withCommonWayBack(await askTargets(targets, 0, (node) => askJson(node, "/v1/cluster")));
  if (options.json) {
    printJson(responses.map(infoOf));
    return exitCodeOfAll(responses);
  }
  const heads = [
    "node",
    "version",
    "up for",
    "pid",
    "records",
    "memory",
    "connections",
    "format",
    "can go back",
    "data",
  ];
  const rows = responses.flatMap(({ status }) => (status === undefined ? [] : [infoRow(status)]));
  print(table([heads, ...rows], [3, 4, 5, 6, 7]));
  sayFailures(responses);
  return exitCodeOfAll(responses);
}

/** A node whose store has a later format refuses peers of the previous release, so no other node can go back either. */
function withCommonWayBack(responses: readonly ResponseOfNode<ClusterStatus>[]): ResponseOfNode<ClusterStatus>[] {
  const isBarred = responses.some(({ status }) => status?.process.canGoBack === false);
  return responses.map((response) => {
    const { status } = response;
    if (!isBarred || !status?.process.canGoBack) return response;
    return { ...response, status: { ...status, process: { ...status.process, canGoBack: false } } };
  });
}

function infoOf({ target, status, failure }: ResponseOfNode<ClusterStatus>): object {
  if (status === undefined) return { node: target.node, failure: failure?.message };
  const { self, version, uptimeMs, rows, process } = status;
  return { node: self, version, uptimeMs, rows, ...process };
}

function infoRow({ self, version, uptimeMs, rows, process }: ClusterStatus): string[] {
  const { pid, memoryBytes, connections, storeFormat, data } = process;
  const memory = `${grouped(memoryBytes / MIB)} MiB`;
  const running = [span(uptimeMs), String(pid), grouped(rows), memory, grouped(connections)];
  return [self, version, ...running, String(storeFormat ?? ""), wayBackText(process), shown(data)];
}

/** A node of the previous release does not tell. */
function wayBackText({ canGoBack, previousRelease = "" }: ProcessStatus): string {
  if (canGoBack === undefined) return "";
  return canGoBack ? `yes, to ${shown(previousRelease)}` : "no";
}
