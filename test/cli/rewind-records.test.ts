/** What a rewind makes of single records: which parts it shows, and which states are its own unfinished work. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Content, correctionsOf, isHalfCorrected } from "../../src/cli/rewind/corrections.js";
import { differencesOf, differencesText } from "../../src/cli/rewind/differences.js";

const put = (value: string | Buffer, contentType = "text/plain", expiresAt?: string): Content => ({
  value: Buffer.from(value),
  contentType,
  expiresAt,
});
const json = (value: unknown) => put(JSON.stringify(value), "application/json");
const op = (value: unknown): Content[] => [{ op: JSON.stringify(value) }];
const shown = (present: Content[], past: Content[]) => differencesText(differencesOf(present, past));
const PADDING = "x".repeat(100);

test("of two documents, each member that differs is shown, wherever it stands", () => {
  const order = { id: PADDING, total: 4711, address: { street: PADDING, zip: "10115" }, note: "gift" };
  const damaged = { id: PADDING, total: 0, address: { street: PADDING, zip: null }, extra: true };
  assert.equal(
    shown([json(damaged)], [json(order)]),
    'total: 0 -> 4711; address.zip: null -> "10115"; extra: true -> (none); note: (none) -> "gift"',
  );
  const [a, b] = ["9007199254740993", "9007199254740992"].map((id) => put(`{"a":"${PADDING}","id":${id}}`));
  assert.equal(shown([a as Content], [b as Content]), "id: 9007199254740993 -> 9007199254740992");
});

test("of two sets or lists, the elements that only one has are shown, and the rest is counted", () => {
  const elements = Array.from({ length: 100 }, (_, index) => `e${index}`);
  assert.equal(shown(op({ add: elements.slice(0, -1) }), op({ add: elements })), 'add.*: (none) -> "e99"');
  assert.match(shown(op({ add: elements.slice(20) }), op({ add: elements })), /"e7"; and 12 other parts$/);
  assert.match(shown([json([PADDING, 1, 2])], [json([PADDING, 2, 1])]), /^…x+",1,2\] -> …x+",2,1\]$/);
});

test("of texts and bytes, the place of the first difference is shown", () => {
  assert.match(shown([put(`${PADDING}bad${PADDING}`)], [put(`${PADDING}good`)]), /^…x{16}badx+… -> …x{16}good$/);
  const emoji = "😀".repeat(50);
  assert.match(shown([put(`${emoji}😁`)], [put(`${emoji}😂`)]), /^…😀+😁 -> …😀+😂$/u);
  assert.equal(shown([put(Buffer.of(255, 1))], [put(Buffer.of(255, 2))]), "0xff01 -> 0xff02");
});

test("a type, an expiry or one sibling may be all that differs", () => {
  assert.equal(shown([put("1")], [json(1)]), "(type): text/plain -> application/json");
  const expiring = put("1", "text/plain", "2999-01-01T00:00:00Z");
  assert.equal(shown([expiring], [put("1")]), "(expiry): 2999-01-01T00:00:00Z -> (none)");
  assert.equal(shown([put("book")], [put("book"), put("pen")]), "(none) -> pen");
});

test("only the exact result of a correction's first writes is half corrected", () => {
  const past = op({ set: { name: "ada" }, counters: { visits: 3 } });
  const damaged = op({ set: { name: "bad", junk: 1 }, counters: { visits: 9 } });
  const isHalf = (present: unknown) => isHalfCorrected("map", op(present), damaged, past);
  assert.ok(isHalf({ set: { name: "bad" } }));
  assert.ok(!isHalf({ set: { name: "newer" } }));
  assert.ok(!isHalf({ set: { name: "bad", later: 1 } }));
  assert.ok(!isHalf({ set: { name: "bad", junk: 1 } }));
  assert.ok(!isHalf({}));

  assert.ok(isHalfCorrected("set", [], op({ add: ["b"] }), op({ add: ["a"] })));
  assert.ok(!isHalfCorrected("set", op({ add: ["c"] }), op({ add: ["b"] }), op({ add: ["a"] })));
  assert.ok(!isHalfCorrected("set", [], op({ add: ["a"] }), op({ add: ["a", "b"] })));
  const siblings = [put("book"), put("pen")];
  assert.ok(isHalfCorrected("siblings", [put("book")], [put("bad")], siblings));
  assert.ok(!isHalfCorrected("siblings", [put("pen")], [put("bad")], siblings));
  assert.ok(!isHalfCorrected("siblings", [], [put("bad")], siblings));
});

test("a count that one increment cannot correct gets several", () => {
  const most = Number.MAX_SAFE_INTEGER;
  assert.deepEqual(correctionsOf("counter", op({ add: -5 }), op({ add: most })), [
    ...op({ add: most }),
    ...op({ add: 5 }),
  ]);
});
