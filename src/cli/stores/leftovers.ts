/**
 * What lies in a cluster's archive that no node will ever delete, and when the operator may.
 */
import { basename, dirname } from "node:path";
import { layoutAt, type Reach, type RestorablePeriod } from "../../backup/archive/reach.js";
import type { Series } from "../../backup/archive/series.js";
import { msOfTime } from "../../backup/backup-folder.js";
import { type ArchiveOptions, keepMsOf } from "./archive-folder.js";
import { instantText } from "./as-of.js";
import { restoredMembers } from "./backup-fit.js";

export interface Leftover {
  readonly path: string;
  readonly what: string;
  /** Completes the sentence "It may go …". */
  readonly mayGo: string;
}

/** A leftover that times up to `lastMs` need. */
interface Dated extends Omit<Leftover, "mayGo"> {
  readonly lastMs: number;
}

export function leftoversIn(reach: Reach, options: ArchiveOptions): Leftover[] {
  const incomplete = reach.ownSeries.flatMap(incompleteFoldersOf);
  const present = reach.periods().at(-1);
  // The files that are left out for a fork or for `--source` may be those of the running cluster.
  if (present === undefined || reach.endMs > reach.lastFileOfAllMs) return incomplete;

  const dated = [...formerMembers(reach, present), ...seriesOfOtherClusters(reach, present)];
  const keepMs = dated.length === 0 ? undefined : keepMsOf(reach.clusterName, options);
  const whenUnneeded = (lastMs: number): string => {
    if (keepMs === undefined) return `when you need no time up to ${instantText(lastMs)}`;
    if (lastMs + keepMs < present.toMs) return "now, because its times are older than keep";
    return `after ${instantText(lastMs + keepMs)}, when its times are older than keep`;
  };
  return [...incomplete, ...dated.map(({ path, what, lastMs }) => ({ path, what, mayGo: whenUnneeded(lastMs) }))];
}

function incompleteFoldersOf({ backups, incomplete = [] }: Series): Leftover[] {
  const links = backups.flatMap(({ nodes }) => Object.values(nodes).flatMap(({ chain }) => chain));
  return incomplete.map((path) => ({
    path,
    what: "a backup without its backup.json, as an interrupted transfer leaves it",
    mayGo: links.some(({ time }) => time === basename(path))
      ? `only with the later backups in ${dirname(path)}, which build on it`
      : "now, unless the transfer still runs",
  }));
}

function formerMembers(reach: Reach, present: RestorablePeriod): Dated[] {
  const replays = reach.replays.filter(
    ({ clusterId, toMs }) => clusterId === present.clusterId && toMs >= present.toMs,
  );
  const newest = [...new Map(replays.map((replay) => [replay.node, replay])).values()];
  // The backups know the members of up to a day ago, and the files know the replicas of the present.
  const replicas = newest.flatMap((replay) => layoutAt(replay, present.toMs)?.owners.flat(2) ?? []);
  const members = restoredMembers(newest.map(({ part }) => part));

  return [...reach.runs.keys()].flatMap((node) => {
    const lastMs = reach.lastFileMs(node);
    if (lastMs === 0 || lastMs >= present.toMs || replicas.includes(node)) return [];
    const what = `the folder of ${node}, which is no ${members.includes(node) ? "replica" : "member"} any more`;
    return { path: reach.folderOf(node), what, lastMs };
  });
}

/** A node deletes the files of such a series by itself, once the series has gone. */
function seriesOfOtherClusters(reach: Reach, present: RestorablePeriod): Dated[] {
  return reach.ownSeries.flatMap(({ dir, backups }) => {
    const last = backups.at(-1);
    const [stored] = Object.values(last?.nodes ?? {});
    const id = reach.clusterIds.get(stored?.mark?.run ?? "") ?? last?.own?.clusterId;
    if (last === undefined || id === undefined || id === present.clusterId) return [];
    const lastMs = Math.max(msOfTime(last.time), reach.endOfClusterMs(id));
    return { path: dir, what: `backups of another cluster of this name, with the id ${id}`, lastMs };
  });
}
