import assert from "node:assert/strict";
import { test } from "node:test";
import { atEndOfPass } from "../../../src/server/system/end-of-pass.js";
import { eventually } from "../../eventually.js";

test("stages run in order with a tick in between, and a stage that is over waits for the next pass", async () => {
  const events: string[] = [];
  atEndOfPass("transport", () => events.push("transport"));
  atEndOfPass("requests", () => {
    process.nextTick(() => events.push("response"));
    atEndOfPass("requests", () => events.push("later request"));
    atEndOfPass("storage", () => events.push("storage"));
  });
  setImmediate(() => events.push("end of the pass"));

  await eventually(() => events.length === 5);
  assert.deepEqual(events, ["response", "storage", "transport", "end of the pass", "later request"]);
});
