/**
 * Counts the deleted and expired cells that ranges pass, and warns of keys that have very many. Such a range is slow
 * although it returns little, so nothing in its response shows the cause.
 */

import { OnceAMinute } from "../../../util/once-a-minute.js";
import type { World } from "../../ports.js";
import { keyInLog } from "../../replica/packed/large-keys.js";
import { publicNameOf } from "../../ring/generations.js";

/** The number of dead cells in one request from which its key is named in the log. */
export const DEAD_CELLS_WARNED = 5000;

const REMEDY = "leave them out with from or to, clear their range, or divide the key by time";

export class DeadCells {
  private readonly lines = new OnceAMinute();

  constructor(private readonly world: Pick<World, "meter" | "log" | "clock">) {}

  /** Called at the end of a range, with the number of dead cells that it has passed. */
  onPassed(stored: string, key: Uint8Array, cells: number): void {
    if (cells === 0) return;
    const { meter, log, clock } = this.world;
    meter.count("murmur_dead_cells_passed_total", { read: "range" }, cells);
    if (cells < DEAD_CELLS_WARNED || this.lines.count(clock.nowMs()) === 0) return;
    const bucket = publicNameOf(stored);
    const sentence = `a range has passed ${cells} deleted or expired cells of a key of bucket ${bucket}`;
    log.warn(`${sentence}: ${REMEDY}`, { bucket, key: keyInLog(key), cells });
  }
}
