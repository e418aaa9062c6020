/**
 * `murmur watch`: follows the events of all nodes. It prints one line a second with the
 * figures of the cluster, and one line for each change of a node, with the node that saw it.
 *
 * A node that dies is reported, and followed again when it is back. The command fails only
 * if no node responds at the beginning: then the address is probably wrong.
 */

import type { MemberEvent, Rates, StatsEvent } from "../../api/reports/events.js";
import { sumOf } from "../../util/exact-sum.js";
import { countOf } from "../arguments.js";
import { type ClusterOptions, type Target, targetsOf } from "../connection/cluster.js";
import { EventFollower, type Loss } from "../connection/event-stream.js";
import { CommandFailure, EXIT, type ExitCode, onStopSignals } from "../exit.js";
import { invocation } from "../invocation.js";
import { figure, grouped, paint, print, printJson, say } from "../output/terminal.js";
import { columnsOf, width, wrapped } from "../output/width.js";

interface WatchOptions extends ClusterOptions {
  readonly count?: string;
}

const LINE_EVERY_MS = 1000;
/** A node is silent when its figures are missing for so many intervals. */
const INTERVALS_SILENT = 3;
const HEAD_EVERY_LINES = 20;

/** Prints events until Ctrl-C, or until `--count` lines are printed. */
export async function watch(options: WatchOptions): Promise<ExitCode> {
  const linesMax = options.count === undefined ? Number.POSITIVE_INFINITY : countOf("--count", options.count);
  const watching = new Watching(await targetsOf(options), options.json === true, linesMax);
  using _signals = onStopSignals(watching.ending.resolve, () => process.exit(EXIT.ok));
  await watching.ending.promise.finally(() => watching.stop());
  return EXIT.ok;
}

/** The state of a node's event stream, and the latest figures of the node. */
interface WatchedNode {
  node: string;
  state: "connecting" | "open" | "silent" | "lost";
  /** The latest figures. They are undefined before the first ones, and while the node is silent or lost. */
  stats: StatsEvent | undefined;
  heardMs: number;
  /** The node has said that it stops, so the end of its stream is expected. */
  isStopping: boolean;
  /** Why the node's stream was lost the last time. */
  loss: Loss | undefined;
}

class Watching {
  readonly ending: PromiseWithResolvers<void> = Promise.withResolvers();
  private readonly nodes: WatchedNode[];
  private readonly followers: EventFollower[];
  private readonly ticking: NodeJS.Timeout;
  private lines = 0;
  private isReached = false;

  constructor(
    targets: readonly Target[],
    private readonly json: boolean,
    private readonly linesMax: number,
  ) {
    const initial = { state: "connecting", stats: undefined, heardMs: 0, isStopping: false } as const;
    this.nodes = targets.map(({ node }) => ({ ...initial, node, loss: undefined }));
    this.followers = targets.map((target, index) => this.follow(this.nodes[index] as WatchedNode, target));
    if (!json) say(paint("dim", wrapped(MARKS, invocation().stderr), invocation().stderr));
    for (const follower of this.followers) follower.start();
    this.ticking = setInterval(() => this.tick(), LINE_EVERY_MS);
  }

  stop(): void {
    clearInterval(this.ticking);
    for (const follower of this.followers) follower.stop();
  }

  private follow(node: WatchedNode, target: Target): EventFollower {
    return new EventFollower(target, {
      onOpen: () => this.onOpen(node),
      onEvent: (name, data) => this.onEvent(node, name, data),
      onLost: (loss) => this.onLost(node, loss),
    });
  }

  private onOpen(node: WatchedNode): void {
    if (!this.isReached) {
      this.isReached = true;
      for (const other of this.nodes) if (other.state === "lost") this.printLoss(other);
    }
    if (node.state === "lost") this.printConnection(node, "connected", "connected again");
    node.state = "open";
    node.heardMs = performance.now();
    node.isStopping = false;
  }

  private onLost(node: WatchedNode, loss: Loss): void {
    const isUnexpected = node.state !== "lost" && !node.isStopping;
    node.state = "lost";
    node.stats = undefined;
    node.loss = loss;
    if (this.isReached && isUnexpected) this.printLoss(node);
    if (!this.isReached && this.nodes.every(({ state }) => state === "lost")) this.giveUp();
  }

  private printLoss(node: WatchedNode): void {
    const reason = node.loss?.reason;
    this.printConnection(node, "lost", `no connection (${reason}), trying again`, reason);
  }

  /** Ends the command, because no node was ever reached. */
  private giveUp(): void {
    const reasons = this.nodes.map(({ node, loss }) => `${node} (${loss?.reason})`).join(", ");
    const hasResponded = this.nodes.some(({ loss }) => loss?.isResponse);
    const sentence = `no node sends its events: ${reasons}${hasResponded ? "" : "; is the cluster up?"}`;
    const exitCode = hasResponded ? EXIT.failure : EXIT.unreachable;
    this.ending.reject(new CommandFailure(exitCode, sentence, { code: hasResponded ? "refused" : "unreachable" }));
  }

