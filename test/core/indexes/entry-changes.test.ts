/** What the write of a record changes in an index, as tables. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type IndexField, parseFields } from "../../../src/core/config/index-definition.js";
import {
  arrayChangesOf,
  type EntryChanges,
  entryChangesOf,
  type ValueChange,
} from "../../../src/core/indexes/entry-changes.js";
import type { Term, Value } from "../../../src/core/indexes/term-set.js";
import { type FieldValue, mapKeyOfPart, termOf } from "../../../src/core/indexes/terms.js";
import { bytesToMapKey } from "../../../src/util/bytes.js";

const FIELDS = parseFields(["name"]);

/** A value together with its term. */
function named(name: string, expiresAtMs = Number.POSITIVE_INFINITY): [Value, Term] {
  return [
    { json: { name }, bytes: 1, expiresAtMs },
    { bytes: termOf(FIELDS, [name]), expiresAtMs },
  ];
}

const [ada, ADA] = named("ada");
const [bob, BOB] = named("bob");
const [briefAda, BRIEF_ADA] = named("ada", 1000);
const nameless: Value = { ...ada, json: {} };

function changesOf(change: Partial<ValueChange>): EntryChanges {
  const values = { before: [], after: [], beside: [], isDamaged: false, isAccepted: false, ...change };
  const changes = entryChangesOf(FIELDS, values);
  // The changes of arrays are worked out in another way, by the same rules.
  const { cost, ...ofArrays } = arrayChangesOf(FIELDS, values, 0, Number.POSITIVE_INFINITY) ?? {};
  assert.deepEqual(ofArrays, changes);
  return changes;
}

test("a write adds the entries of its values, and removes only those that certainly have no value", () => {
  const table: [string, Partial<ValueChange>, added: Term[], removed: Term[] | "unknown", needsRoom: boolean][] = [
    ["a new value", { after: [ada] }, [ADA], [], true],
    ["the same term", { before: [ada], after: [ada] }, [], [], false],
    ["another term", { before: [ada], after: [bob] }, [BOB], [ADA], false],
    ["another expiry", { before: [ada], after: [briefAda] }, [BRIEF_ADA], [], false],
    ["a delete", { before: [ada, bob] }, [], [ADA, BOB], false],
    ["a value without a term", { before: [ada], after: [nameless] }, [], [ADA], false],
    ["a sibling", { before: [ada], after: [ada, bob] }, [BOB], [], true],
    ["siblings with one term", { after: [briefAda, ada, briefAda] }, [ADA], [], true],
    ["an accepted value", { before: [ada], after: [bob], isAccepted: true }, [BOB], [ADA], false],
    ["a term of the other state", { before: [ada, bob], beside: [ada] }, [], [BOB], false],
    ["a damaged record", { before: [ada], after: [bob], isDamaged: true }, [BOB], "unknown", false],
  ];
  for (const [name, change, ...expected] of table) {
    const { added, removed, needsRoom } = changesOf(change);
    assert.deepEqual([added, removed, needsRoom], expected, name);
  }
});

test("values are counted as indexed or not, unless they are only accepted", () => {
  const of = (indexed: number, unindexed: number) => ({ indexed, unindexed });
  const table: [Partial<ValueChange>, EntryChanges["counts"], EntryChanges["unindexed"]][] = [
    [{ after: [ada, briefAda] }, { before: of(0, 0), after: of(2, 0) }, []],
    [{ before: [ada], after: [bob] }, undefined, []],
    [{ before: [ada], after: [nameless] }, { before: of(1, 0), after: of(0, 1) }, ["missing-field"]],
    [{ before: [nameless], after: [nameless] }, undefined, ["missing-field"]],
    [{ before: [nameless] }, { before: of(0, 1), after: of(0, 0) }, []],
    [{ after: [ada, nameless], isAccepted: true }, undefined, []],
  ];
  for (const [change, ...expected] of table) {
    const { counts, unindexed } = changesOf(change);
    assert.deepEqual([counts, unindexed], expected, JSON.stringify(change));
  }
});

test("the map key of an element has the bytes of its term", () => {
  const numbers = [0, -0, 1, -1, 0.1, -2.5e300, 2 ** 53, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY];
  const texts = ["", "\0a\x7f", "a\x80", "é", "\ud800", "x".repeat(256), "x".repeat(257)];
  const values: FieldValue[] = [null, false, true, ...numbers, ...texts];
  for (const field of parseFields(["ids[]", "-ids[]"]) as IndexField[]) {
    for (const value of values) assert.equal(mapKeyOfPart(value, field), bytesToMapKey(termOf([field], [value])));
  }
});
