/**
 * `murmur up`: starts all nodes of a cluster on this machine, one process each. It is the
 * quickest way to try a cluster, and to see what happens when one of its nodes is killed.
 * It also serves the playground (../playground), in which that takes a click.
 */

import { resolve } from "node:path";
import type { ClusterConfig, NodeConfig } from "../../core/config/cluster.js";
import { configPath, expectedOf, loadConfig, sourceOf, urlOf } from "../connection/cluster.js";
import { OtherCluster } from "../connection/expected-cluster.js";
import { CommandFailure, EXIT, type ExitCode, onStopSignals } from "../exit.js";
import { commandLine, paint, print, printJson, say, shown, table, type WordedOptions } from "../output/terminal.js";
import { openPlayground, playgroundPort } from "../playground/open.js";
import { initArchiveOfNewCluster } from "../stores/archive-init.js";
import { keepDataReadable } from "./default-cluster.js";
import { endsCluster } from "./hangup.js";
import { NodeProcess } from "./node-process.js";
import type { ReadyReport } from "./startup-report.js";

interface UpOptions {
  readonly config?: string;
  readonly data?: string;
  readonly json?: boolean;
  /** The port of `--playground`; false: `--no-playground`. */
  readonly playground?: string | false;
}

/** Nodes are killed when they need this much longer than `drainMsMax` to stop. */
const STOP_GRACE_MS = 3000;
/** After this time, the nodes that are still starting are named. */
const START_EXPECTED_MS = 5000;
/** How the process of a node ends that was asked to stop, as by `murmur drain` or SIGTERM. */
const AFTER_DRAIN = "exit code 0";
/** No way to quote JSON works in all shells of Windows. */
const FIRST_VALUE = process.platform === "win32" ? "Lovelace" : '{"name":"Ada"}';

export async function up(options: UpOptions): Promise<ExitCode> {
  keepDataReadable(options);
  const path = configPath(options.config);
  const config = loadConfig(path);
  const { data, json } = options;
  const port = playgroundPort(options, config);
  initArchiveOfNewCluster(config, data);
  const argv = path === undefined ? [] : ["--config", path];
  if (data !== undefined) argv.push("--data", data);
  if (json) argv.push("--json");
  const logs = new NodeLogs();
  const take = options.json ? say : (line: string) => logs.take(line);
  const children = config.nodes.map(({ id }) => new NodeProcess(id, argv, take));
  const stopping = new Stopping(children, config.limits.drainMsMax + STOP_GRACE_MS);
  const start = await Promise.race([startAll(children, logs), stopping.requested.promise]);
  if (start === undefined || "failure" in start) {
    if (start === undefined) logs.showWarnings();
    else logs.showAll();
    stopping.begin();
    const exitCode = await stopping.finished();
    if (start === undefined) return exitCode;
    throw new CommandFailure(EXIT.failure, `${start.failure}${await runningCluster(config, path, data)}`);
  }
  const playground = port === undefined ? undefined : await openPlayground(port, config, children);
  if (options.json) reportReady(children, start.started, playground?.url);
  else welcome(config, start.started, options, path, playground?.url);
  logs.showWarnings();
  await Promise.race([stopping.requested.promise, watch(children, stopping, { config: path, data, json })]);
  await playground?.close();
  if (!stopping.isRequested) throw new CommandFailure(EXIT.failure, "all nodes have stopped");
  return stopping.finished();
}

type Start = { readonly started: readonly ReadyReport[] } | { readonly failure: string };

/** Prints a line for each node when it is ready, and one for the playground. */
function reportReady(children: readonly NodeProcess[], started: readonly ReadyReport[], playground?: string): void {
  if (playground !== undefined) printJson({ type: "playground", http: playground });
  for (const report of started) if (report.type === "ready") printJson(report);
  for (const [index, child] of children.entries()) {
    if (started[index]?.type !== "ready") void child.ready.then(printJson);
  }
}

