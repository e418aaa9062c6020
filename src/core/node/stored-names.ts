/**
 * Translates between the public and the stored names of buckets (core/ring/generations.ts). A request keeps its stored
 * names to its end, so it never has a part in each of two generations.
 */

import { type Drops, publicNameOf, storedNameOf } from "../ring/generations.js";

/** Returns the request itself if it names no bucket, or one that was never dropped. */
export function withStoredName<Asked extends { readonly bucket: string | undefined }>(
  drops: Drops | undefined,
  request: Asked,
): Asked {
  const { bucket } = request;
  return bucket !== undefined && drops?.generations.has(bucket)
    ? { ...request, bucket: storedNameOf(drops, bucket) }
    : request;
}

export function withPublicName<Report extends { readonly bucket: string | undefined }>(report: Report): Report {
  return { ...report, bucket: report.bucket && publicNameOf(report.bucket) };
}

export function justDroppedText(stored: string): string {
  return `the bucket ${publicNameOf(stored)} has just been dropped`;
}
