/** Which digits the numbers of a function's result get. A, B and C have one double, which is written as ROUNDED. */
import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { KeptDigits } from "../../src/util/kept-digits/kept-digits.js";
import { isKnownAsRounded, roundedNumbersIn } from "../../src/util/kept-digits/rounded-numbers.js";

const NUMBERS: Readonly<Record<string, string>> = {
  A: "1726275868403174267",
  B: "1726275868403174268",
  C: "1726275868403174269",
  ROUNDED: "1726275868403174100",
  ONE: "1.00000000000000000001",
};

/** `{id:A,n:'a'}` as JSON. */
function jsonOf(short: string): string {
  const quoted = short.replace(/(\w+):/g, '"$1":').replaceAll("'", '"');
  return quoted.replace(/\b[A-Z]+\b/g, (name) => NUMBERS[name] as string);
}

/** A function of a user, which gets parsed JSON. */
type Change = (...values: ReturnType<typeof JSON.parse>[]) => unknown;

/** The first text is that of the key that is written. */
function changed(texts: readonly string[], change: Change): { json: string; isLost: boolean } {
  const digits = new KeptDigits();
  const values = texts.map((text) => JSON.parse(text));
  for (const [index, text] of texts.entries()) digits.onRead(text, values[index], `k${index}`);
  const value = change(...values);
  const { json, lost } = digits.restore(value, JSON.stringify(value), "k0");
  return { json, isLost: lost !== undefined };
}

const copy = structuredClone;
const liked = (post: { likes: number }) => ({ ...post, likes: post.likes + 1 });
const NAMED = "[{id:A,n:'a'},{id:B,n:'b'},{id:C,n:'c'}]";

/** Each row has the values that are read, with spaces between them. */
const CASES: readonly (readonly [name: string, read: string, Change, written: string, lost?: "lost"])[] = [
  ["an untouched field", "{id:A,likes:0}", liked, "{id:A,likes:1}"],
  ["a whole value", "A", (id) => id, "A"],
  ["a fraction", "[-0.12345678901234567890,1e-400,19.990]", copy, "[-0.12345678901234567890,1e-400,19.99]"],
  ["an integer that would get an exponent", "[1000000000000000000000]", copy, "[1000000000000000000000]"],
  ["a copy in another field", "{id:A}", ({ id }) => ({ id, of: [{ post: id }] }), "{id:A,of:[{post:A}]}"],
  ["a changed number", "{id:A}", () => ({ id: 7 }), "{id:7}"],
  ["a computed number", "{id:A}", ({ id }) => ({ id: id * 2 }), "{id:3452551736806348300}"],
  ["a plain double that is computed", "{x:ONE,likes:0}", liked, "{x:ONE,likes:1}"],
  ["the same in a list", "{n:'a',x:[ONE]}", (old) => ({ ...copy(old), y: [1] }), "{n:'a',x:[ONE],y:[1]}"],
  ["a plain double that is renamed", "{x:ONE}", ({ x }) => ({ y: x }), "{y:1}", "lost"],
  ["one double in three fields", "{a:A,b:B,c:ROUNDED}", ({ a, b, c }) => ({ c, b, a }), "{c:ROUNDED,b:B,a:A}"],
  ["elements that move", "[A,5,ONE]", (list) => [0, ...list.reverse()], "[0,ONE,5,A]"],
  ["a longer list", "[A,B]", (list) => [0, ...list], "[0,A,B]"],
  ["a shorter list", "[A,B]", (list) => list.slice(1), "[ROUNDED]", "lost"],
  ["records that move", "[{id:A},{id:B},{id:C}]", (list) => list.reverse().slice(1), "[{id:B},{id:A}]"],
  ["copies that move", NAMED, (list) => copy(list).reverse().slice(1), "[{id:B,n:'b'},{id:A,n:'a'}]"],
  ["copies with counts", "[{id:A,likes:0},{id:B,likes:1}]", (l) => l.map(liked), "[{id:A,likes:1},{id:B,likes:2}]"],
  ["one copy", "[{id:A,likes:0},{id:B,likes:1}]", ([a, b]) => [b, liked(a)], "[{id:B,likes:1},{id:A,likes:1}]"],
  ["sorted copies", "[{id:A,u:{r:2}},{id:B,u:{r:1}}]", (l) => copy(l).reverse(), "[{id:B,u:{r:1}},{id:A,u:{r:2}}]"],
  [
    "copies that move and change",
    "[{id:A,n:'a'},{id:B,n:'b'}]",
    ([a, b]) => [{ ...b }, { ...a, n: "x" }],
    "[{id:ROUNDED,n:'b'},{id:ROUNDED,n:'x'}]",
    "lost",
  ],
  [
    "a copy in another list",
    "{todo:[{id:A,n:'a'}],done:[{id:B,n:'b'}]}",
    ({ todo, done }) => copy({ done: [...done, ...todo] }),
    "{done:[{id:B,n:'b'},{id:A,n:'a'}]}",
  ],
  ["the key's own number", "{id:A,likes:0} {id:B,likes:1}", liked, "{id:A,likes:1}"],
  ["the key's own exact number", "{id:ROUNDED,likes:0} {id:B,likes:1}", liked, "{id:ROUNDED,likes:1}"],
  ["the value of another key", "{id:A} {id:B}", (_, other) => other, "{id:B}"],
  ["a copy of it", "{id:A,n:'a'} {id:B,n:'b'}", (_, other) => ({ ...other }), "{id:ROUNDED,n:'b'}", "lost"],
  ["texts like numbers and marks", "['A','~0','~1',A]", copy, "['A','~0','~1',A]"],
  ["odd names", "{__proto__:A,id:1,id:B}", (old) => ({ ...old }), "{__proto__:A,id:B}"],
  ["toJSON", "{id:A}", ({ id }) => [new Date(0).getTime(), { toJSON: () => ({ id }) }], "[0,{id:A}]"],
];

