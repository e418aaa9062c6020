/**
 * Which backups of nodes `murmur export --from-backup` reads, and what it says about them before the export begins. A
 * *part* is one node's share of a backup.
 */
import { existsSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import type { Series } from "../../backup/archive/series.js";
import { type Backup, isUpTo, type NodeBackup } from "../../backup/backup-folder.js";
import type { BackedUpBucket } from "../../backup/merged-backup/bucket.js";
import type { Coverage } from "../../backup/merged-backup/coverage.js";
import { OpenPart } from "../../backup/merged-backup/part.js";
import { failure, usage } from "../exit.js";
import { commandLine, counted, grouped, say, shellWord } from "../output/terminal.js";
import { partitionsText, restoredMembers } from "../stores/backup-fit.js";
import { halfTransactionRisk } from "../stores/half-transactions.js";
import { type InconsistentOptions, refuseInconsistent, tooFewReplicasText } from "../stores/inconsistent.js";
import { backupsInFolders, otherClustersIn } from "../stores/named-folders.js";

export const MORE_BACKUPS =
  "name the folder of each host with a --from-backup of its own, or choose another time with --at";

/** The most groups of replicas that a message lists. */
const GROUPS_NAMED_MAX = 10;

/** The backups up to `at`, of which there is at least one. It is undefined if no folder is named. */
export function backupsUpTo(dirs: readonly string[], at: string | undefined): Series | undefined {
  const single = dirs.find((dir) => existsSync(join(dir, "backup.json")));
  if (single !== undefined) {
    const words = `--from-backup ${shellWord(dirname(resolve(single)))} --at ${shellWord(basename(resolve(single)))}`;
    throw usage(`${single} is one backup, which may need the earlier ones beside it: write ${words}`);
  }
  const all = backupsInFolders(dirs);
  if (all === undefined) return undefined;
  const backups = all.backups.filter((backup) => isUpTo(backup, at));
  if (backups.length > 0) return { ...all, backups };
  const rest =
    all.backups.length === 0
      ? ": name the folder that murmur backup has written"
      : ` until ${at}: ${commandLine("backup", dirs, { list: true })} shows them all`;
  throw failure(`${all.dir} has no backup${rest}`);
}

/**
 * Opens the newest part of each node, going back until all members have one. Older parts are those of former members, and
 * after a restore they may even have a newer cluster log, which the restore has discarded.
 */
export function openParts(dir: string, backups: readonly Backup[]): OpenPart[] {
  const parts: OpenPart[] = [];
  const tried = new Set<string>();
  for (const backup of backups.toReversed()) {
    for (const node of Object.keys(backup.nodes)) {
      const part = tried.has(node) ? undefined : openPart(dir, node, backup);
      if (part !== undefined) parts.push(part);
      tried.add(node);
    }
    const members = restoredMembers(parts.map(({ part }) => part));
    if (members.length > 0 && members.every((node) => tried.has(node))) break;
  }
  return parts;
}

/** A part that cannot be read is left out, since the others may cover its partitions. */
function openPart(dir: string, node: string, backup: Backup): OpenPart | undefined {
  const name = `the backup ${backup.time} of ${node}`;
  const { damaged } = backup.nodes[node] as NodeBackup;
  if (damaged > 0) say(`warning: ${name} lacks ${counted(damaged, "damaged record")} of its store`);
  try {
    return new OpenPart(dir, node, backup);
  } catch (error) {
    say(`warning: ${name} is left out: ${(error as Error).message}`);
    return undefined;
  }
}

/** The times of the members' parts, each with its nodes, the oldest first. */
export function timesOf({ members }: Coverage): string[] {
  const nodesAt = (time: string) => members.flatMap(({ part }) => (part.time === time ? part.node : []));
  return [...new Set(members.map(({ part }) => part.time))]
    .sort()
    .map((time) => `${time} of ${nodesAt(time).join(", ")}`);
}

/** Tells `onLoss` of the partitions that no part covers, and may warn of those that lack some of their replicas. */
export function checkCoverage(
  coverage: Coverage,
  placement: number,
  onLoss: (sentence: string) => void,
  warns: boolean,
): void {
  const uncovered = new Map<string, number[]>();
  const absent = new Set<string>();
  const thin: number[] = [];
  for (let partition = 0; partition < coverage.partitions; partition++) {
    const { replicas, whole } = coverage.of(placement, partition);
    const lacking = replicas.filter((node) => !whole.some(({ part }) => part.node === node)).sort();
    if (whole.length === 0) {
      const reasons = lacking.map((node) => reasonFor(coverage, node)).join("; ");
      uncovered.getOrInsert(reasons, []).push(partition);
    } else if (lacking.length > 0) {
      thin.push(partition);
      for (const node of lacking) absent.add(node);
    }
  }
  if (uncovered.size > 0) {
    const share = `${grouped([...uncovered.values()].flat().length)} of ${counted(coverage.partitions, "partition")}`;
    const lines = [...uncovered].map(([reasons, partitions]) => `  ${partitionsText(partitions)}: ${reasons}`);
    if (lines.length > GROUPS_NAMED_MAX) lines.splice(GROUPS_NAMED_MAX, lines.length, "  …");
    onLoss([`the backup does not cover ${share}:`, ...lines].join("\n"));
  }
  if (thin.length === 0 || !warns) return;
  const reasons = [...absent].sort().map((node) => reasonFor(coverage, node));
  say(
    `warning: in ${partitionsText(thin)} the export lacks writes that only these replicas had: ${reasons.join("; ")}`,
  );
}

/** Refuses backups that may lack a write at QUORUM, or have half a transaction. It follows `checkCoverage`. */
export function checkConsistency(
  coverage: Coverage,
  { placement, kind }: BackedUpBucket,
  backups: readonly Backup[],
  options: InconsistentOptions,
): void {
  const parts = coverage.members.map(({ part }) => part);
  const hasTransactions = kind.isAgreed && parts.some(({ hasHadTransactions }) => hasHadTransactions);
  // The outcome of a transaction may lie in a bucket with other replicas.
  const placements = hasTransactions ? [...coverage.layout.owners.keys()] : [placement];
  const lacking = new Set(placements.flatMap((each) => lackingNodesIn(coverage, each)));
  const risk = hasTransactions ? halfTransactionRisk(parts, backups, restoredMembers(parts)) : undefined;

  const reasons = [
    ...otherClustersIn(parts, backups),
    ...(lacking.size === 0 ? [] : [tooFewReplicasText(lacking)]),
    ...(risk === undefined ? [] : [`the export may have half a transaction: ${risk}`]),
  ];
  refuseInconsistent(reasons, () => MORE_BACKUPS, options);
}

/**
 * The partitions that no part covers are left out, because they have a refusal of their own. While a partition moves, the
 * part of a new replica that has all its records counts too.
 */
function lackingNodesIn(coverage: Coverage, placement: number): string[] {
  return Array.from({ length: coverage.partitions }, (_, partition) => coverage.of(placement, partition))
    .filter(({ replicas, whole, ready }) => whole.length > 0 && 2 * ready.length < replicas.length)
    .flatMap(({ replicas, merged }) => replicas.filter((node) => !merged.some(({ part }) => part.node === node)));
}

function reasonFor({ members }: Coverage, node: string): string {
  const time = members.find(({ part }) => part.node === node)?.part.time;
  return time === undefined ? `${node} has no usable backup` : `${node} had not got their records at ${time}`;
}
