/**
 * A result for programs: what `murmur bench --json` prints.
 */
import { type Histogram, PERCENTILES } from "../../testing/load/report.js";
import { extraReadsPercent, type HedgeCounts } from "../../testing/load/scrape.js";
import { coresOf, levelsOf, sideNames } from "./describe.js";
import type { BenchResult, Figures } from "./verdict.js";

export function resultJson(result: BenchResult): object {
  const { settings, setup, figures, floorFigures, ratios, verdict, warnings } = result;
  const { bucket, keys, distribution, valueBytes, readShare, rate, seconds, warmUpSeconds, fault } = settings;
  const levels = levelsOf(result);
  const sides = sideNames(result).map((hedge, index) => {
    const policy = settings.policies[index] ?? setup.hedge;
    return { hedge, policy, ...sideJson(figures[index] as Figures, clusterCountsOf(result, index)) };
  });
  return {
    nodes: setup.urls,
    bucket,
    keys,
    distribution,
    valueBytes,
    readShare,
    consistency: levels.read ?? "default",
    rate,
    fitted: result.fitted,
    seconds,
    warmUpSeconds,
    levels,
    session: settings.inSessions,
    datacenter: settings.datacenter,
    via: setup.via,
    replication: setup.replication,
    fault,
    mix: { reads: settings.reads ?? "read", writes: settings.writes ?? "update" },
    ownCluster: setup.source && { settingsOf: setup.source.name, nodesThere: setup.source.nodes },
    sides,
    floorMs: percentilesOf(floorFigures.reads),
    ratios: ratios.size === 0 ? undefined : Object.fromEntries(ratios),
    whole: result.isComplete,
    failed: result.hasFailed,
    verdict: verdict.kind,
    sentence: verdict.sentence,
    warnings,
  };
}

function sideJson(side: Figures, counts: HedgeCounts | undefined): object {
  const { report, requests, perSecond, extraPercent, waitedMs } = side;
  return {
    answered: report.answered,
    requests,
    seconds: report.seconds,
    perSecond,
    readsMs: percentilesOf(side.reads),
    writesMs: percentilesOf(side.writes),
    errors: Object.fromEntries(side.errors),
    ownHedges: { nodes: report.nodeHedges, client: report.clientHedges, extraReadsPercent: extraPercent },
    hedges: counts && { ...Object.fromEntries(counts.hedges), extraReadsPercent: extraReadsPercent(counts) },
    clientHeldBack: report.clientHeldBack,
    machine: { idlePercent: side.idlePercent, stolenPercent: side.stolenPercent },
    generator: { cores: coresOf(side), waitedP99Ms: waitedMs, loopLagMs: report.loopLagMs },
  };
}

/**
 * The counts of the whole cluster, for all programs. To read them in each slot would disturb the nodes, so in a
 * comparison all hedges stand with the side that hedges.
 */
function clusterCountsOf({ clusterCounts, figures }: BenchResult, index: number): HedgeCounts | undefined {
  if (clusterCounts === undefined || figures.length === 1) return clusterCounts;
  const unhedged = (figures[0] as Figures).reads.count;
  if (index > 0) return { ...clusterCounts, reads: Math.max(0, clusterCounts.reads - unhedged) };
  return { reads: unhedged, hedges: new Map([...clusterCounts.hedges.keys()].map((outcome) => [outcome, 0])) };
}

function percentilesOf(histogram: Histogram): object {
  const quantiles = PERCENTILES.map(([name, share]) => [name, histogram.quantile(share)]);
  return { count: histogram.count, ...Object.fromEntries(quantiles), longest: histogram.mostMs };
}