/** Waits until all nodes have started, or one cannot start. */
async function startAll(children: readonly NodeProcess[], logs: NodeLogs): Promise<Start> {
  const starting = new Set(children.map(({ id }) => id));
  using _overdue = setTimeout(() => {
    say(`still starting: ${[...starting].join(", ")}`);
    logs.showWarningsSoFar();
  }, START_EXPECTED_MS);
  const reports = children.map(async ({ id, started }) => {
    const report = await started;
    starting.delete(id);
    if (report.type !== "failed") return report;
    throw new Error(report.message.startsWith(id) ? report.message : `${id} cannot start: ${report.message}`);
  });
  try {
    return { started: await Promise.all(reports) };
  } catch (error) {
    return { failure: (error as Error).message };
  }
}

/** Names the cluster that already uses the address of a node, which is the most common reason for a failed start. */
async function runningCluster(config: ClusterConfig, path?: string, data?: string): Promise<string> {
  const url = urlOf(config.nodes[0] as NodeConfig);
  try {
    await expectedOf(config, path).confirm(url);
    const startOne = commandLine("node", ["ID"], { config: path, data });
    return `\nThe cluster ${config.cluster} is already running at ${url}\nTo start a node that is down: ${startOne}`;
  } catch (error) {
    return error instanceof OtherCluster ? `\n${error.message}` : "";
  }
}

/**
 * Reports each node that stops, with the command that starts it again. The other nodes go on. Resolves when all have
 * stopped, other than in the playground.
 */
function watch(children: readonly NodeProcess[], stopping: Stopping, options: WordedOptions): Promise<void> {
  return new Promise((resolve) => {
    for (const child of children) {
      child.onEnd((ending) => {
        if (stopping.isRequested) return;
        if (child.wasKilled) return say(`${child.id} was stopped in the playground; you can start it again there`);
        const command = commandLine("node", [child.id], options);
        const how = ending === AFTER_DRAIN ? "has drained and stopped" : `has stopped by itself (${ending})`;
        say(`${child.id} ${how}; the others go on. To start it again: ${command}`);
        if (children.every(({ state, wasKilled }) => state === "down" && !wasKilled)) resolve();
      });
    }
  });
}

function noFileText(): string {
  return `It is ${sourceOf(undefined)}, without a cluster.yaml. ${commandLine("init", [], {})} writes one that you can edit.`;
}

function welcome(
  config: ClusterConfig,
  ready: readonly ReadyReport[],
  options: UpOptions,
  path: string | undefined,
  playground: string | undefined,
): void {
  const rows = config.nodes.map(({ id, rack, datacenter }, index) => {
    const { http, peer, pid } = ready[index] as ReadyReport;
    return [`  ${paint("bold", id)}`, http, `peer ${peer}`, `${datacenter}/${rack}`, `pid ${pid}`];
  });
  print(`${config.cluster} is up: ${ready.length} nodes\n\n${table(rows)}\n`);
  for (const { waitsFor } of ready) if (waitsFor?.includes("murmur layout add")) print(`${waitsFor}.`);
  print(`Its data are in ${shown(resolve(options.data ?? config.data))}.`);
  print(path === undefined ? `${noFileText()}\n` : `Its cluster file is ${shown(resolve(path))}.\n`);
  const { config: file } = options;
  const first = ready[0] as ReadyReport;
  print(`You can use any node, such as ${paint("bold", first.http)}. Try:\n`);
  print(`  ${commandLine("put", ["users", "ada", FIRST_VALUE], { config: file })}`);
  print(`  ${commandLine("get", ["users", "ada"], { trace: true, config: file })}`);
  print(`  ${commandLine("status", [], { config: file })}`);
  print(`\nOpen ${paint("bold", first.http)} in a browser for the dashboard.`);
  if (playground !== undefined) {
    print(`Or open ${paint("bold", playground)} in a browser: a playground to break nodes in, and lessons.`);
  }
  print("\nThe lines below are the nodes' logs. Ctrl-C stops all nodes.");
}

