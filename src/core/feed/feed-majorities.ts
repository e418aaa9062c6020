/**
 * The majorities at which a feed reads its keys. Pure.
 *
 * A read leaves its result on the majority that it has asked, so a key never goes back while that one is asked again.
 * In a bucket that writes at a local level it is the majority of the reader's datacenter, and otherwise one of all
 * replicas. The cursor names each majority that its reader has used, so after a move a page asks the earlier one too.
 *
 * An earlier majority is forgotten after `writeAgeMsMax`, unless an outage may have kept its states from spreading.
 */

import type { Level } from "../config/limits.js";
import { ALL_DATACENTERS, levelOfMajorities } from "../ring/majorities.js";
import type { Cursor } from "./feed-cursor.js";

/** The majority that a reader uses now. */
export interface Use {
  readonly majority: string;
  readonly nowUs: number;
  /** What was last used before this time is on all replicas. */
  readonly spreadBeforeUs: number;
}

/** The cursor of a reader that is about to read keys. */
export function withMajority(cursor: Cursor, { majority, nowUs, spreadBeforeUs }: Use): Cursor {
  const known = cursor.majorities ?? [{ name: ALL_DATACENTERS, usedUs: nowUs }];
  const earlier = known.filter(({ name, usedUs }) => name !== majority && usedUs >= spreadBeforeUs);
  const isUsual = majority === ALL_DATACENTERS && earlier.length === 0;
  return { ...cursor, majorities: isUsual ? undefined : [...earlier, { name: majority, usedUs: nowUs }] };
}

/** The level at which the reader of this cursor finds all that it has been given. */
export function levelOfCursor(cursor: Cursor | undefined): Level {
  return levelOfMajorities(cursor?.majorities?.map(({ name }) => name) ?? []);
}
