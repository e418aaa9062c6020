/** DynamoDB's expressions and legacy parameters, without a node: their meaning, their refusals, and random ones. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DynamoError } from "../../../src/server/dynamodb/errors.js";
import { attributesIn, holds } from "../../../src/server/dynamodb/expressions/condition.js";
import { type KeyRange, keyRangeOf } from "../../../src/server/dynamodb/expressions/key-condition.js";
import {
  QUERY_MEMBERS,
  SCAN_MEMBERS,
  UPDATE_ITEM_MEMBERS,
} from "../../../src/server/dynamodb/expressions/parameters.js";
import { type Projection, project } from "../../../src/server/dynamodb/expressions/projection.js";
import { type Expressions, expressionsOf } from "../../../src/server/dynamodb/expressions/request.js";
import type { Condition, Update } from "../../../src/server/dynamodb/expressions/tree.js";
import { applyUpdate, createsItem, updatedNew, updatedOld } from "../../../src/server/dynamodb/expressions/update.js";
import { structure, validate } from "../../../src/server/dynamodb/shapes.js";
import { checkedItem } from "../../../src/server/dynamodb/values/check.js";
import type { AttributeValue, Item } from "../../../src/server/dynamodb/values/value.js";
import { pick, SeededRandom } from "../../../src/util/seeded-random.js";
import { SEED } from "../../seed.js";

const N = (number: number): AttributeValue => ({ N: String(number) });
const L = (...numbers: number[]): AttributeValue => ({ L: numbers.map(N) });

const ITEM: Item = {
  n: N(2),
  s: { S: "abc" },
  b: { B: "AQID" },
  ss: { SS: ["a", "b"] },
  l: L(1, 2, 3),
  m: { M: { n: N(1), l: L() } },
  "m.n": N(10),
};
const PLACEHOLDERS: Readonly<Record<string, unknown>> = {
  "#proto": "__proto__",
  "#dotted": "m.n",
  ":1": N(1),
  ":2": { N: "2.0" },
  ":3": N(3),
  ":10": N(10),
  ":a": { S: "a" },
  ":empty": { S: "" },
  ":type": { S: "SS" },
  ":byte": { B: "AQ==" },
  ":ba": { SS: ["b", "a"] },
  ":bc": { SS: ["b", "c"] },
  ":list": L(9),
};
const MEMBERS = { ...UPDATE_ITEM_MEMBERS, ...SCAN_MEMBERS };
const REQUEST = structure({ ...MEMBERS, ...QUERY_MEMBERS });

function read(request: object): Expressions {
  return expressionsOf(validate(REQUEST, request), MEMBERS);
}

/** Reads an expression with those of the placeholders that it uses. */
function parse(kind: string, source: string): Expressions {
  const used = (pattern: RegExp) => {
    const keys = (source.match(pattern) ?? []).filter((key) => key in PLACEHOLDERS);
    return keys.length === 0 ? null : Object.fromEntries(keys.map((key) => [key, PLACEHOLDERS[key]]));
  };
  return read({
    [`${kind}Expression`]: source,
    ExpressionAttributeNames: used(/#\w+/g),
    ExpressionAttributeValues: used(/:\w+/g),
  });
}

const conditionOf = (source: string) => parse("Condition", source).condition as Condition;
const updateOf = (source: string) => parse("Update", source).update as Update;
const projected = (source: string) => project(parse("Projection", source).projection as Projection, ITEM);

function assertRefuses(run: (source: string) => unknown, cases: Readonly<Record<string, RegExp>>): void {
  for (const [source, message] of Object.entries(cases)) {
    assert.throws(() => run(source), { type: "ValidationException", message }, source.slice(0, 80));
  }
}

const TRUE = [
  "n = :2 and n < :10 AND n >= m.n AND l[2] > n",
  "n BETWEEN :2 AND :2 AND n IN (:a, l[1])",
  "ss = :ba AND #dotted = :10",
  "gone <> :1 AND s <> :1",
  "n = :2 OR n = :1 AND n = :3",
  "NOT n = :2 OR n = :2",
  "((n) = (:2)) AND (size(s) = :3)",
  "size(b) = :3 AND size(m) = size(ss)",
  "begins_with(s, :a) AND begins_with(b, :byte)",
  "contains(s, :a) AND contains(ss, :a) AND contains(l, n) AND contains(b, :byte)",
  "attribute_type(ss, :type) AND attribute_exists(m.l)",
  "NOT attribute_type(n, s)",
  "attribute_not_exists(#proto) AND attribute_not_exists(m.toString) AND attribute_not_exists(s[0])",
];
const FALSE = [
  "gone = lost",
  "s <= :1 OR s >= :1 OR n <= gone",
  "(n = :2 OR n = :1) AND n = :3",
  "size(n) < :10 OR size(gone) < :10",
  "contains(ss, :ba) OR begins_with(ss, :a) OR contains(s, gone)",
];

test("conditions", () => {
  for (const source of TRUE) assert.ok(holds(conditionOf(source), ITEM), source);
  for (const source of FALSE) assert.ok(!holds(conditionOf(source), ITEM), source);
  assert.ok(holds(conditionOf("attribute_not_exists(n)"), undefined));
  assert.deepEqual(attributesIn(conditionOf("NOT size(m.l) = n OR s = :a")), ["m", "n", "s"]);
  assertRefuses(conditionOf, {
    "": /^Invalid ConditionExpression: The expression can not be empty;$/,
    "name = ": /Syntax error; token: "<EOF>", near: "="/,
    "n = 1 OR": /token: "1", near: "= 1 OR"/,
    "m.Name = :1": /reserved keyword: Name/,
    "#x = :1": /attribute name: #x/,
    "n = :x": /attribute value: :x/,
    "((n = :1))": /redundant parentheses/,
    "toString(n)": /Invalid function name/,
    "size(n)": /not allowed to be used this way/,
    "contains(s, :a) = :1": /not allowed to be used this way/,
    "if_not_exists(n, :1) = :1": /not allowed in a condition/,
    "contains(s)": /number of operands: 1/,
    "attribute_exists(:a)": /requires a document path/,
    "attribute_type(n, :a)": /Invalid attribute type name/,
    "begins_with(s, :1)": /operand type: N/,
    "n < :list": /operand type: L/,
    "l[0] = l[0]": /must be distinct.*\[l, \[0\]\]/,
    "n BETWEEN :10 AND :2": /greater than or equal to lower bound/,
    "n BETWEEN :1 AND :a": /same data type/,
  });
});

test("each limit admits its last value and refuses the next", () => {
  const limits: [number, (count: number) => string, RegExp][] = [
    [4096, (count) => "n = :1".padEnd(count), /expression size: 4097/],
    [100, (count) => `n IN (${Array(count).fill(":1")})`, /number of operands: 101/],
    [32, (count) => `${Array(count).fill("m").join(".")} = :1`, /nesting levels: 33/],
    [299, (count) => `${"NOT(".repeat(count)}n = :1${")".repeat(count)}`, /operator count: 301/],
  ];
  for (const [most, sourceOf, message] of limits) {
    conditionOf(sourceOf(most));
    assert.throws(() => conditionOf(sourceOf(most + 1)), message);
  }
  assertRefuses(conditionOf, {
    ["(".repeat(4096)]: /nested/,
    ["f(".repeat(2048)]: /nested/,
    ["NOT ".repeat(1024)]: /Syntax/,
  });
  const withValue = (key: string, S: string) => () =>
    read({ FilterExpression: `s = ${key}`, ExpressionAttributeValues: { [key]: { S } } });
  withValue(":".padEnd(255, "a"), "")();
  assert.throws(withValue(":".padEnd(256, "a"), ""), /too long/);
  withValue(":a", "x".repeat(2 ** 21 - 2))();
  assert.throws(withValue(":a", "x".repeat(2 ** 21 - 1)), /2 MB/);
});

test("a search for a large map in a list goes through the map's names once", () => {
  let listings = 0;
  const large = new Proxy(Object.fromEntries(Array.from({ length: 100 }, (_, index) => [index, N(index)])), {
    ownKeys(map) {
      listings++;
      return Reflect.ownKeys(map);
    },
  });
  assert.ok(!holds(conditionOf("contains(l, m)"), { l: { L: Array(100).fill({ M: {} }) }, m: { M: large } }));
  assert.equal(listings, 1);
});

const UPDATES: Readonly<Record<string, object>> = {
  "SET n = s, s = n": { n: ITEM.s, s: ITEM.n },
  "set x = if_not_exists(x, :10) - n, n = (n + :1)": { x: N(8), n: N(3) },
  "SET l = list_append(:list, if_not_exists(l, gone))": { l: L(9, 1, 2, 3) },
  "SET l = list_append(list_append(:list, l), :list)": { l: L(9, 1, 2, 3, 9) },
  "REMOVE l[0], l[2], l[3] SET l[10] = :1, l[9] = :3, l[1] = :10": { l: L(10, 3, 1) },
  "REMOVE gone, m.l ADD m.n :2, x :1, ss :bc": { m: { M: { n: N(3) } }, x: N(1), ss: { SS: ["a", "b", "c"] } },
  "DELETE ss :bc, gone :bc": { ss: { SS: ["a"] } },
  "DELETE ss :ba": { ss: undefined },
  "ADD #proto :1": Object.fromEntries([["__proto__", N(1)]]),
};

test("updates read the item as it was before", () => {
  const updated = (source: string) => applyUpdate(updateOf(source), ITEM);
  for (const [source, changes] of Object.entries(UPDATES)) {
    assert.equal(JSON.stringify(updated(source)), JSON.stringify({ ...ITEM, ...changes }), source);
  }
  const update = updateOf("SET m.n = :3, l[7] = :10 REMOVE s");
  assert.deepEqual(updatedOld(update, ITEM), { m: { M: { n: N(1) } }, s: ITEM.s });
  assert.deepEqual(updatedNew(update, ITEM), { m: { M: { n: N(3) } }, l: L(10) });
  assertRefuses(updated, {
    "SET n = :1 SET s = :1": /"SET" section can only be used once/,
    "SET n = n + :1 + :1": /Syntax error/,
    "SET m.n = :1 REMOVE m": /overlap.*path one: \[m, n\], path two: \[m\]/,
    "REMOVE m.n, m[0]": /conflict.*path one: \[m, n\], path two: \[m, \[0\]\]/,
    "SET n = size(s)": /not allowed in an update/,
    "ADD l :list": /operator: ADD, operand type: LIST/,
    "DELETE n :1": /operator: DELETE, operand type: NUMBER/,
    "SET x = :1, y = x": /does not exist in the item/,
    "SET n = s + :1": /incorrect data type/,
    "ADD ss :1": /incorrect data type/,
    "SET m[0] = :1": /invalid for update/,
    "REMOVE gone.x": /invalid for update/,
  });
});

test("an update cannot nest too deep, or multiply a large attribute", () => {
  const deepen = updateOf("SET m.m = m");
  let item: Item = { m: { M: {} } };
  for (let level = 2; level <= 32; level++) item = applyUpdate(deepen, item);
  assert.throws(() => applyUpdate(deepen, item), /Nesting Levels/);
  assert.throws(() => applyUpdate(updateOf("SET a = s, b = s"), { s: { S: "x".repeat(300_000) } }), /Item size/);
});

test("a projection keeps the order of lists, and leaves out what it does not find", () => {
  assert.deepEqual(projected("l[2], l[0], l[8], m.gone, s.x, #dotted, #proto"), { l: L(1, 3), "m.n": N(10) });
  assertRefuses(projected, { "n, n": /overlap/, "n,": /Syntax/, "l[-1]": /Syntax/, "l[99999999999]": /List index/ });
});

function rangeOf(source: string): KeyRange {
  const sort = [
    { name: "s", type: "S" },
    { name: "t", type: "N" },
  ] as const;
  return keyRangeOf(parse("KeyCondition", source).keyCondition as Condition, [{ name: "n", type: "N" }], sort);
}

test("a key condition names the partition, and sort attributes from the left", () => {
  assert.deepEqual(rangeOf("(:3 > t AND s = :a) AND n = :2"), {
    partition: [N(2)],
    sort: [
      { operator: "=", value: { S: "a" } },
      { operator: "<", value: N(3) },
    ],
  });
  assertRefuses(rangeOf, {
    "s = :a": /missed key schema element: n/,
    "n = :1 AND t = :1": /missed key schema element: s/,
    "n > :1": /not supported/,
    "n = :1 AND s > :a AND t = :1": /not supported/,
    "n = :1 AND s = :a AND t = :1 AND x = :1": /not supported/,
    "n = :1 OR n = :2": /Invalid operator used in KeyConditionExpression: OR/,
    "n = :1 AND n = :2": /one condition per key/,
    "n = :a": /does not match schema type/,
    "n = :1 AND s = :empty": /empty string/,
    "n.x = :1": /nested attributes/,
    "size(n) = :1": /nested operations/,
    "n = :1 AND begins_with(:a, s)": /first operand/,
  });
});

const comparing = (name: string, ...values: AttributeValue[]) => ({
  ComparisonOperator: name,
  AttributeValueList: values,
});

test("legacy parameters", () => {
  const meets = (Expected: object, ConditionalOperator?: string) =>
    holds(read({ Expected, ConditionalOperator }).condition as Condition, ITEM);
  assert.ok(meets({ "m.n": { Value: N(10) }, name: { Exists: false }, l: comparing("NOT_CONTAINS", N(9)) }));
  const halfTrue = { n: comparing("BETWEEN", N(1), N(10)), s: comparing("NULL") };
  assert.deepEqual([meets(halfTrue), meets(halfTrue, "OR")], [false, true]);
  const AttributeUpdates = { l: { Action: "ADD", Value: L(2) }, s: { Action: "DELETE" }, "m.n": { Value: N(1) } };
  const update = read({ AttributeUpdates }).update as Update;
  assert.deepEqual(applyUpdate(update, { l: L(1), s: N(1) }), { l: L(1, 2), "m.n": N(1) });
  const deletion = read({ AttributeUpdates: { s: { Action: "DELETE" } } }).update as Update;
  assert.deepEqual([update, deletion, updateOf("REMOVE s")].map(createsItem), [true, false, false]);
});

test("parameters that do not go together are refused", () => {
  const refused: [object, RegExp][] = [
    [{ Expected: { n: { Exists: true } } }, /Value must be provided when Exists is true/],
    [{ Expected: { n: { Exists: false, Value: N(1) } } }, /Value cannot be used/],
    [{ ScanFilter: { n: comparing("EQ") } }, /Invalid number of argument/],
    [{ ScanFilter: { n: comparing("LT", L()) } }, /LT is not valid for L/],
    [{ KeyConditions: { n: comparing("NE", N(1)) } }, /not an indexable operation/],
    [{ AttributeUpdates: { n: { Action: "PUT" } } }, /Only DELETE/],
    [{ AttributesToGet: ["n", "n"] }, /Duplicate value/],
    [{ AttributesToGet: ["n"], FilterExpression: "a = b" }, /Can not use both/],
    [{ ExpressionAttributeNames: { "#n": "n" } }, /only be specified when using expressions/],
    [{ ProjectionExpression: "n", ExpressionAttributeNames: {} }, /must not be empty/],
    [{ ProjectionExpression: "n", ExpressionAttributeNames: { n: "n" } }, /invalid key/],
    [{ ProjectionExpression: "n", ExpressionAttributeNames: { "#n": "n" } }, /unused in expressions: keys: \{#n\}/],
    [{ FilterExpression: "n = :n", ExpressionAttributeValues: { ":n": {} } }, /invalid value: .* for key :n/],
  ];
  for (const [request, message] of refused) assert.throws(() => read(request), message);
});

test("fuzz: a mutated expression is refused or gives a valid result, and never changes the stored item", () => {
  const random = new SeededRandom(SEED);
  const stored = structuredClone(ITEM);
  const assertValid = (item: Item) => assert.doesNotThrow(() => checkedItem(item));
  const kinds: [sources: string[], run: (source: string) => unknown][] = [
    [[...TRUE, ...FALSE], (source) => assert.equal(typeof holds(conditionOf(source), ITEM), "boolean")],
    [Object.keys(UPDATES), (source) => assertValid(applyUpdate(updateOf(source), ITEM))],
    [["l[2], l[0], m.l, #proto"], (source) => assertValid(projected(source))],
    [["n = :1", "n = :1 AND begins_with(s, :a)", "n = :1 AND s = :a AND t BETWEEN :1 AND :2"], rangeOf],
  ];
  const tokensOf = (source: string): string[] => source.match(/[#:]?\w+|[<>=]+|\S/g) ?? [];
  const words = [...kinds.flatMap(([sources]) => sources.flatMap(tokensOf)), ..."#:'\0é😀", "\ud800", "<EOF>"];
  for (const [sources, run] of kinds) {
    let accepted = 0;
    for (let round = 0; round < 1000; round++) {
      const tokens = tokensOf(pick(random, sources));
      for (let edits = pick(random, [1, 1, 1, 2, 8]); edits > 0; edits--) {
        const added = Array.from({ length: pick(random, [0, 1, 1, 1, 2]) }, () => pick(random, words));
        tokens.splice(pick(random, [0, ...tokens.keys()]), pick(random, [0, 1, 1, 2]), ...added);
      }
      try {
        run(tokens.join(" "));
        accepted++;
      } catch (error) {
        assert.ok(error instanceof DynamoError, `${tokens.join(" ")}: ${error}`);
      }
    }
    assert.ok(accepted > 10, `only ${accepted} mutations of "${sources[0]}" reach the evaluation`);
  }
  assert.deepEqual(ITEM, stored);
});
