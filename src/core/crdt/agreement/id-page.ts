/**
 * A page of ids: older idempotency keys and names of transactions of a busy agreed cell, in a record of their own.
 * Pure. core/agreement/id-pages.ts says how pages are made and used.
 *
 * The state of a page is an agreed tombstone with those ids. It is written once, and known by its name:
 *
 *     needed until, in milliseconds since 1970 8 | ballot of the state from which it was cut 16
 */

import { NO_BYTES, Reader, Writer } from "../../../util/bytes.js";
import { type Stamp, writeStamp } from "../stamp.js";

export const PAGE_NAME_BYTES = 24;

export function pageName(untilMs: number, ballot: Stamp): Uint8Array {
  const writer = new Writer(PAGE_NAME_BYTES).u53(untilMs);
  writeStamp(writer, ballot);
  return writer.finish();
}

export function neededUntilMs(name: Uint8Array): number {
  return new Reader(name).u53();
}

/** The names in the field `pages` of a state, but for those whose time is over at `nowMs`. */
export function namesIn(pages: Uint8Array = NO_BYTES, nowMs = 0): Uint8Array[] {
  const names: Uint8Array[] = [];
  for (let start = 0; start < pages.length; start += PAGE_NAME_BYTES) {
    const name = pages.subarray(start, start + PAGE_NAME_BYTES);
    if (neededUntilMs(name) >= nowMs) names.push(name);
  }
  return names;
}
