/** About a minute of histories of the real client. `npm run histories` runs others. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { drawScript } from "./script.js";
import { reportOf, shrunk } from "./shrink.js";
import { simulate } from "./simulate.js";

const HISTORIES = 600;
/** A history without these would pass without having checked much. */
const EXPECTED_IN_TRACES = [
  /\(repeated, \dms.* gets 20/,
  /\(second round\) \(repeated.* gets 20/,
  /\(ttl /,
  /delete-seen/,
  /feed: put/,
  /waited in a queue/,
];

test(`${HISTORIES} histories keep the promises of the manual`, async () => {
  let missing = EXPECTED_IN_TRACES;
  for (let seed = 1; seed <= HISTORIES; seed++) {
    const { violations, trace } = await simulate(drawScript(seed));
    if (violations.length > 0) assert.fail(await reportOf(await shrunk(drawScript(seed))));
    missing = missing.filter((pattern) => !trace.some((line) => pattern.test(line)));
  }
  assert.deepEqual(missing, []);
});
