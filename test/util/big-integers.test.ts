/** Which integers of JSON are read as BigInts, and that every integer is written with the digits that were read. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { parseWithBigInts, stringifyWithBigInts } from "../../src/util/big-integers.js";
import "../seed.js";

const ID = 1726275868403174267n;

test("an integer is a BigInt if its double has other digits, or with the option if it is unsafe", () => {
  const table: [json: string, usual: unknown, withOption?: unknown][] = [
    ["9007199254740991", Number.MAX_SAFE_INTEGER],
    ["9007199254740992", 2 ** 53, 2n ** 53n],
    ["-9007199254740993", -9007199254740993n],
    ["1726275868403174100", Number(ID), 1726275868403174100n],
    ["1000000000000000000000", 10n ** 21n],
    [`1${"0".repeat(400)}`, 10n ** 400n],
    ["1e+21", 1e21],
    [`${ID}.5`, Number(ID)],
    [`"\\"${ID}"`, `"${ID}`],
  ];
  for (const [json, usual, withOption = usual] of table) {
    assert.deepEqual([parseWithBigInts(json, false), parseWithBigInts(json, true)], [usual, withOption], json);
    assert.deepEqual(parseWithBigInts(`{"a": [0, ${json}], "id": ${ID}}`, false), { a: [0, usual], id: ID }, json);
  }
  assert.equal(parseWithBigInts(`[${ID}`, false), undefined);
});

test("whatever JavaScript has written comes back as JSON.parse reads it", async () => {
  const large = fc.oneof(fc.double({ noNaN: true }), fc.bigInt(-(2n ** 72n), 2n ** 72n).map(Number));
  await fc.assert(
    fc.property(fc.jsonValue(), fc.array(large), (value, numbers) => {
      const json = JSON.stringify([value, numbers]);
      assert.deepEqual(parseWithBigInts(json, false), JSON.parse(json));
    }),
  );
});

test("any text of integers is written again as it was read, also beside strings that look like marks", async () => {
  const names = fc.constantFrom("a", "~0", "~1", "__proto__");
  const { json } = fc.letrec<{ json: string }>((inner) => ({
    json: fc.oneof(
      { maxDepth: 4 },
      fc.bigInt(-(2n ** 80n), 2n ** 80n).map(String),
      fc.constantFrom("1", "null", '"~0"', '"\\"~1"', `"${ID}"`),
      fc.array(inner("json"), { maxLength: 4 }).map((elements) => `[${elements.join()}]`),
      fc
        .uniqueArray(fc.tuple(names, inner("json")), { selector: ([name]) => name })
        .map((members) => `{${members.map(([name, text]) => `"${name}":${text}`).join()}}`),
    ),
  }));
  await fc.assert(
    fc.property(json, fc.boolean(), (text, useBigInt) => {
      assert.equal(stringifyWithBigInts(parseWithBigInts(text, useBigInt)), text);
    }),
    { numRuns: 500 },
  );
});

test("a name that is there twice has its last value, and deep JSON does not overflow the stack", () => {
  assert.deepEqual(parseWithBigInts(`{"a":${ID},"a":"1","b":1,"b":${ID}}`, false), { a: "1", b: ID });
  const deep = parseWithBigInts(`${"[".repeat(20_000)}${ID}${"]".repeat(20_000)}`, false);
  let inner = deep;
  while (Array.isArray(inner)) [inner] = inner;
  assert.equal(inner, ID);
});

test("a BigInt stays a number if the application has given BigInts a toJSON", (context) => {
  context.after(() => Reflect.deleteProperty(BigInt.prototype, "toJSON"));
  Object.assign(BigInt.prototype, { toJSON: BigInt.prototype.toLocaleString });
  assert.equal(stringifyWithBigInts({ id: ID, name: "7" }), `{"id":${ID},"name":"7"}`);
});
