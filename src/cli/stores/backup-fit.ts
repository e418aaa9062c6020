/**
 * Which backups of nodes the commands choose, and what they say about those that were made under different layouts.
 */

import { type Backup, backupAt, filesOf, type NodeBackup } from "../../backup/backup-folder.js";
import { type MissingRecords, newestPart, type Part, readPart } from "../../backup/backup-parts.js";
import { nodesOf } from "../../core/cluster-log/next-command.js";
import { usage } from "../exit.js";
import { counted, grouped, say } from "../output/terminal.js";

/** The most partitions that a message names. Further ones are only counted; `--json` has them all. */
const PARTITIONS_NAMED_MAX = 8;

/** `--at` as the beginning of a backup's name. */
export function timeOf(text: string | undefined): string | undefined {
  const time = text?.replace(" ", "T").replaceAll(":", "-");
  if (time === undefined || /^\d{4}(-\d\d(-\d\d(T\d\d(-\d\d(-\d\dZ?)?)?)?)?)?$/.test(time)) return time;
  throw usage(`--at: expected a time in UTC such as 2026-12-20 or 2026-12-20T13:57, found ${JSON.stringify(text)}`);
}

/** Counts partitions, and names the first ones. */
export function partitionsText(partitions: readonly number[]): string {
  const named = partitions.slice(0, PARTITIONS_NAMED_MAX).join(", ");
  return `${counted(partitions.length, "partition")} (${named}${partitions.length > PARTITIONS_NAMED_MAX ? ", …" : ""})`;
}

/** The ids of all nodes that have a backup among these. */
export function nodesIn(backups: readonly Backup[]): string[] {
  return [...new Set(backups.flatMap(({ nodes }) => Object.keys(nodes)))];
}

/** The backup among these from which a part was read. */
export function backupOfPart(backups: readonly Backup[], { node, time }: Part): Backup {
  return backups.findLast((backup) => backup.time === time && backup.nodes[node] !== undefined) as Backup;
}

/** The newest part of each node up to `at`, if it has one. A part that cannot be read is named, and left out. */
export function partsAt(dir: string, backups: readonly Backup[], nodes: readonly string[], at?: string): Part[] {
  return nodes.flatMap((node) => {
    const backup = backupAt(backups, node, at);
    if (backup === undefined) return [];
    try {
      return readPart(node, backup.time, filesOf(dir, node, backup.nodes[node] as NodeBackup));
    } catch (error) {
      say(`the backup ${backup.time} of ${node} is not compared with the others: ${(error as Error).message}`);
      return [];
    }
  });
}

/** The members that a cluster has after a restore of these parts; empty if the parts do not tell. */
export function restoredMembers(parts: readonly Part[]): string[] {
  const state = newestPart(parts)?.record.state;
  return state === undefined ? (parts[0]?.layout?.members.map(({ id }) => id) ?? []) : nodesOf(state.topology);
}

/** Whether the parts are those of all members of their time. */
export function coversAllMembers(parts: readonly Part[]): boolean {
  const members = restoredMembers(parts);
  return members.length > 0 && members.every((id) => parts.some(({ node }) => node === id));
}

/** Says where records may be missing, in one line for all and one for each node. */
export function missingRecordsText(parts: readonly Part[], missing: readonly MissingRecords[]): string {
  const { node, time, layout } = newestPart(parts) as Part;
  const count = new Set(missing.flatMap(({ partitions }) => partitions)).size;
  const share = `${grouped(count)} of ${counted(layout?.partitions ?? count, "partition")}`;
  const lines = missing.map((each) => {
    const owned = partitionsText(each.partitions);
    return `  the backup ${each.time} of ${each.node} is from before that node got the records of ${owned}`;
  });
  const cause = `the backups of the nodes have different layouts, and that of ${node} (${time}) is the newest`;
  return [`records may be missing in ${share}, because ${cause}:`, ...lines].join("\n");
}
