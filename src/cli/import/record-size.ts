/**
 * The bound on the length of a record in a file. Parsing takes many times the memory of the text, so each reader
 * measures a record first, and rejects a longer one unparsed.
 */
import { DEFAULT_LIMITS, LIMITS } from "../../core/config/limits.js";
import { grouped } from "../output/terminal.js";

/** The bound for any record, of which only a part may be stored. */
export const RECORD_BYTES_MAX: number = 2 * LIMITS.valueBytesMax.most;
/** A file may spend seven bytes on one of a value, as in `\\u0000`. */
const ESCAPED_BYTES_MAX = 8;

/** The bound for a record that is stored whole, as one value. */
export function wholeRecordBytesMax(valueBytesMax: number = LIMITS.valueBytesMax.most): number {
  return Math.min(RECORD_BYTES_MAX, ESCAPED_BYTES_MAX * Math.max(valueBytesMax, DEFAULT_LIMITS.valueBytesMax));
}

export function tooLong(bytesMax: number, hint = "if it is a list of records, write one in each line"): string {
  return `longer than ${grouped(bytesMax)} bytes; ${hint}`;
}

/** Collects the pieces of one record, and only counts them once they exceed the bound. */
export class RecordBytes {
  length = 0;
  private parts: Buffer[] = [];

  constructor(readonly bytesMax: number) {}

  add(part: Buffer): void {
    this.length += part.length;
    if (this.length <= this.bytesMax) this.parts.push(part);
    else this.parts = [];
  }

  /** Returns the record, or undefined if it is too long, and begins the next. */
  take(): Buffer | undefined {
    const bytes = this.length > this.bytesMax ? undefined : Buffer.concat(this.parts);
    this.parts = [];
    this.length = 0;
    return bytes;
  }
}
