/** What the benches of hedging share: a run of `murmur bench --compare --fault`, and its rows in a table. */
import { distributions } from "../../src/cli/bench/describe.js";
import { measure } from "../../src/cli/bench/measure.js";
import { type Fault, settingsOf } from "../../src/cli/bench/settings.js";
import {
  type BenchResult,
  BUSY_MS,
  IDLE_PERCENT_MIN,
  judged,
  REACHED_SHARE_MIN,
  STOLEN_PERCENT_MAX,
} from "../../src/cli/bench/verdict.js";
import { closingAfter } from "../shared/closing.js";
import { REASONS, type Reason } from "../shared/refusals.js";
import type { BenchOptions, Column, Row } from "../shared/report.js";

const PERCENTILES = [
  ["p50 ms", 0.5],
  ["p99 ms", 0.99],
  ["p99.9 ms", 0.999],
] as const;

export const COLUMNS: readonly Column[] = [
  { name: "side", isLabel: true },
  ...[...PERCENTILES.map(([name]) => name), "p99.9 better by", "extra reads %", "errors"].map((name) => ({ name })),
];

/** Runs the command's own measurement, with the cluster file of the project. Ctrl-C stops it, and its cluster. */
export function compare(fault: Fault, options: BenchOptions, mix: "reads" | "writes"): Promise<BenchResult> {
  const settings = settingsOf({
    compare: true,
    fault,
    ...(options.quick && { seconds: "3" }),
    ...(options.tiny && { rate: "200", seconds: "1", warmUp: "0" }),
    mix,
    keys: options.tiny ? "50" : "10000",
    distribution: "zipfian",
    valueBytes: "100",
    bucket: "tail",
  });
  const onStep = (text: string) => options.onProgress?.(`fault ${fault}: ${text}`);
  return closingAfter(async (keep) => {
    const stopping = new AbortController();
    const running = measure(settings, {}, { signal: stopping.signal, onStep });
    keep({
      close: async () => {
        stopping.abort();
        await running.catch(() => {});
      },
    });
    return judged(await running);
  });
}

/** Why a run does not count. Neither its verdict nor its errors are a reason. */
export function refusalOf({ figures, floorFigures, sides }: BenchResult): Reason | undefined {
  const hasLackedCores = figures.some(
    ({ idlePercent = 100, stolenPercent = 0, waitedMs = 0 }) =>
      idlePercent < IDLE_PERCENT_MIN || stolenPercent > STOLEN_PERCENT_MAX || waitedMs > BUSY_MS,
  );
  if (hasLackedCores || (floorFigures.reads.quantile(0.99) ?? 0) > BUSY_MS) return REASONS.busy;

  const hasBacklog = sides.some(({ seconds, overrunSeconds }) => overrunSeconds > (1 - REACHED_SHARE_MIN) * seconds);
  return hasBacklog ? REASONS.overloaded : undefined;
}

/** A row without hedging, one with it, and one for the floor. */
export function rowsOf(result: BenchResult): Row[] {
  const { value, spread } = result.ratios.get("p99.9") ?? {};
  const betterBy =
    value === undefined || spread === undefined ? undefined : { median: value, least: spread[0], most: spread[1] };
  return distributions(result).map(({ name, kind, reads }, index) => {
    const side = kind === "floor" ? undefined : result.figures[index];
    return {
      side: result.settings.readShare === 0 ? `puts, ${name}` : name,
      ...Object.fromEntries(PERCENTILES.map(([percentile, share]) => [percentile, reads.quantile(share)])),
      "p99.9 better by": kind === "subject" ? betterBy : undefined,
      "extra reads %": side?.extraPercent,
      errors: side && side.requests - side.report.answered,
    };
  });
}
