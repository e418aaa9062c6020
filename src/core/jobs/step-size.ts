/**
 * The sizes of background steps on a busy node. Each takes a few milliseconds of CPU time with its commit.
 */

import type { Limits } from "../config/limits.js";

/** A step ends with the record that reaches one of these bounds. */
export interface StepSize {
  readonly rowsMax: number;
  readonly bytesMax: number;
}

/**
 * What a step spends on each record.
 * - `light`: it reads records in their order, and sums or lists them.
 * - `medium`: it also looks each one up, or writes entries that are neighbours in the store.
 * - `heavy`: it merges, indexes or deletes each one, with all that is derived from it.
 */
export type RecordCost = "light" | "medium" | "heavy";

const KIB = 1024;

const BUSY_SIZES: Readonly<Record<RecordCost, StepSize>> = {
  light: { rowsMax: 256, bytesMax: 512 * KIB },
  medium: { rowsMax: 128, bytesMax: 512 * KIB },
  heavy: { rowsMax: 64, bytesMax: 256 * KIB },
};

/**
 * `overload` is the event loop's standing lag, as a multiple of `backgroundLagMs`. Each step waits for that lag, so
 * short steps would bring a job almost to a halt. Above 1 they grow with it, and remain a fraction of what requests
 * wait anyway.
 */
export function busyStepSize(cost: RecordCost, usual: StepSize, overload: number): StepSize {
  const { rowsMax, bytesMax } = BUSY_SIZES[cost];
  const factor = Math.max(1, Math.floor(overload));
  return { rowsMax: Math.min(factor * rowsMax, usual.rowsMax), bytesMax: Math.min(factor * bytesMax, usual.bytesMax) };
}

/** The usual size of a step that scans the store. */
export function scanSize({ scanRowsMax, scanBytesMax }: Limits): StepSize {
  return { rowsMax: scanRowsMax, bytesMax: scanBytesMax };
}

/** The usual size of a step that handles one message of anti-entropy. */
export function syncBatchSize({ syncBatchRowsMax, syncBatchBytesMax }: Limits): StepSize {
  return { rowsMax: syncBatchRowsMax, bytesMax: syncBatchBytesMax };
}

/** The usual size of a step that handles one message of hints. */
export function hintBatchSize({ hintBatchRows, hintBatchBytes }: Limits): StepSize {
  return { rowsMax: hintBatchRows, bytesMax: hintBatchBytes };
}
