/** A minute of every kind of fault on real processes; see docs/internals/testing.md. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SEED } from "../seed.js";
import { textOf } from "./torture/report.js";
import { torture } from "./torture/torture.js";

test("five nodes lose no acknowledged write in a minute of faults", async () => {
  const said: string[] = [];
  const report = await torture({ minutes: 1, nodes: 5, seed: SEED, say: (sentence) => said.push(sentence) });
  assert.ok(report.ok, [...report.violations, ...said, textOf(report)].join("\n"));
  assert.ok(report.operations.safe > 100, textOf(report));
  assert.ok(report.bank.transfers > 0 && report.bank.sums > 1, textOf(report));
});
