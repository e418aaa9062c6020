/**
 * Warns of collections that have reached half of their largest size. Changes that make a collection larger are refused
 * at the limit, and to move it into a row takes a change of the program, so its users need to know early.
 */

import { textOf } from "../../../util/bytes.js";
import { OnceAMinute } from "../../../util/once-a-minute.js";
import { ceilingRemedy } from "../../crdt/lattice.js";
import type { World } from "../../ports.js";
import { publicNameOf } from "../../ring/generations.js";

/** The share of the limit at which a key is warned of. */
export const WARNED_SHARE = 0.5;

/** The most characters of a key in a log line. */
const KEY_CHARACTERS_MAX = 100;

/** A key as a field of a log line. */
export function keyInLog(key: Uint8Array): string {
  return JSON.stringify((textOf(key) ?? Buffer.from(key).toString("base64url")).slice(0, KEY_CHARACTERS_MAX));
}

export interface LargeKey {
  readonly bucket: string;
  readonly key: Uint8Array;
  readonly type: string;
  readonly bytes: number;
  readonly limitName: "stateBytesMax" | "valueBytesMax";
  readonly bytesMax: number;
}

export class LargeKeyWarnings {
  private readonly lines = new OnceAMinute();

  constructor(private readonly world: Pick<World, "meter" | "log"> & { readonly clock: { nowMs(): number } }) {}

  /** Called with the size of a collection that is changed. */
  check({ bucket: stored, key, type, bytes, limitName, bytesMax }: LargeKey): void {
    if (bytes < WARNED_SHARE * bytesMax) return;
    const { meter, log, clock } = this.world;
    meter.count("murmur_large_keys_warned_total");
    if (this.lines.count(clock.nowMs()) === 0) return;
    const bucket = publicNameOf(stored);
    const sentence = `a key of bucket ${bucket} has ${bytes} bytes, and cannot grow beyond ${bytesMax} (${limitName})`;
    log.warn(`${sentence}: ${ceilingRemedy(type)}`, { bucket, key: keyInLog(key), bytes });
  }
}
