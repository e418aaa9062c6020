/** Commands and transactions on several keys, at one node. exact.long.ts has them through several nodes at once. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { writeTokens } from "../../../src/testing/tokens.js";
import { folderFor, nodeFor } from "./harness.js";

const names = (count: number): string[] => Array.from({ length: count }, (_, index) => `many${index}`);

test("several exact keys", async (context) => {
  const { open, warnings } = await nodeFor(context, "  keys: exact\n");
  const client = await open();
  const other = await open();
  const exec = async (...commands: string[]) => (await client.pipeline(["MULTI", ...commands, "EXEC"])).at(-1);

  await context.test("a transaction spans keys, buckets and databases, and sees its own writes", async () => {
    const replies = await exec(
      "SET a 1",
      "RENAME a x:a",
      "INCR x:a",
      "SELECT 9",
      "SETNX a 5",
      "SELECT 0",
      "MGET a x:a",
    );
    assert.deepEqual(replies, ["+OK", "+OK", 2, "+OK", 1, "+OK", [null, "2"]]);
    assert.match(String(await exec("SET a 1", "SET r:a 1")), /^-CROSSSLOT .*all its keys are exact/);
    await client.expect(["MURMUR.WITH w=ANY MSET a 1 b 1", /^-UNSUPPORTED .*use QUORUM/], ["EXISTS a b r:a", 0]);
    await client.expect(["MURMUR.WITH w=LOCAL_QUORUM MSET a 1 b 1", "+OK"], ["DEL a b", 2]);
  });

  await context.test("a change of any watched key stops it, even one that is undone", async () => {
    await client.expect(["WATCH w1 w2", "+OK"]);
    await other.expect(["SET w2 v", "+OK"], ["DEL w2", 1]);
    await client.expect(["WATCH w2 w3", "+OK"]);
    assert.equal(await exec("INCR w1", "INCR w4"), null);
    await client.expect(["WATCH w1 w2", "+OK"]);
    assert.deepEqual(await exec("INCR w1", "INCR w4"), [1, 1]);
  });

  await context.test("changes that share a transaction see each other's writes, and so does WATCH", async () => {
    const commands = ["MSETNX s1 a s2 a", "MSETNX s2 b s3 b", "RENAME s1 s3", "MSET s1 c s2 c", "MGET s1 s2 s3"];
    assert.deepEqual(await client.pipeline(commands), [1, 0, "+OK", "+OK", ["c", "c", "a"]]);
    const rivals = [client, other, await open(), await open()];
    for (const rival of rivals)
      await rival.expect(["WATCH s1", "+OK"], ["MULTI", "+OK"], ["MSET s1 d s2 d", "+QUEUED"]);
    const replies = await Promise.all(rivals.map((rival) => rival.pipeline(["EXEC"])));
    assert.equal(replies.filter(([reply]) => reply !== null).length, 1);
  });

  await context.test("a pipeline keeps its order for each key", async () => {
    const commands = [
      "INCR p",
      "MSET p 5 q 5",
      "INCR p",
      "MGET q p",
      "MGET p q",
      "DEL q p",
      "INCR q",
      "MSETNX p 1 q 1",
    ];
    assert.deepEqual(await client.pipeline(commands), [1, "+OK", 6, ["5", "6"], ["6", "5"], 2, 1, 0]);
  });

  await context.test("a transaction that is too large runs in order and is logged, unless it has a WATCH", async () => {
    const increments = names(101).map((name) => `INCR ${name}`);
    await client.expect(["WATCH w1", "+OK"]);
    assert.match(String(await exec(...increments)), /^-UNSUPPORTED .*at most 100 keys/);
    assert.deepEqual(await exec(...increments.slice(1)), Array(100).fill(1));
    assert.doesNotMatch(warnings.join(), /not atomic/);
    assert.deepEqual(await exec(...increments), [1, ...Array(100).fill(2)]);
    assert.match(warnings.join(), /MULTI was not atomic/);
    await client.expect([["DEL", ...names(101)], 101], [["MSETNX", ...names(202)], /at most 100 keys/]);

    const large = names(5).map((name) => `SETRANGE ${name} 999999 v`);
    await client.expect(["WATCH w1", "+OK"]);
    assert.match(String(await exec(...large)), /^-UNSUPPORTED .*at most 4194304 bytes/);
    await client.expect([["EXISTS", ...names(5)], 0]);
    assert.deepEqual(await exec(...large), Array(5).fill(1_000_000));
  });
});

test("RENAME of merged keys carries type and expiry, and keeps the source if it fails", async (context) => {
  const { file, tokens } = writeTokens(folderFor(context), { all: ["read", "write"], blind: ["write"] });
  const lines = `security: { tokensFile: ${JSON.stringify(file)} }\nlimits: { valueBytesMax: 2048 }`;
  const client = await (await nodeFor(context, lines)).open();
  await client.pipeline([`AUTH ${tokens.all}`, "HSET a f v", "EXPIRE a 1000", "SADD b m"]);
  const replies = await client.pipeline(["RENAME a b", "RENAME b b", "RENAME b x:b", "HGETALL x:b", "EXISTS a b"]);
  assert.deepEqual(replies, ["+OK", "+OK", "+OK", ["f", "v"], 0]);
  await client.expect(
    ["RENAME a x:b", "-ERR no such key"],
    ["TTL x:b", /^\d{3,4}$/],
    ["RENAMENX x:b c", /^-UNSUPPORTED RENAMENX needs an agreed bucket.*redis: \{ keys: exact \}/],
    // The quotes fit into a message, but not into the JSON of an agreed key.
    [`HSET big f ${'"'.repeat(1500)}`, 1],
    ["RENAME big x:b", /^-UNSUPPORTED .*valueBytesMax/],
    [`HSET big g ${"v".repeat(1500)}`, 1],
    ["RENAME big c", /^-UNSUPPORTED .*valueBytesMax/],
    ["HLEN big", 2],
    [`AUTH ${tokens.blind}`, "+OK"],
    ["RENAME x:b c", /^-NOPERM/],
  );
});

test("RENAME does not read its source at ONE, which could move a stale value and delete the latest", async (context) => {
  const { open, url } = await nodeFor(context);
  const client = await open();
  const replies = await client.pipeline(["SET a v", "READONLY", "RENAME a x:b", "RENAME x:b c"]);
  assert.deepEqual(replies, Array(4).fill("+OK"));
  const metrics = await (await fetch(`${url}/metrics`)).text();
  const levels = Array.from(metrics.matchAll(/^murmur_reads_total.*level="(\w+)".* [1-9]/gm), ([, level]) => level);
  assert.deepEqual(new Set(levels), new Set(["QUORUM"]));
});
