/**
 * A disk that can lose writes and then work again, like a thin volume or a worn out disk.
 *
 * It is a small ext4 file system in a file, which lies on a smaller file system in memory. While that is full, new
 * blocks cannot be written, and the kernel notices it only when it writes them back. Needs root.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readSync,
  rmSync,
  statfsSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const BLOCK_BYTES = 4096;
/** The table of inodes begins within so many blocks. */
const FIRST_BLOCKS = 64;
const ROOM_MIB = 100;
const DISK_MIB = 300;

export class LossyDisk {
  private readonly folder = mkdtempSync(join(tmpdir(), "murmur-disk-"));
  private readonly memory = join(this.folder, "memory");
  private readonly filler = join(this.memory, "filler");
  private device = "";

  private constructor(private readonly mountedAt: string) {}

  /** Mounts a new disk. Returns the reason if it cannot. */
  static mount(at: string): LossyDisk | string {
    const disk = new LossyDisk(at);
    try {
      disk.make();
      return disk;
    } catch (error) {
      disk.close();
      return String(error);
    }
  }

  /** From now on new blocks cannot be written, and a sync reports it. */
  fail(): void {
    const filler = openSync(this.filler, "w");
    const part = Buffer.alloc(BLOCK_BYTES);
    try {
      for (;;) writeSync(filler, part);
    } catch (error) {
      assert.match(String(error), /ENOSPC/);
    } finally {
      closeSync(filler);
    }
  }

  heal(): void {
    rmSync(this.filler);
  }

  /** Whether ext4 has given up. It does if a new block of its own was among the lost ones, which is up to chance. */
  get hasGivenUp(): boolean {
    try {
      writeFileSync(join(this.mountedAt, "probe"), "");
      return false;
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === "EROFS";
    }
  }

  /**
   * Writes back what the kernel has in memory, as it does now and then. A failure is reported to the next sync of the
   * file.
   */
  writeBack(): void {
    spawnSync("sync", ["-f", this.mountedAt]);
  }

  /** Fills the disk except for `bytesLeft`. Returns the file to remove afterwards. */
  occupy(bytesLeft: number): string {
    const { bavail, bsize } = statfsSync(this.mountedAt);
    const file = join(this.mountedAt, "occupied");
    run("fallocate", "-l", `${bavail * bsize - bytesLeft}`, file);
    return file;
  }

  /** Takes everything that the kernel has only in memory but believes to be written, as a power cut does. */
  losePower(): void {
    run("umount", this.mountedAt);
    run("mount", "-t", "ext4", this.device, this.mountedAt);
  }

  close(): void {
    spawnSync("umount", [this.mountedAt]);
    if (this.device !== "") spawnSync("losetup", ["-d", this.device]);
    spawnSync("umount", [this.memory]);
    rmSync(this.folder, { recursive: true });
  }

  private make(): void {
    const image = join(this.memory, "image");
    mkdirSync(this.memory);
    mkdirSync(this.mountedAt, { recursive: true });
    run("mount", "-t", "tmpfs", "-o", `size=${ROOM_MIB}m`, "tmpfs", this.memory);
    run("truncate", "-s", `${DISK_MIB}M`, image);
    const whenMade = "lazy_itable_init=0,lazy_journal_init=0,nodiscard";
    run("mkfs.ext4", "-q", "-F", "-b", `${BLOCK_BYTES}`, "-J", "size=4", "-E", whenMade, image);
    this.writeOwnBlocks(image);
    this.device = run("losetup", "-f", "--show", image).trim();
    run("mount", "-t", "ext4", this.device, this.mountedAt);
  }

  /** Writes the blocks of the journal and of the first inodes now, so that the file system itself has room. */
  private writeOwnBlocks(image: string): void {
    const file = openSync(image, "r+");
    const block = Buffer.alloc(BLOCK_BYTES);
    const extents = [...run("debugfs", "-R", "stat <8>", image).matchAll(/\(\d+-\d+\):(\d+)-(\d+)/g)];
    assert.ok(extents.length > 0, "the journal was not found");
    for (const [, first, last] of [...extents, ["", 0, FIRST_BLOCKS]]) {
      for (let number = Number(first); number <= Number(last); number++) {
        readSync(file, block, 0, BLOCK_BYTES, number * BLOCK_BYTES);
        writeSync(file, block, 0, BLOCK_BYTES, number * BLOCK_BYTES);
      }
    }
    closeSync(file);
  }
}

function run(command: string, ...argv: string[]): string {
  const { status, stdout, stderr, error } = spawnSync(command, argv, { encoding: "utf8" });
  assert.equal(status, 0, `${command}: ${error ?? stderr}`);
  return stdout;
}
