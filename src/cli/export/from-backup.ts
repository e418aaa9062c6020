/**
 * A backup as the source of an export. It needs no node and no cluster file, and opens the backup's files only to read.
 */

import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Folded } from "../../backup/archive/fold.js";
import type { Backup } from "../../backup/backup-folder.js";
import { type BackedUpBucket, bucketInBackup } from "../../backup/merged-backup/bucket.js";
import { Coverage } from "../../backup/merged-backup/coverage.js";
import { type MergedRecord, MergedRecords } from "../../backup/merged-backup/merged-records.js";
import { hasKeyPrefix, type OpenPart } from "../../backup/merged-backup/part.js";
import { settingsInBackup } from "../../backup/merged-backup/settings.js";
import {
  bucketIn,
  encodeStorageKey,
  isStorageKey,
  keyIn,
  orderedToken,
  partitionBounds,
  partitionIn,
  placementIn,
  positionAfter,
  positionBehindKey,
  recordBounds,
  sortIn,
} from "../../core/replica/storage-keys.js";
import { publicNameOf } from "../../core/ring/generations.js";
import type { Definition } from "../../server/dynamodb/tables/definition.js";
import { CATALOG_KEY, catalogOf } from "../../server/edge/table-buckets.js";
import { asBuffer, MalformedBytes, utf8 } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import { append } from "../../util/long-lists.js";
import { nearestName } from "../../util/text.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { CommandFailure, EXIT, failure, usage } from "../exit.js";
import { counted, say, shown } from "../output/terminal.js";
import { type AsOfOptions, instantText } from "../stores/as-of.js";
import { withRemedy } from "../stores/backup.js";
import { partitionsText, timeOf } from "../stores/backup-fit.js";
import { type InconsistentOptions, refuseInconsistent } from "../stores/inconsistent.js";
import { openPointInTime, type PointInTime } from "../stores/point-in-time.js";
import { backupsUpTo, checkConsistency, checkCoverage, MORE_BACKUPS, openParts, timesOf } from "./backup-choice.js";
import type { Write } from "./exported.js";
import { sayBucketCommands, sayDroppedStamps, sayTableCommands, sayUnknownSettings } from "./settings-commands.js";
import type { ExportSource, PageEnd } from "./source.js";
import { writesOfCell } from "./stored-cells.js";

interface BackupOptions extends ClusterOptions, AsOfOptions, InconsistentOptions {
  readonly key?: string;
  readonly at?: string;
  readonly force?: boolean | undefined;
  readonly output?: string;
}

/** The keys that are read. Without any field, these are all. */
export interface Selection {
  readonly prefix?: string | undefined;
  readonly tokens?: ReadonlySet<bigint> | undefined;
}

export interface BackupPage {
  /** These are in the order of their storage keys, and all siblings of a key are on one page. */
  readonly writes: readonly Write[];
  /** The last page has none. */
  readonly end?: PageEnd;
}

/** A page ends after so many bytes of keys and values. */
const PAGE_BYTES = 256 * 1024;
/** It also ends after this time, so that a small bucket in a large backup shows progress and can be stopped. */
const PAGE_MS = 200;
const KEYS_NAMED_MAX = 5;

/** The backup knows nothing of the bucket that is asked for. */
export class NoSuchBucket extends CommandFailure {}

/** With `--as-of`, the nodes' own backups are used beside those in the folders `dirs`, or without any. */
export async function backupSource(
  name: string,
  dirs: readonly string[],
  options: BackupOptions,
): Promise<BackupSource> {
  const { at, force = false, output } = options;
  const until = timeOf(at);
  if (output !== undefined && existsSync(join(dirname(output), "backup.json"))) {
    throw usage(`--output: ${output} lies inside a backup, which must not change; name another folder`);
  }
  const named = backupsUpTo(dirs, until);
  const point = await openPointInTime(named, { ...options, bucket: name });
  const dir = named?.dir ?? point?.clusterFolder;
  if (dir === undefined) throw usage("name a folder of backups with --from-backup, or a time with --as-of");
  const backups = point?.backups ?? named?.backups ?? [];
  const parts = openParts(dir, backups);
  try {
    return withRemedy(
      dir,
      () => new BackupSource(name, backups, parts, force ? warnOfLoss : refuseLoss, options, point),
    );
  } catch (error) {
    for (const part of parts) part.close();
    point?.close();
    throw error;
  }
}

function storageKeyOf({ placement, storedName }: BackedUpBucket, keyText: string, sort = ""): Uint8Array {
  const key = utf8(keyText);
  return encodeStorageKey({ placement, token: orderedToken(tokenOf(key)), bucket: storedName, key, sort: utf8(sort) });
}

function warnOfLoss(sentence: string): void {
  say(`warning: ${sentence}`);
}

function refuseLoss(sentence: string): never {
  throw failure(`${sentence}\n${MORE_BACKUPS}; export --force writes what is there`);
}

