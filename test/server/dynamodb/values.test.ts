/** DynamoDB's values and the shapes of its requests, without a node. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  attributes,
  flag,
  integer,
  list,
  map,
  oneOf,
  required,
  structure,
  text,
  validate,
  validateInSlices,
} from "../../../src/server/dynamodb/shapes.js";
import { checkedItem, checkedValue } from "../../../src/server/dynamodb/values/check.js";
import { areEqual, compareValues } from "../../../src/server/dynamodb/values/compare.js";
import { calculate, compareNumbers, normalNumber } from "../../../src/server/dynamodb/values/number.js";
import { itemBytes, valueBytes } from "../../../src/server/dynamodb/values/size.js";
import { TimeSlices } from "../../../src/server/edge/queues/time-slices.js";
import "../../seed.js";

const NINES = "9".repeat(38);

test("a number has one spelling, and keeps its 38 digits", () => {
  const spellings = [
    ["-0.0", "0"],
    ["0e999", "0"],
    ["+007.50", "7.5"],
    [".5", "0.5"],
    ["5.", "5"],
    ["-1.5E+2", "-150"],
    ["1e-130", `0.${"0".repeat(129)}1`],
    [`${NINES}e88`, NINES + "0".repeat(88)],
  ] as const;
  for (const [given, normal] of spellings) assert.equal(normalNumber(given), normal);
  for (const bad of ["", ".", "-", " 1", "1\n", "1e", "0x10", "NaN", "Infinity", "1_0"]) {
    assert.throws(() => normalNumber(bad), /cannot be converted/, bad);
  }
  for (const huge of ["1e126", `1e${"9".repeat(400)}`]) assert.throws(() => normalNumber(huge), /overflow/);
  assert.throws(() => normalNumber("-1e-131"), /underflow/);
  assert.throws(() => normalNumber(`${NINES}9`), /38 significant digits/);
});

test("each item of a large request is checked in a slice, and one with too many elements only in part", async (context) => {
  const slices = new TimeSlices();
  const run = context.mock.method(slices, "run");
  const items = [{ n: { N: "01" } }, { n: { N: "2.0" } }];
  assert.deepEqual(await validateInSlices(list(attributes), items, slices), validate(list(attributes), items));
  assert.equal(run.mock.callCount(), 2);
  const many = (element: object) => ({ L: Array(300_000).fill(element) });
  assert.throws(() => checkedItem({ nested: many(many({ N: "never read" })) }), /Item size/);
});

test("sums and order agree with big integers, and nothing is rounded", async () => {
  const units = fc
    .tuple(fc.bigInt(-(10n ** 18n), 10n ** 18n), fc.bigInt(0n, 18n))
    .map(([digits, zeros]) => digits * 10n ** zeros);
  await fc.assert(
    fc.property(units, units, fc.integer({ min: -130, max: 80 }), (a, b, power) => {
      const number = (count: bigint) => normalNumber(`${count}e${power}`);
      assert.equal(calculate(number(a), "+", number(b)), number(a + b));
      assert.equal(calculate(number(a), "-", number(b)), number(a - b));
      assert.equal(Math.sign(compareNumbers(number(a), number(b))), Math.sign(Number(a - b)));
    }),
  );
  assert.equal(calculate("0", "-", "0.01"), "-0.01");
  assert.equal(calculate(NINES, "+", "1"), `1${"0".repeat(38)}`);
  assert.throws(() => calculate(NINES, "+", "0.1"), /38 significant digits/);
});

test("strings and binaries are ordered by their bytes, and sets and maps have no order of members", async () => {
  const word = fc.string({ unit: fc.constantFrom("a", "\0", "\uffff", "😀") });
  await fc.assert(
    fc.property(word, word, word, (start, a, b) => {
      const [left, right] = [Buffer.from(start + a), Buffer.from(start + b)];
      assert.equal(compareValues({ S: start + a }, { S: start + b }), left.compare(right));
      assert.equal(compareValues({ B: left.toString("base64") }, { B: right.toString("base64") }), left.compare(right));
    }),
  );
  assert.equal(compareValues({ S: "1" }, { N: "1" }), undefined);
  assert.ok(areEqual({ M: { a: { SS: ["x", "y"] }, b: { L: [] } } }, { M: { b: { L: [] }, a: { SS: ["y", "x"] } } }));
  assert.ok(!areEqual({ M: {} }, { M: { a: { NULL: true } } }));
  assert.ok(!areEqual({ SS: ["1"] }, { NS: ["1"] }));
});

test("bad values are refused at any depth", () => {
  const nested = (levels: number): unknown => JSON.parse(`${'{"L":['.repeat(levels)}${"]}".repeat(levels)}`);
  const refused: [unknown, RegExp][] = [
    [{}, /is empty/],
    [null, /is empty/],
    [{ S: "", N: "1" }, /more than one/],
    [{ N: 1 }, /must be strings/],
    [{ NULL: false }, /value of true/],
    [{ B: "a" }, /Base64/],
    [{ NS: ["1", "1.0"] }, /duplicates/],
    [{ BS: ["YQ==", "YR=="] }, /duplicates/],
    [{ M: { a: { SS: [] } } }, /may not be empty/],
    [{ NS: Array(500_000).fill("not looked at") }, /Item size/],
    [nested(33), /Nesting Levels/],
    [nested(20_000), /Nesting Levels/],
  ];
  for (const [value, message] of refused) assert.throws(() => checkedValue(value), message);
  assert.deepEqual(checkedValue(nested(32)), nested(32));
  assert.deepEqual(checkedValue({ S: "", N: null }), { S: "" });
});

test("an attribute may be named __proto__", () => {
  const json = '{"__proto__":{"M":{"__proto__":{"S":"a"}}}}';
  assert.equal(JSON.stringify(checkedItem(JSON.parse(json))), json);
});

test("sizes count names, bytes, pairs of digits, and the overhead of documents", () => {
  assert.equal(itemBytes({ é: { S: "é" }, b: { B: "YQ==" } }), 6);
  assert.deepEqual(
    ["0", "12", "123", "1000", "1.5", "-1", NINES].map((N) => valueBytes({ N })),
    [1, 2, 3, 2, 3, 3, 20],
  );
  assert.equal(valueBytes({ M: { a: { L: [{ BOOL: true }] } } }), 10);
});

test("a shape reports the table's name first, then all constraints, then values", () => {
  const shape = structure({
    Item: attributes,
    TableName: required(text({ min: 3 })),
    Limit: integer({ min: 1 }),
    Keys: list(structure({ KeyType: oneOf("HASH") })),
    Flags: map(flag),
  });
  const refuses = (json: unknown, message: RegExp) => assert.throws(() => validate(shape, json), { message });
  const withBadItem = { TableName: "abc", Item: { a: {} } };
  refuses({ Limit: 0 }, /^1 validation error detected: Value null at 'tableName'/);
  refuses({ ...withBadItem, Limit: 0, Keys: [{ KeyType: "x" }] }, /^2 validation errors.*'keys.1.member.keyType'/);
  refuses({ ...withBadItem, Keys: Array(1000).fill(null) }, /^10 validation errors/);
  refuses(withBadItem, /is empty/);
  assert.throws(() => validate(shape, { Flags: { a: 1 } }), { type: "SerializationException" });
  assert.deepEqual(validate(shape, { TableName: "abc", Limit: null, Unknown: 1 }), { TableName: "abc" });
});
