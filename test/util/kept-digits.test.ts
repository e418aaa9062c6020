/** Which digits the numbers of a function's result get. A, B and C have one double, which is written as ROUNDED. */
import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { KeptDigits } from "../../src/util/kept-digits/kept-digits.js";
import { hasRoundedNumber, isKnownAsRounded } from "../../src/util/kept-digits/rounded-numbers.js";
import "../seed.js";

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
const numbered = (list: object[]) => list.map((each, at) => ({ ...each, at }));
const NAMED = "[{id:A,n:'a',t:7},{id:B,n:'b',t:8},{id:C,n:'c',t:9}]";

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
  ["copies that move", NAMED, (list) => copy(list).reverse().slice(1), "[{id:B,n:'b',t:8},{id:A,n:'a',t:7}]"],
  ["copies with counts", "[{id:A,likes:0},{id:B,likes:1}]", (l) => l.map(liked), "[{id:A,likes:1},{id:B,likes:2}]"],
  ["one copy", "[{id:A,likes:0},{id:B,likes:1}]", ([a, b]) => [b, liked(a)], "[{id:B,likes:1},{id:A,likes:1}]"],
  [
    "one copy that gets the state of a record which is still there",
    "[{id:A,state:'new'},{id:B,state:'paid'}]",
    ([a, b]) => [{ ...a, state: "paid" }, b],
    "[{id:A,state:'paid'},{id:B,state:'paid'}]",
  ],
  [
    "sorted copies",
    "[{id:A,u:{r:9,n:'a'}},{id:B,u:{r:8,n:'b'}}]",
    (list) => copy(list).reverse(),
    "[{id:B,u:{r:8,n:'b'}},{id:A,u:{r:9,n:'a'}}]",
  ],
  // The results of the next rows are also those of a function that has kept the other record, or moved both.
  [
    "a list that is numbered anew",
    "[{id:A,at:0},{id:B,at:1}]",
    (l) => numbered(l.slice(1)),
    "[{id:ROUNDED,at:0}]",
    "lost",
  ],
  [
    "a state that is handed on",
    "[{id:A,state:'running'},{id:B,state:'waiting'}]",
    ([, next]) => [{ ...next, state: "running" }],
    "[{id:ROUNDED,state:'running'}]",
    "lost",
  ],
  [
    "a state and a position that are handed on",
    "[{id:A,state:'running',at:0},{id:B,state:'waiting',at:1}]",
    ([, next]) => numbered([{ ...next, state: "running" }]),
    "[{id:ROUNDED,state:'running',at:0}]",
    "lost",
  ],
  [
    "a copy that gets the state of another copy",
    "[{id:A,state:'new'},{id:B,state:'paid'}]",
    ([a, b]) => [{ ...a, state: "paid" }, { ...b }],
    "[{id:ROUNDED,state:'paid'},{id:B,state:'paid'}]",
    "lost",
  ],
  [
    "a flag that moves",
    "[{id:A,on:true},{id:B,on:false}]",
    ([a, b]) => [
      { ...a, on: false },
      { ...b, on: true },
    ],
    "[{id:ROUNDED,on:false},{id:ROUNDED,on:true}]",
    "lost",
  ],
  [
    "points that move",
    "[{id:A,points:100},{id:B,points:70}]",
    ([a, b]) => [
      { ...a, points: 70 },
      { ...b, points: 100 },
    ],
    "[{id:ROUNDED,points:70},{id:ROUNDED,points:100}]",
    "lost",
  ],
  [
    "a player who overtakes",
    "[{id:A,points:5},{id:B,points:6}]",
    ([a, b]) => [{ ...b }, { ...a, points: 9 }],
    "[{id:ROUNDED,points:6},{id:ROUNDED,points:9}]",
    "lost",
  ],
  [
    "copies that differ only in lists",
    "[{id:A,tags:['x']},{id:B,tags:['y']}]",
    (list) => copy(list).reverse(),
    "[{id:ROUNDED,tags:['y']},{id:ROUNDED,tags:['x']}]",
    "lost",
  ],
  [
    "copies that share their labels",
    "[{id:A,k:'x'},{id:B,k:'x'},{id:C,k:'y'},{id:ROUNDED,k:'y'}]",
    (list) => copy(list).reverse(),
    "[{id:ROUNDED,k:'y'},{id:ROUNDED,k:'y'},{id:ROUNDED,k:'x'},{id:ROUNDED,k:'x'}]",
    "lost",
  ],
  [
    "a copy in the place of another record",
    "{now:{id:A,n:'a',t:7},next:[{id:B,n:'b',t:8}]}",
    ({ next }) => ({ now: { ...next[0] } }),
    "{now:{id:ROUNDED,n:'b',t:8}}",
    "lost",
  ],
  [
    "a flag that moves between named records",
    "[{id:A,n:'a',on:true},{id:B,n:'b',on:false}]",
    ([a, b]) => [
      { ...a, on: false },
      { ...b, on: true },
    ],
    "[{id:A,n:'a',on:false},{id:B,n:'b',on:true}]",
  ],
  [
    "a state that moves between named records",
    "[{id:A,n:'a',state:'running'},{id:B,n:'b',state:'waiting'}]",
    ([a, b]) => [
      { ...a, state: "done" },
      { ...b, state: "running" },
    ],
    "[{id:A,n:'a',state:'done'},{id:B,n:'b',state:'running'}]",
  ],
  [
    "named records that are numbered anew",
    "[{id:A,n:'a',t:7,at:0},{id:B,n:'b',t:8,at:1}]",
    (list) => numbered(list.slice(1)),
    "[{id:B,n:'b',t:8,at:0}]",
  ],
  [
    "a key that gets the state of another",
    "{id:A,n:'a',t:7,state:'open'} {id:B,n:'b',t:8,state:'paid'}",
    (order) => ({ ...order, state: "paid" }),
    "{id:A,n:'a',t:7,state:'paid'}",
  ],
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

