/** Which of Redis' commands give a key the ttl of its bucket: those that create or replace its value, and no others. */

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type OneNode, startOneNode } from "../../one-node.js";
import { lua, RawClient } from "./harness.js";

const SETTINGS = `buckets: { exact: { writes: agreed, ttl: 5h }, plain: { ttl: 5h } }
redis: { rules: [{ keys: "r:*", bucket: plain }, { keys: "*", bucket: exact }] }`;
const OF_BUCKET = /^1(7\d{3}|8000)$/;

let node: OneNode;
let client: RawClient;

before(async () => {
  node = await startOneNode(SETTINGS);
  client = await RawClient.to(node.port);
});
after(() => {
  client.socket.destroy();
  return node.stop();
});

test("a string that never expires stays so until it is replaced", async () => {
  for (const key of ["exact", "r:plain"]) {
    const ttl = `TTL ${key}`;
    await client.expect([`SET ${key} 1 KEEPTTL`, "+OK"], [ttl, OF_BUCKET], [`PERSIST ${key}`, 1], [ttl, -1]);
    await client.expect([`SET ${key} 2 KEEPTTL`, "+OK"], [ttl, -1], [`SET ${key} 3`, "+OK"], [ttl, OF_BUCKET]);
    await client.expect([`GETEX ${key} PERSIST`, "3"], [ttl, -1]);
    await client.pipeline([`SET ${key} 4`, `PERSIST ${key}`]);
    await client.expect([ttl, -1]);
  }
});

test("a change, a move or a copy gives no expiry to a key that has none", async () => {
  await client.expect(["INCR n", 1], ["TTL n", OF_BUCKET], ["PERSIST n", 1], ["INCR n", 2], ["APPEND n 0", 2]);
  await client.expect(["RENAME n moved", "+OK"], ["TTL moved", -1]);
  await client.expect(["SADD s a", 1], ["TTL s", OF_BUCKET], ["PERSIST s", 1], ["SADD s b", 1], ["COPY s copy", 1]);
  await client.expect(["TTL copy", -1], ["SUNIONSTORE copy s", 2], ["TTL copy", OF_BUCKET]);
  await client.expect([
    lua("redis.call('SET', KEYS[1], 1) redis.call('RENAME', KEYS[1], KEYS[2])", "2 draft final"),
    null,
  ]);
  await client.pipeline(["MULTI", "DEL s", "SADD s c", "EXEC"]);
  await client.expect(["TTL final", OF_BUCKET], ["TTL s", OF_BUCKET]);
});

test("the commands of a script count in the same way", async () => {
  const script = (command: string) => lua(`return redis.call('${command}', KEYS[1])`, "1 counted");
  await client.expect([script("INCR"), 1], ["TTL counted", OF_BUCKET], [script("PERSIST"), 1]);
  await client.expect([script("INCR"), 2], ["TTL counted", -1]);
  for (const [command, ttl] of [
    ["INCR", OF_BUCKET],
    ["PERSIST", -1],
  ] as const) {
    await client.pipeline(["MULTI", "SET counted 1", script(command), "EXEC"]);
    await client.expect(["TTL counted", ttl]);
  }
});

test("a rate limiter can give a key that it has just created an expiry of its own", async () => {
  const replies = await client.pipeline(["MULTI", "INCR hits", "EXPIRE hits 900 NX", "EXEC"]);
  assert.deepEqual(replies.at(-1), [1, 1]);
  await client.expect(["TTL hits", /^\d{3}$/]);
});
