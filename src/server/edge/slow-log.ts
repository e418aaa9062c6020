/**
 * The latest requests that took `slowRequestMs` or longer at this node, in memory. No values are kept.
 *
 * A protocol calls `takes` at the end of each request, and describes the request for `add` only if that says so.
 */
import { performance } from "node:perf_hooks";
import type { OwnSlowReport, SlowRequest } from "../../api/reports/slow-reports.js";
import type { RequestScope } from "../../core/node/request-scope.js";
import { asBuffer, lastingCopy } from "../../util/bytes.js";
import { TokenBucket } from "../../util/token-bucket.js";
import type { Edge } from "./edge.js";

export const SLOW_REQUESTS_MAX = 256;
/**
 * In an overload all requests are slow, and to describe each would add to it. So after a burst of `SLOW_REQUESTS_MAX`,
 * only this many are recorded in a second.
 */
const TAKEN_PER_SECOND = 20;
const BUCKETS_MAX = 8;
const TEXT_LENGTH_MAX = 200;

/** What a protocol knows of a request. */
export type EndedRequest = Omit<SlowRequest, "at" | "node" | "ms" | "buckets" | "key" | "keys" | "waitedFor">;

export class SlowLog {
  /** The newest comes first. */
  private readonly requests: SlowRequest[] = [];
  private readonly budget = new TokenBucket(SLOW_REQUESTS_MAX);
  private earnedMs = 0;
  private skipped = 0;

  constructor(
    private readonly edge: Pick<Edge, "node" | "limits" | "meter" | "wallMs">,
    private readonly nowMs: () => number = () => performance.now(),
  ) {}

  /** Counts a request if it was slow, and returns whether it is to be added. */
  takes(durationMs: number): boolean {
    if (durationMs < this.edge.limits.slowRequestMs) return false;
    this.edge.meter.count("murmur_slow_requests_total");
    const nowMs = this.nowMs();
    const earned = ((nowMs - this.earnedMs) / 1000) * TAKEN_PER_SECOND;
    // The budget counts in percent of a token.
    this.budget.earn(100 * earned);
    this.earnedMs = nowMs;
    if (this.budget.spend()) return true;
    this.skipped++;
    return false;
  }

  /** Adds a request that ends now. `startedMs` is by `performance.now()`, which is the node's clock too. */
  add(startedMs: number, scope: RequestScope, { queuedMs = 0, ...request }: EndedRequest): void {
    const { node, wallMs } = this.edge;
    const keys = "keys" in scope ? scope.keys : [];
    const buckets = ("keys" in scope ? keys : [scope]).flatMap(({ bucket }) => bucket ?? []);
    const waitedFor = node.waitedFor(scope, startedMs).map((wait) => ({ ...wait, ms: toTenths(wait.ms) }));
    const texts = Object.entries(request).map(([name, text]) => [name, shortened(text)]);
    this.requests.unshift({
      at: new Date(wallMs()).toISOString(),
      node: node.self,
      ms: toTenths(this.nowMs() - startedMs),
      ...(Object.fromEntries(texts) as EndedRequest),
      buckets: [...new Set(buckets)].slice(0, BUCKETS_MAX),
      key: shortened(keys[0] && asBuffer(keys[0].key).toString()),
      keys: keys.length,
      waitedFor,
      ...(queuedMs > 0 && { queuedMs: toTenths(queuedMs) }),
    });
    if (this.requests.length > SLOW_REQUESTS_MAX) this.requests.pop();
  }

  report(bucket: string | undefined, itemsMax: number): OwnSlowReport {
    const requests = this.requests.filter(({ buckets }) => bucket === undefined || buckets.includes(bucket));
    return { requests: requests.slice(0, itemsMax), skipped: this.skipped };
  }
}

function shortened(text: string | undefined): string | undefined {
  if (!text) return undefined;
  return lastingCopy(text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX).toWellFormed()}…` : text);
}

function toTenths(ms: number): number {
  return Math.round(ms * 10) / 10;
}
