/** The expiry of agreed keys, as Redis' clients and HTTP see it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually } from "../../eventually.js";
import { nodeFor, scanned } from "./harness.js";

test("an expiry of an agreed key counts in both protocols, whichever has set it", async (context) => {
  const node = await nodeFor(context);
  const client = await node.open();
  const keys = `${node.url}/v1/buckets/exact/keys`;
  assert.equal((await fetch(`${keys}/x:http?ttl=1h`, { method: "PUT", body: "1" })).status, 204);
  await client.expect(["INCR x:http", 2], ["TTL x:http", /^3\d{3}$/], ["SET x:lock me NX PX 20", "+OK"]);
  await eventually(async () => (await fetch(`${keys}/x:lock`, { method: "HEAD" })).status === 404);
  assert.deepEqual(await scanned(client, "MATCH x:*"), ["x:http"]);
  await client.expect(["SET x:lock you NX", "+OK"], ["TTL x:lock", -1]);
});
