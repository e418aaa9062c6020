/** What commands do here and not in Redis, on a node in this process. compare.long.ts has what they do in both. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { parseClusterFile } from "../../../src/cluster-file/cluster-file.js";
import { eventually } from "../../eventually.js";
import { nodeFor, type Shown, scanned } from "./harness.js";

test("commands on a node of its own", async (context) => {
  const { open, url } = await nodeFor(context, "limits: { valueBytesMax: 2048, stateBytesMax: 65536 }");
  const client = await open();
  const other = await open();

  await context.test("strings expire in each kind of bucket", async () => {
    for (const key of ["s", "x:s", "r:s"]) {
      await client.expect(
        [`SET ${key} a EX 100`, "+OK"],
        [`SET ${key} b KEEPTTL GET`, "a"],
        [`TTL ${key}`, /^(9\d|100)$/],
        [`PERSIST ${key}`, 1],
        [`EXPIREAT ${key} 4000000000`, 1],
        [`PEXPIRETIME ${key}`, 4_000_000_000_000],
        [`GET ${key}`, "b"],
        [`PEXPIRE ${key} 1`, 1],
      );
      await eventually(async () => (await client.ask(`GET ${key}`)) === null);
      await client.expect([`DEL ${key}`, 0]);
      assert.equal((await fetch(`${url}/v1/buckets/exact/keys/${key}`)).status, 404);
      await client.expect([`EXPIRE ${key} 5`, 0], [`DEL ${key}`, 0], [`SET ${key} c`, "+OK"], [`DEL ${key} ${key}`, 1]);
    }
  });

  await context.test("what could lose a write is refused with its remedy, and changes nothing", async () => {
    const commands = ["SET k v NX", "SET k v XX", "SETNX k v", "GETDEL k", "APPEND k v", "HSETNX k f v", "SPOP k"];
    for (const command of [...commands, "ZADD k GT 1 m", "ZPOPMIN k", "DELIFEQ k v", "WATCH k"]) {
      await other.expect([command, /^-UNSUPPORTED [A-Z ]+ needs an agreed bucket.*writes: agreed/]);
    }
    await other.expect(
      ["MULTI", "+OK"],
      ["SET k v", "+QUEUED"],
      ["EXEC", /^-EXECABORT/],
      ["INCR r:k", /^-UNSUPPORTED INCR needs the type redis, and the bucket plain is a register/],
      ["FCALL f 0", /^-UNSUPPORTED FCALL is not supported: there are no stored functions/],
      ["LPUSH k v", /^-UNSUPPORTED LPUSH is not supported: lists/],
      ["RANDOMKEY", /use SCAN$/],
      ["CONFIG SET a b", /^-UNSUPPORTED CONFIG SET is not supported/],
      ["SUBSCRIBE __keyevent@0__:expired", /^-UNSUPPORTED keyspace notifications/],
      ["nonsense\r\n+OK", "-ERR unknown command 'nonsense  +OK'"],
      [["MSET", "k", "v", "", "v"], /^-UNSUPPORTED .*1 to 1024 bytes/],
      [["PUBLISH", "\xff", "v"], /1 to 1024 bytes of UTF-8/],
      [["SET", "k", "v".repeat(2049)], /valueBytesMax/],
      [["MSET", "k", "v", "l", "v".repeat(2049)], /valueBytesMax/],
      ["SET k v EX 9223372036854775", /invalid expire time/],
      ["EXISTS k r:k", 0],
    );
  });

  await context.test("only what Redis refuses too has its code, which PHP turns into false", async () => {
    const refusedHere = [
      ...["SWAPDB 0 1", "JSON.GET k", "PUBSUB CHANNELS", "CLIENT KILL ID 1", "COMMAND GETKEYS GET k"],
      ...[`GET ${"k".repeat(1025)}`, `PUBLISH c ${"m".repeat(2049)}`, "SETRANGE x:k 2048 v", "WAIT 5 0"],
    ];
    for (const command of refusedHere) await other.expect([command, /^-UNSUPPORTED /]);
    for (const command of ["CLUSTER INFO", "CLIENT TRACKING ON", "GET", "SET k v EX x"]) {
      await other.expect([command, /^-ERR /]);
    }
  });

  await context.test("what a transaction cannot do is refused before EXEC, where PHP would wait", async () => {
    for (const [command, refusal] of [
      ["SET b 1", /^-CROSSSLOT/],
      ["SETNX a 1", /^-UNSUPPORTED SETNX needs/],
      ["DEL a", /^-UNSUPPORTED MULTI with a read/],
    ] as const) {
      await other.expect(["MULTI", "+OK"], ["GET a", "+QUEUED"], [command, refusal], ["EXEC", refusal]);
    }
  });

  await context.test("a late expiry is cut, sums of scores are Redis', and tools find their figures", async () => {
    await client.expect(
      ["SET late v", "+OK"],
      ["PEXPIRE late 9007199254740991", 1],
      ["PEXPIRETIME late", Date.UTC(10000, 0) - 1],
      ["ZADD sum 0.1 m", 1],
      ["ZINCRBY sum 0.2 m", String(0.1 + 0.2)],
      ["ZINCRBY sum 0.3 m", String(0.1 + 0.2 + 0.3)],
      ["ZSCORE sum m", String(0.1 + 0.2 + 0.3)],
      ["INFO clients", /connected_clients:2\r/],
      ["COMMAND COUNT", /^1\d\d$/],
      ["CLIENT INFO", /^id=1 .* name= .* db=0 /],
    );
    assert.match(String((await client.pipeline(["MULTI", "INFO", "EXEC"])).at(-1)), /redis_version/);
  });

  await context.test("a lock in an agreed bucket has one holder", async () => {
    const tries = await Promise.all([client, other].map((each, index) => each.ask(`SET x:lock ${index} NX PX 60000`)));
    const holder = tries.indexOf("+OK");
    assert.equal(tries[1 - holder], null);
    await client.expect(
      [`DELIFEQ x:lock ${1 - holder}`, 0],
      [`DELEX x:lock IFEQ ${holder}`, 1],
      ["GETDEL x:lock", null],
    );
  });

  await context.test("a transaction has one key, and does nothing if the watched key has changed", async () => {
    const exec = async (...commands: string[]) => (await client.pipeline(["MULTI", ...commands, "EXEC"])).at(-1);
    assert.deepEqual(await exec("INCR n", "EXPIRE n 100 NX", "SADD n a", "PING", "GET n"), [
      1,
      1,
      "-WRONGTYPE Operation against a key holding the wrong kind of value",
      "+PONG",
      "1",
    ]);
    assert.match(String(await exec("SET a 1", "SET b 1")), /^-CROSSSLOT .*multi: ordered/);
    assert.match(String(await exec("SET a 1", "GET")), /^-EXECABORT/);
    assert.match(
      String(await exec("GET n", "DEL n")),
      /^-UNSUPPORTED MULTI with a read before a write needs an agreed bucket/,
    );
    assert.deepEqual(await exec("SET once v", "GETEX once", "DEL once"), ["+OK", "v", 1]);
    assert.deepEqual(await exec("GETEX none EX 5", "DEL none"), [null, 0]);
    assert.deepEqual(await exec("GET x:n", "DEL x:n"), [null, 0]);
    await client.expect(["EXISTS a b n", 1], ["WATCH x:w", "+OK"]);
    await other.expect(["SET x:w 5", "+OK"], ["DEL x:w", 1]);
    assert.equal(await exec("INCR x:w"), null);
    await client.expect(["WATCH x:w", "+OK"]);
    assert.deepEqual(await exec("INCR x:w"), [1]);
    await client.expect(["WATCH x:w", "+OK"]);
    assert.match(String(await exec("INCR x:other")), /^-CROSSSLOT/);
  });

  await context.test("a key that is full refuses only the commands that it has no room for", async () => {
    const adds = Array.from({ length: 80 }, (_, index) => ["HSET", "full", `f${index}`, "v".repeat(900)]);
    const replies = await client.pipeline(adds);
    const taken = replies.filter((reply) => reply === 1).length;
    assert.match(String(replies[taken]), /^-UNSUPPORTED the key would have \d+ bytes.*stateBytesMax/);
    await client.expect(["HLEN full", 71], ["HDEL full f0", 1]);
    assert.equal(taken, 71);
  });

  await context.test("reads of one command or transaction end when their replies are too large", async () => {
    const long = (index: number) => String(index).padEnd(2000, "m");
    await client.pipeline(Array.from({ length: 30 }, (_, index) => ["SADD", "wide", long(index)]));
    const wide = Array.from({ length: 1200 }, () => "wide");
    await client.expect(
      [["SUNION", ...wide], /^-UNSUPPORTED the reply has more than/],
      ["SCARD wide", 30],
      ["DEL wide", 1],
    );
  });

  await context.test("SCAN has each key once, from all buckets of its database", async () => {
    const keys = Array.from({ length: 360 }, (_, index) => `${["scan", "x:scan", "r:scan"][index % 3]}${index}`).sort();
    await client.expect([["MSET", ...keys.flatMap((key) => [key, "v"])], "+OK"], ["SADD scans a", 1]);
    await client.expect(["SET x:scan-gone v PX 1", "+OK"]);
    await eventually(async () => (await client.ask("GET x:scan-gone")) === null);
    // A change of an agreed bucket is listed only when its owner has heard that it is decided.
    await eventually(async () => (await scanned(client, "MATCH x:scan*")).length === 120);
    assert.deepEqual(await scanned(client, "MATCH *scan* TYPE string"), keys);
    assert.deepEqual(await scanned(client, "MATCH x:scan*"), keys.slice(240));
    assert.deepEqual(await scanned(client, "TYPE set"), ["scans"]);
    await other.expect(["SELECT 16", "-ERR DB index is out of range"], ["SELECT 1", "+OK"], ["SET x:own v", "+OK"]);
    assert.deepEqual(await scanned(other, "COUNT 1"), ["x:own"]);
    await other.expect(["RESET", "+RESET"], ["GET x:own", null]);
  });

  await context.test("a connection or one command chooses its level", async () => {
    await other.expect(
      ["MURMUR.LEVEL w=two", "+OK"],
      ["READONLY", "+OK"],
      ["MURMUR.LEVEL", ["r", "ONE", "w", "TWO"]],
      ["SET level v", /^-UNSUPPORTED .*TWO/],
      ["MURMUR.WITH w=ALL SET level v", "+OK"],
      ["MURMUR.WITH r=3 GET level", /^-UNSUPPORTED /],
      ["MURMUR.WITH r=ANY GET level", /is no level to read at/],
      ["MURMUR.WITH w=ONE", /takes levels and a command/],
      ["WAIT 0 0", 0],
      ["WAIT 1 0", /has waited for 0 replicas/],
      ["MURMUR.LEVEL r=default w=default", "+OK"],
      ["DEL level", 1],
    );
  });

  await context.test("HTTP sees the same keys, and can copy a collection", async () => {
    const at = (key: string) => `${url}/v1/buckets/redis/keys/${key}`;
    await client.expect(["SET text 41", "+OK"], ["INCR text", 42], [["HSET", "hash", "a", "\xc3\xa4", "b", "\xff"], 2]);
    assert.equal(await (await fetch(at("text"))).text(), "42");
    const hash = await fetch(at("hash"));
    const body = await hash.text();
    assert.equal(body, '{"type":"hash","entries":[["a","ä"],["b",{"base64":"/w=="}]]}');
    const headers = { "content-type": hash.headers.get("content-type") as string };
    assert.equal((await fetch(at("copy"), { method: "PUT", headers, body })).status, 204);
    assert.equal((await fetch(at("hash"), { method: "DELETE" })).status, 204);
    await client.expect(["HGETALL copy", ["a", "\xc3\xa4", "b", "\xff"]], ["EXISTS hash", 0]);
  });

  await context.test("messages reach subscribers in RESP2 and RESP3, after the writes before them", async () => {
    const old = await open();
    const modern = await open();
    await old.expect(
      ["SUBSCRIBE news", ["subscribe", "news", 1]],
      ["GET k", /only \(P\|S\)SUB/],
      ["PING", ["pong", ""]],
    );
    await modern.expect(["HELLO 3", /proto,3/], ["PSUBSCRIBE n*", [">", "psubscribe", "n*", 1]]);
    const sent: Promise<Shown[]> = client.pipeline(["SET told 1", "PUBLISH news \xff", "PUBSUB NUMSUB news"]);
    assert.deepEqual(await modern.next(), [">", "pmessage", "n*", "news", "\xff"]);
    await modern.expect(["GET told", "1"], ["PUNSUBSCRIBE", [">", "punsubscribe", "n*", 0]]);
    assert.deepEqual(
      [await old.next(), await sent],
      [
        ["message", "news", "\xff"],
        ["+OK", 2, ["news", 1]],
      ],
    );
    old.socket.destroy();
    await eventually(async () => (await client.ask("PUBLISH news again")) === 0);
  });
});

test("with multi: ordered a transaction of several keys runs as a pipeline", async (context) => {
  const client = await (await nodeFor(context, "  multi: ordered")).open();
  const replies = await client.pipeline(["MULTI", "SET a 1", "INCR x:b", "PUBLISH c m", "MGET a x:b", "EXEC"]);
  assert.deepEqual(replies.at(-1), ["+OK", 1, 0, ["1", "1"]]);
});

test("rules that cannot work are mistakes of the cluster file", () => {
  const mistakeOf = (rules: string) => {
    const head = "cluster: c\nnodes: [{ id: n1, host: 127.0.0.1, http: 1, peer: 2 }]\nbuckets: { tags: { type: set } }";
    const read = parseClusterFile(`${head}\nredis: { rules: [${rules}] }`, "cluster.yaml");
    return Array.isArray(read) ? read.map(({ key, sentence }) => `${key}: ${sentence}`).join() : "";
  };
  assert.match(mistakeOf('{ keys: "*:lock", bucket: a }'), /^redis.rules\[0\].keys: expected the beginning of keys/);
  assert.match(
    mistakeOf('{ keys: "t*", bucket: tags }'),
    /bucket: expected a bucket of type redis or register, found set/,
  );
  assert.match(mistakeOf("{ db: 1, bucket: redis }"), /the two would share their keys/);
  assert.match(mistakeOf('{ keys: "a*", bucket: a }, { keys: "ab*", bucket: b }'), /rules\[0\] takes them all/);
  assert.equal(mistakeOf('{ keys: "ab*", bucket: b }, { keys: "a*", bucket: a }, { db: 1, bucket: c }'), "");
});

test("exact keys need their bucket to be agreed, and to themselves", () => {
  const mistakeOf = (lines: string) =>
    JSON.stringify(
      parseClusterFile(`cluster: c\nnodes: [{ id: n1, host: 127.0.0.1, http: 1, peer: 2 }]\n${lines}`, "cluster.yaml"),
    );
  assert.match(mistakeOf("redis: exact"), /such as \{ keys: exact \}/);
  assert.match(mistakeOf("redis: { keys: exact }\nbuckets: { redis-exact: { type: redis } }"), /with writes: agreed/);
  assert.match(mistakeOf("redis: { keys: exact, rules: [{ db: 1, bucket: redis-exact }] }"), /would share their keys/);
  assert.match(mistakeOf("redis: { keys: exact, rules: [{ db: 1, bucket: redis }] }"), /expected another bucket/);
});