  private onEvent(node: WatchedNode, name: string, data: unknown): void {
    node.heardMs = performance.now();
    if (name === "hello") node.node = (data as { node: string }).node;
    else if (name === "stats") this.onStats(node, data as StatsEvent);
    else if (name === "member") this.onMember(data as MemberEvent);
    else if (name === "bye") {
      node.isStopping = true;
      this.printConnection(node, "stopping", "is stopping");
    }
  }

  private onStats(node: WatchedNode, stats: StatsEvent): void {
    if (node.state === "silent") this.printConnection(node, "connected", "sends figures again");
    node.state = "open";
    node.stats = stats;
  }

  private onMember(event: MemberEvent): void {
    if (this.json) printJson({ event: "member", ...event });
    else {
      const { node, change, by } = event;
      const colour = change === "down" ? "red" : change === "rebuilding" ? "yellow" : "green";
      const words =
        change === "up" || change === "down" ? `is ${change}` : change === "rebuilt" ? "is rebuilt" : "is rebuilding";
      print(`${clockTime()}  ${paint(colour, `${node} ${words}`)}, says ${by}`);
    }
  }

  /** Prints a change of a node's event stream. */
  private printConnection(
    { node }: WatchedNode,
    state: "connected" | "lost" | "silent" | "stopping",
    words: string,
    reason?: string,
  ): void {
    if (this.json) printJson({ event: "connection", at: Date.now(), node, state, reason });
    else print(`${clockTime()}  ${paint(state === "connected" ? "green" : "yellow", `${node}: ${words}`)}`);
  }

  private tick(): void {
    const nowMs = performance.now();
    for (const node of this.nodes) {
      const silenceMsMax = INTERVALS_SILENT * Math.max(LINE_EVERY_MS, node.stats?.intervalMs ?? 0);
      if (node.state !== "open" || nowMs - node.heardMs <= silenceMsMax) continue;
      node.state = "silent";
      node.stats = undefined;
      this.printConnection(node, "silent", "silent");
    }
    // The first line waits until each connected node has sent its figures.
    if (this.lines === 0 && this.nodes.some(({ state, stats }) => state === "open" && stats === undefined)) return;
    this.printLine();
    if (++this.lines >= this.linesMax) this.ending.resolve();
  }

  private printLine(): void {
    const all = this.nodes.flatMap(({ stats }) => stats ?? []);
    const totals = totalsOf(all);
    if (this.json) {
      const nodes = this.nodes.map(({ node, state, stats }) => ({ node, state, stats }));
      printJson({ event: "stats", at: Date.now(), totals, nodes });
      return;
    }
    const isHeadDue = this.lines === 0 || (invocation().stdout.isTTY && this.lines % HEAD_EVERY_LINES === 0);
    const columns = columnsBeside(this.nodes);
    if (isHeadDue) print(paint("bold", headLine(columns)));
    print(totalsLine(clockTime(), totals, this.nodes, columns));
  }
}

/** `14:03:59`, in local time. */
function clockTime(): string {
  return new Date().toTimeString().slice(0, 8);
}

/**
 * The figures of the cluster, over all nodes that send theirs. Percentiles of several nodes cannot be added up: p50 is
 * the median of the nodes' medians, weighted by their requests, and p99 is that of the worst node.
 */
interface Totals {
  readonly readsPerSecond: number;
  readonly writesPerSecond: number;
  /** Reads and writes that did not reach their consistency level, or were refused. */
  readonly failedPerSecond: number;
  readonly hedgesPerSecond: number;
  readonly hedgesWonPerSecond: number;
  readonly readRepairsPerSecond: number;
  /** The median latency, or undefined while there are no responses. */
  readonly p50Ms: number | undefined;
  readonly worstP99Ms: number | undefined;
  readonly worstLoopLagMs: number;
  /** The records of all nodes. A key counts once for each replica. */
  readonly rows: number;
  readonly hintsPending: number;
  readonly rebuilding: number;
  readonly rssBytes: number;
}

function totalsOf(all: readonly StatsEvent[]): Totals {
  const sum = (figure: (stats: StatsEvent) => number) => all.reduce((total, stats) => total + figure(stats), 0);
  const p99s = all.flatMap(({ requests }) => requests.p99Ms ?? []);
  return {
    readsPerSecond: sum(({ perSecond }) => sumOf(Object.values(perSecond.reads))),
    writesPerSecond: sum(({ perSecond }) => sumOf(Object.values(perSecond.writes))),
    failedPerSecond: sum(({ perSecond }) => failuresOf(perSecond.reads) + failuresOf(perSecond.writes)),
    hedgesPerSecond: sum(({ perSecond }) => perSecond.hedges.sent ?? 0),
    hedgesWonPerSecond: sum(({ perSecond }) => perSecond.hedges.won ?? 0),
    readRepairsPerSecond: sum(({ perSecond }) => perSecond.readRepairs),
    p50Ms: weightedMedian(all),
    worstP99Ms: p99s.length === 0 ? undefined : Math.max(...p99s),
    worstLoopLagMs: Math.max(0, ...all.map(({ loopLagMs }) => loopLagMs)),
    rows: sum(({ rows }) => rows),
    hintsPending: sum(({ hintsPending }) => hintsPending),
    rebuilding: sum(({ rebuilding }) => rebuilding),
    rssBytes: sum(({ rssBytes }) => rssBytes),
  };
}

