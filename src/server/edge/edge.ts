/**
 * The edge: what a request of a client must pass between its protocol and the node. A protocol parses requests and
 * spells answers, and leaves all else to these steps, so that every door has the same rights, limits and counts:
 *
 *   1. `access`           its token has the roles for its buckets
 *   2. `admission`        the node has time for it
 *   3. `addressRefusal`   its bucket is known, and may have such a key
 *   4. `enter`, `leave`   the node has room for it and its body, for as long as it is under way
 *   5. `reads`, `node`    it reads within the budget of bytes, or writes
 *   6. `record`           its result and its duration are counted; `slowLog` keeps it if it was slow
 *   7. `backPressure`     its answer counts until the client has read it
 *
 * A step refuses with a `Problem`. An exception on the way goes to `internalErrors`, and fails only its request.
 */

import { performance } from "node:perf_hooks";
import type { Address } from "../../api/address.js";
import { badRequest, overloaded, Problem } from "../../api/problem.js";
import type { ReadinessReport } from "../../api/reports/reports.js";
import { type BucketConfig, type ClusterConfig, EXACT_BUCKET, REDIS_BUCKET } from "../../core/config/cluster.js";
import { LEVEL_NAMES, type Level, type Limits } from "../../core/config/limits.js";
import type { Failed } from "../../core/coordinator/coordinator.js";
import { hasValue, type View } from "../../core/crdt/lattice.js";
import type { NodeApi } from "../../core/node/node-api.js";
import type { Labels, Log, Meter } from "../../core/ports.js";
import type { Access, Items } from "./access.js";
import { AdmissionControl } from "./admission.js";
import { BackPressure } from "./back-pressure.js";
import { BucketMetrics, type Timed } from "./bucket-metrics.js";
import { BudgetedReads, budgetedMergers, type Mergers } from "./budgeted-reads.js";
import { StandstillWatch } from "./caller-watch.js";
import { FailureLog } from "./failure-log.js";
import { InternalErrors } from "./internal-errors.js";
import { gaugeJobs } from "./job-gauges.js";
import { ReadBudget } from "./read-budget.js";
import type { ReportSource } from "./report-source.js";
import type { RequestSampler } from "./request-sampler.js";
import { SiblingWarnings } from "./sibling-warnings.js";
import { SlowLog } from "./slow-log.js";

/** What an edge is made of. */
export interface EdgeParts {
  readonly node: NodeApi;
  readonly reports: ReportSource;
  readonly config: ClusterConfig;
  readonly limits: Limits;
  readonly meter: Meter;
  readonly log: Log;
  /** The wall clock for expiry, in milliseconds since 1970. Default: `Date.now`. */
  readonly wallMs?: () => number;
  /** The step of the cluster's topology. It rises with each change of members, and with each bucket that is made. */
  readonly step?: () => number;
  /** Access control. Without it, requests need no token. */
  readonly access?: Access | undefined;
  /** The merge functions of users. */
  readonly mergers?: Mergers;
}

/** How a request has ended at the node. Only the read of one key has a view that may lack a value. */
type Outcome = { readonly ok: true; readonly view?: View | undefined } | Failed;
type Counted = "read" | "write";

export class Edge {
  /** Once true, every answer closes its connection. */
  draining = false;
  readonly node: NodeApi;
  readonly reports: ReportSource;
  readonly config: ClusterConfig;
  readonly limits: Limits;
  readonly meter: Meter;
  readonly log: Log;
  readonly wallMs: () => number;
  readonly step: (() => number) | undefined;
  /** Access control, or undefined if requests need no token. */
  readonly access: Access | undefined;
  readonly admission: AdmissionControl;
  readonly standstills: StandstillWatch;
  readonly readBudget: ReadBudget;
  /** The reads of `node`, within the budget. */
  readonly reads: BudgetedReads;
  readonly mergers: Mergers;
  readonly backPressure: BackPressure;
  readonly siblingWarnings: SiblingWarnings;
  readonly internalErrors: InternalErrors;
  readonly slowLog: SlowLog;
  /** The samplers that get the duration of each answered request. */
  readonly samplers = new Set<RequestSampler>();
  private readonly failures: FailureLog;
  private readonly bucketMetrics: BucketMetrics;
  private requestsPending = 0;
  private bodyBytesPending = 0;

