/**
 * The files of the archive: `<folder>/<cluster>/<node>/<run>/<number>-<endMs>.gz`.
 *
 * A *run* is a sequence of files that lacks no change of a store. A file has a header in JSON, and the records that became
 * durable after its predecessor and before `endMs`. As in backups, an empty value stands for a removed record.
 *
 * With each new file the node stores a *mark* with the file's number. So a backup knows its place in the run: it has all
 * changes of the files before its mark, and none that followed the next mark.
 */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { constants, gunzipSync, gzipSync } from "node:zlib";
import { type ArchiveConfig, archiveRootOf } from "../../core/config/archive.js";
import type { ClusterConfig } from "../../core/config/cluster.js";
import type { NodeId, Storage, StoreEntry, Write } from "../../core/ports.js";
import { ownKey, ownRecord, readOwnRecord } from "../../core/replica/storage-keys.js";
import { NEW_DATA, newestDataAmong, noteKeyOf } from "../../core/replica/store-notes.js";
import type { Layout } from "../../core/ring/layout.js";
import { errorCode } from "../../machine/storage/errors.js";
import { asBuffer, bytesToMapKey, equalBytes, Reader, utf8, Writer } from "../../util/bytes.js";
import type { BackedUpFile } from "../backup-folder.js";

export interface Mark {
  readonly run: string;
  readonly number: number;
}

export interface ArchiveFile extends Mark {
  readonly endMs: number;
}

/** The runs of a node by their names, the oldest first, each with its files in their order. */
export type Runs = ReadonlyMap<string, readonly ArchiveFile[]>;

/** The node's part in the cluster at the end of a file. It tells which times can be restored, without a replay. */
export interface Standing {
  /** The version and the digest of the layout by which the node served reads, or "" while it was starting. */
  readonly layout: string;
  /** Whether the node had the records of all its partitions. */
  readonly isReady: boolean;
}

/** The distinct lists of replicas that a layout has, by placement. */
export interface ReplicaSets {
  readonly version: number;
  readonly owners: Layout["owners"];
}

export interface Header extends ArchiveFile {
  /** How far the clocks of the other members were from this node's, or null if that was unknown. */
  readonly skewMs: number | null;
  /** The revoked tokens, so that a restore finds them without reading all files. */
  readonly revokedIds: readonly string[];
  /** Only the first file of a process has the settings, which may have changed since the backup. */
  readonly settings?: BackedUpFile | undefined;
  /** Files of release 0.6.0 lack this and the following fields. */
  readonly standing?: Standing | undefined;
  /** A file has this if its layout is not that of the file before it. */
  readonly replicaSets?: ReplicaSets | undefined;
  /** The first file of a run has the mark that the store had before, so that a store which was set back shows. */
  readonly follows?: Mark | undefined;
}

/**
 * All formats of a file have the same bytes. A file with the note of a version's data has a format of that version, so
 * that earlier releases restore no later time.
 */
const FIRST_FORMAT = 1;
const NEWEST_FORMAT = FIRST_FORMAT + NEW_DATA.length;
const RUN_NAME = /^\d+-[0-9a-f]{8}$/;
const FILE_NAME = /^(\d+)-(\d+)\.gz$/;
const MARK_KEY = ownKey("archive-mark");

export function markRecord({ run, number }: Mark, identity: string): Write {
  return ownRecord(MARK_KEY, utf8(JSON.stringify({ run, number, identity })));
}

/** With an `identity`, the mark of a copied, restored or rebuilt store is ignored: such a store has left its run. */
export function markIn(storage: Pick<Storage, "durable">, identity?: string): Mark | undefined {
  const bytes = readOwnRecord(storage, MARK_KEY);
  if (bytes === undefined) return undefined;
  const { identity: marked, ...mark } = JSON.parse(asBuffer(bytes).toString());
  return identity === undefined || marked === identity ? mark : undefined;
}

