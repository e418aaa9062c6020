/**
 * Which reads wait for the disk. No call of Node.js tells whether a page is cached, so it is judged by how long reads have
 * taken, and by which keys were read lately. A wrong guess only costs time: see read-ahead.ts.
 */

/** What a cached read takes at most: for itself, for each row, and for each byte. */
const QUICK_MS = 0.25;
const ROW_MS = 0.02;
const BYTE_MS = 2e-6;

let blocksRead = 0;

/**
 * How long a read has waited for the disk. On a busy machine any read may be slow, so it counts only if the kernel says
 * that this process has read from a disk since the last slow one.
 */
export function diskWaitMs(tookMs: number, rows: number, bytes: number): number {
  if (tookMs < QUICK_MS + rows * ROW_MS + bytes * BYTE_MS) return 0;
  const before = blocksRead;
  blocksRead = process.resourceUsage().fsRead;
  return blocksRead === before ? 0 : tookMs;
}

const WINDOW_MS = 1000;
/** Shorter waits within a window are not worth a thread. */
const WAITED_MS_MIN = 10;
/** The CPU time of the way through a thread. Reads must wait for longer on average. */
const DETOUR_MS = 0.05;
/** Waits count as long for this time, so that threads do not come and go. */
const HOLD_MS = 10_000;

/** Whether one kind of read waits for the disk so long that reading ahead pays. */
export class DiskWaits {
  private sinceMs = 0;
  private reads = 0;
  private waitedMs = 0;
  private hold: NodeJS.Timeout | undefined;

  /** `onShort` is called when they have ceased to be long. */
  constructor(private readonly onShort: () => void) {}

  get areLong(): boolean {
    return this.hold !== undefined;
  }

  add(reads: number, waitedMs: number): void {
    this.reads += reads;
    if (waitedMs === 0) return;
    const nowMs = performance.now();
    if (nowMs - this.sinceMs > WINDOW_MS) [this.sinceMs, this.reads, this.waitedMs] = [nowMs, reads, 0];
    this.waitedMs += waitedMs;
    if (this.waitedMs < Math.max(WAITED_MS_MIN, this.reads * DETOUR_MS)) return;
    this.hold?.refresh();
    this.hold ??= setTimeout(() => {
      this.hold = undefined;
      this.onShort();
    }, HOLD_MS).unref();
  }
}

const WAYS = 4;
/** With `WAYS` keys each, these are 131,072 keys in half a megabyte. */
const SET_BITS = 15;

/** The keys that were read last, by their hashes. Each set of a few keys drops the one that was read longest ago. */
export class RecentKeys {
  private readonly hashes = new Int32Array(WAYS << SET_BITS);

  has(key: Uint8Array): boolean {
    const hash = hashOf(key);
    const first = firstOf(hash);
    for (let at = first; at < first + WAYS; at++) if (this.hashes[at] === hash) return true;
    return false;
  }

  /** Returns whether the key was there. */
  add(key: Uint8Array): boolean {
    const { hashes } = this;
    const hash = hashOf(key);
    const first = firstOf(hash);
    for (let at = first, newer = hash; at < first + WAYS; at++) {
      const older = hashes[at] as number;
      hashes[at] = newer;
      if (older === hash) return true;
      newer = older;
    }
    return false;
  }

  clear(): void {
    this.hashes.fill(0);
  }
}

/** FNV-1a, with the lowest bit set: 0 is an empty place. */
function hashOf(key: Uint8Array): number {
  let hash = 0x811c9dc5 | 0;
  for (let index = 0; index < key.length; index++) hash = Math.imul(hash ^ (key[index] as number), 0x01000193);
  return hash | 1;
}

function firstOf(hash: number): number {
  return (Math.imul(hash, 0x9e3779b1) >>> (32 - SET_BITS)) * WAYS;
}
