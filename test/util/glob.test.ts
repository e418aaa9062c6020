/** Glob patterns. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { matchesGlob } from "../../src/util/glob.js";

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
    const found = [...matching, ...others].filter((text) => matchesGlob(pattern, text));
    assert.deepEqual(found, matching, pattern);
  }
});
