/**
 * The changed records that wait in memory for the next file of the archive.
 */
import type { Write } from "../../core/ports.js";
import { lastingCopy, NO_BYTES, Writer } from "../../util/bytes.js";

/**
 * Smaller values are copied, which leaves no objects to the garbage collector. Of larger ones only the last is kept,
 * because a large collection may change hundreds of times a second.
 */
const COPIED_BYTES_MAX = 4096;

export class Changes {
  private readonly copied = new Writer();
  private readonly large = new Map<string, { readonly key: Uint8Array; readonly value: Uint8Array }>();
  private largeBytes = 0;

  get bytes(): number {
    return this.copied.written + this.largeBytes;
  }

  add(mapKey: string, { key, value = NO_BYTES }: Write): void {
    this.largeBytes -= this.large.get(mapKey)?.value.length ?? 0;
    if (value.length > COPIED_BYTES_MAX) {
      // A value that fills most of its buffer is not worth a copy.
      const holdsMore = value.buffer.byteLength > 2 * value.length;
      this.large.set(mapKey, { key: lastingCopy(key), value: holdsMore ? lastingCopy(value) : value });
      this.largeBytes += value.length;
    } else {
      this.large.delete(mapKey);
      this.copied.long(key).long(value);
    }
  }

  /** Returns alternating keys and values, in a buffer of their size. The last value of a key counts. */
  finish(): Uint8Array {
    for (const { key, value } of this.large.values()) this.copied.long(key).long(value);
    return lastingCopy(this.copied.finish());
  }
}
