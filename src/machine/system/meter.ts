/**
 * The port Meter, with prom-client for the output.
 *
 * Counting happens several times in each request, so it only adds to plain fields; prom-client's own counters cost up
 * to 460 ns each. prom-client gives the text format and the metrics of the process.
 * Each node has a registry of its own, so that several nodes can run in one process.
 *
 * Labels must be small closed sets. A metric with more than `SERIES_MAX` series has a key or a client's text among its
 * labels, which is a bug.
 */
import { collectDefaultMetrics, type Metric, Registry } from "prom-client";
import type { Labels, Meter } from "../../core/ports.js";
import { assert } from "../../util/assert.js";
import { type Kind, METRICS } from "./metrics.js";

/** Upper bounds in milliseconds: a local read takes a fraction of one, and a request lives at most half a minute. */
const BUCKETS_MS = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000];
const SERIES_MAX = 10_000;
const MS_PER_SECOND = 1000;

export class PromMeter implements Meter {
  /** The registry is created at the first scrape. */
  private registry: Registry | undefined;
  private readonly families = new Map<string, Family>();

  constructor() {
    for (const [name, { kind, help, labels }] of Object.entries(METRICS)) {
      const family = this.add(name, kind, help);
      for (const each of closedSeries(labels)) family.series(each);
    }
  }

  count(name: string, labels: Labels = NO_LABELS, by = 1): void {
    this.family(name, "counter").series(labels).value += by;
  }

  gauge(name: string, value: number, labels: Labels = NO_LABELS): void {
    this.family(name, "gauge").series(labels).value = value;
  }

  time(name: string, durationMs: number, labels: Labels = NO_LABELS): void {
    const series = this.family(name, "histogram").series(labels);
    series.value += durationMs;
    let bucket = 0;
    while (bucket < BUCKETS_MS.length && durationMs > (BUCKETS_MS[bucket] as number)) bucket++;
    series.buckets[bucket] = (series.buckets[bucket] as number) + 1;
  }

  /** All series of a counter or gauge. */
  readings(name: string): readonly { readonly labels: Labels; readonly value: number }[] {
    return [...(this.families.get(name)?.all ?? [])];
  }

  /** All metrics in the text format of Prometheus. */
  async text(): Promise<string> {
    this.registry ??= openRegistry();
    const { registry } = this;
    for (const family of this.families.values()) {
      // A registry uses only `name` and `get()` of its metrics, so they need not be of prom-client's classes.
      if (registry.getSingleMetric(family.name) !== undefined) continue;
      registry.registerMetric(family as unknown as Metric);
    }
    return registry.metrics();
  }

  private family(name: string, kind: Kind): Family {
    const family = this.families.get(name) ?? this.add(name, kind, `${name.replaceAll("_", " ")}.`);
    if (family.type !== kind) assert(false, `${name} is a ${family.type}, not a ${kind}`);
    return family;
  }

  private add(name: string, kind: Kind, help: string): Family {
    const family = new Family(name, kind, help);
    this.families.set(name, family);
    return family;
  }
}

function openRegistry(): Registry {
  const register = new Registry();
  collectDefaultMetrics({ register });
  return register;
}

const NO_LABELS: Labels = {};

/**
 * Every combination of label values, if the table names the values of each label; otherwise none.
 *
 * These series exist with 0 from the start. Prometheus sees no increase in a counter that appears with 1, so an alert
 * on the first damaged record would stay silent.
 */
function closedSeries(labels: Labels): readonly Labels[] {
  let all: readonly Labels[] = [NO_LABELS];
  for (const [name, text] of Object.entries(labels)) {
    const values = text.split(/[,:;] /).filter((part) => /^[\w-]+$/.test(part));
    all = all.flatMap((others) => values.map((value) => ({ ...others, [name]: value })));
  }
  return all;
}

/** One set of label values: a counter's or a gauge's value, or a histogram's sum and counts. */
interface Series {
  readonly labels: Labels;
  value: number;
  /** The count of each bucket of a histogram, not cumulative. The last bucket is for all larger values. */
  readonly buckets: number[];
}

interface Sample {
  readonly metricName?: string;
  readonly labels: Record<string, string | number>;
  readonly value: number;
}

/** A tree with a level for each label, so that no key has to be put together for each count. */
interface Branch {
  readonly below: Map<string | undefined, Branch>;
  series: Series | undefined;
}

/** All series of one metric. */
class Family {
  /** The names of the labels, which the first use sets. All series of a metric must have the same labels. */
  private labelNames: readonly string[] | undefined;
  readonly all: Series[] = [];
  private readonly root: Branch = { below: new Map(), series: undefined };
  /** Hot paths make their labels once, and mostly count the series that they have counted last. */
  private last: { readonly labels: Labels; readonly series: Series } | undefined;

  constructor(
    readonly name: string,
    readonly type: Kind,
    readonly help: string,
  ) {}

  series(labels: Labels): Series {
    if (labels !== this.last?.labels) this.last = { labels, series: this.find(labels) };
    return this.last.series;
  }

  private find(labels: Labels): Series {
    this.labelNames ??= Object.keys(labels);
    let branch = this.root;
    for (const name of this.labelNames) {
      const value = labels[name];
      let next = branch.below.get(value);
      if (next === undefined) {
        next = { below: new Map(), series: undefined };
        branch.below.set(value, next);
      }
      branch = next;
    }
    branch.series ??= this.addSeries(labels);
    return branch.series;
  }

  /** Called by prom-client at each scrape. */
  async get(): Promise<object> {
    const values = this.all.flatMap((series) => this.samples(series));
    return { name: this.name, help: this.help, type: this.type, values, aggregator: "sum" };
  }

  private addSeries(labels: Labels): Series {
    const names = this.labelNames as readonly string[];
    const isSame = Object.keys(labels).length === names.length && names.every((name) => labels[name] !== undefined);
    assert(isSame, `${this.name} has the labels ${names.join(", ")} and no others`);
    assert(this.all.length < SERIES_MAX, `${this.name} has too many series: one of its labels is not a closed set`);
    const buckets = this.type === "histogram" ? new Array<number>(BUCKETS_MS.length + 1).fill(0) : [];
    const series = { labels: { ...labels }, value: 0, buckets };
    this.all.push(series);
    return series;
  }

  private samples({ labels, value, buckets }: Series): Sample[] {
    if (this.type !== "histogram") return [{ labels, value }];
    let total = 0;
    const samples: Sample[] = buckets.map((count, index) => {
      total += count;
      const boundMs = BUCKETS_MS[index];
      const le = boundMs === undefined ? "+Inf" : boundMs / MS_PER_SECOND;
      return { metricName: `${this.name}_bucket`, labels: { ...labels, le }, value: total };
    });
    samples.push({ metricName: `${this.name}_sum`, labels, value: value / MS_PER_SECOND });
    samples.push({ metricName: `${this.name}_count`, labels, value: total });
    return samples;
  }
}
