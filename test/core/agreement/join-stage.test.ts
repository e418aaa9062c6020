/** The stages in which a store returns into agreements, as a table. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type JoinFacts, type JoinStage, joinStageOf } from "../../../src/core/agreement/join-stage.js";

const CAUGHT_UP: JoinFacts = {
  isRebuilding: false,
  isBusy: false,
  ownsAny: true,
  isAlone: false,
  isFirstStore: false,
  isNeeded: true,
  isClockOff: false,
  hasFloorPassed: true,
  isCovered: true,
  hasOldRecords: false,
};

/** Each fact that leads to another stage, from the last stage back to the first. */
const TABLE: readonly [Partial<JoinFacts>, JoinStage][] = [
  [{}, "caught-up"],
  [{ hasOldRecords: true }, "deleting-old-records"],
  [{ isCovered: false }, "asking-peers"],
  [{ hasFloorPassed: false }, "awaiting-floor"],
  [{ isClockOff: true }, "awaiting-floor"],
  [{ isNeeded: false }, "not-needed"],
  [{ isFirstStore: true }, "nothing-forgotten"],
  [{ isAlone: true }, "nothing-forgotten"],
  [{ ownsAny: false }, "owns-nothing"],
  [{ isBusy: true }, "busy"],
  [{ isRebuilding: true }, "rebuilding"],
];

test("each fact leads to its stage, also beside a fact of a later stage", () => {
  for (const [index, [fact, stage]] of TABLE.entries()) {
    for (const [later] of TABLE.slice(0, index + 1))
      assert.equal(joinStageOf({ ...CAUGHT_UP, ...later, ...fact }), stage, JSON.stringify([fact, later]));
  }
});
