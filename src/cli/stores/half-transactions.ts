/**
 * Whether the backups of several nodes have each transaction completely or not at all. They do if they are of one moment:
 * if they had the same hold (backup-hold.ts), or if there was a time at which all of their nodes were stopped.
 */
import { type Backup, msOfTime, type NodeBackup } from "../../backup/backup-folder.js";
import type { Part } from "../../backup/backup-parts.js";
import type { StoppedPeriod } from "../../backup/stopped-period.js";
import { restoredMembers } from "./backup-fit.js";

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
    .map(({ node, time }) => ({ node, backup: backups.find((each) => each.time === time) as Backup }));
  const wereStopped = haveCommonMoment(used.map(({ node, backup }) => stoppedPeriodIn(backup, node)));
  const risk = wereStopped ? undefined : riskOfHolds(used.map(({ backup }) => backup));
  if (risk !== undefined) return risk;

  const absent = members.filter((id) => !dispensable.includes(id) && !used.some(({ node }) => node === id));
  return absent.length === 0 ? undefined : `there is no backup of ${absent.join(", ")} from the same moment`;
}

function riskOfHolds(backups: readonly Backup[]): string | undefined {
  for (const { time, hold } of backups) {
    if (hold === undefined) return `the backup ${time} is of an earlier release, which took no hold`;
    if (hold.id === null) return `the backup ${time} had no hold (${hold.reason})`;
  }
  const ids = new Set(backups.map(({ hold }) => hold?.id));
  return ids.size > 1 ? "the backups of the nodes had no hold in common" : undefined;
}

function haveCommonMoment(periods: readonly (StoppedPeriod | null)[]): boolean {
  const known = periods.filter((period) => period !== null);
  if (known.length < periods.length) return false;
  return Math.max(...known.map(({ fromMs }) => fromMs)) <= Math.min(...known.map(({ toMs }) => toMs));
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
