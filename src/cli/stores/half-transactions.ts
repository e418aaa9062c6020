/**
 * Whether the backups of several nodes have each transaction completely or not at all. They do if they are of one moment:
 * if they had the same hold (backup-hold.ts), or if there was a time at which all of their nodes were stopped.
 */
import { type Backup, msOfTime, type NodeBackup } from "../../backup/backup-folder.js";
import type { Part } from "../../backup/backup-parts.js";
import { haveCommonMoment, type RestoredBackup, type StoppedPeriod } from "../../core/membership/restored-backup.js";
import { backupOfPart, restoredMembers } from "./backup-fit.js";

/** Why a backup of a stopped cluster has no hold. Manifests store this text. */
export const NO_NODE_ANSWERED = "no node answered";

/** The time of a backup is rounded down to this. */
const SECOND_MS = 1000;

/**
 * Why these parts may have half a transaction, or undefined if they cannot. Each member needs a part, unless it is among
 * `dispensable`. The snapshot of a single member has one moment, and needs no hold.
 */
export function halfTransactionRisk(
  parts: readonly Part[],
  backups: readonly Backup[],
  dispensable: readonly string[] = [],
): string | undefined {
  const members = restoredMembers(parts);
  if (members.length === 1 || !parts.some(({ hasHadTransactions }) => hasHadTransactions)) return undefined;

  const used = parts
    .filter(({ node }) => members.length === 0 || members.includes(node))
    .map((part) => ({ node: part.node, backup: backupOfPart(backups, part) }));
  const periods = used.flatMap(({ node, backup }) => stoppedPeriodIn(backup, node) ?? []);
  const wereStopped = periods.length === used.length && haveCommonMoment(periods);
  const risk = wereStopped ? undefined : riskOfHolds(used.map(({ backup }) => backup));
  if (risk !== undefined) return risk;

  const absent = members.filter((id) => !dispensable.includes(id) && !used.some(({ node }) => node === id));
  return absent.length === 0 ? undefined : `there is no backup of ${absent.join(", ")} from the same moment`;
}

/**
 * The same for a restore in which the members `elsewhere` have their backups on other hosts. It finds what the parts that
 * are here show by themselves, and the nodes compare the rest when they start.
 */
export function riskBesideOtherHosts(
  parts: readonly Part[],
  backups: readonly Backup[],
  elsewhere: readonly string[],
): string | undefined {
  const risk = halfTransactionRisk(parts, backups, elsewhere);
  if (risk !== undefined || !parts.some(({ hasHadTransactions }) => hasHadTransactions)) return risk;

  const members = restoredMembers(parts);
  for (const part of parts.filter(({ node }) => members.includes(node))) {
    const apart = elsewhere.filter((node) => !mayShareMoment(backupOfPart(backups, part), node));
    if (apart.length > 0) return `the backup ${part.time} had no hold in common with ${apart.join(", ")}`;
  }
  return undefined;
}

/** Without a hold, only a cluster that is stopped as a whole has one moment. */
function mayShareMoment({ hold }: Backup, node: string): boolean {
  if (hold === undefined) return false;
  return hold.id === null ? hold.reason === NO_NODE_ANSWERED : !hold.without?.includes(node);
}

/** What a restored node compares with its peers, to find half transactions. */
export function momentOf(
  part: Part,
  backups: readonly Backup[],
): Pick<RestoredBackup, "time" | "hasHadTransactions" | "hold" | "stopped"> {
  const { node, time, hasHadTransactions } = part;
  const backup = backupOfPart(backups, part);
  const stopped = stoppedPeriodIn(backup, node) ?? undefined;
  return { time, hasHadTransactions, hold: backup.hold?.id ?? undefined, stopped };
}

function riskOfHolds(backups: readonly Backup[]): string | undefined {
  for (const { time, hold } of backups) {
    if (hold === undefined) return `the backup ${time} is of an earlier release, which took no hold`;
    if (hold.id === null) return `the backup ${time} had no hold (${hold.reason})`;
  }
  const ids = new Set(backups.map(({ hold }) => hold?.id));
  return ids.size > 1 ? "the backups of the nodes had no hold in common" : undefined;
}

/**
 * Releases up to 0.11.0 did not look whether a node was stopped. Their backups show that no node answered, and the bound
 * of the store's stamps shows when its node last ran.
 */
function stoppedPeriodIn({ time, nodes, hold }: Backup, node: string): StoppedPeriod | null {
  const { stopped, incarnation } = nodes[node] as NodeBackup;
  if (stopped !== undefined) return stopped;
  if (hold?.id !== null || hold.reason !== NO_NODE_ANSWERED) return null;
  const toMs = msOfTime(time) + SECOND_MS;
  return { fromMs: Math.min(toMs, (incarnation?.boundUs ?? Number.POSITIVE_INFINITY) / 1000), toMs };
}
