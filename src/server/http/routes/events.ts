/**
 * `GET /v1/events`: a live stream of what happens at this node, as Server-Sent Events (WHATWG HTML 9.2).
 *
 *     hello    first: all members
 *     member   when a member changes
 *     stats    each second: rates, times and sizes
 *     overview in its place on `/v1/cluster/events`: the state of all nodes
 *     bye      last, when the node stops
 *
 * Listeners must not slow down the node. Their number has a limit, slow readers are dropped, and no figures are
 * collected while nobody listens. Events are not repeated for a listener that comes back, because its new `hello` has
 * the present state.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import { createHistogram } from "node:perf_hooks";
import { overloaded, type Problem } from "../problem.js";
import type { EventData, Rates, StatsEvent } from "../reports/events.js";
import { DRAINING } from "../server/connections.js";
import type { Edge, ReadableMeter } from "../server/edge.js";
import { SECONDS_KEPT } from "../survey/history.js";
import type { Survey } from "../survey/survey.js";

export type { EventData, MemberEvent, Rates, StatsEvent } from "../reports/events.js";

/** The values of counters, by kind and label, such as `reads not-found`. */
type Counters = ReadonlyMap<string, number>;

const LAG_CHECK_MS = 20;
const US_PER_MS = 1000;
const MS_PER_SECOND = 1000;
const RATES = {
  reads: ["murmur_reads_total", "result"],
  writes: ["murmur_writes_total", "result"],
  hedges: ["murmur_hedges_total", "outcome"],
} as const;

/**
 * Collects the figures of the `stats` event. Rates come from the counters of the meter. Request times and the lag of
 * the event loop are recorded only between `start` and `stop`, so that they cost nothing while nobody wants them.
 */
class Stats {
  /** Request times, in microseconds. */
  private readonly times = createHistogram({ lowest: 1, highest: 10 * 60 * MS_PER_SECOND * US_PER_MS, figures: 3 });
  private counters: Counters = new Map();
  private sinceMs = 0;
  private loopLagMs = 0;
  private lagCheck: NodeJS.Timeout | undefined;

  constructor(
    private readonly edge: Edge,
    private readonly meter: ReadableMeter,
  ) {}

  /** Begins to record, and with it the first interval. */
  start(): void {
    this.edge.onRecorded = (durationMs) => this.times.record(Math.max(1, Math.round(durationMs * US_PER_MS)));
    let checkedMs = performance.now();
    this.lagCheck = setInterval(() => {
      const nowMs = performance.now();
      this.loopLagMs = Math.max(this.loopLagMs, nowMs - checkedMs - LAG_CHECK_MS);
      checkedMs = nowMs;
    }, LAG_CHECK_MS);
    this.begin(this.countAll());
  }

  stop(): void {
    this.edge.onRecorded = undefined;
    clearInterval(this.lagCheck);
  }

  /** Ends an interval and begins the next one. */
  take(): StatsEvent {
    const { node } = this.edge;
    const intervalMs = Math.max(1, performance.now() - this.sinceMs);
    const counters = this.countAll();
    const { rows, rebuilding, refusing } = node.describe();
    const { rss, heapUsed } = process.memoryUsage();
    const event = {
      at: this.edge.wallMs(),
      intervalMs: Math.round(intervalMs),
      node: node.self,
      perSecond: this.rates(counters, intervalMs),
      requests: { pending: this.edge.pending, ...this.requestTimes() },
      rows,
      hintsPending: this.sum("murmur_hints_pending"),
      rebuilding,
      refusing,
      loopLagMs: round(this.loopLagMs),
      rssBytes: rss,
      heapBytes: heapUsed,
    };
    this.begin(counters);
    return event;
  }

  private begin(counters: Counters): void {
    this.counters = counters;
    this.sinceMs = performance.now();
    this.loopLagMs = 0;
    this.times.reset();
  }

