/** Glob patterns. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { Glob } from "../../src/util/glob.js";
import { SEED } from "../seed.js";

test("a glob matches as in Redis", () => {
  const cases: Record<string, readonly [matching: string[], others: string[]]> = {
    "h?llo": [["hello"], ["hllo", "hello!"]],
    "h*llo": [["hllo", "hellollo"], ["hell"]],
    "h[ae]llo": [["hallo"], ["hillo"]],
    "h[^e]llo": [["hallo"], ["hello"]],
    "[c-a]*": [
      ["b", "cat"],
      ["d", ""],
    ],
    "a\\*": [["a*"], ["ab"]],
    "[\\]]": [["]"], ["\\"]],
    "a[b": [["ab"], ["a[b"]],
    "a\\": [["a\\"], ["a"]],
    "**": [["", "any"], []],
    [`${"*a".repeat(200)}b`]: [[], ["a".repeat(1000)]],
  };
  for (const [pattern, [matching, others]] of Object.entries(cases)) {
    const glob = new Glob(pattern);
    const found = [...matching, ...others].filter((text) => glob.matches(text));
    assert.deepEqual(found, matching, pattern);
  }
});

test("a glob of any length agrees with a regular expression", async () => {
  const part = fc.constantFrom(
    ["a", "a", "a"],
    ["€", "€", "€"],
    ["?", ".", "→"],
    ["[^a]", "[^a]", "b"],
    ["[b-a€]", "[ab€]", "€"],
    ["\\*", "\\*", "*"],
  );
  const pieces = fc.array(fc.array(part, { maxLength: 40, size: "max" }), { minLength: 1, maxLength: 4 });
  const property = fc.property(pieces, fc.constantFrom("", "a", "b€"), fc.nat(100), (all, filler, cutAt) => {
    const joined = (column: number, star: string) =>
      all.map((piece) => piece.map((each) => each[column]).join("")).join(star);
    const glob = new Glob(joined(0, "*"));
    const text = joined(2, filler);
    const other = text.slice(0, cutAt) + text.slice(cutAt + 1);
    assert.ok(glob.matches(text));
    assert.equal(glob.matches(other), new RegExp(`^${joined(1, ".*")}$`).test(other));
  });
  await fc.assert(property, { seed: SEED });
});

test("a match reads each character once, and a set in brackets once for each different character", () => {
  const text = "a".repeat(100_000);
  for (const pattern of [`*[${"b".repeat(1000)}]`, `*${"a".repeat(1000)}b`]) {
    const glob = new Glob(pattern);
    assert.ok(!glob.matches(text));
    assert.ok(glob.steps <= 32 * text.length + pattern.length, String(glob.steps));
  }
});
