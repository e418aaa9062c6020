/** The rules for an old record of a restored disk. test/core/replica/late-disks.test.ts has them in a cluster. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type DoubtFacts, type Fate, fateOf } from "../../../src/core/repair/doubtful-fate.js";

const ORDINARY: DoubtFacts = {
  areEnoughReady: true,
  hasNews: true,
  isLossOpen: false,
  isLossAccepted: false,
  hasWitness: true,
};

const CASES: readonly (readonly [string, Partial<DoubtFacts>, Fate])[] = [
  ["an ordinary restore", {}, "discard"],
  ["too few replicas are ready", { areEnoughReady: false, hasNews: false, isLossAccepted: true }, "merge"],
  ["a replica has not reported", { areEnoughReady: undefined }, "wait"],
  ["the news of losses have not come", { hasNews: false }, "wait"],
  ["only the disk's own table has a loss", { hasNews: false, isLossOpen: true }, "wait"],
  ["a loss is recorded", { isLossOpen: true, hasWitness: false }, "merge"],
  ["a loss is recorded, and another was accepted", { isLossOpen: true, isLossAccepted: true }, "merge"],
  ["a loss was accepted", { isLossAccepted: true }, "shelve-accepted-loss"],
  ["no replica could have noticed a loss", { hasWitness: false }, "shelve-no-witness"],
];

for (const [name, facts, fate] of CASES) {
  test(`${name}: ${fate}`, () => assert.equal(fateOf({ ...ORDINARY, ...facts }), fate));
}