  private rates(counters: Counters, intervalMs: number): StatsEvent["perSecond"] {
    const rate = (name: string) =>
      round((((counters.get(name) ?? 0) - (this.counters.get(name) ?? 0)) * MS_PER_SECOND) / intervalMs);
    const ratesOf = (kind: keyof typeof RATES): Rates => {
      const names = [...counters.keys()].filter((name) => name.startsWith(`${kind} `) && rate(name) > 0);
      return Object.fromEntries(names.map((name) => [name.slice(kind.length + 1), rate(name)]));
    };
    const readRepairs = rate("readRepairs");
    const [reads, writes, hedges] = [ratesOf("reads"), ratesOf("writes"), ratesOf("hedges")];
    return { reads, writes, hedges, readRepairs, mends: readRepairs };
  }

  private requestTimes(): Omit<StatsEvent["requests"], "pending"> {
    const { times } = this;
    if (times.count === 0) return { answered: 0 };
    const ms = (us: number) => round(us / US_PER_MS);
    return {
      answered: times.count,
      p50Ms: ms(times.percentile(50)),
      p99Ms: ms(times.percentile(99)),
      maxMs: ms(times.max),
    };
  }

  /** The present values of the counters behind the rates, summed over all levels. */
  private countAll(): Counters {
    const counters = new Map([["readRepairs", this.sum("murmur_read_repairs_total")]]);
    for (const [kind, [metric, label]] of Object.entries(RATES)) {
      for (const { labels, value } of this.meter.readings(metric)) {
        const name = `${kind} ${labels[label]}`;
        counters.set(name, (counters.get(name) ?? 0) + value);
      }
    }
    return counters;
  }

  private sum(metric: string): number {
    return this.meter.readings(metric).reduce((sum, { value }) => sum + value, 0);
  }
}

/** Rounds to three decimals. */
function round(value: number): number {
  return Math.round(value * 1000) / 1000;
}

/** The events that come each second. A listener gets one kind at most. */
type Periodic = "stats" | "overview";

interface Listener {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly wants: Periodic | undefined;
}

type Stop = () => undefined;

/** How long a client should wait before it connects again. */
const RETRY_MS = 1000;
/** An overview repeats some seconds, so that none is lost with a late answer of a node. */
const OVERVIEW_SECONDS = 5;
const HEARTBEAT = ":\n\n";
const HEADERS = [
  ...["Content-Type", "text/event-stream", "Cache-Control", "no-store", "X-Content-Type-Options", "nosniff"],
  // Tells proxies not to buffer, which would delay events.
  ...["X-Accel-Buffering", "no"],
];

/** Begins a stream of Server-Sent Events. False: the request was a HEAD, and is answered. */
export function beginEvents(request: IncomingMessage, response: ServerResponse): boolean {
  // The connection ends with the stream.
  response.shouldKeepAlive = false;
  response.writeHead(200, HEADERS);
  if (request.method === "HEAD") response.end();
  // A stream would go on for a client that has closed the connection until the next write fails.
  else response.socket?.once("end", () => response.end());
  return request.method !== "HEAD";
}

/** The listeners of this node, and what they are sent. */
export class Events {
  private readonly listeners = new Set<Listener>();
  private readonly stats: Stats;
  private stopStats: Stop | undefined;
  private stopOverviews: Stop | undefined;
  private stopHeartbeat: Stop | undefined;
  private lastId = 0;

  constructor(
    private readonly edge: Edge,
    meter: ReadableMeter,
    private readonly survey: Survey,
  ) {
    this.stats = new Stats(edge, meter);
    edge.node.onMemberChange = (node, change) => {
      if (this.listeners.size > 0) this.broadcast("member", { at: edge.wallMs(), by: edge.node.self, node, change });
    };
  }

  /** Answers a GET with a stream of events, and a HEAD with its headers. Returns why it does not. */
  answer(request: IncomingMessage, response: ServerResponse, wants: Periodic | undefined): Problem | undefined {
    if (response.destroyed) return undefined;
    const refusal = this.refusal();
    if (refusal !== undefined) return refusal;
    if (beginEvents(request, response)) this.addListener({ request, response, wants });
    return undefined;
  }

  /**
   * Sends `bye` to all listeners. The connections of those that have not read the earlier events are closed at once.
   */
  close(): void {
    const { node, wallMs } = this.edge;
    const bye = this.eventText("bye", { at: wallMs(), node: node.self, reason: "stopping" });
    for (const { response } of this.listeners) {
      if (response.writableLength > 0) response.destroy();
      else response.end(bye);
    }
  }

