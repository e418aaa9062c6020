/** `murmur slow`, with a fake node. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { murmur, reply, startThree } from "./harness.js";

test("a silent replica is not blamed for a request that has succeeded without it", async (context) => {
  const waitedFor = [{ node: "n3", ms: 100, answered: false }];
  const request = { at: "2026-12-29T09:14:07Z", node: "n1", ms: 101, operation: "put", buckets: ["users"], waitedFor };
  const requests = ["204", "504"].map((result) => ({ ...request, result }));
  const three = await startThree((_index, _asked, response) => reply(response, 200, { requests, missing: [] }));
  context.after(() => three.stop());
  const { stdout } = await murmur(["slow", "--config", three.file]);
  assert.match(stdout, /204 +n3 100 ms \(went on without it\).*\n.*504 +n3 100 ms \(no answer\)/);
});
