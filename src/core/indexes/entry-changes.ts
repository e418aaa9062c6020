/**
 * What the write of a record changes in one index: the entries that it adds and removes, and the counts of values.
 * Pure: index-entries.ts reads the values, and makes writes of the result.
 */

import { bytesToMapKey } from "../../util/bytes.js";
import type { IndexField } from "../config/index-definition.js";
import { costOfEntry } from "./entry-costs.js";
import { type Term, TermSet, type Value } from "./term-set.js";
import { termOf } from "./terms.js";
import { type NoTuple, noTupleReason, tuplesOf } from "./tuples.js";
import type { CountChange } from "./value-counts.js";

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

export interface CountChanges {
  /** The reason for each counted value that gets no entry. */
  readonly unindexed: readonly NoTuple[];
  /** The record's counts of values, if they change. */
  readonly counts: Omit<CountChange, "storageKey"> | undefined;
}

export interface EntryChanges extends CountChanges {
  /** The terms that are new, or expire at another time. */
  readonly added: readonly Term[];
  /** The terms that no value has any more. If these are unknown, all stay: one too many makes no response wrong. */
  readonly removed: readonly Term[] | "unknown";
  /** The record has more entries than before. */
  readonly needsRoom: boolean;
}

export interface ArrayChanges extends EntryChanges {
  /** What the changes cost (entry-costs.ts). */
  readonly cost: number;
}

/** The changes of an index that is on no array. Each value has one term at most, for which a `TermSet` costs too much. */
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

  const { unindexed, counts } = countsOf(change, oldReasons, newReasons);
  const needsRoom = oldTerms.size < newTerms.size;
  return { added, removed: change.isDamaged ? "unknown" : removed, needsRoom, unindexed, counts };
}

/** The terms of these values, by their bytes. For each value that has none, the reason is added to `reasons`. */
function termsOf(fields: readonly IndexField[], values: readonly Value[], reasons?: NoTuple[]): Map<string, Term> {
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
      if (known === undefined || known.expiresAtMs < expiresAtMs) terms.set(id, { bytes, expiresAtMs });
    }
  }
  return terms;
}

/**
 * The changes of an index on an array, or undefined as soon as they cost more than `costMax`. `keyBytes` is the length of
 * the record's key.
 */
export function arrayChangesOf(
  fields: readonly IndexField[],
  change: ValueChange,
  keyBytes: number,
  costMax: number,
): ArrayChanges | undefined {
  const oldReasons: NoTuple[] = [];
  const newReasons: NoTuple[] = [];
  const oldTerms = new TermSet(fields, change.before, oldReasons);
  const newTerms = new TermSet(fields, change.after, newReasons);
  const termsBeside = change.beside.length === 0 ? undefined : new TermSet(fields, change.beside);

  const added: Term[] = [];
  const removed: Term[] = [];
  let cost = 0;
  for (const term of newTerms.terms(
    (group, element, expiresAtMs) => oldTerms.expiryOf(group, element) !== expiresAtMs,
  )) {
    cost += costOfEntry(term.bytes.length + keyBytes);
    if (cost > costMax) return undefined;
    added.push(term);
  }
  const isGone = (group: string, element: string) =>
    newTerms.expiryOf(group, element) === undefined && termsBeside?.expiryOf(group, element) === undefined;
  for (const term of oldTerms.size === 0 || change.isDamaged ? [] : oldTerms.terms(isGone)) {
    cost += costOfEntry(term.bytes.length + keyBytes);
    if (cost > costMax) return undefined;
    removed.push(term);
  }

  const { unindexed, counts } = countsOf(change, oldReasons, newReasons);
  const needsRoom = oldTerms.size < newTerms.size;
  return { added, removed: change.isDamaged ? "unknown" : removed, needsRoom, cost, unindexed, counts };
}

/** The changes of the counts alone, for a write whose entries follow later. */
export function countChangesOf(fields: readonly IndexField[], change: ValueChange): CountChanges {
  const reasonsOf = (values: readonly Value[]) => values.flatMap(({ json }) => noTupleReason(fields, json) ?? []);
  return countsOf(change, reasonsOf(change.before), reasonsOf(change.after));
}

function countsOf(change: ValueChange, oldReasons: readonly NoTuple[], newReasons: readonly NoTuple[]): CountChanges {
  const before = { indexed: change.before.length - oldReasons.length, unindexed: oldReasons.length };
  const after = { indexed: change.after.length - newReasons.length, unindexed: newReasons.length };
  const hasSameCounts = before.indexed === after.indexed && before.unindexed === after.unindexed;
  return {
    unindexed: change.isAccepted ? [] : newReasons,
    counts: change.isAccepted || hasSameCounts ? undefined : { before, after },
  };
}
