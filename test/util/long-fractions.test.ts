/** Which digits the fractions of a function's result get. A and B have one double, and ONE has the double 1. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseWithBigInts, stringifyWithBigInts } from "../../src/util/big-integers.js";
import { LongFractions, UncertainFraction } from "../../src/util/long-fractions.js";

const NUMBERS: Readonly<Record<string, string>> = {
  A: "0.12345678901234567891",
  B: "0.12345678901234567892",
  ROUNDED: "0.12345678901234568",
  ONE: "1.00000000000000000001",
  ID: "1726275868403174267",
};

/** `{x:A,n:'a'}` as JSON. */
function jsonOf(short: string): string {
  const quoted = short.replace(/(\w+):/g, '"$1":').replaceAll("'", '"');
  return quoted.replace(/\b[A-Z]+\b/g, (name) => NUMBERS[name] as string);
}

/** A function of a user, which gets parsed JSON. */
type Change = (...values: ReturnType<typeof JSON.parse>[]) => unknown;

/** The first text is that of the key that is written. */
function changed(texts: readonly string[], change: Change): string {
  const fractions = new LongFractions(false);
  const values = texts.map((text) => parseWithBigInts(text, false));
  for (const [index, text] of texts.entries()) fractions.onRead(text, values[index], `k${index}`);
  const value = change(...values);
  return fractions.restore(value, stringifyWithBigInts(value) as string, "k0");
}

const copy = structuredClone;
const liked = (post: { likes: number }) => ({ ...post, likes: post.likes + 1 });

/** Each row has the values that are read, with spaces between them. A pattern stands for a refusal. */
const CASES: readonly (readonly [name: string, read: string, Change, written: string | RegExp])[] = [
  ["an untouched field", "{x:A,id:ID,likes:0}", liked, "{x:A,id:ID,likes:1}"],
  ["a whole value", "ONE", (x) => x, "ONE"],
  ["extremes and spellings", "[-0.12345678901234567890,1e-400,19.990]", copy, "[-0.12345678901234567890,1e-400,19.99]"],
  ["a copy in another field", "{x:A}", ({ x }) => ({ x, of: [{ y: x }] }), "{x:A,of:[{y:A}]}"],
  ["a copy from another key", "{} {x:A}", (_, { x }) => [x], "[A]"],
  ["the same digits twice", "[A,A]", (list) => list.slice(1), "[A]"],
  ["a changed number", "{x:A,y:ONE}", () => ({ x: 7, y: 2 }), "{x:7,y:2}"],
  ["a short double in its place", "{a:[{x:ONE}],likes:5}", (old) => liked(copy(old)), "{a:[{x:ONE}],likes:6}"],
  ["a short double in its object", "[{x:2},{x:ONE}]", (list) => list.slice(1), "[{x:ONE}]"],
  ["an object of another key", "{} {x:ONE}", (_, other) => ({ other }), "{other:{x:ONE}}"],
  ["texts like numbers and marks", "['A','~0','~1',A]", copy, "['A','~0','~1',A]"],
  ["odd names", "{__proto__:ONE}", (old) => ({ ...old }), "{__proto__:ONE}"],
  ["toJSON", "{x:A}", ({ x }) => [{ toJSON: () => ({ x }) }], "[{x:A}]"],
  ["an integer with the same double", "[ID,ID.5]", copy, "[ID,ID.5]"],
  ["two fractions that are both dropped", "{a:A,b:B}", () => ({}), "{}"],
  ["a short double that may be computed", "{x:ONE,likes:0}", liked, /field "likes" .* new, or a copy of 1\.0+1,/],
  ["a short double that is renamed", "{x:ONE}", ({ x }) => ({ y: x }), /field "y"/],
  ["a short double that moves in a list", "[0,ONE]", (list) => list.slice(1), /index 0 of a list/],
  ["its place in another key", "{x:0} {x:ONE}", () => ({ x: 1 }), /field "x"/],
  ["one of two neighbours", "[A,B]", (list) => list.slice(1), /different digits were read as 0\.12345678901234568/],
  ["neighbours that may be swapped", "{a:A,b:B}", ({ a, b }) => ({ a: b, b: a }), /different digits/],
  ["a neighbour that is exact", "{a:A} {b:ROUNDED}", (_, other) => other, /different digits/],
  ["a short neighbour", "{x:ONE} {y:1}", (_, { y }) => ({ x: y }), /different digits/],
];

for (const [name, read, change, written] of CASES) {
  test(`fractions: ${name}`, () => {
    const run = () => changed(read.split(" ").map(jsonOf), change);
    if (typeof written === "string") assert.equal(run(), jsonOf(written));
    else assert.throws(run, (error) => error instanceof UncertainFraction && written.test(error.message));
  });
}

test("a read of JSON that is too deep to be written does not overflow the stack", () => {
  const deep = `${"[".repeat(20_000)}${NUMBERS.ONE}${"]".repeat(20_000)}`;
  assert.equal(
    changed([deep], () => 2),
    "2",
  );
});
