/**
 * `murmur layout`: stages changes of members and replication, shows their plan, commits it, and follows the change.
 * What is staged lies in the cluster log, so all operators see the same.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { LayoutReport, PlanReport } from "../../api/reports/layout-reports.js";
import { bytesText } from "../../util/words.js";
import { timeoutMsIn } from "../arguments.js";
import { type AskClusterLog, openClusterLog } from "../cluster-log/requests.js";
import { type ClusterOptions, configPath, loadConfig, NoResponse, subjectOfFailure } from "../connection/cluster.js";
import { CommandFailure, EXIT, type ExitCode, failure, usage } from "../exit.js";
import {
  commandLine,
  counted,
  grouped,
  ProgressLine,
  paint,
  print,
  printJson,
  say,
  table,
} from "../output/terminal.js";
import { type Edit, editsForFile } from "./layout-from-file.js";
import { progressText, statusText } from "./layout-text.js";

interface TraitOptions extends ClusterOptions {
  readonly rack?: string;
  readonly datacenter?: string;
  readonly weight?: string;
}

interface WaitOptions extends ClusterOptions {
  readonly wait?: boolean;
  readonly timeout?: string;
}

const EVERY_MS = 250;

export function add(nodes: readonly string[], options: TraitOptions): Promise<ExitCode> {
  return stage("add", { node: nodes.join(), ...traitsOf(options) }, options);
}

export function remove(nodes: readonly string[], options: ClusterOptions): Promise<ExitCode> {
  return stage("remove", { node: nodes.join() }, options);
}

export function replace(member: string, node: string, options: TraitOptions): Promise<ExitCode> {
  return stage("replace", { member, node, ...traitsOf(options) }, options);
}

export function set(
  nodes: readonly string[],
  options: TraitOptions & { readonly replication?: string; readonly bucket?: string },
): Promise<ExitCode> {
  const { replication, bucket } = options;
  return stage("set", { node: nodes.join() || undefined, ...traitsOf(options), replication, of: bucket }, options);
}

function traitsOf({ rack, datacenter, weight }: TraitOptions): Record<string, string | undefined> {
  return { rack, datacenter, weight };
}

async function stage(
  verb: string,
  query: Record<string, string | undefined>,
  options: ClusterOptions,
): Promise<ExitCode> {
  const ask = await openClusterLog(options);
  const report = await ask<LayoutReport>("POST", `/v1/layout/${verb}`, query);
  const isGivenUp = (id: string) => !report.members.some(({ node, role }) => node === id && role !== "leaving");
  if (options.json) printJson(report);
  else if (report.staged.length === 0 && verb === "remove" && query.node?.split(",").every(isGivenUp))
    say(`given up as dead: ${query.node}`);
  else if (report.staged.length === 0) say("nothing is staged: the layout is already as requested");
  else {
    print(report.staged.map((line) => `staged: ${line}`).join("\n"));
    say(`nothing has moved yet; next: ${next("plan", [], options)}`);
  }
  return EXIT.ok;
}

function next(verb: string, words: readonly string[], { config, node }: ClusterOptions, wait = false): string {
  return commandLine(`layout ${verb}`, words, { wait, config, node });
}

export async function plan(options: ClusterOptions & { readonly fromFile?: boolean }): Promise<ExitCode> {
  if (options.fromFile && options.node !== undefined)
    throw usage("--from-file reads the cluster file: leave --node out");
  const ask = await openClusterLog(options);
  const wishes = async () => editsForFile(loadConfig(configPath(options.config)), await ask("GET", "/v1/layout"));
  if (options.fromFile) {
    const edits = await wishes();
    await checkNewNodes(ask, edits);
    await ask("DELETE", "/v1/layout/plan");
    for (const { verb, query } of edits) await ask("POST", `/v1/layout/${verb}`, query);
  }
  const report = await ask<PlanReport>("GET", "/v1/layout/plan");
  if (options.json) printJson(report);
  else if (report.changes.length > 0) printPlan(report, options);
  else {
    say("nothing is staged: murmur layout add, remove, replace and set do that");
    const edits = options.node === undefined ? await wishes() : [];
    const unlisted = edits.flatMap(({ verb, query }) => (verb === "remove" ? (query.node ?? []) : []));
    if (unlisted.length > 0) {
      const remedy = "add the missing lines to it, because --from-file would stage a removal";
      say(`the cluster file lacks the member${unlisted.length === 1 ? "" : "s"} ${unlisted.join(", ")}: ${remedy}`);
    } else if (edits.length > 0)
      say(`the cluster file describes another layout: ${next("plan --from-file", [], options)} stages it`);
  }
  return report.changes.length > 0 && report.obstacles.length > 0 ? EXIT.failure : EXIT.ok;
}

/**
 * The edits of a file are refused if the cluster does not know a new node. One request for all new nodes finds that
 * out while the earlier plan is still there. What it stages is dropped with that plan.
 */
