/**
 * Adds up the hot keys of several nodes, for the dashboard and for `murmur top`.
 */

import type { TopReport } from "../../api/reports/reports.js";

type HotKey = TopReport["keys"][number];

/** Returns each key once, with the sums of its rates over all reports. The hottest key comes first. */
export function sumHotKeys(reports: readonly { readonly keys: readonly HotKey[] }[]): HotKey[] {
  const sums = new Map<string, HotKey>();
  for (const hot of reports.flatMap(({ keys }) => keys)) {
    const name = `${hot.bucket}/${hot.key}`;
    const before = sums.get(name);
    sums.set(name, {
      ...hot,
      readsPerSecond: addRates(hot.readsPerSecond, before?.readsPerSecond),
      writesPerSecond: addRates(hot.writesPerSecond, before?.writesPerSecond),
      errorPerSecond: addRates(hot.errorPerSecond, before?.errorPerSecond),
    });
  }
  const heatOf = (hot: HotKey) => hot.readsPerSecond + hot.writesPerSecond;
  return [...sums.values()].sort((one, other) => heatOf(other) - heatOf(one));
}

/** Rounds to three decimals, so that 0.1 and 0.2 give 0.3 in JSON. */
function addRates(rate: number, other = 0): number {
  return Math.round((rate + other) * 1000) / 1000;
}
