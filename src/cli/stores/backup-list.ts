/**
 * `murmur backup --list`: shows the backups in some folders, the nodes' own backups, the archive's leftovers, and the
 * periods that can be restored.
 */

import { incompleteBackupsIn, type Reach, type RestorablePeriod } from "../../backup/archive/reach.js";
import type { Series } from "../../backup/archive/series.js";
import type { Backup } from "../../backup/backup-folder.js";
import { EXIT, type ExitCode, usage } from "../exit.js";
import { print, printJson, say, sayFailure } from "../output/terminal.js";
import { clusterFoldersOf, nodesElsewhere, reachIn } from "./archive-folder.js";
import { type BackupOptions, backupsTable, reported, withRemedy } from "./backup.js";
import { type Leftover, leftoversIn } from "./leftovers.js";
import { backupsInFolders, foldersAndNodes } from "./named-folders.js";
import { forksText, NOT_READ, periodsTable, reportedFork, reportedPeriod } from "./time-advice.js";

export function listBackups(words: readonly string[], options: BackupOptions): ExitCode {
  const [dirs, ids] = foldersAndNodes(words, { mayBeLeftOut: true }, options);
  const named = backupsInFolders(dirs);
  const folders = withRemedy(options.archive?.join(", ") ?? "", () => clusterFoldersOf(named, options));
  if (named === undefined && folders.length === 0)
    throw usage(
      "name the folder of the backups: the cluster file has no archive, in which the nodes would keep their own",
    );
  const reach = folders.length === 0 ? undefined : reachHere(folders, named, options);

  const isWanted = (node: string) => ids.length === 0 || ids.includes(node);
  const wanted = (all: readonly Backup[] = []) => all.filter(({ nodes }) => Object.keys(nodes).some(isWanted));
  const backups = wanted(named?.backups);
  const own = wanted(reach?.ownSeries.flatMap((series) => series.backups)).sort((a, b) => a.time.localeCompare(b.time));
  const periods = reach?.periods() ?? [];
  const forks = reach?.forks ?? [];
  const leftovers = reach === undefined ? [] : leftoversIn(reach, options);
  const broken = (reach?.broken ?? incompleteBackupsIn(named === undefined ? [] : [named])).filter(({ node }) =>
    isWanted(node),
  );

  if (options.json) {
    const lists = {
      backups: backups.map(reported),
      ownBackups: own.map(reported),
      periods: periods.map(reportedPeriod),
      forks: forks.map(reportedFork),
      leftovers,
    };
    printJson({ ...lists, broken: broken.map(({ reason }) => reason) });
  } else {
    const sections = sectionsOf(backups, own, leftovers, periods);
    if (sections.length === 0) say(`there is no backup in ${named?.dir ?? reach?.clusterFolder}`);
    else print(sections.join("\n\n"));
    if (periods.length > 0) say(NOT_READ);
    else if (sections.length > 0 && reach !== undefined && broken.length + forks.length === 0)
      say("the archive reaches no time yet, or has moved (--archive)");
  }

  if (forks.length > 0) say(`warning: ${forksText(forks)}`);
  // A later backup that is whole has taken the place of a broken one.
  for (const { reason, isNewest } of broken) (isNewest ? sayFailure : say)(isNewest ? reason : `warning: ${reason}`);
  return broken.some(({ isNewest }) => isNewest) ? EXIT.failure : EXIT.ok;
}

function reachHere(folders: readonly string[], named: Series | undefined, options: BackupOptions): Reach {
  const reach = withRemedy(folders.join(", "), () => reachIn(folders, named, options));
  if (folders.length > 1) reach.elsewhere = nodesElsewhere(reach, options);
  if (reach.elsewhere.length > 0)
    say(`the archives of ${reach.elsewhere.join(", ")} are not here, so the periods count only for the other nodes`);
  return reach;
}

function sectionsOf(
  backups: readonly Backup[],
  own: readonly Backup[],
  leftovers: readonly Leftover[],
  periods: readonly RestorablePeriod[],
): string[] {
  const lines = leftovers.map(({ path, what, mayGo }) => `\n${path}\n  ${what}; it may go ${mayGo}`);
  return [
    ...(backups.length > 0 ? [backupsTable(backups)] : []),
    ...(own.length > 0 ? [`The nodes' own backups, for --as-of:\n${backupsTable(own)}`] : []),
    ...(leftovers.length > 0 ? [`Leftovers, which no node deletes:${lines.join("")}`] : []),
    ...(periods.length > 0 ? [periodsTable(periods)] : []),
  ];
}
