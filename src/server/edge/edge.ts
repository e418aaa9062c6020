/**
 * The edge: what all HTTP requests of a node share, such as the node itself, its limits and the count of requests
 * under way.
 */

import { performance } from "node:perf_hooks";
import type { Address } from "../../api/address.js";
import { badRequest, overloaded, Problem } from "../../api/problem.js";
import type { ReadinessReport } from "../../api/reports/reports.js";
import { type BucketConfig, type ClusterConfig, EXACT_BUCKET, REDIS_BUCKET } from "../../core/config/cluster.js";
import type { Level, Limits } from "../../core/config/limits.js";
import type { NodeApi } from "../../core/node/node-api.js";
import type { Log, Meter } from "../../core/ports.js";
import { AnswerBatch } from "../http/server/answer-batch.js";
import type { HttpResponse } from "../http/server/http-call.js";
import { SlowHttp } from "../http/server/slow-http.js";
import type { Access } from "./access.js";
import { BackPressure } from "./back-pressure.js";
import { BucketMetrics, type Timed } from "./bucket-metrics.js";
import type { Mergers } from "./budgeted-reads.js";
import { BudgetedReads, budgetedMergers } from "./budgeted-reads.js";
import { StandstillWatch } from "./caller-watch.js";
import { FailureLog } from "./failure-log.js";
import { InternalErrors } from "./internal-errors.js";
import { gaugeJobs } from "./job-gauges.js";
import { ReadBudget } from "./read-budget.js";
import type { ReportSource } from "./report-source.js";
import type { RequestSampler } from "./request-sampler.js";
import { SiblingWarnings } from "./sibling-warnings.js";
import { SlowLog } from "./slow-log.js";

export class Edge {
  /** Once true, every answer closes its connection. */
  draining = false;
  /** Responses whose request's body is still arriving. The node knows nothing of them yet. */
  readonly readingBody = new WeakSet<HttpResponse>();
  /** The requests that wait for changes of a feed, each with the function that ends its waiting. */
  readonly waitingReaders = new Map<HttpResponse, () => void>();
  /** Access control, or undefined if requests need no token. */
  access: Access | undefined;
  /** The step of the cluster's topology. It rises with each change of members, and with each bucket that is made. */
  step: (() => number) | undefined;
  /** The samplers that get the duration of each answered request. */
  readonly samplers = new Set<RequestSampler>();
  readonly backPressure: BackPressure;
  readonly readBudget: ReadBudget;
  /** The reads of `node`, within the budget. Routes read through this. */
  readonly reads: BudgetedReads;
  readonly mergers: Mergers;
  readonly answerBatch: AnswerBatch;
  readonly siblingWarnings: SiblingWarnings;
  readonly failures: FailureLog;
  readonly standstills: StandstillWatch;
  readonly internalErrors: InternalErrors;
  readonly slowLog: SlowLog = new SlowLog(this);
  readonly slowHttp: SlowHttp = new SlowHttp(this);
  private readonly bucketMetrics: BucketMetrics;
  private requestsPending = 0;
  private bodyBytesPending = 0;

  constructor(
    readonly node: NodeApi,
    readonly reports: ReportSource,
    readonly config: ClusterConfig,
    readonly limits: Limits,
    readonly meter: Meter,
    readonly log: Log,
    readonly wallMs: () => number,
    mergers: Mergers = NO_MERGERS,
  ) {
    this.backPressure = new BackPressure(meter, limits);
    this.readBudget = new ReadBudget(limits, meter, this.backPressure);
    this.reads = new BudgetedReads(node, this.readBudget, limits);
    this.mergers = budgetedMergers(mergers, this.readBudget);
    this.answerBatch = new AnswerBatch(this.backPressure);
    this.failures = new FailureLog(log);
    this.standstills = new StandstillWatch(limits);
    this.internalErrors = new InternalErrors(meter, log);
    this.bucketMetrics = new BucketMetrics(config.buckets, meter);
    this.siblingWarnings = new SiblingWarnings(config.buckets, limits, meter, log);
  }

  bucket(name: string): BucketConfig {
    return this.config.buckets.get(name) ?? this.config.defaults;
  }

  /**
   * The refusal of a request for a bucket that was dropped, or whose type this node does not know yet. Without it, the
   * parsers would refuse a correct request as a mistake.
   */
  unknownBucket(name: string): Problem | undefined {
    if (this.node.isDropped(name)) {
      return new Problem(
        "bucket-dropped",
        `the bucket ${name} was dropped: \`murmur bucket create ${name}\` makes it anew`,
      );
    }
    const detail = this.node.unknownBucket(name);
    return detail === undefined ? undefined : new Problem("unavailable", detail);
  }

