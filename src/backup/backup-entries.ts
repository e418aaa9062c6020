/**
 * The entries of a backup: what has changed in a store since earlier backups, and the store that they give together.
 *
 * A backup file is a store.db with some of the entries. An increment has those that are new or changed; an entry that
 * is gone is there with an empty value. The state at a time is the newest value of each entry in the files up to then:
 *
 *     full        a=1 b=2 c=3
 *     increment       b=5 c=    d=4
 *     the state   a=1 b=5       d=4
 *
 * All files are in the order of the keys, so they are read side by side, a slice of each in memory. Only keys and
 * digests are compared. Hash trees are left out, because a node builds them again. So are the records of the store's
 * identity: a restored store must begin a new incarnation, and may belong to another cluster.
 *
 * Records of agreement are in a backup, because an acknowledged change of an agreed bucket may not be in its key's
 * record yet. They are restored as they are: only a majority of the replicas can tell whether their state was decided
 * (core/replica/agreement/acceptor.ts).
 */
import { type Storage, StorageDamage, type StoreEntry } from "../core/ports.js";
import { readSlice, type Slice } from "../core/replica/slice.js";
import { bucketIn, isSoundRecord, keyIn, ownKey, positionAfter, SPACE } from "../core/replica/storage-keys.js";
import { errorCode } from "../machine/storage/errors.js";
import { type Connection, connectReader, writeStore } from "../machine/storage/open.js";
import { WalkAhead } from "../machine/storage/read-ahead/walk-ahead.js";
import { Overlay } from "../machine/storage/redo/overlay.js";
import { openSnapshot, type Snapshot } from "../machine/storage/redo/snapshot.js";
import { SteadySync } from "../machine/storage/steady-sync.js";
import { type Entries, Table } from "../machine/storage/table.js";
import { asBuffer, compareBytes, equalBytes } from "../util/bytes.js";
import { DIGEST_BYTES } from "../util/hash.js";

/** A damaged record. The key is in base64, because it may be any bytes. */
export interface DamagedRecord {
  readonly bucket: string;
  readonly key: string;
}

export interface CopyCounts {
  /**
   * The records of buckets in the store, or in the restored one. Hints and records of agreement are copied too, but not
   * counted.
   */
  readonly rows: number;
  /** How many of these records were written into the new file. */
  readonly written: number;
  /** The number of records that were removed since the earlier backup. */
  readonly gone: number;
  /** The number of damaged records, which were left out, and the first of them. */
  readonly damaged: number;
  readonly firstDamaged: readonly DamagedRecord[];
  /** How many parts of a file could not be read. The number of their entries is unknown. */
  readonly gaps: number;
}

/** A part of a file in which entries may be missing, because it cannot be read. */
interface Gap {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
}

const STEP = { rowsMax: 512, bytesMax: 1024 * 1024 };
/** The chains of several nodes are read side by side in shorter steps. */
const SHORT_STEP_BYTES = 64 * 1024;
const DAMAGED_LISTED_MAX = 100;
/**
 * The page cache of each file is small: there may be dozens of files, and each is read once from its start to its end.
 */
const CACHE_KIB = 1024;

export const BACKED_UP_SPACES: readonly number[] = [SPACE.self, SPACE.records, SPACE.hints, SPACE.agreements];
const SPACES = BACKED_UP_SPACES.map((space) => ({ from: Uint8Array.of(space), to: Uint8Array.of(space + 1) }));
const END = Uint8Array.of(SPACE.agreements + 1);
/** The records of the store's identity: the name of its cluster, and its clock with the actor of the incarnation. */
const OF_THIS_STORE = [ownKey("cluster"), ownKey("mint")];
/**
 * The digest of an entry. The node's own records are few, and some have no digest, so their whole values are compared.
 */
const DIGEST = `CASE WHEN key < x'0${SPACE.records}' THEN value ELSE coalesce(substr(value, 1, ${DIGEST_BYTES}), x'') END`;

