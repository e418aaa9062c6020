/** A plain SET of an exact key whose version its node has seen: it needs no read, and replaces whatever is there. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { NodeRequests } from "../../../src/server/redis/node-requests.js";
import { nodeFor } from "./harness.js";

async function nodeWithCountedReads(context: TestContext) {
  const { open, url } = await nodeFor(context);
  const client = await open();
  const { mock } = context.mock.method(NodeRequests.prototype, "read");
  const readsOf = async (command: string) => {
    const before = mock.callCount();
    await client.expect([command, "+OK"]);
    return mock.callCount() - before;
  };
  /** Changes the key past the node's Redis protocol, as another node would. */
  const change = async (method: "PUT" | "DELETE") => {
    const body = method === "PUT" ? "other" : null;
    assert.ok((await fetch(`${url}/v1/buckets/exact/keys/x:k`, { method, body })).ok);
  };
  return { client, readsOf, change };
}

test("a SET reads its key only if the node has neither read nor written it", async (context) => {
  const { client, readsOf } = await nodeWithCountedReads(context);
  assert.deepEqual([await readsOf("SET x:k 1"), await readsOf("SET x:k 2 EX 100")], [1, 0]);
  await client.expect(["GET x:k", "2"], ["GET x:missing", null], ["HSET x:hash f 1", 1]);
  assert.deepEqual([await readsOf("SETEX x:missing 100 3"), await readsOf("SET x:hash 4")], [0, 0]);
  await client.expect(["MGET x:missing x:hash", ["3", "4"]], ["TTL x:hash", -1]);
  assert.equal(await readsOf("SET x:k 5 KEEPTTL"), 1);
  await client.expect(["PERSIST x:k", 1]);
});

test("a SET of a key that others have changed reads it, and goes on doing so until the next GET", async (context) => {
  const { client, readsOf, change } = await nodeWithCountedReads(context);
  await readsOf("SET x:k 1");
  await change("PUT");
  assert.deepEqual([await readsOf("SET x:k 2"), await readsOf("SET x:k 3")], [1, 1]);
  await client.expect(["GET x:k", "3"]);
  assert.equal(await readsOf("SET x:k 4"), 0);
});

test("a key that was set and deleted since a GET found nothing counts as changed", async (context) => {
  const { client, readsOf, change } = await nodeWithCountedReads(context);
  await client.expect(["GET x:k", null]);
  await change("PUT");
  await change("DELETE");
  assert.equal(await readsOf("SET x:k 1"), 1);
  await client.expect(["GET x:k", "1"]);
});