  /**
   * Refuses an unknown bucket as `unknownBucket` does, and a key that is not UTF-8, unless Redis' clients can have
   * written it there.
   */
  addressRefusal({ bucket, isBinary }: Address): Problem | undefined {
    const unknown = this.unknownBucket(bucket);
    if (unknown !== undefined || isBinary !== true) return unknown;
    const { type } = this.bucket(bucket);
    const isNamed =
      bucket === REDIS_BUCKET ||
      bucket === EXACT_BUCKET ||
      this.config.redis?.rules.some((rule) => rule.bucket === bucket);
    if (type !== "redis" && !(type === "register" && isNamed)) {
      return badRequest("the key is not valid UTF-8");
    }
    const tooEarly = this.node.redisPeers.keysRefusal();
    return tooEarly === undefined ? undefined : new Problem("unavailable", tooEarly);
  }

  /**
   * Counts requests that begin, with `bodyBytes` for their bodies. One `leave` with the same figures must follow. If a
   * limit is reached, it returns a problem instead. It is called before a body is read and before any other work.
   */
  enter(bodyBytes: number, requests = 1): Problem | undefined {
    if (this.requestsPending - this.readBudget.waitingRequests + requests > this.limits.requestsPendingMax) {
      return overloaded(`${this.requestsPending} requests are under way (requestsPendingMax)`);
    }
    if (this.bodyBytesPending + bodyBytes > this.limits.bodyBytesPendingMax) {
      return overloaded(`${this.bodyBytesPending} bytes of bodies are under way (bodyBytesPendingMax)`);
    }
    this.requestsPending += requests;
    this.bodyBytesPending += bodyBytes;
    return undefined;
  }

  /**
   * The most items of a batch. Each counts as a request, so a batch with more than `requestsPendingMax` could never be
   * accepted.
   */
  get batchItemsMax(): number {
    return Math.min(this.limits.batchItemsMax, this.limits.requestsPendingMax);
  }

  get pending(): number {
    return this.requestsPending;
  }

  readiness(): ReadinessReport {
    const { draining } = this;
    const report = this.reports.readiness();
    return { ready: report.waitsFor === undefined && !draining, draining, ...report };
  }

  /** Sets the gauges that are read only by scrapes. */
  gauge(): void {
    this.meter.gauge("murmur_requests_pending", this.requestsPending);
    this.meter.gauge("murmur_body_bytes_pending", this.bodyBytesPending);
    this.meter.gauge("murmur_read_bytes_pending", this.readBudget.usedBytes);
    this.meter.gauge("murmur_rows", this.node.describe().rows);
    this.meter.gauge("murmur_rebuilding_partitions", this.node.describe().rebuilding);
    const { version, uptimeMs } = this.reports.cluster();
    this.meter.gauge("murmur_build_info", 1, { version });
    gaugeJobs(this.meter, this.node.jobs(), uptimeMs);
    this.meter.gauge("murmur_ready", this.readiness().ready ? 1 : 0);
  }

  leave(bodyBytes: number, requests = 1): void {
    this.requestsPending -= requests;
    this.bodyBytesPending -= bodyBytes;
  }

  /** Records the result and the duration of a read or a write. */
  record(operation: "read" | "write", bucket: string, level: Level, result: string, startedMs: number): void {
    this.count(operation, bucket, level, result);
    this.time(operation, bucket, startedMs);
  }

  /** Records the result and the duration of a page of a listing, or of a query of an index. */
  recordPage(operation: "list" | "find", bucket: string, result: string, startedMs: number): void {
    this.meter.count("murmur_pages_total", { operation, result });
    this.time("list", bucket, startedMs);
  }

  /** Counts the result of a read or a write, alone or in a batch. `times` is the number of keys with this result. */
  count(operation: "read" | "write", bucket: string, level: Level, result: string, times = 1): void {
    this.meter.count(COUNTER[operation], { level: String(level), result }, times);
    this.bucketMetrics.count(bucket, operation, result, times);
    this.failures.add(result, times);
  }

  /** Records the duration of a request for one bucket. */
  time(operation: Timed, bucket: string, startedMs: number): void {
    this.bucketMetrics.time(bucket, operation, this.timeAll(operation, startedMs));
  }

  /** Records the duration of a batch, which counts for each of its buckets. */
  timeBatch(buckets: Iterable<string>, startedMs: number): void {
    this.bucketMetrics.timeBatch(buckets, this.timeAll("batch", startedMs));
  }

  private timeAll(operation: Timed, startedMs: number): number {
    const durationMs = performance.now() - startedMs;
    this.meter.time("murmur_request_seconds", durationMs, OPERATION[operation]);
    for (const sampler of this.samplers) sampler.record(durationMs);
    return durationMs;
  }
}

/** The `Mergers` of a node without merge functions, which leave all siblings as they are. */
const NO_MERGERS: Mergers = { merge: (_bucket, _key, _contents, onMerged) => onMerged() };

const COUNTER = { read: "murmur_reads_total", write: "murmur_writes_total" } as const;
const OPERATION = {
  read: { operation: "read" },
  write: { operation: "write" },
  batch: { operation: "batch" },
  list: { operation: "list" },
} as const;