/** The files that a copy reads and writes. */
export interface CopyPlan {
  /** Backup files, the oldest first. */
  readonly files: readonly string[];
  /** The new file. */
  readonly target: string;
}

interface WatchedPlan extends CopyPlan {
  /** Called for each entry that is read. */
  readonly onStep?: () => void;
}

/** The store as a backup sees it. With a `fault` of its redo log, it may lack acknowledged writes. */
type BackedUpStore = Pick<Storage, "durable"> & Pick<Snapshot, "fault">;

/**
 * Writes into a new file what has changed in `store` since earlier backups. `onSnapshot` is called when the snapshot of
 * the store is open, and the copying begins when it returns.
 */
export function copyChanges(store: string, onSnapshot: (snapshot: BackedUpStore) => WatchedPlan): CopyCounts {
  return withReaders([store], (readers) => {
    const from = readers[0] as Connection;
    const snapshot = openSnapshot(from);
    const ahead = new WalkAhead(from);
    try {
      const plan = onSnapshot({ durable: (key) => snapshot.entries.get(key), fault: snapshot.fault });
      const walked = plan.files.length === 0 ? snapshot.entries : digestsOf(from, snapshot);
      return copySnapshot(snapshot.entries, walk(walked, ahead), plan);
    } finally {
      ahead.end();
    }
  });
}

/** The entries of a snapshot, with what `DIGEST` gives in place of their values. */
function digestsOf(reader: Connection, { writes }: Snapshot): Entries {
  const digests = writes.map(({ key, value }) => ({
    key,
    value: key[0] === SPACE.self ? value : value?.subarray(0, DIGEST_BYTES),
  }));
  return new Overlay(new Table(reader, DIGEST), digests);
}

function copySnapshot(
  entries: Entries,
  items: Iterable<StoreEntry | Gap>,
  { files: earlier, target, onStep }: WatchedPlan,
): CopyCounts {
  const isFull = earlier.length === 0;
  return withReaders(earlier, (files) => {
    const known = new Cursor(newest(files.map((file) => entriesIn(new Table(file, DIGEST)))));
    return writeStore(target, "DELETE", (to) => {
      // What stays in the cache is written all at once at the end.
      to.pragma(`cache_size = -${CACHE_KIB}`);
      const copy = new CheckedWriter(to, new SteadySync(target));
      const remove = (key: Uint8Array): void => {
        onStep?.();
        copy.remove(key);
      };
      for (const item of items) {
        onStep?.();
        if ("to" in item) {
          copy.gaps++;
          known.passTo(item.from, remove);
          // The entries in the gap cannot be read. So their values in earlier backups stay valid.
          known.passTo(item.to, () => {});
          continue;
        }
        if (OF_THIS_STORE.some((key) => equalBytes(key, item.key))) continue;
        known.passTo(item.key, remove);
        const before = known.take(item.key);
        copy.count(item.key);
        if (before !== undefined && equalBytes(before, item.value)) continue;
        copy.put(item.key, isFull ? item.value : readable(() => entries.get(item.key)));
      }
      known.passTo(END, remove);
      return copy.result();
    });
  });
}

/** Writes the store that the files of a backup give together, the oldest first, into the new file `target`. */
export function copyState(files: readonly string[], target: string): CopyCounts {
  return withReaders(files, (readers) =>
    writeStore(target, "WAL", (to) => {
      const copy = new CheckedWriter(to);
      const onGap = () => {
        copy.gaps++;
      };
      for (const { key, value } of newest(readers.map((file) => entriesIn(new Table(file), onGap)))) {
        // An increment that was folded from the archive has these records.
        if (OF_THIS_STORE.some((own) => equalBytes(own, key))) continue;
        copy.count(key);
        copy.put(key, value);
      }
      return copy.result();
    }),
  );
}

