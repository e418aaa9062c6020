/**
 * Patches: a string of bytes, told as its difference from a *base* that the reader has.
 *
 * A patch is a series of steps. Each has some new bytes, and then names a run of the base:
 *
 *     step | number of new bytes | the new bytes | bytes of the base that are skipped | length of the run
 *
 * Runs follow each other in the base, which suits sorted lists in which a few entries come and go.
 */

import { asBuffer, MalformedBytes, type NativeBuffer, Reader, Writer } from "./bytes.js";

/** After a difference, so many equal bytes show where the base goes on. */
const PROBE_BYTES = 12;
/** A probe is looked for within so many bytes of the base. */
const WINDOW_BYTES = 64 * 1024;
/** The search ends after so many probes, which bounds its time if the strings have little in common. */
const PROBES_MAX = 2048;
/** Bytes are compared in native code in pieces of this size, and only those of the last piece one by one. */
const PIECE_BYTES = 256;

/** The patch that makes `target` of `base`, or undefined if it would not be shorter than `bytesMax`. */
export function patchOf(base: Uint8Array, target: Uint8Array, bytesMax: number): Uint8Array | undefined {
  const search = new RunSearch(asBuffer(base), asBuffer(target));
  const writer = new Writer();
  for (let inBase = 0, inTarget = 0; inTarget < target.length;) {
    const run = search.next(inBase, inTarget);
    if (writer.written + run.inTarget - inTarget >= bytesMax) return undefined;
    writer.varint(run.inTarget - inTarget).part(target, inTarget, run.inTarget);
    writer.varint(run.inBase - inBase).varint(run.length);
    inBase = run.inBase + run.length;
    inTarget = run.inTarget + run.length;
  }
  return writer.written < bytesMax ? writer.finish() : undefined;
}

/** The result is never longer than both arguments together. Throws MalformedBytes if the patch does not fit the base. */
export function patched(base: Uint8Array, patch: Uint8Array): Uint8Array {
  const reader = new Reader(patch);
  const writer = new Writer(base.length + patch.length);
  for (let inBase = 0; reader.remaining > 0;) {
    writer.raw(reader.raw(reader.varint()));
    const from = inBase + reader.varint();
    inBase = from + reader.varint();
    if (inBase > base.length) throw new MalformedBytes("a patch that goes beyond its base");
    writer.part(base, from, inBase);
  }
  return writer.finish();
}

/** Bytes that are equal in both strings. */
interface Run {
  readonly inBase: number;
  readonly inTarget: number;
  readonly length: number;
}

class RunSearch {
  private probesLeft = PROBES_MAX;

  constructor(
    private readonly base: NativeBuffer,
    private readonly target: NativeBuffer,
  ) {}

  /** The next run from these positions on. If no probe finds one, it is the common end, which may be empty. */
  next(inBase: number, inTarget: number): Run {
    const { base, target } = this;
    const window = base.subarray(inBase, inBase + WINDOW_BYTES);
    // The steps grow, so that a long stretch of new bytes takes few probes.
    for (let skipped = 0; inTarget + skipped + PROBE_BYTES <= target.length; skipped += 4 + (skipped >> 2)) {
      if (--this.probesLeft < 0) break;
      const at = inTarget + skipped;
      const found = window.indexOf(target.subarray(at, at + PROBE_BYTES));
      if (found >= 0) return this.runAround(inBase + found, at, Math.min(found, skipped));
    }
    return this.runAround(base.length, target.length, Math.min(base.length - inBase, target.length - inTarget));
  }

  /** The whole run through these positions, which begins at most `backMax` bytes before them. */
  private runAround(inBase: number, inTarget: number, backMax: number): Run {
    const { base, target } = this;
    let back = 0;
    while (back < backMax && base[inBase - back - 1] === target[inTarget - back - 1]) back++;

    const aheadMax = Math.min(base.length - inBase, target.length - inTarget);
    let ahead = 0;
    while (ahead + PIECE_BYTES <= aheadMax && this.isEqualPiece(inBase + ahead, inTarget + ahead)) ahead += PIECE_BYTES;
    while (ahead < aheadMax && base[inBase + ahead] === target[inTarget + ahead]) ahead++;
    return { inBase: inBase - back, inTarget: inTarget - back, length: back + ahead };
  }

  private isEqualPiece(inBase: number, inTarget: number): boolean {
    return this.base.compare(this.target, inTarget, inTarget + PIECE_BYTES, inBase, inBase + PIECE_BYTES) === 0;
  }
}