type Item = Record<string, unknown>;
type Edit = (list: Item[], set: (item: Item, fields: Item) => Item, first: number, second: number) => Item[];

/** Gives the record at `second` the field of the record at `first`, and that one `instead` or the other's field. */
const handOn =
  (field: string, instead?: unknown): Edit =>
  (list, set, first, second) => {
    const [given, taken] = [list[first]?.[field], instead ?? list[second]?.[field]];
    return list.map((item, at) =>
      set(item, at === second ? { [field]: given } : at === first ? { [field]: taken } : {}),
    );
  };

const EDITS = {
  remove: (list, _, first) => (list.length > 1 ? list.filter((_, at) => at !== first) : list),
  rotate: (list, _, first) => [...list.slice(first), ...list.slice(0, first)],
  reverse: (list) => [...list].reverse(),
  touch: (list, set) => list.map((item) => set(item, {})),
  renumber: (list, set) => list.map((item, position) => set(item, { position })),
  moveFlag: (list, set, first) => list.map((item, at) => set(item, { isDefault: at === first })),
  passState: handOn("state", "done"),
  swapStates: handOn("state"),
  swapPoints: handOn("points"),
  countUp: (list, set) => list.map((item) => set(item, { points: Number(item.points) + 1 })),
} satisfies Record<string, Edit>;
type EditName = keyof typeof EDITS;

/** Makes random edits of a list whose ids round alike, and compares the ids with those that strings would have kept. */
function checkEdits(fields: readonly string[], names: readonly EditName[], mayCopy: boolean, mayRound: boolean): void {
  const edit = fc.tuple(fc.constantFrom(...names), fc.nat(), fc.nat(), mayCopy ? fc.boolean() : fc.constant(false));
  const states = fc.array(fc.constantFrom("running", "waiting", "next"), { minLength: 2, maxLength: 5 });
  const property = fc.property(states, fc.array(edit, { minLength: 1, maxLength: 4 }), (all, edits) => {
    const exact = all.map((state, at) => {
      const item: Item = { name: `n${at}`, mail: `m${at}`, state, points: 10 + at, position: at, isDefault: at === 0 };
      const id = String(BigInt(NUMBERS.A as string) + BigInt(at));
      return { id, ...Object.fromEntries(fields.map((field) => [field, item[field]])) };
    });
    const change = (start: Item[]) =>
      edits.reduce((list, [name, first, second, isCopy]) => {
        const set = (item: Item, changes: Item) => Object.assign(isCopy ? { ...item } : item, changes);
        return EDITS[name](list, set, first % list.length, second % list.length);
      }, start);

    const { json, isLost } = changed([JSON.stringify(exact).replace(/"(\d{19})"/g, "$1")], change);
    const ids = json.match(/\d{19}/g) ?? [];
    const expected = change(exact).map(({ id }, at) => (mayRound && ids[at] === NUMBERS.ROUNDED ? ids[at] : id));
    assert.deepEqual({ ids: [...ids], isLost }, { ids: expected, isLost: expected.includes(NUMBERS.ROUNDED) });
  });
  fc.assert(property, { numRuns: 200 });
}

const MOVES: readonly EditName[] = ["remove", "rotate", "reverse", "touch", "renumber", "moveFlag"];
const ALL_EDITS = Object.keys(EDITS) as EditName[];
const CHANGING = ["state", "points", "position", "isDefault"];

test("a record gets its own id or a rounded one, if the function leaves as many of its labels alone as it sets", () => {
  checkEdits(["name", "mail", ...CHANGING], ALL_EDITS, true, true);
  checkEdits(["name", "state", "position", "isDefault"], [...MOVES, "passState", "swapStates"], true, true);
  checkEdits(["name", "points", "position", "isDefault"], [...MOVES, "swapPoints", "countUp"], true, true);
});

test("records without names get their own ids or rounded ones, if the function sets one field and keeps their order", () => {
  for (const [field, ...names] of [
    ["position", "renumber"],
    ["isDefault", "moveFlag"],
    ["state", "passState", "swapStates"],
    ["points", "swapPoints", "countUp"],
  ] as const) {
    checkEdits([field], ["remove", "touch", ...names], true, true);
  }
});

test("records keep their ids through any edits in place, and copies with two labels through any moves", () => {
  checkEdits(CHANGING, ALL_EDITS, false, false);
  checkEdits(["name", "mail", ...CHANGING], ["remove", "rotate", "reverse", "touch", "moveFlag"], true, false);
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
      assert.equal(hasRoundedNumber(text), rounded.includes(number), text);
    }
  }
  for (const integer of integers) assert.ok(isKnown(`[${"0.30000000000000004,".repeat(100)}{"id":${integer}}]`));
});
