/** `murmur simulate`: wrong options. simulate.long.ts runs seeds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { murmur } from "./harness.js";

test("a seed that is not a number, and a trace of several seeds, are refused", async () => {
  for (const words of [
    ["--seed", "x"],
    ["--seed", "-1"],
    ["--seeds", "0"],
    ["--seeds", "1.5"],
    ["--seeds", "2", "--trace"],
  ]) {
    const { code, stdout, stderr } = await murmur(["simulate", ...words]);
    assert.equal(code, 2, words.join(" "));
    assert.equal(stdout, "");
    assert.match(stderr, new RegExp(words[0] as string));
  }
});