/** Whether each entry of a backup's file can be read, and has its checksum. `onStep` is called for each of them. */
export function isSoundFile(file: string, onStep: () => void): boolean {
  try {
    return withReaders([file], ([reader]) => {
      for (const item of walk(new Table(reader as Connection))) {
        onStep();
        if ("to" in item || !(item.value.length === 0 || isSoundEntry(item.key, item.value))) return false;
      }
      return true;
    });
  } catch (error) {
    if (error instanceof StorageDamage || /^SQLITE_(CORRUPT|NOTADB|ERROR)/.test(errorCode(error))) return false;
    throw error;
  }
}

/** Some of the node's own records have no checksum. */
function isSoundEntry(key: Uint8Array, value: Uint8Array): boolean {
  return key[0] === SPACE.self || isSoundRecord(key, value);
}

/** Reads single records of a backup before it is restored, or of a node's store. */
export function withBackup<Result>(
  files: readonly string[],
  read: (storage: Pick<Storage, "durable" | "scan">) => Result,
): Result {
  return withReaders(files, (readers) => {
    const tables = readers.map((file) => openSnapshot(file).entries);
    return read({
      durable: (key) => {
        const value = tables.map((table) => table.get(key)).findLast((each) => each !== undefined);
        return value?.length === 0 ? undefined : value;
      },
      scan: (from, to, rowsMax) => {
        const entries = tables.map((table) => table.scan(from, to, rowsMax, Number.POSITIVE_INFINITY).values());
        return [...newest(entries)].slice(0, rowsMax);
      },
    });
  });
}

/** The open files of a node's backup, for a reader that takes its time. */
export class OpenChain {
  private readonly readers: Connection[] = [];
  private readonly tables: readonly Table[];

