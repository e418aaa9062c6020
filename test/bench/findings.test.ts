/** A long bench keeps its figures when a step fails. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Findings } from "../../bench/shared/findings.js";

test("tables are shown at once, and outlast a step that fails", async () => {
  const shown: string[] = [];
  const findings = new Findings("small", { quick: true, onStep: ({ title }) => shown.push(title) });
  findings.add({ title: "early", columns: [], rows: [] });
  assert.deepEqual(shown, ["early"]);
  await findings.attempt("late", () => Promise.reject(new Error("broken")));
  const { title, notes, hasFailed } = findings.result();
  assert.deepEqual([title, notes, hasFailed], ["early", ["FAILED: late: Error: broken"], true]);
});

test("the first store is measured alone if the comparison fails", async () => {
  const stores = ["ours", "theirs"];
  const measure = async () => (stores.includes("theirs") ? Promise.reject(new Error("down")) : stores.join());
  assert.equal(await new Findings("small", { quick: true }).sideBySide("reads", stores, measure), "ours");
});