type Column = readonly [head: string, cell: (totals: Totals) => string];

const COLUMNS: readonly Column[] = [
  ["reads/s", (totals) => grouped(totals.readsPerSecond)],
  ["writes/s", (totals) => grouped(totals.writesPerSecond)],
  ["failed/s", (totals) => few(totals.failedPerSecond)],
  ["hedges/s", (totals) => few(totals.hedgesPerSecond)],
  ["repairs/s", (totals) => few(totals.readRepairsPerSecond)],
  ["p50 ms", (totals) => figure(totals.p50Ms)],
  ["p99 ms", (totals) => figure(totals.worstP99Ms)],
  ["lag ms", (totals) => figure(totals.worstLoopLagMs)],
  ["records held", (totals) => grouped(totals.rows)],
  ["rss MiB", (totals) => grouped(totals.rssBytes / 1024 / 1024)],
];
const TIME_WIDTH = 8;
/** The columns to leave out when the terminal is too narrow, in this order. */
const LEAST = ["rss MiB", "records held", "repairs/s", "hedges/s", "lag ms", "p50 ms", "failed/s"];

/** The columns that fit the terminal beside the marks of all nodes. */
function columnsBeside(watched: readonly WatchedNode[]): readonly Column[] {
  const marks = watched.map(({ node }) => `${node}?`).join(" ");
  const lineWidth = (columns: readonly Column[]) =>
    width(headLine(columns)) + Math.max(0, width(marks) - LAST_HEAD.length);
  let columns = COLUMNS;
  for (const least of LEAST) {
    if (lineWidth(columns) <= columnsOf(invocation().stdout)) break;
    columns = columns.filter(([head]) => head !== least);
  }
  return columns;
}

const LAST_HEAD = "nodes by load";

function headLine(columns: readonly Column[]): string {
  return ["time".padEnd(TIME_WIDTH), "up".padStart(5), ...columns.map(([head]) => head), LAST_HEAD].join("  ");
}

function totalsLine(at: string, totals: Totals, watched: readonly WatchedNode[], columns: readonly Column[]): string {
  const open = watched.filter(({ state }) => state === "open").length;
  const up = `${open}/${watched.length}`.padStart(5);
  const cells = columns.map(([head, cell]) => cell(totals).padStart(head.length));
  return [at, open === watched.length ? up : paint("yellow", up), ...cells, marksOf(watched)].join("  ");
}

const MARKS =
  "marks: ▁ to █ load compared to the busiest node, ~ rebuilding, ! refuses requests, ? silent, x no connection";

const LEVELS = "▁▂▃▄▅▆▇█";

function marksOf(watched: readonly WatchedNode[]): string {
  const loads = watched.map(({ stats }) =>
    stats === undefined ? 0 : sumOf([stats.perSecond.reads, stats.perSecond.writes].flatMap(Object.values)),
  );
  const most = Math.max(1, ...loads);
  return watched.map((each, index) => `${each.node}${markOf(each, (loads[index] as number) / most)}`).join(" ");
}

function markOf({ state, stats }: WatchedNode, share: number): string {
  if (state === "lost") return paint("red", "x");
  if (state === "silent") return paint("red", "?");
  if (stats === undefined) return paint("dim", "·");
  if (stats.refusing !== undefined) return paint("red", "!");
  if (stats.rebuilding > 0) return paint("yellow", "~");
  return paint("green", LEVELS[Math.min(LEVELS.length - 1, Math.floor(share * LEVELS.length))] as string);
}

function failuresOf({ ok: _ok, "not-found": _notFound, ...failures }: Rates): number {
  return sumOf(Object.values(failures));
}

function weightedMedian(all: readonly StatsEvent[]): number | undefined {
  const medians = all.flatMap(({ requests: { answered, p50Ms } }) => (p50Ms === undefined ? [] : { answered, p50Ms }));
  medians.sort((a, b) => a.p50Ms - b.p50Ms);
  let left = medians.reduce((sum, { answered }) => sum + answered, 0) / 2;
  return medians.find(({ answered }) => {
    left -= answered;
    return left <= 0;
  })?.p50Ms;
}

/** A rate that is mostly small, with a decimal: one event in ten seconds is 0.1. */
function few(perSecond: number): string {
  return perSecond === 0 || perSecond >= 10 ? grouped(perSecond) : perSecond.toFixed(1);
}
