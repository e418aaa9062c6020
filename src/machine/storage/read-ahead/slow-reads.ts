/**
 * Which reads wait for the disk. No call of Node.js tells whether a page is cached, so it is judged by how long reads have
 * taken, and by which keys were read lately. A wrong guess only costs time: see read-ahead.ts.
 */

/** Reads and their waits count half as much after this time. */
const HALF_LIFE_MS = 250;
/** Waits that add up to less than this are not worth a thread. */
const WAITED_MS_MIN = 10;
/**
 * Reads must wait for so long on average. The way through a thread takes 0.3 ms of CPU, and its start 80 ms: on a busy
 * machine with a local SSD, threads would halve the reads a second.
 */
const AVERAGE_MS_MIN = 1;
/** Threads get no more reads once at least so many have waited less than this on average. */
const SHORT = { readsMin: 64, averageMs: AVERAGE_MS_MIN / 2 };
/** Threads stay for this time after the last long waits, so that they do not come and go. */
const HOLD_MS = 10_000;

/** Whether one kind of read waits for the disk so long that reading ahead pays. */
export class DiskWaits {
  /** Whether reads are to go through threads. */
  areLong = false;
  private lastMs = 0;
  private reads = 0;
  private waitedMs = 0;
  private hold: NodeJS.Timeout | undefined;

  /** `onShort` is called when threads are no longer worth keeping. */
  constructor(private readonly onShort: () => void) {}

  /** Whether threads are worth keeping. */
  get wereLongLately(): boolean {
    return this.hold !== undefined;
  }

  add(reads: number, waitedMs: number): void {
    const nowMs = performance.now();
    const kept = 2 ** ((this.lastMs - nowMs) / HALF_LIFE_MS);
    this.lastMs = nowMs;
    this.reads = this.reads * kept + reads;
    this.waitedMs = this.waitedMs * kept + waitedMs;
    if (this.reads >= SHORT.readsMin && this.waitedMs < this.reads * SHORT.averageMs) this.areLong = false;
    if (waitedMs === 0 || this.waitedMs < Math.max(WAITED_MS_MIN, this.reads * AVERAGE_MS_MIN)) return;
    this.areLong = true;
    this.hold?.refresh();
    this.hold ??= setTimeout(() => {
      this.hold = undefined;
      this.areLong = false;
      this.onShort();
    }, HOLD_MS).unref();
  }
}

const WAYS = 4;
/** There are 2 to this power sets. With `WAYS` keys each, they hold 131,072 keys in half a megabyte. */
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

  /** Adds a key, and returns whether it was there already. */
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
