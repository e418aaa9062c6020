/**
 * The records of each quiet bucket that have an agreement, so that the walk of its index need not read all agreements.
 * They are kept in memory only, because agreements go after about a minute. A record too many costs one read.
 */

import { bytesToMapKey } from "../../../util/bytes.js";
import { bucketIn } from "../storage-keys.js";

/** A bucket that has once had more agreements than this is left out. */
const RECORDS_MAX = 256;

export class AgreementDirectory {
  /** Whether the agreements that earlier processes have stored are all known. */
  isComplete = false;
  private readonly byBucket = new Map<string, Set<string> | "busy">();

  add(storageKey: Uint8Array): void {
    const bucket = bucketIn(storageKey);
    const storageKeys = this.byBucket.get(bucket) ?? new Set<string>();
    if (storageKeys !== "busy")
      this.byBucket.set(bucket, storageKeys.add(bytesToMapKey(storageKey)).size > RECORDS_MAX ? "busy" : storageKeys);
  }

  delete(storageKey: Uint8Array): void {
    const storageKeys = this.byBucket.get(bucketIn(storageKey));
    if (storageKeys !== "busy") storageKeys?.delete(bytesToMapKey(storageKey));
  }

  /** The records of a bucket from `from` on, in order; undefined if only a scan can tell. */
  storageKeysOf(bucket: string, from: Uint8Array): Uint8Array[] | undefined {
    const storageKeys = this.byBucket.get(bucket) ?? [];
    if (storageKeys === "busy" || !this.isComplete) return undefined;
    const first = bytesToMapKey(from);
    const later = [...storageKeys].filter((storageKey) => storageKey >= first).sort();
    return later.map((storageKey) => Buffer.from(storageKey, "latin1"));
  }
}
