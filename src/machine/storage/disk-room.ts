/**
 * The free room of a store, and the reserve of it that is kept for deletes.
 *
 * A delete needs room before it gives any back: for its tombstone, and for the WAL. So records may grow only while more
 * than the reserve is free. Deletes, and the records that the node itself needs, go on into the reserve, and a full
 * disk can be emptied.
 *
 * Free room is what the file system has, and the free pages in store.db, less what the files take even without new
 * records: the database grows when the WAL is copied into it, and both logs grow up to their limits.
 */
import { existsSync, statfsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import type { Limits } from "../../core/config/limits.js";
import type { Log, Meter } from "../../core/ports.js";

const MIB = 1024 * 1024;
/** The largest shares of a disk that the reserve and the WAL may take, so that a small disk has room for data. */
const RESERVE_SHARE = 1 / 20;
const WAL_SHARE = 1 / 40;
/** The first warning comes when less than this share is free; on a large disk, when less than these bytes are free. */
const LOW_SHARE = 1 / 10;
const LOW_BYTES_MAX = 1024 * MIB;
/**
 * A record that grows by no more than this may use half of the reserve. Some removals need it: one from a set may add
 * an actor to the record, and counters grow by a byte now and then.
 */
const SMALL_GROWTH_BYTES = 64;
/**
 * The shortest time between two measurements of a full disk. Each takes some microseconds, and refusals may be many.
 */
const UPDATE_PAUSE_MS = 5;
/** After records have grown by this share of the reserve, the disk is measured again: other programs may use it too. */
const CLAIMED_SHARE = 1 / 8;
/** A batch that has this share of the room for the WAL may grow no further. */
const BATCH_SHARE = 1 / 4;

/** The sizes of a store's files. */
export interface StoreSizes {
  readonly databaseBytes: number;
  /** The size of the WAL and the redo log. */
  readonly logBytes: number;
  /** The size of the free pages in the database. */
  readonly freeBytes: number;
  /** How much the files will grow even without new writes. It includes the records that wait for the disk. */
  readonly growthBytes: number;
}

/** A disk that is `low` is getting full. On one that is `full`, only deletes are accepted. */
export type DiskState = "ok" | "low" | "full";

interface FileSystem {
  readonly bytes: number;
  readonly freeBytes: number;
  /** Both are 0 in a file system that has no limit of files. */
  readonly inodes: number;
  readonly freeInodes: number;
}

/** The limits of one of `stores` stores on the disk of `dir`: on a small disk their WALs are shorter. */
export function limitsOnDisk(dir: string, limits: Limits, stores: number): Limits {
  const disk = fileSystemOf(dir);
  if (disk === undefined) return limits;
  return { ...limits, walBytesMax: Math.min(limits.walBytesMax, Math.ceil((disk.bytes * WAL_SHARE) / stores)) };
}

export class DiskRoom {
  /** The free room at the last measurement, less the growth of records since then. */
  private freeBytes = Number.POSITIVE_INFINITY;
  /** The free room at the last measurement without the database's free pages, which the WAL cannot use. */
  private walRoomBytes = Number.POSITIVE_INFINITY;
  private reserveBytes = 0;
  private updatedMs = 0;
  /** The growth of records since the last measurement. */
  private claimedBytes = 0;
  /** The growth that was granted to a batch which is not committed yet, so that no measurement shows it. */
  private batchBytes = 0;
  /** The growth that was refused last. The disk counts as full until there is room for it. */
  private refusedBytes = 0;
  private isLow = false;
  private isFull = false;

  /** `othersBytes` is how much other stores on this disk may grow without new records. */
  constructor(
    private readonly dir: string,
    private readonly limits: Pick<Limits, "diskReserveBytes">,
    private readonly othersBytes: number,
    private readonly log?: Log,
    private readonly meter?: Meter,
  ) {}

  get state(): DiskState {
    return this.isFull ? "full" : this.isLow ? "low" : "ok";
  }

  /** By how many bytes records may still grow, or undefined if the file system does not tell its size. */
  get roomBytes(): number | undefined {
    return Number.isFinite(this.freeBytes) ? Math.max(0, Math.floor(this.freeBytes - this.reserveBytes)) : undefined;
  }

  /** Implements `Storage.spareBytes`. */
  get spareBytes(): number {
    return Math.min(this.walRoomBytes, this.freeBytes);
  }

  /** Implements `Storage.claimRoom`. Before a refusal the disk is measured again: a delete may just have made room. */
  claim(bytes: number, measure: () => StoreSizes): boolean {
    if (bytes <= 0) return true;
    if (this.claimedBytes > this.reserveBytes * CLAIMED_SHARE) this.update(measure());
    if (this.take(bytes)) return true;
    if (performance.now() - this.updatedMs > UPDATE_PAUSE_MS) {
      this.update(measure());
      if (this.take(bytes)) return true;
    }
    this.refusedBytes = bytes;
    this.onFull();
    return false;
  }

  /** Says that all growth that was granted is now among the store's sizes, or has been given up. */
  endBatch(): void {
    this.batchBytes = 0;
  }

  update(space: StoreSizes): void {
    this.updatedMs = performance.now();
    this.claimedBytes = 0;
    this.meter?.gauge("murmur_store_bytes", space.databaseBytes, { file: "database" });
    this.meter?.gauge("murmur_store_bytes", space.logBytes, { file: "log" });
    this.meter?.gauge("murmur_store_free_bytes", space.freeBytes);
    const disk = fileSystemOf(this.dir);
    if (disk === undefined) return;
    this.meter?.gauge("murmur_disk_free_bytes", disk.freeBytes);
    this.reserveBytes = Math.min(this.limits.diskReserveBytes, disk.bytes * RESERVE_SHARE);
    this.walRoomBytes = disk.freeBytes - space.growthBytes - this.othersBytes;
    this.freeBytes = this.walRoomBytes + space.freeBytes - this.batchBytes;
    if (this.freeBytes < this.reserveBytes) this.onFull();
    else if (this.isFull && this.freeBytes >= 2 * this.reserveBytes + this.refusedBytes) this.onRoomAgain();
    this.warnIfLow(Math.max(2 * this.reserveBytes, Math.min(LOW_BYTES_MAX, disk.bytes * LOW_SHARE)));
  }

  private take(bytes: number): boolean {
    const keptBytes = bytes <= SMALL_GROWTH_BYTES ? this.reserveBytes / 2 : this.reserveBytes;
    if (this.freeBytes - bytes < keptBytes) return false;
    if (!this.fitsInWal(bytes)) return false;
    this.freeBytes -= bytes;
    this.batchBytes += bytes;
    this.claimedBytes += bytes;
    return true;
  }

  /** A batch may go into a WAL that is at its limit already, and lies on the disk twice until the next checkpoint ends. */
  private fitsInWal(bytes: number): boolean {
    // If the second copy did not fit, no checkpoint could empty the WAL, and deletes would fail for good.
    if (this.freeBytes - bytes - (this.batchBytes + bytes) < this.reserveBytes / 2) return false;
    // A batch for which the WAL cannot grow would fail the deletes of its group too.
    return this.batchBytes <= Math.max(this.walRoomBytes, this.reserveBytes) * BATCH_SHARE;
  }

  /** Warns once, until there is clearly more room: free room goes up and down with each checkpoint. */
  private warnIfLow(lowBytes: number): void {
    if (this.freeBytes > 1.5 * lowBytes) this.isLow = false;
    if (this.isLow || this.freeBytes >= lowBytes) return;
    this.isLow = true;
    this.log?.warn(
      "the disk is getting full: delete data or make the disk larger, before only deletes are accepted",
      this.facts(),
    );
  }

  private onFull(): void {
    if (this.isFull) return;
    this.isFull = true;
    this.isLow = true;
    const { log, freeBytes, reserveBytes } = this;
    // Even the reserve may be used up: by other programs, or by a release that kept none.
    const sentence =
      freeBytes > 0
        ? "the disk is full: this node refuses writes that need more room, and still accepts deletes; delete data or make the disk larger"
        : `the disk is full, and even deletes may fail: first remove ${Math.ceil((reserveBytes - freeBytes) / MIB)} MiB of other files from it, or make it larger by as much`;
    (log?.error ?? log?.warn)?.call(log, sentence, this.facts());
  }

  private onRoomAgain(): void {
    this.isFull = false;
    this.log?.info("the disk has room again: this node accepts all writes", this.facts());
  }

  private facts(): Record<string, unknown> {
    const [freeBytes, reserveBytes] = [this.freeBytes, this.reserveBytes].map((bytes) =>
      Math.max(0, Math.floor(bytes)),
    );
    return { directory: this.dir, freeBytes, reserveBytes };
  }
}

/**
 * The file system of a folder, or of its nearest parent that exists. Returns undefined if it does not tell its size.
 */
export function fileSystemOf(dir: string): FileSystem | undefined {
  const path = resolve(dir);
  if (!existsSync(path)) return path === dirname(path) ? undefined : fileSystemOf(dirname(path));
  try {
    // Blocks are counted in `frsize`. In a folder that Docker Desktop shares, `bsize` is 256 times as large.
    const { bavail, blocks, bsize, frsize, files, ffree } = statfsSync(path);
    const blockBytes = frsize || bsize;
    if (blocks === 0) return undefined;
    return { bytes: blocks * blockBytes, freeBytes: bavail * blockBytes, inodes: files, freeInodes: ffree };
  } catch {
    return undefined;
  }
}
