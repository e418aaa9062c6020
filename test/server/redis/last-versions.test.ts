/** A plain SET of an exact key whose version its node has seen: it needs no read, and replaces whatever is there. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { NO_VERSION } from "../../../src/core/crdt/agreement/agreed.js";
import { Node } from "../../../src/core/node/node.js";
import { NodeRequests } from "../../../src/server/redis/node-requests.js";
import { utf8 } from "../../../src/util/bytes.js";
import { eventually } from "../../eventually.js";
import { nodeFor } from "./harness.js";

/** Unless `isReplica`, the node does not use its own records. */
async function nodeWithCountedReads(context: TestContext, isReplica = false) {
  if (!isReplica) context.mock.method(Node.prototype, "probableVersionOf", () => undefined);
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

test("a SET at a replica is one write and no read, also after changes by others", async (context) => {
  const { client, readsOf, change } = await nodeWithCountedReads(context, true);
  const writes = context.mock.method(NodeRequests.prototype, "write").mock;
  const guesses = context.mock.method(Node.prototype, "probableVersionOf").mock;
  assert.equal(await readsOf("SET x:new 1"), 0);
  const node = guesses.calls[0]?.this as Node;
  // A record gets its state a moment after the response.
  const storedUs = () => node.probableVersionOf({ bucket: "exact", key: utf8("x:k") })?.timeUs;
  for (const method of ["PUT", "DELETE"] as const) {
    const beforeUs = storedUs();
    await change(method);
    await eventually(() => storedUs() !== beforeUs);
    const changedUs = storedUs();
    assert.equal(await readsOf("SET x:k 2"), 0);
    await eventually(() => storedUs() !== changedUs);
  }
  assert.equal(writes.callCount(), 3);
  await client.expect(["MGET x:new x:k", ["1", "2"]]);
});

test("a SET at a replica whose record is outdated reads its key, and still replaces it", async (context) => {
  const { client, readsOf, change } = await nodeWithCountedReads(context, true);
  context.mock.method(Node.prototype, "probableVersionOf", () => NO_VERSION);
  await change("PUT");
  assert.equal(await readsOf("SET x:k 2"), 1);
  await client.expect(["GET x:k", "2"]);
});

test("at another node, a SET reads its key only if the node has neither read nor written it", async (context) => {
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