for (const [name, read, change, written, lost] of CASES) {
  test(`digits: ${name}`, () => {
    const expected = { json: jsonOf(written), isLost: lost !== undefined };
    assert.deepEqual(changed(read.split(" ").map(jsonOf), change), expected);
  });
}

test("any value keeps all its digits, as itself and as a copy", () => {
  const { json } = fc.letrec<{ json: string }>((inner) => ({
    json: fc.oneof(
      { maxDepth: 4 },
      fc.constantFrom(...Object.values(NUMBERS), "1", "true", "null", '"a"', '"b"'),
      fc.array(inner("json"), { maxLength: 4 }).map((elements) => `[${elements.join()}]`),
      fc.dictionary(fc.constantFrom("a", "b", "c"), inner("json")).map((members) => {
        const texts = Object.entries(members).map(([name, text]) => `"${name}":${text}`);
        return `{${texts.join()}}`;
      }),
    ),
  }));
  fc.assert(
    fc.property(json, (text) => {
      assert.deepEqual(changed([text], copy), { json: text, isLost: false });
      assert.deepEqual(
        changed([text], (same) => same),
        { json: text, isLost: false },
      );
    }),
    { seed: 1, numRuns: 300 },
  );
});

test("a read of JSON that is too deep to be written does not overflow the stack", () => {
  const deep = `${"[".repeat(20_000)}${NUMBERS.A}${"]".repeat(20_000)}`;
  assert.equal(changed([deep], () => 1).json, "1");
});

test("plain reads notice rounded integers and overlong fractions", () => {
  const integers = ["9007199254740993", "-1726275868403174267"];
  const rounded = [...integers, "0.0001234567890123456789", "1234567890.123456789"];
  const exact = ["9007199254740992", "0.30000000000000004", "19.990000000000000000", '" 1726275868403174267"'];
  const isKnown = (text: string) => isKnownAsRounded(text, JSON.parse(text));
  for (const number of [...rounded, ...exact]) {
    for (const text of [number, `{"a":[1, ${number}]}`]) {
      assert.equal(isKnown(text), rounded.includes(number), text);
      assert.equal(roundedNumbersIn(text).length, Number(rounded.includes(number)), text);
    }
  }
  for (const integer of integers) assert.ok(isKnown(`[${"0.30000000000000004,".repeat(100)}{"id":${integer}}]`));
});