  constructor(files: readonly string[]) {
    try {
      for (const file of files) this.readers.push(openReader(file));
      this.tables = this.readers.map((reader) => new Table(reader));
      for (const table of this.tables) table.open();
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** The records with `from` <= key < `to`. Throws StorageDamage, since an older file must not fill a newer one's gap. */
  records(from: Uint8Array, to: Uint8Array): Generator<StoreEntry> {
    return newest(this.tables.map((table) => entriesBetween(table, from, to)));
  }

  close(): void {
    for (const reader of this.readers) reader.close();
  }
}

function* entriesBetween(table: Table, from: Uint8Array, to: Uint8Array): Generator<StoreEntry> {
  for (let next = from; ;) {
    const entries = table.scan(next, to, STEP.rowsMax, SHORT_STEP_BYTES);
    const last = entries.at(-1);
    if (last === undefined) return;
    yield* entries;
    next = positionAfter(last.key);
  }
}

function withReaders<Result>(files: readonly string[], use: (readers: readonly Connection[]) => Result): Result {
  using readers = new DisposableStack();
  return use(files.map((file) => readers.adopt(openReader(file), (reader) => reader.close())));
}

/** Opens a file to read it. SQLite's errors do not name the file, so this one does. */
function openReader(file: string): Connection {
  try {
    const reader = connectReader(file);
    reader.pragma(`cache_size = -${CACHE_KIB}`);
    return reader;
  } catch (error) {
    const message = `${file} cannot be read: ${(error as Error).message}`;
    throw Object.assign(new Error(message, { cause: error }), { code: errorCode(error) });
  }
}

/** All entries but those of the hash trees, in order, and the gaps between them. */
function* walk(table: Entries, ahead?: WalkAhead): Generator<StoreEntry | Gap> {
  for (const { from, to } of SPACES) {
    for (let next: Uint8Array | undefined = from; next !== undefined;) {
      const read: () => Slice = readSlice.bind(undefined, table, next, to, STEP);
      const slice = ahead?.step(to, read) ?? read();
      if (slice.gapFrom !== undefined || slice.hasDisorder) yield { from: slice.gapFrom ?? next, to: slice.next ?? to };
      yield* slice.entries;
      next = slice.next;
    }
  }
}

function* entriesIn(table: Table, onGap: () => void = () => {}): Generator<StoreEntry> {
  for (const item of walk(table)) {
    if ("to" in item) onGap();
    else yield item;
  }
}

/** The newest value of each entry that is not gone. The newest file comes last. */
function* newest(files: readonly Iterator<StoreEntry>[]): Generator<StoreEntry> {
  const next = (file: Iterator<StoreEntry>) => file.next().value as StoreEntry | undefined;
  const heads = files.map(next);
  for (;;) {
    let least: StoreEntry | undefined;
    for (const head of heads) {
      if (head !== undefined && (least === undefined || compareBytes(head.key, least.key) <= 0)) least = head;
    }
    if (least === undefined) return;
    for (const [index, head] of heads.entries()) {
      if (head !== undefined && equalBytes(head.key, least.key))
        heads[index] = next(files[index] as Iterator<StoreEntry>);
    }
    if (least.value.length > 0) yield least;
  }
}

/** A position in a sequence of entries, which are in the order of their keys. */
class Cursor {
  private entry: StoreEntry | undefined;

  constructor(private readonly entries: Iterator<StoreEntry>) {
    this.step();
  }

  /** Passes all entries before `key`. */
  passTo(key: Uint8Array, onPassed: (key: Uint8Array) => void): void {
    while (this.entry !== undefined && compareBytes(this.entry.key, key) < 0) {
      onPassed(this.entry.key);
      this.step();
    }
  }

  /** The value of the entry at this position, if it has this key. */
  take(key: Uint8Array): Uint8Array | undefined {
    if (this.entry === undefined || !equalBytes(this.entry.key, key)) return undefined;
    const { value } = this.entry;
    this.step();
    return value;
  }

  private step(): void {
    this.entry = this.entries.next().value as StoreEntry | undefined;
  }
}

/** Writes entries into a new file, and checks each against its digest. Only records of buckets are counted. */
class CheckedWriter {
  gaps = 0;
  private rows = 0;
  private written = 0;
  private gone = 0;
  private damaged = 0;
  private readonly firstDamaged: DamagedRecord[] = [];
  private readonly table: Table;
  private readonly insertGone;

  constructor(
    to: Connection,
    private readonly sync?: SteadySync,
  ) {
    this.table = new Table(to);
    this.insertGone = to.prepare<[Uint8Array]>("REPLACE INTO rows (key, value) VALUES (?, x'')");
  }

  count(key: Uint8Array): void {
    if (isOfBucket(key)) this.rows++;
  }

  /** Writes an entry, or counts it as damaged. `value` is undefined if it could not be read. */
  put(key: Uint8Array, value: Uint8Array | undefined): void {
    if (value !== undefined && isSoundEntry(key, value)) {
      this.table.put(key, value);
      this.sync?.onWritten(key.length + value.length);
      if (isOfBucket(key)) this.written++;
      return;
    }
    // A damaged hint is dropped, as a node does. So is a record of agreement: the other replicas have theirs.
    if (!isOfBucket(key)) return;
    this.damaged++;
    if (this.firstDamaged.length === DAMAGED_LISTED_MAX) return;
    this.firstDamaged.push({ bucket: bucketIn(key), key: asBuffer(keyIn(key)).toString("base64") });
  }

  remove(key: Uint8Array): void {
    this.insertGone.run(key);
    this.sync?.onWritten(key.length);
    if (isOfBucket(key)) this.gone++;
  }

  result(): CopyCounts {
    const { rows, written, gone, damaged, firstDamaged, gaps } = this;
    return { rows, written, gone, damaged, firstDamaged, gaps };
  }
}

/** Whether a key is the storage key of a bucket's record, and not that of a hint or another entry. */
function isOfBucket(key: Uint8Array): boolean {
  return key[0] === SPACE.records;
}

function readable(read: () => Uint8Array | undefined): Uint8Array | undefined {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof StorageDamage)) throw error;
    return undefined;
  }
}
