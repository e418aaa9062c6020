/**
 * What the write of a record changes in one index: the entries that it adds and removes, and the counts of values.
 * Pure: index-entries.ts reads the values, and makes writes of the result.
 */

import { bytesToMapKey } from "../../util/bytes.js";
import type { IndexField } from "../config/index-definition.js";
import { termOf } from "./terms.js";
import { type NoTuple, tuplesOf } from "./tuples.js";
import type { CountChange } from "./value-counts.js";

/** A stored value, parsed once for all indexes of its bucket. */
export interface Value {
  readonly json: unknown;
  /** The size of the value. */
  readonly bytes: number;
  /** When the value expires, in milliseconds since 1970. It is infinite if the value never does. */
  readonly expiresAtMs: number;
}

export interface Term {
  readonly bytes: Uint8Array;
  /** When the last value with this term expires. */
  expiresAtMs: number;
}

/** The values of a record before and after a write. */
export interface ValueChange {
  readonly before: readonly Value[];
  readonly after: readonly Value[];
  /** An agreed cell has a decided and an accepted state, which share entries. The other one has these values. */
  readonly beside: readonly Value[];
  /** A record cannot be read, so `before` or `beside` may lack values. */
  readonly isDamaged: boolean;
  /** The written state is only accepted. Its values get entries, but are counted when they are decided. */
  readonly isAccepted: boolean;
}

export interface EntryChanges {
  /** The terms that are new, or expire at another time. */
  readonly added: readonly Term[];
  /** The terms that no value has any more. If these are unknown, all stay: one too many makes no response wrong. */
  readonly removed: readonly Term[] | "unknown";
  /** The record has more entries than before. */
  readonly needsRoom: boolean;
  /** The reason for each counted value that gets no entry. */
  readonly unindexed: readonly NoTuple[];
  /** The record's counts of values, if they change. */
  readonly counts: Omit<CountChange, "storageKey"> | undefined;
}

export function entryChangesOf(fields: readonly IndexField[], change: ValueChange): EntryChanges {
  const oldReasons: NoTuple[] = [];
  const newReasons: NoTuple[] = [];
  const oldTerms = termsOf(fields, change.before, oldReasons);
  const newTerms = termsOf(fields, change.after, newReasons);
  const termsBeside = change.beside.length === 0 ? undefined : termsOf(fields, change.beside);

  const added: Term[] = [];
  const removed: Term[] = [];
  for (const [id, term] of newTerms) if (oldTerms.get(id)?.expiresAtMs !== term.expiresAtMs) added.push(term);
  for (const [id, term] of oldTerms) if (!newTerms.has(id) && !termsBeside?.has(id)) removed.push(term);

  const before = { indexed: change.before.length - oldReasons.length, unindexed: oldReasons.length };
  const after = { indexed: change.after.length - newReasons.length, unindexed: newReasons.length };
  const hasSameCounts = before.indexed === after.indexed && before.unindexed === after.unindexed;
  return {
    added,
    removed: change.isDamaged ? "unknown" : removed,
    needsRoom: oldTerms.size < newTerms.size,
    unindexed: change.isAccepted ? [] : newReasons,
    counts: change.isAccepted || hasSameCounts ? undefined : { before, after },
  };
}

/** The terms of these values, by their bytes. For each value that has none, the reason is added to `reasons`. */
export function termsOf(
  fields: readonly IndexField[],
  values: readonly Value[],
  reasons?: NoTuple[],
): Map<string, Term> {
  const terms = new Map<string, Term>();
  for (const { json, expiresAtMs } of values) {
    const tuples = tuplesOf(fields, json);
    if (typeof tuples === "string") {
      reasons?.push(tuples);
      continue;
    }
    for (const tuple of tuples) {
      const bytes = termOf(fields, tuple);
      const id = bytesToMapKey(bytes);
      const known = terms.get(id);
      if (known === undefined) terms.set(id, { bytes, expiresAtMs });
      else known.expiresAtMs = Math.max(known.expiresAtMs, expiresAtMs);
    }
  }
  return terms;
}