  constructor({ node, reports, config, limits, meter, log, wallMs = Date.now, step, access, mergers }: EdgeParts) {
    this.node = node;
    this.reports = reports;
    this.config = config;
    this.limits = limits;
    this.meter = meter;
    this.log = log;
    this.wallMs = wallMs;
    this.step = step;
    this.access = access;
    if (access !== undefined) access.tableOf = (bucket) => this.bucket(bucket).dynamodb?.table;
    this.backPressure = new BackPressure(meter, limits);
    this.readBudget = new ReadBudget(limits, meter, this.backPressure);
    this.reads = new BudgetedReads(node, this.readBudget, limits);
    this.mergers = budgetedMergers(mergers ?? NO_MERGERS, this.readBudget);
    this.standstills = new StandstillWatch(limits);
    this.admission = new AdmissionControl(limits, meter, this.readBudget, this.standstills);
    this.siblingWarnings = new SiblingWarnings(config.buckets, limits, meter, log);
    this.internalErrors = new InternalErrors(meter, log);
    this.slowLog = new SlowLog({ node, limits, meter, wallMs });
    this.failures = new FailureLog(log);
    this.bucketMetrics = new BucketMetrics(config.buckets, meter);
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

  leave(bodyBytes: number, requests = 1): void {
    this.requestsPending -= requests;
    this.bodyBytesPending -= bodyBytes;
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

  /** Records the result and the duration of a read or a write, and returns that duration. */
  record(operation: Counted, bucket: string, level: Level, outcome: Outcome, startedMs: number): number {
    this.count(operation, bucket, level, outcome);
    return this.time(operation, bucket, startedMs);
  }

  /** Records a transaction, or a read of several keys at one moment. Each key counts with the outcome of all. */
  recordTogether({ reads = [], writes = [] }: Items, outcome: Outcome, startedMs: number): void {
    for (const { bucket } of reads) this.count("read", bucket, "QUORUM", outcome);
    for (const { bucket } of writes) this.count("write", bucket, "QUORUM", outcome);
    this.timeBatch([...reads, ...writes], startedMs);
  }

  /** Records the result and the duration of a page of a listing, or of a query of an index. */
  recordPage(operation: "list" | "find", bucket: string, outcome: Outcome, startedMs: number): void {
    const result = resultOf("read", outcome);
    this.meter.count("murmur_pages_total", { operation, result });
    this.time("list", bucket, startedMs);
  }

  /** Counts the result of a read or a write, alone or in a batch. `times` is the number of keys with this outcome. */
  count(operation: Counted, bucket: string, level: Level, outcome: Outcome, times = 1): void {
    const result = resultOf(operation, outcome);
    const labels = (result === "ok" && OK_LABELS.get(level)) || { level: String(level), result };
    this.meter.count(COUNTER[operation], labels, times);
    this.bucketMetrics.count(bucket, operation, result, times);
    this.failures.add(result, times);
  }

  /** Counts a request that was refused before it reached the node. */
  countRefusal({ code }: Problem): void {
    this.meter.count("murmur_requests_refused_total", { code });
    this.failures.add(code);
  }

  /** Records the duration of a request for one bucket, and returns it. */
  time(operation: Timed, bucket: string, startedMs: number): number {
    const durationMs = this.timeAll(operation, startedMs);
    this.bucketMetrics.time(bucket, operation, durationMs);
    return durationMs;
  }

  /** Records the duration of a batch, which counts for the bucket of each of its items. */
  timeBatch(items: readonly { readonly bucket: string }[], startedMs: number): void {
    this.bucketMetrics.timeBatch(items, this.timeAll("batch", startedMs));
  }

  readiness(): ReadinessReport {
    const { draining } = this;
    const report = this.reports.readiness();
    return { ready: report.waitsFor === undefined && !draining, draining, ...report };
  }

  /** Sets the gauges that are read only by scrapes. */
  gauge(): void {
    this.meter.gauge("murmur_requests_pending", this.requestsPending);
    this.meter.gauge("murmur_requests_admitted", this.admission.pending);
    this.meter.gauge("murmur_body_bytes_pending", this.bodyBytesPending);
    this.meter.gauge("murmur_read_bytes_pending", this.readBudget.usedBytes);
    this.meter.gauge("murmur_rows", this.node.describe().rows);
    this.meter.gauge("murmur_rebuilding_partitions", this.node.describe().rebuilding);
    const { version, uptimeMs } = this.reports.cluster();
    this.meter.gauge("murmur_build_info", 1, { version });
    gaugeJobs(this.meter, this.node.jobs(), uptimeMs);
    this.meter.gauge("murmur_ready", this.readiness().ready ? 1 : 0);
  }

  /** Begins to stop. The protocols finish the requests under way, and take no more. */
  drain(): void {
    this.draining = true;
    this.admission.close();
    this.failures.close();
  }

  private timeAll(operation: Timed, startedMs: number): number {
    const durationMs = performance.now() - startedMs;
    this.meter.time("murmur_request_seconds", durationMs, OPERATION[operation]);
    for (const sampler of this.samplers) sampler.record(durationMs);
    return durationMs;
  }
}

/** The label `result` of the metrics. */
function resultOf(operation: Counted, outcome: Outcome): string {
  if (!outcome.ok) return outcome.failure.kind;
  return operation === "read" && outcome.view !== undefined && !hasValue(outcome.view) ? "not-found" : "ok";
}

/** The `Mergers` of a node without merge functions, which leave all siblings as they are. */
const NO_MERGERS: Mergers = { merge: (_bucket, _key, _contents, onMerged) => onMerged() };

const COUNTER = { read: "murmur_reads_total", write: "murmur_writes_total" } as const;
const OK_LABELS: ReadonlyMap<Level, Labels> = new Map(LEVEL_NAMES.map((level) => [level, { level, result: "ok" }]));
const OPERATION = {
  read: { operation: "read" },
  write: { operation: "write" },
  batch: { operation: "batch" },
  list: { operation: "list" },
} as const;
