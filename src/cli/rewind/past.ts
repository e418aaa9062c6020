/**
 * What a rewind goes back to: a backup or a time of the archive, and the mistake to which the rewind may be limited.
 *
 *     --as-of T1 --until T2      A record that differs at T1 and T2 goes from its content at T2 to that at T1.
 *     --as-of U --revert T1/T2   This undoes the former, which began after U. It takes the same records the other way,
 *                                but only those that were still damaged at U, because the rewind has written no others.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterStatus } from "../../api/reports/reports.js";
import { clusterIdOf } from "../../core/cluster-log/founding.js";
import { ARCHIVE_STEP_MS } from "../../core/config/archive.js";
import { publicNameOf } from "../../core/ring/generations.js";
import type { Definition } from "../../server/dynamodb/tables/definition.js";
import { failure, usage } from "../exit.js";
import { type BackupSource, backupSource, NoSuchBucket } from "../export/from-backup.js";
import { say, shown } from "../output/terminal.js";
import { cutNamed, instantText, lastArrivedCutMs } from "../stores/as-of.js";
import { areEqual } from "./corrections.js";
import type { PastOptions, RewindOptions } from "./options.js";
import { backedUpRecords, type OrderedRecords, type PastRecord, sideBySide } from "./walk.js";

/** A node counts from the second cut after its backup, and its file takes a moment more. */
export const ARCHIVE_WAIT_MS: number = 3 * ARCHIVE_STEP_MS;
export const POLL_MS = 500;

export class Past {
  /** The time whose contents are written. */
  readonly source: BackupSource;
  /** The definition of the table at that time, unless an ordinary bucket is read. */
  readonly table: Definition | undefined;

  /** The caller closes the result. `isQuiet` leaves out which time is read. */
  static async open(name: string, options: RewindOptions, isQuiet = false): Promise<Past> {
    const untilMs = untilOf(options);
    const reverted = options.revert?.split("/");
    if (reverted !== undefined && reverted.length !== 2)
      throw usage("--revert: expected FROM/UNTIL, as an undo has it");

    const sources: BackupSource[] = [];
    const open = async (asOf: string | undefined) => {
      const { fromBackup, archive, at, force = false, config } = options;
      const own = { asOf, archive: asOf && archive, source: options.source, isQuiet: isQuiet || sources.length > 0 };
      sources.push(
        await backupSource(name, fromBackup, { ...own, force, ...(at && { at }), ...(config && { config }) }),
      );
    };
    try {
      await open(options.asOf);
      if (typeof untilMs === "number") await awaitCut(untilMs, name, options);
      if (untilMs !== undefined) await open(untilMs === "latest" ? untilMs : instantText(untilMs));
      for (const time of reverted ?? []) await open(time);
      return new Past(sources, options);
    } catch (error) {
      for (const source of sources) source.close();
      throw error;
    }
  }

  private constructor(
    private readonly sources: readonly BackupSource[],
    private readonly options: RewindOptions,
  ) {
    const [source, until = source] = sources as [BackupSource, BackupSource?];
    this.source = source;
    this.table = tableIn(source);
    const [from, to] = sources.slice(-2).map(({ asOf = "" }) => asOf) as [string, string];
    if (this.isLimited && to <= from) throw usage(`the end of the mistake, ${to}, must be later than ${from}`);
    if (until.bucket.isKnown && until.type !== source.type)
      throw failure(`the bucket had another type at ${until.asOf}: leave out --until, and name a new one with --into`);
  }

  /** Whether only the records of a mistake are rewound. */
  get isLimited(): boolean {
    return this.sources.length > 1;
  }

  get timeMs(): number {
    return Math.max(...this.source.coverage.members.map(({ timeMs }) => timeMs));
  }

