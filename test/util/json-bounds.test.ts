/** The scan that counts the levels and values of JSON, and the check that stands in for parsing its deeper levels. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { tryParseJson } from "../../src/util/exact-json.js";
import { exceededBound, type JsonBounds } from "../../src/util/json-bounds.js";
import { isJsonWithin, parseUpperLevels } from "../../src/util/json-levels.js";
import "../seed.js";

function measure(json: unknown): JsonBounds {
  if (typeof json !== "object" || json === null) return { levels: 0, entries: 0, values: 1 };
  const inner = Object.values(json).map(measure);
  return {
    levels: 1 + Math.max(0, ...inner.map(({ levels }) => levels)),
    entries: Math.max(inner.length, ...inner.map(({ entries }) => entries)),
    values: inner.reduce((sum, { values }) => sum + values, 1),
  };
}

const trickyText = fc.array(fc.constantFrom(...'[]{},:"\\é', "x".repeat(70))).map((pieces) => pieces.join(""));
const { json: anyJson } = fc.letrec((tie) => ({
  json: fc.oneof(
    { maxDepth: 4 },
    fc.oneof(trickyText, fc.double(), fc.constantFrom(null, true, false)),
    fc.array(tie("json"), { maxLength: 4 }),
    fc.dictionary(trickyText, tie("json"), { maxKeys: 4 }),
  ),
}));
const anyText = fc.tuple(anyJson, fc.nat(1)).map(([json, indent]) => JSON.stringify(json, undefined, indent));

test("each bound is exact, whatever the strings hold", async () => {
  await fc.assert(
    fc.property(anyText, (text) => {
      const exact = measure(JSON.parse(text));
      assert.equal(exceededBound(Buffer.from(text), exact), undefined);
      for (const name of ["levels", "entries", "values"] as const) {
        if (exact.values === 1) continue;
        assert.equal(exceededBound(Buffer.from(text), { ...exact, [name]: exact[name] - 1 }), name);
      }
    }),
    { numRuns: 300 },
  );
});

test("the check accepts what JSON.parse accepts, and nothing else", async () => {
  const piece = fc.constantFrom(...'[]{},:"\\ \t\n\r\f\0\x1f\x7f\u00a0\ufeff01-+.eE/ux', "", "null", "\\u00e9", '"a":');
  const damaged = fc
    .tuple(anyText, fc.nat(), fc.nat(1), piece)
    .map(([text, at, cut, added]) => text.slice(0, at % text.length) + added + text.slice((at % text.length) + cut));
  const jumbled = fc.array(piece, { maxLength: 5 }).map((pieces) => pieces.join(""));
  await fc.assert(
    fc.property(fc.oneof(anyText, damaged, jumbled), (text) => {
      assert.equal(isJsonWithin(text, 10), tryParseJson(text) !== undefined);
    }),
    { numRuns: 3000 },
  );
  for (const text of ["", "[1,]", "[,1]", '{"a"}', '{"a":1,}', "{1:2}", "[}", "[]]", "01", "1.", '"\\x"', '"\\u12"']) {
    assert.equal(isJsonWithin(text, 10), false, text);
  }
  assert.deepEqual([isJsonWithin('[{"a":[]}]', 3), isJsonWithin('[{"a":[]}]', 2)], [true, false]);
  assert.ok(isJsonWithin(JSON.stringify("\n".repeat(4_000_000) + "x".repeat(4_000_000)), 0));
});

test("the deeper levels of large JSON are checked, but not built", () => {
  const deep = (core: string) => `${"[".repeat(40_000)}${core}${"]".repeat(40_000)}`;
  const upper = (text: string) => parseUpperLevels(Buffer.from(text), 2);
  assert.deepEqual(upper(`{"a":1,"b":{"c":${deep("1")},"d":"[[","e":{},"f":{"g":1}},"a":2}`), {
    a: 2,
    b: { c: [], d: "[[", e: {}, f: [] },
  });
  assert.equal(upper(`{"a":1,"b":${deep("01")}}`), undefined);
  assert.equal(parseUpperLevels(Buffer.from(deep('"\xff"'), "latin1"), 2), undefined);
});
