/** The vector clock that the dashboard shows for a key, and how dots are written. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { dotText } from "../../src/util/words.js";
import { joinedClock } from "../../src/web/dashboard/joined-clock.js";

const dot = (actor: string, timeUs: number) => ({ actor, timeUs });

test("the clock of a key has the latest write of each actor that any replica has seen", () => {
  const joined = joinedClock([
    { vector: [dot("a", 70), dot("b", 10)], dots: [] },
    { vector: [dot("a", 9), dot("b", 40), dot("c", 50)], dots: [] },
  ]);
  assert.deepEqual(joined, { vector: [dot("b", 40), dot("c", 50), dot("a", 70)], dots: [] });
  assert.deepEqual(joinedClock([]), { vector: [], dots: [] });
});

test("a single write is listed once, and only while no version vector covers it", () => {
  const joined = joinedClock([
    { vector: [dot("a", 10)], dots: [dot("b", 40), dot("c", 90)] },
    { vector: [dot("b", 40)], dots: [dot("a", 20), dot("c", 90)] },
  ]);
  assert.deepEqual(joined.dots, [dot("a", 20), dot("c", 90)]);
});

test("a dot names its node, or else its store", () => {
  const stamp = { actor: "00000000000000ab", time: "2026-12-25T10:00:00.000001Z" };
  assert.equal(dotText({ ...stamp, node: "n2" }), "n2@2026-12-25T10:00:00.000001Z");
  assert.equal(dotText(stamp), "00000000000000ab@2026-12-25T10:00:00.000001Z");
});