  /** The options that choose the same times again. A later run might find a newer backup, or count back from later. */
  get times(): PastOptions {
    const [asOf, ...others] = this.sources.map((each) => each.asOf);
    if (asOf === undefined) return { at: instantText(this.timeMs) };
    return this.options.revert === undefined ? { asOf, until: others[0] } : { asOf, revert: others.join("/") };
  }

  /** Whether the files, or the nodes, are of a release that gave clusters no id. */
  lacksId({ clusterId }: ClusterStatus): boolean {
    return clusterId === undefined || this.sources.some(({ coverage }) => coverage.state === undefined);
  }

  /** Says how the cluster of the files differs from the running one, if it does. */
  otherCluster(status: ClusterStatus): string | undefined {
    for (const { cluster, coverage } of this.sources) {
      if (cluster !== status.cluster)
        return `the backup is of the cluster ${shown(cluster)}, not ${shown(status.cluster)}`;
      const id = coverage.state && clusterIdOf(coverage.state);
      if (id === undefined || status.clusterId === undefined || id === status.clusterId) continue;
      const ids = `its id is ${shown(id)}, and this one has ${status.clusterId === "" ? "none yet" : shown(status.clusterId)}`;
      return `the backup is of another cluster with the name ${shown(cluster)} (${ids})`;
    }
    return undefined;
  }

  /** All records of the time whose contents are written, addressed to `bucket`. */
  records(bucket: string): OrderedRecords {
    return backedUpRecords(this.source, bucket, this.options.prefix);
  }

  /** The records that a limited rewind is about. `onSpared` hears of all others. */
  async *mistakes(bucket: string, onSpared: (record: PastRecord) => void = () => {}): AsyncGenerator<PastRecord> {
    const others = this.sources
      .slice(1)
      .map((each) => noneIfMissing(backedUpRecords(each, bucket, this.options.prefix)));
    for await (const { address, contents } of sideBySide([this.records(bucket), ...others])) {
      const [past = [], damaged = [], pastAgain] = contents;
      const isMistake = !areEqual(past, damaged) && (pastAgain === undefined || areEqual(past, pastAgain));
      if (isMistake) yield { address, past, damaged };
      else onSpared({ address, past, damaged });
    }
  }

  close(): void {
    for (const source of this.sources) source.close();
  }
}

export function latestCutMs(bucket: string, options: RewindOptions): number {
  return lastArrivedCutMs(options.fromBackup, bucket, options);
}

function untilOf({ until }: RewindOptions): number | "latest" | undefined {
  const cutMs = until === undefined ? undefined : cutNamed(until, { option: "--until", roundsUp: true });
  if (typeof cutMs !== "number" || cutMs <= Date.now() + ARCHIVE_WAIT_MS) return cutMs;
  throw usage(`--until: ${instantText(cutMs)} lies in the future; check the time and its zone`);
}

/** The end of a mistake is rounded up, so the archive may not have it yet. */
async function awaitCut(cutMs: number, bucket: string, options: RewindOptions): Promise<void> {
  const isOnItsWay = () => Date.now() < cutMs + ARCHIVE_WAIT_MS && latestCutMs(bucket, options) < cutMs;
  if (isOnItsWay()) say(`waiting until the archive covers ${instantText(cutMs)}`);
  while (isOnItsWay()) await sleep(POLL_MS);
}

/** The mistake may have been the drop of the bucket. */
async function* noneIfMissing(records: OrderedRecords): OrderedRecords {
  try {
    yield* records;
  } catch (error) {
    if (!(error instanceof NoSuchBucket)) throw error;
  }
}

function tableIn(source: BackupSource): Definition | undefined {
  const mark = source.coverage.state?.buckets.get(publicNameOf(source.bucket.storedName))?.settings.dynamodb;
  if (mark === undefined) return undefined;
  if (mark.table === undefined)
    throw failure("this bucket has the definitions of tables: rewind each table by its name");
  const table = source.definitionOf(mark.table);
  if (table === undefined) throw failure(`the backup lacks the definition of the table ${mark.table}`);
  return table;
}
