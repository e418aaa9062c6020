/**
 * Hot keys: the keys that this node is asked for most, for `murmur top` and for the cache of hot keys.
 *
 * Requests are counted in windows of ten seconds, each in a sketch of bounded size (util/heavy-hitters.ts). Rates come from
 * the present window once half of it has passed, and from the one before it until then.
 *
 * Reports show keys as text, in which bytes that are not UTF-8 become U+FFFD.
 */

import { bytesToMapKey } from "../../../util/bytes.js";
import { HeavyHitters } from "../../../util/heavy-hitters.js";
import type { Clock } from "../../ports.js";

/** A key with its reads and writes per second. */
export interface HotKey {
  readonly bucket: string;
  readonly key: Uint8Array;
  readonly readsPerSecond: number;
  readonly writesPerSecond: number;
  /** How much too small the sum of reads and writes per second may be. */
  readonly errorPerSecond: number;
}

const WINDOW_MS = 10_000;
/** How many keys one window counts. */
const PLACES = 256;
/** A key is hot if it was certainly read this often in one window. */
const HOT_READS = 500;
const MS_PER_SECOND = 1000;

interface Window {
  readonly sinceMs: number;
  readonly hitters: HeavyHitters;
}

export class HotKeys {
  private present: Window;
  private past: Window & { readonly untilMs: number };

  constructor(private readonly clock: Pick<Clock, "nowMs">) {
    const sinceMs = clock.nowMs();
    this.present = { sinceMs, hitters: new HeavyHitters(PLACES) };
    this.past = { ...this.present, untilMs: sinceMs };
  }

  record(name: string, operation: "read" | "write"): void {
    this.renewWindow();
    this.present.hitters.record(name, operation === "read");
  }

  /** Records the items of a batch. Keys that are the same object get their name once. */
  recordAll(
    items: readonly { readonly bucket: string; readonly key: Uint8Array }[],
    operation: "read" | "write",
  ): void {
    const names = new Map<Uint8Array, { readonly bucket: string; readonly name: string }>();
    for (const { bucket, key } of items) {
      const known = names.get(key);
      const name = known?.bucket === bucket ? known.name : keyNameOf(bucket, key);
      if (name !== known?.name) names.set(key, { bucket, name });
      this.record(name, operation);
    }
  }

  isHot(name: string): boolean {
    this.renewWindow();
    const { present, past } = this;
    return present.hitters.leastOf(name) >= HOT_READS || past.hitters.leastOf(name) >= HOT_READS;
  }

  /** The hottest keys, the hottest first. */
  top(keysMax: number): HotKey[] {
    this.renewWindow();
    const nowMs = this.clock.nowMs();
    const isYoung = nowMs - this.present.sinceMs < WINDOW_MS / 2 && this.past.untilMs > this.past.sinceMs;
    const { sinceMs, untilMs, hitters } = isYoung ? this.past : { ...this.present, untilMs: nowMs };
    const seconds = Math.max(1, untilMs - sinceMs) / MS_PER_SECOND;
    return hitters.top(keysMax).map(({ name, count, error, marked }) => ({
      ...addressOf(name),
      readsPerSecond: marked / seconds,
      writesPerSecond: (count - error - marked) / seconds,
      errorPerSecond: error / seconds,
    }));
  }

  private renewWindow(): void {
    const nowMs = this.clock.nowMs();
    const ageMs = nowMs - this.present.sinceMs;
    if (ageMs < WINDOW_MS) return;
    const fresh = { sinceMs: nowMs, hitters: new HeavyHitters(PLACES) };
    // A window that ended long ago gives no rate.
    this.past = ageMs < 2 * WINDOW_MS ? { ...this.present, untilMs: nowMs } : { ...fresh, untilMs: nowMs };
    this.present = fresh;
  }
}

/** A key's name in maps. Bucket names have no line breaks. */
export function keyNameOf(bucket: string, key: Uint8Array): string {
  return `${bucket}\n${bytesToMapKey(key)}`;
}

function addressOf(name: string): { bucket: string; key: Uint8Array } {
  const end = name.indexOf("\n");
  return { bucket: name.slice(0, end), key: Buffer.from(name.slice(end + 1), "latin1") };
}
