import assert from "node:assert/strict";
import { test } from "node:test";
import { jsonOf, stringValue } from "../../../src/core/crdt/redis/redis-value.js";
import { timeOfDraft } from "../../../src/server/redis/draft-time.js";

test("a key that consensus has kept is there for a node whose clock is ahead", () => {
  const content = jsonOf(stringValue("holder", 1000));
  const timeAt = (wallMs: number) => timeOfDraft(wallMs, "agreed", content);
  assert.deepEqual([timeAt(500), timeAt(1000), timeAt(5000)], [500, 999, 999]);
});
