/** The definitions of indexes, and that terms and bounds agree with a slow model which knows only the values. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  INDEX_FIELDS_MAX,
  INDEXES_MAX,
  indexesFault,
  indexFault,
  indexRefusal,
  parseFields,
} from "../../../src/core/config/index-definition.js";
import {
  boundsOf,
  type FieldValue,
  type IndexQuery,
  isFieldValue,
  jsonOfContent,
  matches,
  queryFault,
  TERM_BYTES_MAX,
  termLength,
  termOf,
} from "../../../src/core/indexes/terms.js";
import { type Tuple, tuplesOf } from "../../../src/core/indexes/tuples.js";
import "../../seed.js";

const RUNS = { numRuns: 1500 };
const PIECES = ["", "\0", "\x01", "a", "b", "é", "\uffff", "😀", "\u{10ffff}", "\ud83d", "\ude00", "\ufffd"];
/** Beginnings of texts that end just before, at and behind the place where long texts are cut. */
const STARTS = ["", "", "", "x".repeat(254), "x".repeat(256), "x".repeat(300)];
const texts = fc
  .tuple(fc.constantFrom(...STARTS), fc.array(fc.constantFrom(...PIECES), { maxLength: 2 }))
  .map(([start, pieces]) => start + pieces.join(""));
const numbers = fc.oneof(fc.constantFrom(0, -0, 1, -1, 2, 5e-324, -5e-324, Infinity), fc.double({ noNaN: true }));
const values: fc.Arbitrary<FieldValue> = fc.oneof(texts, texts, numbers, fc.constantFrom(null, true, false));
const pairs = fc.tuple(values, values);
const directions = fc.constantFrom(["a", "b"], ["-a", "b"], ["a", "-b"], ["-a", "-b"]).map(parseFields);

const pointsOf = (text: string) => Array.from(text, (character) => character.codePointAt(0) as number);
const rankOf = (value: FieldValue) => (value === null ? 0 : 1 + ["boolean", "number", "string"].indexOf(typeof value));
const isLong = (value: unknown) => typeof value === "string" && Buffer.byteLength(value) > 256;

function compareValues(a: FieldValue, b: FieldValue): number {
  if (a === b) return 0;
  if (rankOf(a) !== rankOf(b)) return Math.sign(rankOf(a) - rankOf(b));
  if (typeof a !== "string") return Number(a) < Number(b) ? -1 : 1;
  const theirs = pointsOf(b as string);
  const differences = pointsOf(a).map((point, at) => point - (theirs[at] ?? -1));
  return Math.sign(differences.find((difference) => difference !== 0) ?? -1);
}

function term(fields: readonly string[], json: string): Uint8Array | string {
  const tuples = tuplesOf(
    parseFields(fields),
    jsonOfContent({ contentType: "application/json", value: Buffer.from(json) }),
  );
  return typeof tuples === "string" ? tuples : termOf(parseFields(fields), tuples[0] as Tuple);
}

test("terms order as their values do, field by field, whatever is stored behind them", async () => {
  const property = fc.property(directions, pairs, pairs, fc.boolean(), (fields, ours, drawn, isTie) => {
    const theirs = [isTie ? ours[0] : drawn[0], drawn[1]] as const;
    const [a, b] = [ours, theirs].map((pair) => termOf(fields, pair)) as [Buffer, Buffer];
    const at = ours[0] === theirs[0] ? 1 : 0;
    if (ours[at] === theirs[at]) return assert.equal(Buffer.compare(a, b), 0);
    const order = Buffer.compare(Buffer.concat([a, Buffer.of(255)]), Buffer.concat([b, Buffer.of(0)]));
    assert.equal(order, Buffer.compare(a, b));
    assert.equal(termLength(fields, Buffer.concat([a, b])), a.length);
    assert.equal(termLength(fields, a.subarray(0, -1)), undefined);
    if (isLong(ours[at]) && isLong(theirs[at])) return;
    assert.equal(order, compareValues(ours[at], theirs[at]) * (fields[at]?.isDescending ? -1 : 1));
  });
  await fc.assert(property, RUNS);
});

test("the bounds of a query have every value that matches, and others only beside a long text", async () => {
  const maybe = <Value>(drawn: fc.Arbitrary<Value>) => fc.option(drawn, { nil: undefined, freq: 2 });
  const ranges: fc.Arbitrary<IndexQuery> = fc.oneof(
    fc.record({ from: maybe(texts), to: maybe(texts), prefix: maybe(texts) }),
    fc.record({ from: maybe(numbers), to: maybe(numbers) }),
  );
  let matched = 0;
  const property = fc.property(
    directions,
    fc.array(pairs),
    pairs,
    fc.nat(2),
    ranges,
    (fields, all, one, fixed, range) => {
      const query: IndexQuery = { equal: one.slice(0, fixed), ...(fixed < 2 ? range : {}) };
      const { from, to, prefix } = query;
      assert.equal(queryFault(fields, query), undefined);
      const bounds = boundsOf(fields, query);
      assert.ok(Buffer.compare(bounds.from, bounds.to) <= 0);
      for (const pair of [one, ...all, ...all.map(([, b]) => [one[0], b] as const)]) {
        const value = pair[fixed] as FieldValue;
        const isExpected =
          one.slice(0, fixed).every((each, at) => each === pair[at]) &&
          [from, to, prefix].every((bound) => bound === undefined || typeof bound === typeof value) &&
          (from === undefined || compareValues(value, from) >= 0) &&
          (to === undefined || compareValues(value, to) < 0) &&
          (prefix === undefined || pointsOf(prefix).every((point, at) => point === pointsOf(value as string)[at]));
        assert.equal(matches(query, pair), isExpected);
        if (isExpected) matched++;
        else if ([from, to, prefix].some(isLong)) continue;
        for (const behind of [Buffer.of(), Buffer.of(255, 255)]) {
          const entry = Buffer.concat([termOf(fields, pair), behind]);
          assert.equal(Buffer.compare(bounds.from, entry) <= 0 && Buffer.compare(entry, bounds.to) < 0, isExpected);
        }
      }
    },
  );
  await fc.assert(property, RUNS);
  assert.ok(matched > 1000, `only ${matched} values matched`);
});

