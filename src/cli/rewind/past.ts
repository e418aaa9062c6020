/**
 * What a rewind goes back to: a backup or a time of the archive, and the mistake to which the rewind may be limited.
 *
 *     --as-of T1 --until T2      A record that differs at T1 and T2 goes from its content at T2 to that at T1.
 *     --as-of U --revert T1/T2   This undoes the former, which began after U. It takes the same records the other way,
 *                                but only those that were still damaged at U, because the rewind has written no others.
 */

import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import type { ClusterStatus } from "../../api/reports/reports.js";
import { changedTokens } from "../../backup/archive/changed-tokens.js";
import { clusterIdOf } from "../../core/cluster-log/founding.js";
import { ARCHIVE_STEP_MS } from "../../core/config/archive.js";
import { agreed } from "../../core/crdt/agreement/agreed.js";
import { tokenIn } from "../../core/replica/storage-keys.js";
import { publicNameOf } from "../../core/ring/generations.js";
import type { Definition } from "../../server/dynamodb/tables/definition.js";
import { failure, usage } from "../exit.js";
import { type BackupSource, backupSource, NoSuchBucket } from "../export/from-backup.js";
import { say, shown } from "../output/terminal.js";
import { cutNamed, instantText, lastArrivedCutMs } from "../stores/as-of.js";
import { areEqual } from "./corrections.js";
import type { PastOptions, RewindOptions } from "./options.js";
import { type OnSpared, type PastRecord, sideBySide, type Walk, walkOf } from "./walk.js";

/** A node counts from the second cut after its backup, and its file takes a moment more. */
export const ARCHIVE_WAIT_MS: number = 3 * ARCHIVE_STEP_MS;
export const POLL_MS = 500;
/** The options that decide which files give a time. */
const FILE_OPTIONS = ["fromBackup", "archive", "source", "at", "force", "allowInconsistent"] as const;

export class Past implements Disposable {
  /** The time whose contents are written. */
  readonly source: BackupSource;
  /** The definition of the table at that time, unless an ordinary bucket is read. */
  readonly table: Definition | undefined;
  private changed: Promise<ReadonlySet<bigint> | undefined> | undefined;

  /**
   * The caller closes the result. If this is the past of an undo, `undone` is that of its rewind. It lends the times that
   * it has folded already, and must stay open for longer.
   */
  static async open(name: string, options: RewindOptions, undone?: Past): Promise<Past> {
    const isQuiet = undone !== undefined;
    const untilMs = untilOf(options);
    const reverted = options.revert?.split("/");
    if (reverted !== undefined && reverted.length !== 2)
      throw usage("--revert: expected FROM/UNTIL, as an undo has it");

    const sources: BackupSource[] = [];
    const lent = undone?.readsSameFiles(name, options) ? undone.sources : [];
    const close = () => {
      for (const source of sources) if (!lent.includes(source)) source.close();
    };
    const open = async (asOf: string | undefined) => {
      const folded = lent.find((source) => source.asOf === asOf);
      if (folded !== undefined) return void sources.push(folded);

      const { fromBackup = [], archive, at, force = false, allowInconsistent, config } = options;
      const own = {
        asOf,
        archive: asOf === undefined ? undefined : archive,
        source: options.source,
        isQuiet: isQuiet || sources.length > 0,
      };
      sources.push(
        await backupSource(name, fromBackup, {
          ...own,
          force,
          allowInconsistent,
          ...(at && { at }),
          ...(config && { config }),
        }),
      );
    };
    try {
      await open(options.asOf);
      if (typeof untilMs === "number") await awaitCut(untilMs, name, options);
      if (untilMs !== undefined) await open(untilMs === "latest" ? untilMs : instantText(untilMs));
      for (const time of reverted ?? []) await open(time);
      const past = new Past(sources, options, close);
      // A rewind and its undo are about the same mistake.
      if (lent.length > 0) past.changed = undone?.changed;
      return past;
    } catch (error) {
      close();
      throw error;
    }
  }