const HELD_BACK_MAX = 1000;
/** A line in which a node says that another one is down or up, such as `12:03:09 n1: n2 is up`. */
const PEER_NEWS =
  /^(\S+) \S+: (?:warning: )?(\S+) (is up$|is suspected to be down|counts as dead|is stopping|.* and counts as down$)/;

/**
 * The logs of all nodes in one terminal. While the nodes start they log much about each
 * other, which would push the welcome text off the screen. So these lines are held back, and
 * all of them are shown only if the start fails.
 */
export class NodeLogs {
  /** The lines that are held back. This is undefined after the start, when each line is shown at once. */
  private heldBack: string[] | undefined = [];
  /** The nodes that were reported as down, and have not come back. */
  private readonly down = new Set<string>();

  take(logged: string): void {
    const line = this.once(logged);
    if (line === undefined) return;
    if (this.heldBack === undefined) say(line);
    else if (this.heldBack.length < HELD_BACK_MAX) this.heldBack.push(line);
  }

  /** Each node logs several lines when another one goes down, and one when it is back. One line says as much. */
  private once(line: string): string | undefined {
    const [, time, node = "", news] = PEER_NEWS.exec(line) ?? [];
    // A lost connection is made again at once, or else its node is reported as down.
    if (news === undefined) return line.includes(": lost the connection to a peer") ? undefined : line;
    if (news === "is up") return this.down.delete(node) ? `${time} ${node} is up again` : undefined;
    if (this.down.has(node) || news === "is suspected to be down") return undefined;
    this.down.add(node);
    return `${time} ${node} ${news === "is stopping" ? news : "is down"}`;
  }

  /** Shows the warnings of a start that takes long, because they may say why. The other lines stay held back. */
  showWarningsSoFar(): void {
    for (const line of this.heldBack?.filter(isWarning) ?? []) say(line);
    this.heldBack = this.heldBack?.filter((line) => !isWarning(line));
  }

  /** Ends the holding back after a successful start. Of the lines held back, only warnings are shown. */
  showWarnings(): void {
    this.release(isWarning);
  }

  /** Ends the holding back after a failed start, and shows all lines, because any of them may say why. */
  showAll(): void {
    this.release(() => true);
  }

  private release(isShown: (line: string) => boolean): void {
    for (const line of this.heldBack?.filter(isShown) ?? []) say(line);
    this.heldBack = undefined;
  }
}

/** Nodes that start together may keep each other from the processor for a moment. That is no trouble. */
function isWarning(line: string): boolean {
  return / (warning|error): (?!this process stood still)/.test(line);
}

/**
 * Stops all nodes at Ctrl-C. They may finish their requests first (drain). A second Ctrl-C
 * kills them, and so does a timeout, because a paused or hanging node cannot drain.
 */
class Stopping {
  isRequested = false;
  readonly requested: PromiseWithResolvers<undefined> = Promise.withResolvers();
  private isForced = false;

  constructor(
    private readonly children: readonly NodeProcess[],
    private readonly timeoutMs: number,
  ) {
    const onFirst = () => {
      say("\nstopping all nodes; Ctrl-C again stops them at once");
      this.begin();
    };
    onStopSignals(onFirst, () => this.force(), endsCluster() ? [] : ["SIGHUP"]);
  }

  begin(): void {
    if (this.isRequested) return;
    this.isRequested = true;
    this.requested.resolve(undefined);
    for (const child of this.children) child.stop("SIGTERM");
    setTimeout(() => this.force(), this.timeoutMs).unref();
  }

  async finished(): Promise<ExitCode> {
    await Promise.all(this.children.map(({ ended }) => ended));
    return this.isForced ? EXIT.failure : EXIT.ok;
  }

  private force(): void {
    this.isForced = true;
    for (const child of this.children) child.stop("SIGKILL");
  }
}
