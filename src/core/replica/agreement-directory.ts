/**
 * The rows of each quiet bucket that have an agreement, so that the walk of its index need not read all agreements. They
 * are kept in memory only, because agreements go after about a minute. A row too many costs one read.
 */

import { bytesToMapKey } from "../../util/bytes.js";
import { bucketOfRow } from "./rows.js";

/** A bucket that has once had more agreements than this is left out. */
const ROWS_MAX = 256;

export class AgreementDirectory {
  /** Whether the agreements that earlier processes have stored are all known. */
  isComplete = false;
  private readonly byBucket = new Map<string, Set<string> | "busy">();

  add(row: Uint8Array): void {
    const bucket = bucketOfRow(row);
    const rows = this.byBucket.get(bucket) ?? new Set<string>();
    if (rows !== "busy") this.byBucket.set(bucket, rows.add(bytesToMapKey(row)).size > ROWS_MAX ? "busy" : rows);
  }

  delete(row: Uint8Array): void {
    const rows = this.byBucket.get(bucketOfRow(row));
    if (rows !== "busy") rows?.delete(bytesToMapKey(row));
  }

  /** The rows of a bucket from `from` on, in order; undefined if only a scan can tell. */
  rowsOf(bucket: string, from: Uint8Array): Uint8Array[] | undefined {
    const rows = this.byBucket.get(bucket) ?? [];
    if (rows === "busy" || !this.isComplete) return undefined;
    const first = bytesToMapKey(from);
    const later = [...rows].filter((row) => row >= first).sort();
    return later.map((row) => Buffer.from(row, "latin1"));
  }
}
