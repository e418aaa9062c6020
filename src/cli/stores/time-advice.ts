/**
 * Chooses the time that `--as-of latest` means, and says which times can be named in place of one that is refused.
 */
import { basename, join } from "node:path";
import type { Fork } from "../../backup/archive/histories.js";
import {
  clusterIdsOf,
  includes,
  LEFT_OUT_MS_MAX,
  type Reach,
  type Replay,
  type RestorablePeriod,
} from "../../backup/archive/reach.js";
import { msOfTime } from "../../backup/backup-folder.js";
import { ARCHIVE_STEP_MS, DEFAULT_KEEP_MS } from "../../core/config/archive.js";
import type { NodeId } from "../../core/ports.js";
import { CommandFailure, EXIT, failure } from "../exit.js";
import { say, span, table } from "../output/terminal.js";
import { type ArchiveOptions, keepMsOf } from "./archive-folder.js";
import { instantText } from "./as-of.js";

export const NOT_READ =
  "these times are judged by the names and some headers of the files; damage shows only when a time is used";
export const WITHOUT_ARCHIVE = "without --as-of the command takes a backup of `murmur backup` alone";

interface LatestOptions extends ArchiveOptions {
  readonly bucket?: string;
  readonly force?: boolean | undefined;
}

/** With `force`, the result is the last cut that any file reaches, if the last complete one is much earlier. */
export function latestCutMs(reach: Reach, options: LatestOptions): number {
  const { bucket, force } = options;
  const periods = reach.periods(bucket);
  const completeMs = periods.at(-1)?.toMs;
  const forks = reach.forksBeyond(completeMs ?? 0);
  if (forks.length > 0) throw refusalOfLatest(forksText(forks), periods);
  requireOneCluster(reach, periods, options);

  const nodes = [...reach.runs.keys()];
  const lastFileMs = reach.lastFileOfAllMs;
  if (completeMs !== undefined && lastFileMs - completeMs <= LEFT_OUT_MS_MAX) return completeMs;
  if (force && reach.replays.length > 0) return lastFileMs;

  const broken = reach.broken.map(({ reason }) => `\n${reason}`).join("");
  if (completeMs === undefined)
    throw failure(`the archive does not reach any time after a backup yet; ${WITHOUT_ARCHIVE}${broken}`);
  const nextMs = completeMs + ARCHIVE_STEP_MS;
  const behind = nodes.filter((node) => !reach.replays.some((each) => each.node === node && includes(each, nextMs)));
  const reasons = behind.map((node) => `\n${node}: ${whyNotReached(reach, reach.replays, node, nextMs)}`).join("");
  const loss = `the last complete time is ${instantText(completeMs)}, which would leave out ${span(lastFileMs - completeMs)} of later files`;
  throw refusalOfLatest(`${loss}${reasons}\n--force takes what is there until ${instantText(lastFileMs)}`, periods);
}

/** Another cluster of the same name counts until it has ended more than `keep` before the last restorable time. */
function requireOneCluster(reach: Reach, periods: readonly RestorablePeriod[], options: ArchiveOptions): void {
  const ids = clusterIdsOf(reach.replays);
  if (ids.length <= 1) return;
  const name = reach.clusterName;
  const last = periods.at(-1);
  const othersEndMs = Math.max(...ids.filter((id) => id !== last?.clusterId).map((id) => reach.endOfClusterMs(id)));
  if (othersEndMs + (keepMsOf(name, options) ?? DEFAULT_KEEP_MS) >= (last?.toMs ?? 0)) {
    const cause = "as after a start with empty data folders, so latest could mean either";
    const remedy = `choose one with --source ${name}/ID`;
    throw refusalOfLatest(`the archive has several clusters of this name, ${cause}; ${remedy}`, periods);
  }
  say(`another cluster of this name ended at ${instantText(othersEndMs)}, and is left out; see murmur backup --list`);
}

