/** The samples of the soak as lines of progress, as tables and as curves. */
import type { Row, Table } from "../shared/report.js";
import type { TimeCurve, TimePanel } from "../shared/time-chart.js";
import type { Checks } from "./model.js";
import type { Sample } from "./sampler.js";
import { highest, JUDGED, type Measure, totalsOf, trendOf } from "./verdict.js";

export function lineOf(sample: Sample): string {
  const figures = Object.entries<Measure>(JUDGED).map(([name, measure]) => {
    const [subject, unit] = name.split(",");
    return `${subject} ${measure(sample)?.toFixed(unit === undefined ? 0 : 1) ?? "-"}${unit ?? ""}`;
  });
  return `minute ${(sample.seconds / 60).toFixed(1)}: ${figures.join(", ")}; ${sample.failed} of ${sample.operations} failed`;
}

export function trendTable(title: string, samples: readonly Sample[], measures: Record<string, Measure>): Table {
  const rows = Object.entries(measures).map(([name, measure]) => {
    const { middle, last, verdict } = trendOf(samples, measure);
    const ratio = middle && last !== undefined ? last / middle : undefined;
    return { median: name, "middle third": middle, "last third": last, ratio, curve: verdict };
  });
  return tableOf(title, rows);
}

export function detailTables(samples: readonly Sample[], checks: Checks): Table[] {
  const loads = totalsOf(samples).map((total) => ({ ...total }));
  const made = [...checks.counts].map(([subject, { made, failed }]) => ({ subject, checks: made, failed }));
  return [
    trendTable("Details, which are not judged; those of a node are of n1", samples, detailsOf(samples)),
    tableOf("Operations", loads),
    tableOf("Checks of the data", made),
  ];
}

function tableOf(title: string, rows: readonly Row[]): Table {
  return { title, columns: Object.keys(rows[0] ?? {}).map((name, index) => ({ name, isLabel: index === 0 })), rows };
}

function detailsOf(samples: readonly Sample[]): Record<string, Measure> {
  const namesIn = (part: (sample: Sample) => object) => new Set(samples.flatMap((sample) => Object.keys(part(sample))));
  const details: Record<string, Measure> = {};
  for (const name of namesIn(({ dead }) => dead)) details[`dead records of ${name}`] = ({ dead }) => dead[name];
  for (const [part, word] of [
    ["buckets", "bucket"],
    ["spaces", "space"],
  ] as const) {
    for (const name of namesIn((sample) => sample[part]))
      details[`${word} ${name}, KiB`] = (sample) => (sample[part][name]?.bytes ?? 0) / 1024;
  }
  for (const name of namesIn(({ loads }) => loads)) details[`p99 of ${name}, ms`] = ({ loads }) => loads[name]?.p99Ms;
  for (const name of namesIn(({ nodes }) => nodes.n1?.metrics ?? {})) {
    const job = /^job_seconds_total.*"(.*)"/.exec(name)?.[1];
    if (job !== undefined) details[`job ${job}, ms a second`] = ({ nodes }) => 1000 * (nodes.n1?.metrics[name] ?? 0);
  }
  details["largest write-ahead log, MiB"] = highest("walMib");
  details["lag of the feed, ms"] = ({ feedLagMs }) => feedLagMs;
  details["heap, MiB"] = ({ nodes }) => nodes.n1?.heapMib;
  details["CPU, cores"] = ({ nodes }) => nodes.n1?.cores;
  details["memory of the bench, MiB"] = ({ bench }) => bench.residentMib;
  details["CPU of the bench, cores"] = ({ bench }) => bench.cores;
  return Object.fromEntries(Object.entries(details).filter(([, measure]) => samples.some(measure)));
}

export function panelsOf(samples: readonly Sample[]): TimePanel[] {
  const curve = (name: string, measure: Measure): TimeCurve => ({
    name,
    points: samples.flatMap((sample) => {
      const value = measure(sample);
      return value === undefined ? [] : [[sample.seconds / 60, value] as const];
    }),
  });
  const panel = (title: keyof typeof JUDGED, name: string, ...others: TimeCurve[]): TimePanel => {
    const { middle, last } = trendOf(samples, JUDGED[title]);
    const ratio = middle && last ? `: last third ${(last / middle).toFixed(2)} × the middle one` : "";
    return { title: title + ratio, curves: [curve(name, JUDGED[title]), ...others] };
  };
  const deadOf = (bucket: string) => curve(bucket, ({ dead }) => dead[bucket]);
  const heap = curve("heap of n1", ({ nodes }) => nodes.n1?.heapMib);
  return [
    panel("files, MiB", "largest node", curve("records of n1", JUDGED["records, MiB"])),
    panel("dead records", "all of n1", deadOf("sessions"), deadOf("series")),
    panel("memory, MiB", "largest node", heap),
    { ...panel("p99, ms", "all operations"), isLogarithmic: true },
  ];
}