export class BackupSource implements ExportSource {
  readonly cluster: string;
  readonly backup: string;
  readonly type: string;
  readonly coverage: Coverage;
  readonly bucket: BackedUpBucket;
  private readonly records: MergedRecords;
  private expired = 0;
  /** The records that only stale parts vouch for: their number, the first of their keys, and the nodes of the parts. */
  private readonly unconfirmed = { count: 0, keys: new Set<string>(), nodes: new Set<string>() };

  constructor(
    readonly name: string,
    backups: readonly Backup[],
    private readonly parts: readonly OpenPart[],
    onLoss: (sentence: string) => void,
    private readonly options: BackupOptions,
    private readonly point: PointInTime | undefined,
  ) {
    const coverage = new Coverage(parts);
    this.coverage = coverage;
    const times = timesOf(coverage);
    this.cluster = (backups.at(-1) as Backup).cluster;
    this.backup = times.join(" and ");
    if (point === undefined && !options.isQuiet) say(`reading the backup ${this.backup}`);
    if (times.length > 1 && !options.isQuiet)
      say("a key that was changed or deleted between these times may have its earlier value");
    this.bucket =
      bucketInBackup(
        name,
        coverage,
        parts.flatMap(({ buckets }) => buckets),
      ) ?? this.refuseName();
    this.type = this.bucket.lattice.name;
    // A point in time has named the nodes that it leaves out.
    checkCoverage(coverage, this.bucket.placement, onLoss, point === undefined);
    if (point === undefined) checkConsistency(coverage, this.bucket, backups, options);
    else if (this.bucket.kind.isAgreed) point.checkTransactions("the export", options);
    this.records = new MergedRecords(coverage, this.bucket, onLoss);
  }

  get asOf(): string | undefined {
    return this.point && instantText(this.point.atMs);
  }

  /** What was folded for each node. It is empty without `--as-of`. */
  get folded(): ReadonlyMap<string, Folded> {
    return this.point?.folded ?? new Map();
  }

  async *read(after: string | undefined): AsyncGenerator<Write | PageEnd> {
    try {
      if (this.options.key !== undefined) return yield* this.writesOfKey(this.options.key);
      const begin = after === undefined ? undefined : this.storageKeyOfPosition(after);
      for await (const { writes, end } of this.pagesBehind(begin, {})) {
        for (const write of writes) yield write;
        if (end !== undefined) yield end;
      }
    } catch (error) {
      throw this.explained(error);
    }
  }

  async *pages(selection: Selection): AsyncGenerator<BackupPage> {
    try {
      yield* this.pagesBehind(undefined, selection);
    } catch (error) {
      throw this.explained(error);
    }
  }

  sayFindings(records: number): void {
    for (const [{ part }, partitions] of this.records.damaged) {
      say(
        `warning: the backup ${part.time} of ${part.node} is damaged in ${partitionsText([...partitions])}; writes that only it had may be missing`,
      );
    }
    if (this.unconfirmed.count > 0) this.refuseUnconfirmed();
    if (this.expired > 0) say(`left out: ${counted(this.expired, "record")} that expired after the backup`);
    else if (records === 0) {
      const { key } = this.options;
      const state = key === undefined ? "was empty" : `had no key ${shown(key)}`;
      say(`${this.name} ${state} at that time${this.point ? "" : "; --at chooses an earlier backup"}`);
    }
  }

  saySettings(): void {
    const { name, bucket, coverage, options } = this;
    const known = settingsInBackup(bucket, coverage);
    if (options.key !== undefined) return sayDroppedStamps(name, known);
    const mark = coverage.state?.buckets.get(publicNameOf(bucket.storedName))?.settings.dynamodb;
    if (mark === undefined) {
      sayBucketCommands(name, known, options);
      if (known.isCertain) return;
      say(
        "the backup lacks the settings from the cluster file of its time, so compare these with that file; if cluster.yaml still declares the bucket, leave out the first command",
      );
    } else if (mark.table !== undefined) {
      const table = this.definitionOf(mark.table);
      if (table === undefined) sayUnknownSettings(name, "the backup lacks the definition of the table");
      else sayTableCommands(table, known.settings.feed !== undefined, options);
    }
  }

  close(): void {
    for (const part of this.parts) part.close();
    this.point?.close();
  }

  definitionOf(table: string): Definition | undefined {
    const { coverage } = this;
    const buckets = new Map([...(coverage.state?.buckets ?? [])].map(([name, { settings }]) => [name, settings]));
    const name = catalogOf(buckets);
    const catalog = name === undefined ? undefined : bucketInBackup(name, coverage, []);
    if (catalog === undefined) return undefined;
    const storageKey = storageKeyOf(catalog, CATALOG_KEY, table);
    const [found] = new MergedRecords(coverage, catalog, warnOfLoss).between(storageKey, positionAfter(storageKey));
    const value = found && catalog.lattice.view(found.state, Date.now()).contents[0]?.value;
    return value && JSON.parse(asBuffer(value).toString());
  }

  private *writesOfKey(key: string): Generator<Write> {
    const first = storageKeyOf(this.bucket, key);
    let isFound = false;
    for (const merged of this.records.between(first, positionBehindKey(first))) {
      isFound = true;
      yield* this.writesOf(merged);
    }
    if (!isFound && !this.bucket.isKnown) this.refuseName();
  }

