/**
 * Reads that may meet damage. Damage never means "absent", so each caller names the result that is safe in its place.
 */

import { MalformedBytes } from "../../util/bytes.js";
import { StorageDamage } from "../ports.js";

/** The result of `read`, or `ifDamaged` if the disk cannot read a record or its checksum is wrong. */
export function unlessDamaged<Result, Fallback>(read: () => Result, ifDamaged: Fallback): Result | Fallback {
  try {
    return read();
  } catch (error) {
    if (error instanceof StorageDamage) return ifDamaged;
    throw error;
  }
}

/** Does the same as `unlessDamaged`, also for a record that cannot be decoded. */
export function unlessUnusable<Result, Fallback>(read: () => Result, ifUnusable: Fallback): Result | Fallback {
  try {
    return read();
  } catch (error) {
    if (isUnusable(error)) return ifUnusable;
    throw error;
  }
}

/** Whether an error says that a record is damaged or cannot be decoded. */
export function isUnusable(error: unknown): boolean {
  return error instanceof StorageDamage || error instanceof MalformedBytes;
}
