/** Which options fit which file, and how much of it is read before anything is stored. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { planSurvey, type SurveyFacts, type SurveyPlan } from "../../src/cli/import/survey-plan.js";

const PLAIN: SurveyFacts = {
  content: "cells",
  given: [],
  nulls: [],
  hasValue: false,
  bucketType: "register",
  canBeReadTwice: true,
};
const FIRST_ROWS = { kind: "read-cells", rows: "first", seeksEscapes: false } as const;
const ALL_ROWS = { ...FIRST_ROWS, rows: "all" } as const;

const CASES: readonly [name: string, facts: Partial<SurveyFacts>, plan: SurveyPlan][] = [
  ["plain CSV", {}, FIRST_ROWS],
  ["types", { given: ["types"] }, ALL_ROWS],
  ["types in a pipe", { given: ["types"], canBeReadTwice: false }, FIRST_ROWS],
  ["a word for null", { given: ["null"], nulls: ["NULL"] }, FIRST_ROWS],
  ["an escape for null", { given: ["null"], nulls: ["\\N"] }, { ...ALL_ROWS, seeksEscapes: true }],
  [
    "an escape for null in a pipe",
    { given: ["null"], nulls: ["\\N"], canBeReadTwice: false },
    { ...FIRST_ROWS, seeksEscapes: true },
  ],
  ["an escape for null in a dump", { given: ["from", "null"], nulls: ["\\N"] }, FIRST_ROWS],
  ["a set", { bucketType: "set" }, FIRST_ROWS],
  ["types for a set", { given: ["types"], bucketType: "set" }, { kind: "types-for-set" }],
  ["skipped columns", { given: ["skip"] }, FIRST_ROWS],
  ["one column", { hasValue: true }, FIRST_ROWS],
  ["skipped columns beside one column", { given: ["skip"], hasValue: true }, { kind: "skip-beside-value" }],
  ["JSON", { content: "json" }, { kind: "keep-values" }],
  ["JSON with types", { content: "json", given: ["types"] }, { kind: "option-needs-cells", option: "types" }],
  ["JSON with a writer", { content: "json", given: ["from", "types"] }, { kind: "json-is-no-dump" }],
  ["dumped JSON", { content: "dumped-json", given: ["from"] }, { kind: "keep-values" }],
  [
    "dumped JSON to nest",
    { content: "dumped-json", given: ["from", "nest"] },
    { kind: "option-needs-cells", option: "nest" },
  ],
  ["an export", { content: "export" }, { kind: "keep-values" }],
  ["an export with a writer", { content: "export", given: ["from"] }, { kind: "option-needs-cells", option: "from" }],
];

for (const [name, facts, plan] of CASES) {
  test(`the survey of ${name}: ${plan.kind}`, () => assert.deepEqual(planSurvey({ ...PLAIN, ...facts }), plan));
}