  private explained(error: unknown): unknown {
    if (!(error instanceof MalformedBytes)) return error;
    const remedy = "use the version of MurmurDB that made the backup";
    return failure(`a record of ${this.name} cannot be read (${error.message}): ${remedy}`);
  }

  private async *pagesBehind(begin: Uint8Array | undefined, selection: Selection): AsyncGenerator<BackupPage> {
    const { partitions } = this.coverage;
    const writes: Write[] = [];
    let last = begin;
    let bytes = 0;
    let beganMs = performance.now();
    async function* endPage(partition: number): AsyncGenerator<BackupPage> {
      // The files are read synchronously, so signals and the progress line are handled only here.
      await nextTurn();
      const end = { after: last && asBuffer(last).toString("base64url"), share: partition / partitions };
      yield { writes: writes.splice(0), end };
      bytes = 0;
      beganMs = performance.now();
    }

    const prefix = selection.prefix === undefined ? undefined : utf8(selection.prefix);
    // If the backup does not mention the bucket, a record with any prefix proves that it exists.
    const decodedPrefix = this.bucket.isKnown ? prefix : undefined;
    for (const { from, to } of this.rangesOf(begin, selection)) {
      const partition = partitionIn(from, partitions);
      for (const merged of this.records.between(from, to, decodedPrefix)) {
        last = merged.storageKey;
        const own = hasKeyPrefix(last, prefix) ? this.writesOf(merged) : [];
        append(writes, own);
        bytes += own.reduce(
          (sum, { content }) => sum + ("op" in content ? content.op : content.value).length,
          last.length,
        );
        if (bytes >= PAGE_BYTES) yield* endPage(partition);
      }
      if (performance.now() - beganMs >= PAGE_MS) yield* endPage(partition + 1);
    }
    if (last === undefined && !this.bucket.isKnown) this.refuseName();
    yield { writes };
  }

  /** The ranges of the selected tokens, or else those of the partitions behind `begin`, in ascending order. */
  private *rangesOf(
    begin: Uint8Array | undefined,
    { tokens }: Selection,
  ): Generator<{ from: Uint8Array; to: Uint8Array }> {
    const { partitions } = this.coverage;
    const { placement } = this.bucket;
    if (tokens !== undefined) {
      for (const token of BigUint64Array.from(tokens).sort()) yield recordBounds(placement, token, token);
      return;
    }

    const first = begin === undefined ? 0 : partitionIn(begin, partitions);
    for (let partition = first; partition < partitions; partition++) {
      const { from, to } = partitionBounds(placement, partitions, partition);
      yield { from: begin && partition === first ? positionAfter(begin) : from, to };
    }
  }

  private writesOf({ storageKey, state, unconfirmed }: MergedRecord): Write[] {
    const { lattice } = this.bucket;
    const { contents } = lattice.view(state, Date.now());
    if (contents.length === 0) this.expired += lattice.view(state, this.records.timeMs).contents.length;
    const writes = writesOfCell(this.type, keyIn(storageKey), sortIn(storageKey), contents);
    const [first] = writes;
    if (unconfirmed !== undefined && first !== undefined) {
      const { keys, nodes } = this.unconfirmed;
      this.unconfirmed.count += contents.length;
      if (keys.size < KEYS_NAMED_MAX) keys.add(first.key || `base64url:${first.key64}`);
      for (const { part } of unconfirmed) nodes.add(part.node);
      // No such record may reach an output or a rewind. Those that are allowed get one warning at the end.
      if (!this.options.allowInconsistent) this.refuseUnconfirmed();
    }
    return writes;
  }

  private refuseUnconfirmed(): void {
    const { count, keys, nodes } = this.unconfirmed;
    const records = `${this.options.allowInconsistent ? "" : "at least "}${counted(count, "record")}`;
    const reason =
      `${this.name} has ${records} that may have been deleted before the backup, such as ${[...keys].map(shown).join(", ")}: ` +
      `only stale stores have them (${[...nodes].sort().join(", ")}), and too few ready replicas were backed up to decide`;
    const remedy = this.point ? "choose a time at which more nodes were ready with --as-of" : MORE_BACKUPS;
    refuseInconsistent([reason], () => remedy, this.options);
  }

  private storageKeyOfPosition(after: string): Uint8Array {
    const storageKey = Buffer.from(after, "base64url");
    const { storedName, placement } = this.bucket;
    if (isStorageKey(storageKey) && bucketIn(storageKey) === storedName && placementIn(storageKey) === placement)
      return storageKey;
    throw usage("--after is not a position that an export of this bucket from a backup has printed");
  }

  private refuseName(): never {
    const nearest = nearestName(
      this.name,
      this.parts.flatMap(({ buckets }) => buckets.map(({ bucket }) => publicNameOf(bucket))),
    );
    const other = this.point ? "--as-of chooses another time" : "--at chooses another backup";
    const remedy = nearest === undefined || nearest === this.name ? other : `did you mean ${nearest}?`;
    throw new NoSuchBucket(EXIT.failure, `the backup has no bucket ${this.name}; ${remedy}`);
  }
}
