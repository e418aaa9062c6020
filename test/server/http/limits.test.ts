/**
 * A request that exceeds a limit is refused with the name and the value of the limit, so that clients can keep to it.
 */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { LIMITS } from "../../../src/core/config/limits.js";
import { type Answer, startEdge, type TestEdge } from "./harness.js";

let edge: TestEdge;
before(async () => {
  edge = await startEdge({
    limits: { requestDeadlineMs: 500, requestDeadlineMsMax: 1000, listKeysMax: 5, rangeItemsMax: 4, batchItemsMax: 2 },
  });
});
after(() => edge.stop());

const batch = (body: object): Promise<Answer> =>
  edge.ask("POST", "/v1/batch", { body: JSON.stringify(body), headers: { "content-type": "application/json" } });

test("a refusal names the limit, and a request within it is accepted", async () => {
  const reads = (count: number) => Array.from({ length: count }, (_, key) => ({ bucket: "users", key: `${key}` }));
  const asked: [name: string, most: number, status: number, ask: (value: number) => Promise<Answer>][] = [
    ["requestDeadlineMsMax", 1000, 400, (ms) => edge.ask("GET", `/v1/buckets/users/keys?timeout=${ms}ms`)],
    ["requestDeadlineMsMax", 1000, 400, (timeoutMs) => batch({ reads: [], timeoutMs })],
    ["requestDeadlineMsMax", 1000, 400, (ms) => edge.ask("POST", `/v1/hints/flush?timeout=${ms}ms`)],
    ["listKeysMax", 5, 400, (limit) => edge.ask("GET", `/v1/buckets/users/keys?limit=${limit}`)],
    ["rangeItemsMax", 4, 400, (limit) => edge.ask("GET", `/v1/buckets/row/partitions/k?limit=${limit}`)],
    ["batchItemsMax", 2, 413, (count) => batch({ reads: reads(count) })],
  ];
  for (const [name, most, status, ask] of asked) {
    const refused = await ask(most + 1);
    assert.deepEqual([refused.status, refused.json.limits], [status, { [name]: most }], name);
    assert.equal((await ask(most)).status, 200, name);
  }
  const { json } = await edge.ask("GET", "/v1/buckets/users/keys?limit=x");
  assert.match(String(json.detail), /^limit takes a number from 1 to 5, not "x"$/);
});

test("a server starts with the smallest and the largest value of each of its limits", async () => {
  const names = ["headerBytesMax", "headersDeadlineMs", "bodyDeadlineMs", "keepAliveMs"] as const;
  for (const name of names) {
    for (const value of [LIMITS[name].least, LIMITS[name].most]) {
      const started = await startEdge({ limits: { [name]: value } });
      assert.equal((await started.ask("GET", "/health/live")).status, 200, `${name}: ${value}`);
      await started.stop();
    }
  }
});