test("the bytes of terms, which are stored, stay as they are", () => {
  const bytes = term(["a", "-b", "c.d", "e"], '{"a":"a\\u0000","b":-1,"c":{"d":null},"e":true}');
  assert.equal(Buffer.from(bytes).toString("hex"), "40630200cfbff00000000000001021");
  const long = JSON.stringify({ a: "é".repeat(200), b: "x".repeat(257), c: "y".repeat(999), d: "z".repeat(300) });
  assert.equal(term(["a", "b", "c", "-d"], long).length, TERM_BYTES_MAX);
});

test("a value without a term says why, and only its own properties count", () => {
  for (const field of ["__proto__", "constructor", "toString", "a.length", "b.length", "b.0", "c.d"]) {
    assert.equal(term([field], '{"a":"text","b":[1],"c":null}'), "missing-field", field);
  }
  assert.deepEqual(term(["__proto__"], '{"__proto__":7}'), term(["a"], '{"a":7}'));
  assert.deepEqual(term(["__proto__.id"], '{"__proto__":{"id":-0}}'), term(["a"], '{"a":0}'));
  assert.equal(term(["a"], '{"a":[1]}'), "not-scalar");
  assert.equal(term(["a"], "null"), "missing-field");
  assert.equal(term(["a"], '{"a":'), "not-json");
  assert.equal(isFieldValue(undefined), false);
  const value = Buffer.from('{"a":1}');
  assert.deepEqual(jsonOfContent({ contentType: "Application/JSON; charset=utf-8", value }), { a: 1 });
  assert.equal(jsonOfContent({ contentType: "application/x-www-form-urlencoded", value }), undefined);
  assert.equal(jsonOfContent({ contentType: "application/json", value: Buffer.of(0x22, 0xff, 0x22) }), undefined);
});

test("a query that does not fit its index is refused", () => {
  const faultOf = (query: IndexQuery) => queryFault(parseFields(["customer.id", "-at"]), query) ?? "";
  assert.match(faultOf({ equal: [1, 2, 3] }), /3 values, but the index has only 2 fields: customer.id, at/);
  assert.match(faultOf({ equal: [1, 2], prefix: "" }), /equal fixes all fields/);
  assert.match(faultOf({ from: null }), /a number or a text/);
  assert.match(faultOf({ from: 1, to: "2" }), /all numbers or all texts/);
  assert.match(faultOf({ from: 1, prefix: "2" }), /all numbers or all texts/);
});

test("a definition is checked: its name, its fields, and the type of its bucket", () => {
  assert.equal(indexFault("by-Customer_2", ["customer.id", "-created at", "__proto__", "größe"]), undefined);
  for (const name of ["", "__proto__", "7", "a/b", "a".repeat(65)]) assert.match(indexFault(name, ["a"]) ?? "", /name/);
  const tooMany = Array.from({ length: INDEX_FIELDS_MAX + 1 }, (_, at) => `f${at}`);
  const singles = ["", "-", "--a", "a..b", "a.", "a,b", " a", "a\n", "\ud83d", "tags[0]", "a".repeat(129)];
  for (const fields of [[], tooMany, ["a", "-a"], ...singles.map((field) => [field])]) {
    assert.match(indexFault("byA", fields) ?? "", /index byA/, JSON.stringify(fields));
  }
  assert.equal(indexRefusal({ type: "row", cells: "siblings" }), undefined);
  assert.match(indexRefusal({ type: "row", cells: "map" }) ?? "", /cells of type map cannot have an index, because/);
  for (const type of ["counter", "set", "map", "redis"]) {
    assert.match(indexesFault({ type, cells: undefined }, [["byA", ["a"]]]) ?? "", /cannot have an index, because/);
    assert.equal(indexesFault({ type, cells: undefined }, []), undefined);
  }
  const indexes = Array.from({ length: INDEXES_MAX + 1 }, (_, at) => [`by${at}`, ["a"]] as const);
  assert.match(indexesFault({ type: "register", cells: undefined }, indexes) ?? "", /at most 8 indexes/);
  assert.equal(indexesFault({ type: "register", cells: undefined }, indexes.slice(1)), undefined);
});
