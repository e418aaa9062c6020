/**
 * Backdated puts, which replace the value that their client has read, and lose against each write since that read. A
 * write of a batch asks for that with the field `readAt`. The corrections of `murmur bucket rewind --until` do.
 *
 * The stamp cannot simply follow that of the value, which may be years old. Feeds rely on a value reaching a disk within
 * `writeAgeMsMax` of its stamp, and a replica may still have an old tombstone that the others have collected.
 */
import type { Limits } from "../../core/config/limits.js";

interface Times {
  /** The time of the last stamp that the read has found, or 0. Tombstones and clears count. */
  readonly seenUs: number;
  readonly readAtMs: number;
  readonly nowMs: number;
}

export type Backdating = { readonly kind: "stamp"; readonly stampUs: number } | { readonly kind: "future" | "too-old" };

/** A write that the read has missed may have an earlier stamp, because it was under way or its node's clock is behind. */
const MARGIN_MS = 60_000;

/** The stamp does not depend on `nowMs`, so that all attempts of a put have the same one. */
export function backdate(
  { seenUs, readAtMs, nowMs }: Times,
  { writeAgeMsMax, clockSkewMsMax }: Pick<Limits, "writeAgeMsMax" | "clockSkewMsMax">,
): Backdating {
  if (readAtMs > nowMs + 2 * clockSkewMsMax) return { kind: "future" };

  const earliestMs = readAtMs - Math.min(MARGIN_MS, Math.floor(writeAgeMsMax / 2));
  if (nowMs - earliestMs > writeAgeMsMax) return { kind: "too-old" };
  return { kind: "stamp", stampUs: Math.max(seenUs, earliestMs * 1000) + 1 };
}
