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

test("what fits without an expiry fits with one", async (context) => {
  const node = await nodeFor(context, "  keys: exact");
  const client = await node.open();
  const bytesMax = 1024 * 1024;
  const atMs = 4_102_444_800_000;
  const largest = "\xff".repeat(bytesMax);
  const fieldBytes = bytesMax - '{"type":"hash","entries":[["f",""]]}'.length;
  await client.expect(
    [`SET x:s ${largest} PXAT ${atMs}`, "+OK"],
    ["RENAME x:s x:moved", "+OK"],
    ["GET x:moved", largest],
    ["PEXPIRETIME x:moved", atMs],
    ["APPEND x:moved !", /valueBytesMax/],
    [`HSET x:h f ${"v".repeat(fieldBytes)}`, 1],
    [`PEXPIREAT x:h ${atMs}`, 1],
    ["PEXPIRETIME x:h", atMs],
    ["PEXPIRE x:moved 20", 1],
  );
  await eventually(async () => (await client.ask("EXISTS x:moved")) === 0);

  // As JSON, each of these would fit, but not all in one transaction.
  const sets = [1, 2, 3, 4, 5].map((index) => `SET x:${index} ${"\0".repeat(170_000)} EX 500`);
  assert.deepEqual((await client.pipeline(["WATCH x:1", "MULTI", ...sets, "EXEC"])).at(-1), Array(5).fill("+OK"));

  await client.expect(["PERSIST x:5", 1], [`SET x:small v PXAT ${atMs}`, "+OK"]);
  const overHttp = await fetch(`${node.url}/v1/buckets/exact/keys/x:small`);
  assert.deepEqual(await overHttp.json(), { type: "string", entries: [["", "v"]], expiresAtMs: atMs });
});