/** The first line stands alone in the refusal of a rewind whose undo would fail. */
export function forksText(forks: readonly Fork[]): string {
  const lines = forks.flatMap(({ nodeFolder, earlier, later }) =>
    Object.entries({ earlier, later }).flatMap(([which, { fromMs, toMs, runs }]) =>
      runs.map((run) => [which, instantText(fromMs), instantText(toMs), join(nodeFolder, run)]),
    ),
  );
  const distinct = new Map(lines.map((line) => [line.join(), line])).values();
  return [
    "the archive has two histories, as when a restored copy runs under the name of its original (docs/point-in-time.md#two-histories)",
    table([["HISTORY", "FROM", "TO", "FOLDER"], ...distinct]),
    "the times of the later one are refused, unless the nodes with one history cover every partition",
    "the later one may be that of a copy, or the right one of a node that has once started on its old disk",
    "to go on, stop the nodes of the history that you do not want, and move its folders out of the archive",
  ].join("\n");
}

export function reportedFork({ nodeFolder, earlier, later }: Fork): Record<string, unknown> {
  const reported = ({ fromMs, toMs, runs }: Fork["later"]) => ({
    from: instantText(fromMs),
    to: instantText(toMs),
    folders: runs.map((run) => join(nodeFolder, run)),
  });
  return { node: basename(nodeFolder), earlier: reported(earlier), later: reported(later) };
}

function refusalOfLatest(reason: string, periods: readonly RestorablePeriod[]): CommandFailure {
  const choice =
    periods.length === 0 ? "" : `\nname a time from these with --as-of:\n${periodsTable(periods)}\n${NOT_READ}`;
  const report = { ok: false, periods: periods.map(reportedPeriod) };
  return new CommandFailure(EXIT.failure, `--as-of latest is refused: ${reason}${choice}`, report);
}

export function reportedPeriod({ fromMs, toMs, clusterId }: RestorablePeriod): Record<string, string | undefined> {
  return { from: instantText(fromMs), to: instantText(toMs), clusterId };
}

export function periodsTable(periods: readonly RestorablePeriod[]): string {
  const columns = clusterIdsOf(periods).length > 1 ? 3 : 2;
  const lines = periods.map(({ fromMs, toMs, clusterId = "" }) => [instantText(fromMs), instantText(toMs), clusterId]);
  return table([["RESTORABLE FROM", "TO", "CLUSTER ID"], ...lines].map((line) => line.slice(0, columns)));
}

/** The earlier time comes first, because a later one may have the mistake that is to be undone. */
export function otherTimesText(periods: readonly RestorablePeriod[], atMs: number): string {
  const before = periods.findLast(({ toMs }) => toMs < atMs);
  const [afterMs] = periods.flatMap(({ fromMs }) => (fromMs > atMs ? fromMs : [])).sort((a, b) => a - b);
  if (before === undefined && afterMs === undefined) return `no other time is known to work: ${WITHOUT_ARCHIVE}`;

  const earlier = before && `the last time before it that works is --as-of ${instantText(before.toMs)}`;
  const later =
    afterMs && `the first later one, which may have the mistake already, is --as-of ${instantText(afterMs)}`;
  return [earlier ?? "no earlier time is known to work", later ?? [], NOT_READ].flat().join("\n");
}

/** Why none of the node's `replays` reaches a time. */
export function whyNotReached(reach: Reach, replays: readonly Replay[], node: NodeId, atMs: number): string {
  const own = replays.filter((each) => each.node === node);
  const lastMs = Math.max(0, ...own.map(({ toMs }) => (toMs < atMs ? toMs : 0)));
  const hasGoneOn = reach.lastFileMs(node) > lastMs;
  const ending = hasGoneOn ? "its files break off at" : "its files end at";
  const isJustBefore = own.some(
    ({ backup, fromMs }) => msOfTime(backup.time) - ARCHIVE_STEP_MS <= atMs && atMs < fromMs,
  );

  const reasons = [
    lastMs === 0 ? "no files lead from a backup to that time" : `${ending} ${instantText(lastMs)}`,
    ...(isJustBefore ? ["a backup counts only from the second cut after it"] : []),
    ...reach.broken.flatMap((broken) => (broken.node === node ? broken.reason : [])),
  ];
  return reasons.join(", and ");
}
