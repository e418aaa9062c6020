import assert from "node:assert/strict";
import { test } from "node:test";
import { FirstRound } from "../../../src/core/repair/tombstone-collection.js";
import { DIGEST_BYTES } from "../../../src/util/hash.js";

const dead = (row: number, digest = row, upToUs = 0) => ({
  row: Uint8Array.of(row),
  digest: new Uint8Array(DIGEST_BYTES).fill(digest),
  upToUs,
});
const both = new Map([
  ["n1", 1n],
  ["n2", 2n],
]);

test("a row is due after the wait, and confirmed only by the same owners in the same incarnations", () => {
  const cases = [
    { second: both, agreed: true },
    { second: new Map([...both, ["n2", 3n]]), agreed: false },
    { second: new Map([["n1", 1n]]), agreed: false },
    { second: undefined, agreed: false },
  ] as const;
  for (const { second, agreed } of cases) {
    const votes = new FirstRound(100, 10);
    votes.note(dead(1), 1000, both);
    assert.equal(votes.stageOf(dead(1), 1100), "waiting");
    assert.equal(votes.stageOf(dead(1), 1101), "due");
    assert.equal(votes.confirm(dead(1), second), agreed);
    assert.equal(votes.stageOf(dead(1), 2000), "unknown");
    assert.equal(votes.confirm(dead(1), both), false);
  }
});

test("the number of first votes is limited, and votes whose row is gone are removed", () => {
  const votes = new FirstRound(100, 2);
  for (let index = 0; index < 3; index++) votes.note(dead(index), 1000, both);
  assert.ok(votes.isFull);
  assert.equal(votes.stageOf(dead(2), 5000), "unknown");
  votes.endPass(1100);
  assert.ok(votes.isFull);
  votes.endPass(1101);
  assert.ok(!votes.isFull);
});

test("a vote on another state, or on ids up to another time, does not count", () => {
  const votes = new FirstRound(100, 10);
  votes.note(dead(1, 1, 50), 1000, both);
  assert.equal(votes.upToUs(Uint8Array.of(1)), 50);
  assert.equal(votes.upToUs(Uint8Array.of(2)), undefined);
  for (const other of [dead(1, 2, 50), dead(1, 1, 51), dead(1, 1)]) assert.equal(votes.stageOf(other, 2000), "unknown");
  assert.equal(votes.stageOf(dead(1, 1, 50), 2000), "due");
  assert.ok(!votes.confirm(dead(1, 2, 50), both));
  assert.equal(votes.upToUs(Uint8Array.of(1)), undefined);
});