/** The identity of the store that has written the mark. */
export function markedIdentityOf(storage: Pick<Storage, "durable">): string | undefined {
  const bytes = readOwnRecord(storage, MARK_KEY);
  return bytes && JSON.parse(asBuffer(bytes).toString()).identity;
}

/** The same for one record of a file. It is undefined if the record is no mark. */
export function identityIn({ key, value }: StoreEntry): string | undefined {
  return equalBytes(key, MARK_KEY) ? markedIdentityOf({ durable: () => value }) : undefined;
}

export function nodeFolderOf({ cluster, nodes }: ClusterConfig, archive: ArchiveConfig, node: NodeId): string {
  return join(archiveRootOf(archive, nodes, node), cluster, node);
}

export function pathOf(nodeFolder: string, { run, number, endMs }: ArchiveFile): string {
  return join(nodeFolder, run, `${number}-${endMs}.gz`);
}

/** Unlike `existsSync`, this throws for EIO, ESTALE and EACCES, which say nothing about whether the file is there. */
export function exists(path: string): boolean {
  try {
    statSync(path);
    return true;
  } catch (error) {
    if (errorCode(error) === "ENOENT") return false;
    throw error;
  }
}

/** Only a folder that does not exist counts as empty. One that cannot be read may have files. */
export function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes(errorCode(error))) return [];
    throw error;
  }
}

/** When a run began, which its name tells. */
export function startOf(run: string): number {
  return Number.parseInt(run, 10);
}

/** The file that has the mark, and those that follow it without a gap. */
export function filesSince(mark: Mark, runs: Runs): ArchiveFile[] {
  const since = (runs.get(mark.run) ?? []).filter(({ number }) => number >= mark.number);
  return since.filter(({ number }, index) => number === mark.number + index);
}

export function runsIn(nodeFolder: string): Runs {
  const filesOf = (run: string) =>
    namesIn(join(nodeFolder, run)).flatMap((name) => {
      const match = FILE_NAME.exec(name);
      return match === null ? [] : { run, number: Number(match[1]), endMs: Number(match[2]) };
    });
  const runs = namesIn(nodeFolder).filter((name) => RUN_NAME.test(name));
  runs.sort((a, b) => startOf(a) - startOf(b));
  return new Map(runs.map((run) => [run, filesOf(run).sort((a, b) => a.number - b.number)]));
}

/** `changes` alternates keys and values. Only the last value of each key is kept. */
export function encodeFile(header: Header, changes: Uint8Array): Uint8Array {
  const last = new Map<string, StoreEntry>();
  for (const record of recordsIn(new Reader(changes))) last.set(bytesToMapKey(record.key), record);

  const newData = newestDataAmong((note) => last.has(bytesToMapKey(noteKeyOf(note))));
  const format = newData === undefined ? FIRST_FORMAT : FIRST_FORMAT + 1 + NEW_DATA.indexOf(newData);
  const writer = new Writer(changes.length).u8(format).text(JSON.stringify(header));
  for (const { key, value } of last.values()) writer.long(key).long(value);
  return gzipSync(writer.finish(), { level: constants.Z_BEST_SPEED });
}

/** Throws if the file is damaged, which the checksum of gzip shows. */
export function readFile(nodeFolder: string, file: ArchiveFile): { header: Header; records: Iterable<StoreEntry> } {
  const path = pathOf(nodeFolder, file);
  const reader = new Reader(gunzipSync(readFileSync(path)));
  if (reader.u8() > NEWEST_FORMAT) throw new Error("a newer version of MurmurDB has written it");
  const header: Header = JSON.parse(reader.text());
  if (pathOf(nodeFolder, header) !== path) throw new Error("it has the content of another file");
  return { header, records: recordsIn(reader) };
}

function* recordsIn(reader: Reader): Generator<StoreEntry> {
  while (reader.remaining > 0) yield { key: reader.long(), value: reader.long() };
}
