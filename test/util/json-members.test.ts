import assert from "node:assert/strict";
import { test } from "node:test";
import { parseMembers } from "../../src/util/json-members.js";
import { pick, SeededRandom } from "../../src/util/seeded-random.js";
import { SEED } from "../seed.js";

const NAMES = ["a", "é😀", '"a":', "\\", "__proto__", "\ud800", "7"];
const PIECES = ['"', "\\", "\\".repeat(40), "}", "]", "{", ",", ',"a":', "é", "x", "x".repeat(63), "x".repeat(200)];

test("the members of a large object are those that JSON.parse finds, and broken JSON throws nothing", () => {
  const random = new SeededRandom(SEED);
  const some = <Each>(make: () => Each): Each[] => Array.from({ length: pick(random, [0, 1, 3, 6]) }, make);
  const entries = (depth: number) => some((): [string, unknown] => [pick(random, NAMES), draw(depth)]);
  const draw = (depth: number): unknown => {
    const kind = pick(random, depth === 0 ? ["text", "null"] : ["text", "list", "object"]);
    if (kind === "text") return some(() => pick(random, PIECES)).join("");
    if (kind === "null") return null;
    return kind === "list" ? some(() => draw(depth - 1)) : Object.fromEntries(entries(depth - 1));
  };
  for (let round = 0; round < 500; round++) {
    const object = Object.fromEntries([...entries(2), ["large", "x".repeat(1024)], ...entries(2)]);
    const names = some(() => pick(random, NAMES));
    const json = Buffer.from(JSON.stringify(object));
    const wanted = Object.entries(object).filter(([name]) => names.includes(name));
    assert.deepEqual(parseMembers(json, names), Object.fromEntries(wanted));
    assert.doesNotThrow(() => parseMembers(json.subarray(round % 7, json.length - round), names));
  }
});
