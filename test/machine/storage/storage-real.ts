/**
 * A real storage in a directory of its own, for the tests.
 *
 * A crash copies the files as they are at that moment, which is what kill -9 leaves, and opens the copy. Like after
 * kill -9, the copy contains data that was written and not synced.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Durability } from "../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS, type Limits } from "../../../src/core/config/limits.js";
import { FIRST_FORMAT, NEW_STORE_FORMAT } from "../../../src/machine/storage/format.js";
import { writeStore } from "../../../src/machine/storage/open.js";
import { openStorage, type SqliteStorage } from "../../../src/machine/storage/storage.js";
import { barrier, type Harness } from "./storage-harness.js";

/** Small, so that a short test splits groups and runs checkpoints. */
export const TIGHT_LIMITS: Limits = { ...DEFAULT_LIMITS, commitRowsMax: 5, walBytesMax: 256 * 1024 };

export function makeTemporaryDirectory(): string {
  return mkdtempSync(join(tmpdir(), "murmur-storage-"));
}

/** One format for each shape of the tables. */
export const FORMATS = [FIRST_FORMAT, NEW_STORE_FORMAT] as const;

/** Creates an empty store in `dir`, and returns `dir`. */
export function createStore(dir: string, format: number): string {
  mkdirSync(dir, { recursive: true });
  writeStore(join(dir, "store.db"), "WAL", (to) => to.pragma(`user_version = ${format}`), format);
  return dir;
}

/** What the header of a closed store says. */
export function headerOf(dir: string): { format: number; pageBytes: number } {
  const file = readFileSync(join(dir, "store.db"));
  return { format: file.readUInt32BE(60), pageBytes: file.readUInt16BE(16) };
}

export function close(storage: SqliteStorage): Promise<void> {
  return new Promise((resolve) => storage.close(resolve));
}

export interface LeftFiles {
  readonly database: Buffer;
  readonly log: Buffer;
  /** Undefined stands for a missing file. */
  readonly redo: Buffer | undefined;
}

/**
 * The files that a killed process leaves in `dir`. The database is read first: a checkpoint only copies data of the log
 * into it.
 */
export function filesOf(dir: string): LeftFiles & { readonly redo: Buffer } {
  const read = (suffix: string) => readFileSync(join(dir, `store.db${suffix}`));
  return { database: read(""), log: read("-wal"), redo: read("-redo") };
}

export function writeFiles(dir: string, { database, log, redo }: LeftFiles): void {
  mkdirSync(dir, { recursive: true });
  writeFileSync(join(dir, "store.db"), database);
  writeFileSync(join(dir, "store.db-wal"), log);
  if (redo !== undefined) writeFileSync(join(dir, "store.db-redo"), redo);
}

export class RealHarness implements Harness {
  private readonly root = makeTemporaryDirectory();
  private readonly abandoned: SqliteStorage[] = [];
  private starts = 0;
  storage: SqliteStorage;

  /** `losesPower`: a crash also loses the unsynced part of the log. */
  constructor(
    private readonly durability: Durability,
    private readonly losesPower = false,
    format?: number,
  ) {
    if (format !== undefined) createStore(this.dir, format);
    this.storage = this.open();
  }

  get dir(): string {
    return join(this.root, `${this.starts}`);
  }

  begin = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

  settle = (): Promise<void> => barrier(this.storage);

  crash(): void {
    const { database, log, redo } = filesOf(this.dir);
    const synced = this.losesPower ? log.subarray(0, this.storage.walBytes()) : log;
    this.abandoned.push(this.storage);
    this.starts += 1;
    writeFiles(this.dir, { database, log: synced, redo });
    this.storage = this.open();
  }

  setFull(isFull: boolean): void {
    this.storage.setFull(isFull);
  }

  async close(): Promise<void> {
    for (const storage of [...this.abandoned, this.storage]) await close(storage);
    rmSync(this.root, { recursive: true });
  }

  private open(): SqliteStorage {
    return openStorage({ dir: this.dir, durability: this.durability, limits: TIGHT_LIMITS });
  }
}
