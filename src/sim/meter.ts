/**
 * The port Meter as a table in memory, for tests and probes to read.
 */
import type { Labels, Meter } from "../core/ports.js";

export class SimMeter implements Meter {
  /** The values by metric name, and then by labels. */
  private readonly values = new Map<string, Map<string, number>>();

  count(name: string, labels?: Labels, by = 1): void {
    const series = this.seriesOf(name);
    const label = labelsOf(labels);
    series.set(label, (series.get(label) ?? 0) + by);
  }

  gauge(name: string, value: number, labels?: Labels): void {
    this.seriesOf(name).set(labelsOf(labels), value);
  }

  /** Stores the count, and the sum as `{name}_sum`: a run of virtual weeks has too many durations to keep each. */
  time(name: string, durationMs: number, labels?: Labels): void {
    this.count(name, labels);
    this.count(`${name}_sum`, labels, durationMs);
  }

  /** The sum of all series of a name that have these labels. */
  sum(name: string, labels: Labels = {}): number {
    const wanted = Object.entries(labels).map(([label, value]) => pairOf(label, value));
    let sum = 0;
    for (const [label, value] of this.values.get(name) ?? []) {
      if (wanted.every((pair) => label.includes(pair))) sum += value;
    }
    return sum;
  }

  /** The value of a counter or gauge; for durations, their count. 0 if there is none. */
  value(name: string, labels?: Labels): number {
    return this.values.get(name)?.get(labelsOf(labels)) ?? 0;
  }

  private seriesOf(name: string): Map<string, number> {
    return this.values.getOrInsertComputed(name, () => new Map());
  }
}

/** Labels as one text, in a fixed order. */
function labelsOf(labels: Labels | undefined): string {
  if (labels === undefined) return "";
  const pairs = Object.keys(labels).map((label) => pairOf(label, labels[label] as string));
  return pairs.length === 1 ? (pairs[0] as string) : pairs.sort().join(",");
}

function pairOf(label: string, value: string): string {
  return `${label}="${value}"`;
}
