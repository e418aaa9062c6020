/**
 * Requests by bucket: how many, how many of them fail, and how long they take.
 *
 * Clients may make any number of buckets. So only those that the cluster's file names have series of their own, up to
 * `LABELED_MAX`, and the label of all others is `other`.
 *
 * A dropped bucket keeps its series, and its place among those, until the node restarts.
 */
import type { ClusterConfig } from "../../core/config/cluster.js";
import type { Labels, Meter } from "../../core/ports.js";
import { isFaultOfNodes } from "./failure-log.js";

/**
 * How many declared buckets have series of their own. Each has about 80 lines in a scrape once it is read, written,
 * listed and batched.
 */
const LABELED_MAX = 50;
const OTHER = "other";

export type Timed = "read" | "write" | "batch" | "list";

/** The labels of one bucket. They are made once, because every request needs some. */
interface BucketLabels {
  readonly ok: { readonly read: Labels; readonly write: Labels };
  readonly failed: { readonly read: Labels; readonly write: Labels };
  readonly times: Readonly<Record<Timed, Labels>>;
}

export class BucketMetrics {
  private readonly labeled = new Map<string, BucketLabels>();
  private readonly others = labelsOf(OTHER);

  constructor(
    private readonly buckets: ClusterConfig["buckets"],
    private readonly meter: Meter,
  ) {
    this.labelNewBuckets();
  }

  count(bucket: string, operation: "read" | "write", result: string, times: number): void {
    const { ok, failed } = this.of(bucket);
    this.meter.count(REQUESTS, (isFaultOfNodes(result) ? failed : ok)[operation], times);
  }

  time(bucket: string, operation: Timed, durationMs: number): void {
    this.meter.time("murmur_bucket_request_seconds", durationMs, this.of(bucket).times[operation]);
  }

  /** Records the duration of a batch once for each series that its buckets have. */
  timeBatch(items: readonly { readonly bucket: string }[], durationMs: number): void {
    const all = new Set<BucketLabels>();
    for (const { bucket } of items) all.add(this.of(bucket));
    for (const { times } of all) this.meter.time("murmur_bucket_request_seconds", durationMs, times.batch);
  }

  private of(bucket: string): BucketLabels {
    if (this.labeled.size < Math.min(this.buckets.size, LABELED_MAX)) this.labelNewBuckets();
    const labels = this.labeled.get(bucket);
    if (labels !== undefined || this.labeled.size >= LABELED_MAX || !this.buckets.has(bucket))
      return labels ?? this.others;
    // A dropped bucket keeps its series, so the sizes do not show each new one.
    this.labelNewBuckets();
    return this.labeled.get(bucket) ?? this.others;
  }

  /** Makes the labels of declared buckets that have none yet. Buckets are also created while the node runs. */
  private labelNewBuckets(): void {
    const names = [...this.buckets.keys()]
      .filter((name) => !this.labeled.has(name))
      .slice(0, LABELED_MAX - this.labeled.size);
    for (const name of names) this.labeled.set(name, name === OTHER ? this.others : labelsOf(name));
    // Prometheus sees no increase in a counter that appears with 1, so an alert would miss the first failure.
    for (const { ok, failed } of [...this.labeled.values(), this.others]) {
      for (const labels of [ok.read, ok.write, failed.read, failed.write]) this.meter.count(REQUESTS, labels, 0);
    }
  }
}

const REQUESTS = "murmur_bucket_requests_total";

function labelsOf(bucket: string): BucketLabels {
  const counted = (result: string) => ({
    read: { bucket, operation: "read", result },
    write: { bucket, operation: "write", result },
  });
  const timed = (operation: Timed) => ({ bucket, operation });
  const times = { read: timed("read"), write: timed("write"), batch: timed("batch"), list: timed("list") };
  return { ok: counted("ok"), failed: counted("failed"), times };
}
