/** KEYS, DBSIZE, FLUSHDB and FLUSHALL, and what monitors and Sentinel's clients ask. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { writeTokens } from "../../../src/testing/tokens.js";
import { eventually } from "../../eventually.js";
import { folderFor, nodeFor, type RawClient } from "./harness.js";

async function keysOf(client: RawClient, pattern: string): Promise<string[]> {
  return ((await client.ask(["KEYS", pattern])) as string[]).sort();
}

for (const [kind, line] of Object.entries({ merged: "", exact: "  keys: exact\n" })) {
  test(`${kind} keys are listed, counted and flushed over many pages and buckets, database by database`, async (context) => {
    const client = await (await nodeFor(context, `${line}limits: { listKeysMax: 7 }`)).open();
    const names = ["\xff\x02k", "x:1", "r:1", ...Array.from({ length: 30 }, (_, index) => `k${index}`)].sort();
    for (const db of [1, 15, 0]) await client.pipeline([`SELECT ${db}`, ...names.map((name) => ["SET", name, "v"])]);
    await client.expect(["SET brief v PX 1", "+OK"]);
    await eventually(async () => (await client.ask("DBSIZE")) === names.length);
    assert.deepEqual(await keysOf(client, "*"), names);
    assert.deepEqual(await keysOf(client, "?:1"), ["r:1", "x:1"]);
    await client.expect(["FLUSHDB NOW", /^-ERR syntax/], ["SELECT 99", /^-ERR/], ["FLUSHDB", /^-UNSUPPORTED .*SELECT/]);
    await client.pipeline(["SELECT 0", "SET before v", "FLUSHDB ASYNC", "SET after v"]);
    await client.expect(["KEYS *", ["after"]], ["SELECT 15", "+OK"], ["DBSIZE", names.length], ["FLUSHALL", "+OK"]);
    for (const db of [0, 1, 15]) await client.expect([`SELECT ${db}`, "+OK"], ["DBSIZE", 0]);
  });
}

test("a command on a whole database needs its roles for all buckets, or does nothing", async (context) => {
  const { file, tokens } = writeTokens(folderFor(context), {
    reader: ["read", "write:part", "metrics"],
    own: ["read:other,part", "write:other,part"],
  });
  const { open } = await nodeFor(context, `security: { tokensFile: ${JSON.stringify(file)} }`);
  const own = await open();
  const reader = await open();
  await own.pipeline([`AUTH ${tokens.own}`, "SELECT 4", "SET a:k v"]);
  await own.expect(["KEYS a:*", ["a:k"]], ["KEYS *", /^-NOPERM/], ["DBSIZE", /^-NOPERM/], ["FLUSHDB", /^-NOPERM/]);
  await own.expect(["SELECT 1", "+OK"], ["SET k v", "+OK"], ["FLUSHALL", /^-NOPERM/], ["CLIENT LIST", /^-NOPERM/]);
  await own.expect(["INFO keyspace", "# Keyspace\r\ndb1:keys=1,expires=0,avg_ttl=0\r\n"], ["FLUSHDB", "+OK"]);
  await own.expect(["SUBSCRIBE +switch-master", ["subscribe", "+switch-master", 1]], ["SUBSCRIBE news", /^-NOPERM/]);
  await reader.pipeline([`AUTH ${tokens.reader}`, "SELECT 4"]);
  await reader.expect(["FLUSHDB", /^-NOPERM/], ["DBSIZE", 1], ["CLIENT LIST", /^id=1 .*\nid=2 .*\n$/]);
});

test("monitors find their figures, and Sentinel's clients this node", async (context) => {
  const { open, port } = await nodeFor(context, "limits: { listKeysMax: 100 }");
  const client = await open();
  await (await open()).pipeline(["CLIENT SETNAME ear", "CLIENT SETINFO LIB-NAME mine", "SUBSCRIBE news"]);
  await client.pipeline(["SET a 1 EX 1000", "SET b 1", "GET a", "MGET b c", "HGET"]);
  await client.expect(
    ["INFO all", /cmdstat_set:calls=2,usec=[1-9].*db0:keys=2,expires=1,avg_ttl=\d{6,7}\r/s],
    ["INFO", /total_error_replies:1\r.*keyspace_hits:2\r\nkeyspace_misses:1\r\npubsub_channels:1\r/s],
    [
      "CLIENT LIST TYPE pubsub",
      /^id=1 addr=127.0.0.1:\d+ .* name=ear .* sub=1 .* cmd=subscribe .* lib-name=mine .*\n$/,
    ],
    ["CLIENT LIST ID 1", /^id=1 .*\n$/],
    ["SENTINEL get-master-addr-by-name any", ["127.0.0.1", String(port)]],
    ["SENTINEL masters", /^name,test,ip,127.0.0.1,.*flags,master,.*name,mymaster,/],
    ["SENTINEL master", /^-ERR wrong number/],
    ["SENTINEL failover any", /^-UNSUPPORTED /],
  );
  await client.pipeline(Array.from({ length: 500 }, (_, index) => `SET k${index} v`));
  await client.expect(["INFO keyspace", /db0:keys=[45]\d\d,/]);
});
