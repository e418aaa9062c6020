import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { parseSentJson, sentInteger, sentText } from "../../src/util/sent-json.js";

/** What is stored for `json`, a member of an object. */
function stored(json: string): string {
  return sentText(parseSentJson(`{"x": ${json}}`) as object, "x");
}

test("numbers keep their digits, and names their order", () => {
  const table = [
    "1.10",
    "1e2",
    "0.12345678901234567890",
    "-0",
    "12345678901234567890",
    '{"b":1,"1":[2.0,{"a\\"":3.50}]}',
  ];
  for (const json of table) assert.equal(stored(json), json);
  assert.equal(stored('[ 1.0 , { "7" : "\\u0041 1.0" } ]'), '[1.0,{"7":"A 1.0"}]');
  assert.equal(stored('{"a":1.0,"b":2,"a":3}'), '{"a":3,"b":2}', "the last of equal names is valid");
  assert.equal(
    stored('{"a":[1.0,{"b":2.0}],"c":[[3.0]],"a":[1,{"b":2}],"c":{"0":[3]}}'),
    '{"a":[1,{"b":2}],"c":{"0":[3]}}',
  );
  assert.equal(stored('{"a":{"__proto__":[1.0]},"9":0,"a":{"b":[[[-0]]]},"9":1}'), '{"a":{"b":[[[-0]]]},"9":1}');
  const list = parseSentJson('[1.0,[[2.0]],{"a":[3.0]}]') as object;
  assert.deepEqual([sentText(list, 0), sentText(list, "0"), sentText(list, 1)], ["1.0", "1.0", "[[2.0]]"]);
});

test("an integer is exact, or none", () => {
  const integerOf = (json: string) => sentInteger(parseSentJson(`{"x":${json}}`) as object, "x");
  for (const [json, integer] of [
    ["5", 5],
    ["5.0", 5],
    ["50e-1", 5],
    ["-0", 0],
    ["1.2e3", 1200],
  ] as const) {
    assert.equal(integerOf(json), integer, json);
  }
  for (const json of ["1.5", "1.00000000000000000001", "1e-400", "9007199254740993", '"5"', "null"]) {
    assert.equal(integerOf(json), undefined, json);
  }
});

test("the value is that of JSON.parse, however deep, and so are the errors", async () => {
  const texts = fc
    .json({ maxDepth: 5 })
    .chain((json) => fc.constantFrom(json, `[1.0,${json}]`, `{"2":${json},"__proto__":1}`));
  await fc.assert(
    fc.property(texts, (json) => {
      assert.deepEqual(parseSentJson(json), JSON.parse(json));
      assert.deepEqual(JSON.parse(stored(json)), JSON.parse(json));
    }),
    { seed: 1, numRuns: 200 },
  );
  const deep = `${"[".repeat(50_000)}1.0${"]".repeat(50_000)}`;
  assert.ok(Array.isArray(parseSentJson(deep)));
  assert.throws(() => parseSentJson("{1.0"), SyntaxError);
});
