/** A plain `npm test` keeps its budget, and never leaves out the tests of the store itself. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { namesBelow } from "./names-below.js";
import { ESSENTIAL, leftOutText, quickFiles } from "./quick-run.js";

const TIMES = { "cli/slow": 5, "cli/quick": 1, "core/ring/layout": 10, "util/middle": 2 };
const NAMES = [...Object.keys(TIMES), "util/new"];

test("essential and new files always run, and the quickest others fill the budget", () => {
  assert.deepEqual(quickFiles(NAMES, TIMES, 0), ["core/ring/layout", "util/new"]);
  assert.deepEqual(quickFiles(NAMES, TIMES, 17), ["cli/quick", "core/ring/layout", "util/middle", "util/new"]);
  assert.deepEqual(quickFiles(NAMES, TIMES, 18), NAMES);
});

test("the run says what it has left out, and how to run that", () => {
  const text = leftOutText(NAMES, quickFiles(NAMES, TIMES, 0));
  assert.match(text, /2 of the 5 files.*\(cli\/ 2, util\/ 1\).*npm test -- --all/s);
});

test("no essential file has been lost by a move", () => {
  const names = namesBelow(join(import.meta.dirname, "../../test"));
  const isFound = (start: string) => names.some((name) => name.startsWith(start) && name.endsWith(".test.ts"));
  assert.deepEqual(ESSENTIAL.filter(isFound), ESSENTIAL);
});
