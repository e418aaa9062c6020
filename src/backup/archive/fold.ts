/**
 * Folds the files of a node's archive into one more increment of its backup. The result is the backup that the node would
 * have made at a cut, so the code that exports and restores backups needs to know nothing of the archive.
 */
import { isDeepStrictEqual } from "node:util";
import { isPlainRecord } from "../../core/crdt/agreement/converted.js";
import { kindOfStoredType, storedBuckets } from "../../core/replica/buckets/stored-buckets.js";
import { readClockRecord } from "../../core/replica/hybrid-clock.js";
import { lastReadyActorIn } from "../../core/replica/readiness.js";
import { bucketIn, SPACE } from "../../core/replica/storage-keys.js";
import { publicNameOf } from "../../core/ring/generations.js";
import { choosePages, createTables, FIRST_FORMAT } from "../../machine/storage/format.js";
import { type Connection, connect } from "../../machine/storage/open.js";
import { DIGEST_BYTES } from "../../util/hash.js";
import { messageOf } from "../../util/text.js";
import { withBackup } from "../backup-entries.js";
import { type Backup, filesOf, type NodeBackup, timeOfMs } from "../backup-folder.js";
import { type ArchiveFile, markIn, pathOf, readFile } from "./files.js";
import type { Replay } from "./reach.js";

interface FoldOptions {
  readonly atMs: number;
  /** The file to create. */
  readonly increment: string;
  /** If this is set, records that an export of this bucket does not read are skipped. */
  readonly bucket?: string | undefined;
  /** Is awaited before each file. */
  onProgress(share: number): Promise<void>;
}

export interface Folded {
  readonly backup: Backup;
  readonly skewMs: number | null;
  readonly nodeFolder: string;
  readonly lastFile: ArchiveFile | undefined;
  /** The backup has at most so many records. */
  readonly recordsMax: number;
}

export type FoldFailure = { readonly reason: string } | { readonly reason: string; readonly damaged: ArchiveFile };

/** Records are sorted in memory, in batches of about this size. */
export const SORTED_BYTES: number = 32 * 1024 * 1024;

export async function fold(replay: Replay, options: FoldOptions): Promise<Folded | FoldFailure> {
  const { node, dir, backup, nodeFolder } = replay;
  const { atMs, increment, bucket, onProgress } = options;
  const base = backup.nodes[node] as NodeBackup;
  const baseFiles = filesOf(dir, node, base);
  const files = replay.files.filter(({ endMs }) => endMs <= atMs);
  const skipped = new Set(bucket === undefined ? [] : bucketsUnrelatedTo(bucket, replay, baseFiles));
  let settings = backup.file;
  let skewMs: number | null = null;
  let recordsMax = base.rows;

  const to = connect(increment);
  try {
    choosePages(to, FIRST_FORMAT);
    to.exec("PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF; PRAGMA temp_store = MEMORY");
    createTables(to, FIRST_FORMAT);
    const writer = sortingWriter(to);
    to.exec("BEGIN");
    for (const [index, file] of files.entries()) {
      await onProgress(index / files.length);
      let content: ReturnType<typeof readFile>;
      try {
        content = readFile(nodeFolder, file);
      } catch (error) {
        return { reason: `${pathOf(nodeFolder, file)} cannot be read (${messageOf(error)})`, damaged: file };
      }
      for (const { key, value } of content.records) {
        // A bucket may have become agreed since the backup, and then has the outcomes of transactions.
        if (key[0] === SPACE.records && skipped.has(bucketIn(key)) && isPlainRecord(value.subarray(DIGEST_BYTES)))
          continue;
        writer.put(key, value);
        recordsMax++;
      }
      settings = content.header.settings ?? settings;
      skewMs = content.header.skewMs;
    }
    writer.flush();
    to.exec("COMMIT");
  } finally {
    to.close();
  }

  const allFiles = [...baseFiles, increment];
  return withBackup(allFiles, (storage) => {
    if (isDeepStrictEqual(markIn(storage), base.mark)) return { reason: "its backup may have later writes" };
    const clock = readClockRecord(storage);
    const isCopy = clock === undefined ? base.incarnation?.isCopy === true : clock.actor !== lastReadyActorIn(storage);
    // The nodes' cuts are not quite simultaneous, so a higher bound that a peer remembers would prove nothing.
    const incarnation = isCopy ? { isCopy, boundUs: 0 } : undefined;
    const nodes = { [node]: { ...base, files: allFiles, incarnation } };
    const atCut = { ...backup, time: timeOfMs(atMs), nodes, file: settings };
    return { backup: atCut, skewMs, nodeFolder, lastFile: files.at(-1), recordsMax };
  });
}

/**
 * Writes records in the order of their keys, and the last value of a key wins. In the archive's order, each record would
 * read and write a page of its own once the increment has outgrown SQLite's cache.
 */
function sortingWriter(to: Connection): { put(key: Uint8Array, value: Uint8Array): void; flush(): void } {
  to.exec("CREATE TEMP TABLE unsorted (key BLOB, value BLOB)");
  const append = to.prepare("INSERT INTO unsorted VALUES (?, coalesce(?, x''))");
  const lastOfEachKey = to.prepare("SELECT max(rowid) FROM unsorted GROUP BY key ORDER BY key").pluck();
  const move = to.prepare("REPLACE INTO rows (key, value) SELECT key, value FROM unsorted WHERE rowid = ?");
  let bytes = 0;

  const flush = () => {
    // SQLite keeps each page that a statement changes in memory until the statement ends, so that it can undo it. One
    // statement for the whole batch would change nearly all pages of the increment.
    for (const rowid of lastOfEachKey.all()) move.run(rowid);
    to.exec("DELETE FROM unsorted");
    bytes = 0;
  };
  const put = (key: Uint8Array, value: Uint8Array) => {
    append.run(key, value);
    bytes += key.length + value.length;
    if (bytes >= SORTED_BYTES) flush();
  };
  return { put, flush };
}

/** Any agreed bucket may have the outcome of a transaction, and a table is exported by another name than its bucket's. */
function bucketsUnrelatedTo(name: string, { part }: Replay, files: readonly string[]): string[] {
  const isOfTable = (bucket: string) => part.record?.state.buckets.get(publicNameOf(bucket))?.settings.dynamodb;
  return withBackup(files, storedBuckets)
    .filter(
      ({ bucket, type }) => publicNameOf(bucket) !== name && !kindOfStoredType(type).isAgreed && !isOfTable(bucket),
    )
    .map(({ bucket }) => bucket);
}
