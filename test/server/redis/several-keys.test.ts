/** Commands and transactions on several keys, at one node. exact.long.ts has them through several nodes at once. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { writeTokens } from "../../../src/testing/tokens.js";
import { folderFor, nodeFor } from "./harness.js";

const names = (count: number): string[] => Array.from({ length: count }, (_, index) => `many${index}`);

test("several exact keys", async (context) => {
  const { open } = await nodeFor(context, "  keys: exact\n");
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

  await context.test("a change of 1,000 keys is made, and a larger one is refused whole", async () => {
    const tooLarge = /^-UNSUPPORTED an atomic change has at most 1000 keys.*nothing was changed/;
    const increments = names(1001).map((name) => `INCR ${name}`);
    const pairs = names(1001).flatMap((name) => [name, "7"]);
    assert.match(String(await exec(...increments)), tooLarge);
    await client.expect(
      [["MSET", ...pairs], tooLarge],
      [["MSETNX", ...pairs], tooLarge],
      [["WATCH", ...names(1001)], tooLarge],
      ["UNWATCH", "+OK"],
    );
    assert.deepEqual(await exec(...increments.slice(1)), Array(1000).fill(1));
  });

  await context.test("beyond that, reads and deletes are still made", async () => {
    await client.expect(
      [
        ["MGET", ...names(1001)],
        [null, ...Array(1000).fill("1")],
      ],
      [["UNLINK", ...names(1001)], 1000],
    );
  });

  await context.test("a large read keeps its place in a pipeline, and may name a key twice", async () => {
    const keys = [...names(101), "many0"];
    const replies = await client.pipeline([
      "SET many0 before",
      ["MGET", ...keys],
      ["EXISTS", ...keys],
      "DEL many0",
      "SADD many100 member",
      ["SUNION", ...keys],
      ["ZUNION", String(keys.length), ...keys],
      "DEL many100",
    ]);
    const values = ["before", ...Array(100).fill(null), "before"];
    assert.deepEqual(replies, ["+OK", values, 2, 1, 1, ["member"], ["member"], 1]);
  });

  await context.test("a transaction that writes too many bytes is refused whole", async () => {
    const large = names(5).map((name) => `SETRANGE ${name} 999999 v`);
    assert.match(String(await exec(...large)), /^-UNSUPPORTED .*at most 4194304 bytes/);
    await client.expect([["EXISTS", ...names(5)], 0]);
  });
});

test("keys that a rule makes exact are changed atomically or not at all, also with multi: ordered", async (context) => {
  const client = await (await nodeFor(context, "  multi: ordered\n")).open();
  const keys = names(1001).map((name) => `x:${name}`);
  await client.expect([["MSET", ...keys.flatMap((key) => [key, "v"])], /^-UNSUPPORTED .*at most 1000 keys/]);
  const large = keys.slice(0, 5).map((key) => `SETRANGE ${key} 999999 v`);
  assert.match(String((await client.pipeline(["MULTI", ...large, "EXEC"])).at(-1)), /^-UNSUPPORTED an atomic change/);
  await client.expect(["DBSIZE", 0]);
  assert.deepEqual((await client.pipeline(["MULTI", "INCR x:a", "INCR x:b", "INCR c", "EXEC"])).at(-1), [1, 1, 1]);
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