async function checkNewNodes(ask: AskClusterLog, edits: readonly Edit[]): Promise<void> {
  const node = edits.flatMap(({ verb, query }) => (verb === "add" ? query.node : [])).join();
  if (node === "") return;
  await ask("POST", "/v1/layout/add", { node }).catch((error: unknown) => {
    if (subjectOfFailure(error).existing !== "member") throw error;
  });
}

function printPlan({ number, changes, nodes, moved, obstacles, warnings }: PlanReport, options: ClusterOptions): void {
  print(changes.join("\n"));
  if (number !== undefined) {
    const cells = ({ partitions, bytes }: PlanReport["moved"], sign = "") =>
      partitions === 0 ? ["", ""] : [sign + grouped(partitions), bytesText(bytes)];
    const rows = nodes.map(({ node, has, gains, loses, freeBytes }) => {
      const free = freeBytes === undefined ? "?" : bytesText(freeBytes);
      return [node, ...cells(has), ...cells(gains, "+"), ...cells(loses, "-"), free];
    });
    print(
      `\n${table([["node", "partitions", "", "gains", "", "loses", "", "free disk"], ...rows], [1, 2, 3, 4, 5, 6, 7])}\n`,
    );
    print(`plan ${number} moves ${counted(moved.partitions, "partition")}, about ${bytesText(moved.bytes)}`);
  }
  for (const warning of warnings) print(paint("yellow", `warning: ${warning}`));
  for (const obstacle of obstacles) print(paint("red", `cannot be committed: ${obstacle}`));
  if (obstacles.length === 0) say(`to make it: ${next("commit", [String(number)], options, true)}`);
}

export async function commit(plan: string | undefined, options: WaitOptions): Promise<ExitCode> {
  const timeoutMs = timeoutMsOf(options);
  const ask = await openClusterLog(options);
  // Without a number its operator may have seen no plan, and know neither its warnings nor who is removed as dead.
  const isUnseen = plan === undefined && !options.json;
  const warnings = isUnseen ? (await ask<PlanReport>("GET", "/v1/layout/plan")).warnings : [];
  const begun = await ask<LayoutReport>("POST", "/v1/layout/commit", { plan });
  if (isUnseen) for (const line of begun.change?.changes ?? []) say(line);
  for (const warning of warnings) say(`warning: ${warning}`);
  if (!options.wait) {
    if (options.json) printJson(begun);
    else say(`committed; the data move while the cluster serves. To follow it: ${next("status", [], options, true)}`);
    return EXIT.ok;
  }
  const ended = await settled(ask, begun, timeoutMs);
  printStatus(ended, options);
  if (begun.change === undefined || ended.version >= begun.change.version) return EXIT.ok;
  throw failure(`the change was cancelled: ${commandLine("log", [], {})} says by whom`);
}

export async function status(options: WaitOptions): Promise<ExitCode> {
  const timeoutMs = timeoutMsOf(options);
  const ask = await openClusterLog(options);
  const report = await ask<LayoutReport>("GET", "/v1/layout");
  printStatus(options.wait ? await settled(ask, report, timeoutMs) : report, options);
  return EXIT.ok;
}

export async function cancel(options: ClusterOptions): Promise<ExitCode> {
  const ask = await openClusterLog(options);
  printStatus(await ask<LayoutReport>("POST", "/v1/layout/cancel"), options);
  return EXIT.ok;
}

function printStatus(report: LayoutReport, { json }: ClusterOptions): void {
  if (json) printJson(report);
  else print(statusText(report));
}

function timeoutMsOf({ wait, timeout }: WaitOptions): number {
  if (timeout === undefined) return Number.POSITIVE_INFINITY;
  if (!wait) throw usage("--timeout goes with --wait");
  return timeoutMsIn(timeout, "30s or 2h", 1);
}

/** Waits for the end of the change. Nodes may restart meanwhile, and the next one that responds may be behind. */
async function settled(ask: AskClusterLog, first: LayoutReport, timeoutMs: number): Promise<LayoutReport> {
  let report = first;
  let trouble: string | undefined;
  using line = new ProgressLine(() => ({ share: report.change?.done, text: trouble ?? progressText(report) }));
  while (!report.settled) {
    if (line.elapsedMs > timeoutMs) {
      throw new CommandFailure(
        EXIT.failure,
        `not done yet, and it goes on: ${trouble ?? progressText(report)}`,
        report,
      );
    }
    await sleep(EVERY_MS);
    try {
      const response = await ask<LayoutReport>("GET", "/v1/layout");
      if (response.step >= report.step) report = response;
      trouble = undefined;
    } catch (error) {
      const isTransient = error instanceof NoResponse || (error as CommandFailure).exitCode === EXIT.levelNotMet;
      if (!isTransient) throw error;
      trouble = (error as Error).message;
    }
  }
  return report;
}
