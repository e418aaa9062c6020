/**
 * The backup from which a node was restored, while other members were restored by other commands.
 *
 * No such command sees what the others have taken. Each host's backup may be good, and they may still be of different
 * nights. So a restored node names its backup in its handshakes, and refuses a peer whose backup does not fit. That ends
 * when the node is ready: it has then met all other replicas of its partitions, or a cluster that has kept its data.
 */

/** A period of the wall clock in which a store did not change, and at whose end no node ran on it. */
export interface StoppedPeriod {
  readonly fromMs: number;
  readonly toMs: number;
}

export interface RestoredBackup {
  /** The name of the backup. */
  readonly time: string;
  readonly hasHadTransactions: boolean;
  /** The id of its hold on transactions, if it had one. */
  readonly hold: string | undefined;
  readonly stopped: StoppedPeriod | undefined;
  /** It is left out if the restore has compared the layouts of all members itself, or was forced. */
  readonly layoutVersion: number | undefined;
  /**
   * The topology version of the last conversion without some members whose result the backup has, or 0. It is left out if
   * the restore has seen all backups, and so could shelve what only those members had.
   */
  readonly lastSwitch: number | undefined;
  /** The same of the first conversion before that one whose result the backup lacks, or 0. A member catches up bucket by bucket. */
  readonly skippedSwitch: number | undefined;
}

/** The field by which a refusal names this difference. */
export const RESTORED_BACKUP = "the restored backup";

/** How two backups are told to the operator, if they do not fit together. */
export function misfitOf(
  ours: RestoredBackup | undefined,
  theirs: RestoredBackup | undefined,
): { readonly field: string; readonly ours: string; readonly theirs: string } | undefined {
  if (ours === undefined || theirs === undefined) return undefined;
  const told = (detailOf: (backup: RestoredBackup) => string) => ({
    field: RESTORED_BACKUP,
    ours: `${ours.time} (${detailOf(ours)})`,
    theirs: `${theirs.time} (${detailOf(theirs)})`,
  });

  if ((ours.hasHadTransactions || theirs.hasHadTransactions) && !areOfOneMoment(ours, theirs))
    return told(({ hold }) => (hold === undefined ? "no hold" : `hold ${hold}`));
  if (differ(ours.layoutVersion, theirs.layoutVersion)) return told(({ layoutVersion }) => `layout ${layoutVersion}`);
  const toldBy = (has: (backup: RestoredBackup) => boolean) =>
    told((backup) => `${has(backup) ? "with" : "without"} the conversion of a bucket`);
  const latest = Math.max(ours.lastSwitch ?? 0, theirs.lastSwitch ?? 0);
  if (differ(ours.lastSwitch, theirs.lastSwitch)) return toldBy(({ lastSwitch }) => lastSwitch === latest);
  if (!differ(ours.skippedSwitch, theirs.skippedSwitch)) return undefined;
  const earliest = Math.min(ours.skippedSwitch || latest, theirs.skippedSwitch || latest);
  return toldBy(({ skippedSwitch }) => skippedSwitch !== earliest);
}

function differ(one: number | undefined, other: number | undefined): boolean {
  return one !== undefined && other !== undefined && one !== other;
}

function areOfOneMoment(one: RestoredBackup, other: RestoredBackup): boolean {
  if (one.hold !== undefined && one.hold === other.hold) return true;
  return one.stopped !== undefined && other.stopped !== undefined && haveCommonMoment([one.stopped, other.stopped]);
}

export function haveCommonMoment(periods: readonly StoppedPeriod[]): boolean {
  return Math.max(...periods.map(({ fromMs }) => fromMs)) <= Math.min(...periods.map(({ toMs }) => toMs));
}

/** Reads the JSON of a file or of a peer. Its strings get into logs, so they must be names. */
export function restoredBackupIn(parsed: unknown): RestoredBackup | undefined {
  const { time, hasHadTransactions, hold, stopped, layoutVersion, lastSwitch, skippedSwitch } = Object(
    parsed,
  ) as Record<string, unknown>;
  if (!isName(time)) return undefined;
  const { fromMs, toMs } = Object(stopped) as Record<string, unknown>;
  return {
    time,
    hasHadTransactions: hasHadTransactions === true,
    hold: isName(hold) ? hold : undefined,
    stopped: typeof fromMs === "number" && typeof toMs === "number" ? { fromMs, toMs } : undefined,
    layoutVersion: typeof layoutVersion === "number" ? layoutVersion : undefined,
    lastSwitch: typeof lastSwitch === "number" ? lastSwitch : undefined,
    skippedSwitch: typeof skippedSwitch === "number" ? skippedSwitch : undefined,
  };
}

function isName(value: unknown): value is string {
  return typeof value === "string" && /^[\w-]{1,64}$/.test(value);
}
