/**
 * The file of `--rejected`: a line of JSON for each record that was not stored, with the reason and the record itself.
 *
 *     {"place":7,"reason":"expected 3 fields, found 4","text":"4,Eve,x,y"}
 */
import { isUtf8 } from "node:buffer";
import { closeSync, fstatSync, openSync, readSync, truncateSync, writeSync } from "node:fs";
import { PRIVATE_FILE } from "../../machine/system/private-paths.js";
import { usage } from "../exit.js";
import type { Rejected } from "./batches.js";

const FIRST_BYTES = '{"place":';

export class RejectedFile {
  bytes: number;
  private readonly file: number;

  /**
   * `keptBytes`: the length that an earlier run of the same import has written. The list of another import is
   * overwritten, and a file with other data is refused.
   */
  constructor(path: string, keptBytes = 0) {
    try {
      this.file = openSync(path, "a+", PRIVATE_FILE);
    } catch (error) {
      throw usage(`--rejected: ${(error as Error).message}`);
    }
    const start = Buffer.alloc(FIRST_BYTES.length);
    const { size } = fstatSync(this.file);
    if (size > 0) readSync(this.file, start, 0, start.length, 0);
    if (size > 0 && start.toString() !== FIRST_BYTES) {
      closeSync(this.file);
      throw usage(`--rejected: ${path} exists and has other data; choose another file`);
    }
    this.bytes = Math.min(size, keptBytes);
    // By its path, because Windows does not truncate through a descriptor that appends.
    if (size > this.bytes) truncateSync(path, this.bytes);
  }

  add({ place, reason, raw }: Rejected): void {
    const text = isUtf8(raw) ? { text: raw.toString() } : { base64: raw.toString("base64") };
    this.bytes += writeSync(this.file, `${JSON.stringify({ place, reason, ...text })}\n`);
  }

  close(): void {
    closeSync(this.file);
  }
}