  private refusal(): Problem | undefined {
    if (this.edge.draining) return DRAINING;
    const { eventListenersMax } = this.edge.limits;
    if (this.listeners.size < eventListenersMax) return undefined;
    return overloaded(`${this.listeners.size} clients listen to the events already (eventListenersMax)`);
  }

  private addListener(listener: Listener): void {
    this.listeners.add(listener);
    this.onListenersChange();
    listener.response.on("close", () => {
      this.listeners.delete(listener);
      this.onListenersChange();
    });
    this.send(listener, `retry: ${RETRY_MS}\n${this.eventText("hello", this.hello())}`);
    if (listener.wants !== "overview") return;
    this.withOverview(SECONDS_KEPT, (past) => this.send(listener, this.eventText("overview", past)));
  }

  /** Starts or stops the heartbeat and the periodic events, which run only while a listener needs them. */
  private onListenersChange(): void {
    this.edge.meter.gauge("murmur_event_listeners", this.listeners.size);
    const needsHeartbeat = this.listeners.size > 0;
    const needs = (name: Periodic) => [...this.listeners].some(({ wants }) => wants === name);
    if (needsHeartbeat !== (this.stopHeartbeat !== undefined)) {
      this.stopHeartbeat = needsHeartbeat ? this.startHeartbeat() : this.stopHeartbeat?.();
    }
    if (needs("stats") !== (this.stopStats !== undefined)) {
      this.stopStats = needs("stats") ? this.startStats() : this.stopStats?.();
    }
    if (needs("overview") !== (this.stopOverviews !== undefined)) {
      this.stopOverviews = needs("overview") ? this.startOverviews() : this.stopOverviews?.();
    }
  }

  private startHeartbeat(): Stop {
    const sendAll = () => {
      for (const listener of this.listeners) {
        // Its token may have been revoked, or has expired.
        if (this.edge.access?.refusal(listener.request) === undefined) this.send(listener, HEARTBEAT);
        else listener.response.end();
      }
    };
    const timer = setInterval(sendAll, this.edge.limits.eventHeartbeatMs);
    return () => {
      clearInterval(timer);
    };
  }

  private startStats(): Stop {
    this.stats.start();
    const timer = setInterval(() => this.broadcast("stats", this.stats.take()), this.edge.limits.statsIntervalMs);
    return () => {
      clearInterval(timer);
      this.stats.stop();
    };
  }

  /** The peers are asked once for all listeners. */
  private startOverviews(): Stop {
    const tell = () => this.withOverview(OVERVIEW_SECONDS, (overview) => this.broadcast("overview", overview));
    const timer = setInterval(tell, MS_PER_SECOND);
    return () => {
      clearInterval(timer);
    };
  }

  /** An absurd report of a peer must not end this node. The event is then left out, which a page notices and says. */
  private withOverview(secondsMax: number, use: (overview: EventData["overview"]) => void): void {
    this.survey.overview(secondsMax).then(use, () => {});
  }

  private broadcast<Name extends "member" | Periodic>(name: Name, data: EventData[Name]): void {
    this.lastId++;
    const eventText = this.eventText(name, data);
    for (const listener of this.listeners) {
      // The first overview of many nodes is large. A listener that still reads it misses later ones, and is not dropped.
      if (name === "overview" && listener.response.writableNeedDrain) continue;
      if (name === "member" || name === listener.wants) this.send(listener, eventText);
    }
  }

  private eventText<Name extends keyof EventData>(name: Name, data: EventData[Name]): string {
    return `id: ${this.lastId}\nevent: ${name}\ndata: ${JSON.stringify(data)}\n\n`;
  }

  private send({ response }: Listener, text: string): void {
    if (response.writableEnded) return;
    if (response.writableLength > this.edge.limits.eventBytesPendingMax) {
      this.edge.meter.count("murmur_event_listeners_dropped_total");
      response.destroy();
    } else response.write(text);
  }

  private hello(): EventData["hello"] {
    const { cluster, version, layout, nodes, self } = this.edge.reports.cluster();
    const members = nodes.map(({ node, state, rebuilding }) => ({ node, state, rebuilding }));
    return { at: this.edge.wallMs(), node: self, cluster, version, layout, members };
  }
}
