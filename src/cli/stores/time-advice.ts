/**
 * Chooses the time that `--as-of latest` means, and says which times can be named in place of one that is refused.
 */
import { ARCHIVE_STEP_MS } from "../../core/config/archive.js";
import type { NodeId } from "../../core/ports.js";
import {
  clusterIdsOf,
  includes,
  periodsOf,
  type Reach,
  type Replay,
  type RestorablePeriod,
} from "../../server/archive/reach.js";
import { msOfTime } from "../../server/storage/backup-folder.js";
import { CommandFailure, EXIT, failure } from "../exit.js";
import { span, table } from "../output/terminal.js";
import { instantText } from "./as-of.js";

/** `latest` may leave out so much of the later files: the nodes of a cluster that is lost do not all end at once. */
const LEFT_OUT_MS_MAX = 6 * ARCHIVE_STEP_MS;

export const NOT_READ =
  "these times are judged by the names and some headers of the files; damage shows only when a time is used";
export const WITHOUT_ARCHIVE = "without --as-of the command takes a backup of `murmur backup` alone";

/** With `force`, the result is the last cut that any file reaches, if the last complete one is much earlier. */
export function latestCutMs(reach: Reach, bucket: string | undefined, force: boolean): number {
  const periods = periodsOf(reach.replays, bucket);
  if (clusterIdsOf(reach.replays).length > 1) {
    const cause = "as after a start with empty data folders, so latest could mean either";
    throw refusalOfLatest(`the archive has several clusters of this name, ${cause}`, periods);
  }

  const nodes = [...reach.runs.keys()];
  const lastFileMs = Math.max(0, ...nodes.map((node) => reach.lastFileMs(node)));
  const completeMs = periods.at(-1)?.toMs;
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