  private constructor(
    private readonly sources: readonly BackupSource[],
    private readonly options: RewindOptions,
    readonly close: () => void,
  ) {
    const [source, until = source] = sources as [BackupSource, BackupSource?];
    this.source = source;
    this.table = tableIn(source);
    const [from, to] = sources.slice(-2).map(({ asOf = "" }) => asOf) as [string, string];
    if (this.isLimited && to <= from) throw usage(`the end of the mistake, ${to}, must be later than ${from}`);
    if (until.bucket.isKnown && storedKindOf(until) !== storedKindOf(source))
      throw failure(`the bucket had another type at ${until.asOf}: leave out --until, and name a new one with --into`);
  }

  [Symbol.dispose](): void {
    this.close();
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

  /** Whether the files are of a release that gave clusters no id. */
  get lacksId(): boolean {
    return this.sources.some(({ coverage }) => coverage.state === undefined);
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
  records(bucket: string): Walk {
    return walkOf(this.source.pages({ prefix: this.options.prefix }), bucket);
  }

  /**
   * The records that a limited rewind is about. Only the keys that the archive shows as changed are visited, unless
   * `onSpared` is to hear of all other records.
   */
  async *mistakes(bucket: string, onSpared?: OnSpared): AsyncGenerator<PastRecord> {
    const { sources, options } = this;
    this.changed ??= this.findChanged();
    const changed = await this.changed;
    const end = sources.length - 1;
    const walks = sources.map((source, index) => {
      const tokens = onSpared === undefined || index === end ? changed : undefined;
      const walk = walkOf(source.pages({ prefix: options.prefix, tokens }), bucket);
      return index === 0 ? walk : noneIfMissing(walk);
    });

    yield* sideBySide(walks, (address, contents, storageKey) => {
      // A key that the archive does not name is at the end of the mistake as it was at its start.
      const isUnchanged = changed !== undefined && !changed.has(tokenIn(storageKey));
      if (isUnchanged) contents[end] = contents[end - 1] ?? [];
      const [past = [], damaged = [], pastAgain] = contents;
      const isMistake =
        !isUnchanged && !areEqual(past, damaged) && (pastAgain === undefined || areEqual(past, pastAgain));
      const record = { address, past, damaged };
      return isMistake ? record : void onSpared?.(record);
    });
  }

  /** The tokens of the keys that may differ between the two ends of the mistake. Undefined stands for all. */
  private async findChanged(): Promise<ReadonlySet<bigint> | undefined> {
    if (this.options.force) return undefined;
    const [start, end] = this.sources.slice(-2) as [BackupSource, BackupSource];
    const changed = await changedTokens(start, end, nextTurn);
    return typeof changed === "string" ? undefined : changed;
  }

  /** Whether an undo with these options would fold the ends of the mistake just as this rewind has. */
  private readsSameFiles(name: string, undo: RewindOptions): boolean {
    return (
      this.isLimited &&
      name === this.source.name &&
      FILE_OPTIONS.every((each) => isDeepStrictEqual(undo[each], this.options[each]))
    );
  }
}

export function latestCutMs(bucket: string, options: RewindOptions): number {
  return lastArrivedCutMs(options.fromBackup ?? [], bucket, options);
}

/** An agreed bucket has the contents of registers, so the period may contain a conversion. */
function storedKindOf({ type }: BackupSource): string {
  return type === agreed.name ? "register" : type;
}

function untilOf({ until }: RewindOptions): number | "latest" | undefined {
  if (until === undefined) return undefined;
  const nowMs = Date.now();
  const cutMs = cutNamed(until, { option: "--until", roundsUp: true, nowMs });
  if (cutMs === "latest") return cutMs;
  const end = instantText(cutMs);
  if (cutMs > nowMs + ARCHIVE_WAIT_MS) throw usage(`--until: ${end} lies in the future; check the time and its zone`);
  if (cutMs !== cutNamed(until, { nowMs })) say(`--until is rounded up to ${end}`);
  return cutMs;
}

/** The end of a mistake is rounded up, so the archive may not have it yet. */
async function awaitCut(cutMs: number, bucket: string, options: RewindOptions): Promise<void> {
  const isOnItsWay = () => Date.now() < cutMs + ARCHIVE_WAIT_MS && latestCutMs(bucket, options) < cutMs;
  if (isOnItsWay()) say(`waiting until the archive covers ${instantText(cutMs)}`);
  while (isOnItsWay()) await sleep(POLL_MS);
}

/** The mistake may have been the drop of the bucket. */
async function* noneIfMissing(records: Walk): Walk {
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
