/** Lua scripts at one node. compare.long.ts compares their replies with those of Redis. */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { writeTokens } from "../../../src/testing/tokens.js";
import { PATIENCE_MS } from "../../patience.js";
import { folderFor, lua, nodeFor } from "./harness.js";

const shaOf = (source: string) => createHash("sha1").update(source).digest("hex");
const INCR = "return redis.call('INCR', KEYS[1])";
const WRITE = "redis.call('SET', KEYS[1], 'written')";

test("scripts", async (context) => {
  const { open } = await nodeFor(context, `limits: { scriptMsMax: ${PATIENCE_MS}, scriptCacheBytesMax: 65536 }`);
  const client = await open();

  await context.test("a script changes its key, and keeps its place in a pipeline and in MULTI", async () => {
    const bySha = `EVALSHA ${shaOf(INCR)} 1 x:n`;
    await client.expect([bySha, /^-NOSCRIPT/]);
    assert.deepEqual(await client.pipeline([lua(INCR, "1 x:n"), "INCR x:n", bySha, "GET x:n"]), [1, 2, 3, "3"]);
    const replies = await client.pipeline([
      "MULTI",
      "SET x:n 7 EX 500",
      bySha,
      lua("return 'a'"),
      "PERSIST x:n",
      "EXEC",
    ]);
    assert.deepEqual(replies.at(-1), ["+OK", 8, "a", 1]);
    await client.expect([lua("return redis.call('DEL', KEYS[1])", "1 x:n"), 1], ["EXISTS x:n", 0]);
  });

  await context.test("WATCH notices a script only if it writes", async () => {
    for (const [source, expected] of [
      ["return 1", []],
      [INCR, null],
    ] as const) {
      assert.deepEqual((await client.pipeline(["WATCH x:w", lua(source, "1 x:w"), "MULTI", "EXEC"])).at(-1), expected);
    }
  });

  await context.test("a large collection and binary data pass through a script", () =>
    client.expect(
      [lua("for i = 1, 3000 do redis.call('HSET', KEYS[1], i, ARGV[1]) end", "1 x:h \x00\xff\r\n"), null],
      [lua("redis.call('HDEL', KEYS[1], 1) return #redis.call('HGETALL', KEYS[1])", "1 x:h"), 5998],
      ["HMGET x:h 1 2", [null, "\x00\xff\r\n"]],
    ),
  );

  await context.test("times fit its numbers", () =>
    client.expect(
      [lua("return ('%d %x'):format(1798000000123, 2^40)"), "1798000000123 10000000000"],
      [lua("return redis.call('ECHO', 1798000000123456)"), "1798000000123456"],
      [lua("return cjson.decode(cjson.encode({ at = 1798000000123 })).at"), 1798000000123],
      [lua("return 1 / 0"), ":-9223372036854775808"],
    ),
  );

  await context.test("an error names its line, and earlier writes stay, as in Redis", () =>
    client.expect(
      [
        lua(`${WRITE}\nredis.call('HGET', KEYS[1], 'f')`, "1 x:e"),
        /^-WRONGTYPE .* script: \w{40}, on @user_script:2\.$/,
      ],
      ["GET x:e", "written"],
      [["EVAL_RO", WRITE, "1", "x:e"], /^-ERR Write commands are not allowed/],
      [lua(`#!lua flags=no-writes\n${WRITE}`, "1 x:e"), /^-ERR Write commands are not allowed/],
      [lua("local t = {} t[1] = t return t"), /^-ERR reached lua stack limit/],
      [["SCRIPT", "LOAD", "return ("], /^-ERR Error compiling script/],
      [`SCRIPT EXISTS ${shaOf("return (")}`, [0]],
    ),
  );

  await context.test("what only Redis can do fails the whole script, even inside pcall", () =>
    client.expect(
      [lua(INCR, "1 merged"), /^-UNSUPPORTED EVAL needs/],
      [lua(`${WRITE} redis.pcall('GET', 'x:e')`, "1 x:u"), /^-UNSUPPORTED .*'x:e' without declaring it/],
      [lua(`${WRITE} pcall(redis.call, 'LPUSH', KEYS[1], 1)`, "1 x:u"), /^-UNSUPPORTED LPUSH/],
      [lua(`${WRITE} redis.call('KEYS', '*')`, "1 x:u"), /^-UNSUPPORTED KEYS is not allowed from scripts/],
      [lua("for i = 1, 3 do redis.call('HSET', KEYS[1], i, ('v'):rep(5e5)) end", "1 x:u"), /valueBytesMax/],
      ["EXISTS x:u", 0],
    ),
  );

  await context.test("a script sees no files, no process, and nothing of an earlier script", async () => {
    for (const name of ["io", "require", "dofile", "loadfile", "package", "debug", "print"]) {
      await client.expect([lua(`return ${name}`), /nonexistent global variable/]);
    }
    await client.expect(
      [lua("local names = {} for name in pairs(os) do names[#names + 1] = name end return names"), ["clock"]],
      [lua("left = 1"), /readonly table/],
      [lua("redis.call = nil"), /readonly table/],
      [lua("cjson.encode_number_precision(2) return cjson.encode(1.2345)"), "1.2"],
      [lua("return cjson.encode(1.2345)"), "1.2345"],
    );
    const random = lua("return { math.random(1e9), math.random(1e9) }");
    assert.notDeepEqual(await client.ask(random), await client.ask(random));
  });

  await context.test("a script that needs too much memory fails with its MULTI", async () => {
    const greedy = lua("local text = 'x' while true do text = text .. text end", "1 x:m");
    const replies = await client.pipeline(["MULTI", "INCR x:m", greedy, "EXEC", lua(INCR, "1 x:m")]);
    assert.match(String(replies[3]), /^-UNSUPPORTED .* more than 64 MiB of memory; nothing was changed/);
    assert.equal(replies[4], 1);
  });

  await context.test("an overflow of the interpreter's stack is an error, and not a wrong reply", async () => {
    const nested = "local function f(n) return n == 0 and 'x' or (('a'):gsub('a', function() return f(n - 1) end)) end";
    await client.expect([lua(`${nested} return f(60)`), /nested too deeply/], [lua(`${nested} return f(20)`), "x"]);
  });

  await context.test("a script of several keys is one change, and keeps its place in a pipeline", async () => {
    const move = lua(`${WRITE} return redis.call('RENAME', KEYS[1], KEYS[2])`, "3 x:1 x:2 x:1");
    const replies = await client.pipeline([move, "APPEND x:2 !", move, "GET x:2"]);
    assert.deepEqual(replies, ["+OK", 8, "+OK", "written"]);
    const many = Array.from({ length: 1001 }, (_, index) => `x:${index + 1}`).join(" ");
    await client.expect(
      [lua(WRITE, `1001 ${many}`), /^-UNSUPPORTED .*1000 keys/],
      [lua(WRITE, "2 x:1 merged"), /^-UNSUPPORTED EVAL needs/],
      [lua(`${WRITE} redis.call('DEL', KEYS[2]) redis.call('GET', 'other')`, "2 x:1 x:2"), /^-UNSUPPORTED/],
      ["MGET x:1 x:2", [null, "written"]],
    );
  });

  await context.test("in a MULTI, a script without keys ends before the next command begins", async () => {
    const replies = await client.pipeline(["MULTI", lua("return {"), `SCRIPT EXISTS ${shaOf("return {")}`, "EXEC"]);
    assert.match(String(replies.at(-1)), /^-ERR Error compiling.*,0$/);
  });

  await context.test("the cache forgets the script that was least recently used", async () => {
    const sources = [1, 2, 3].map((number) => `return ${number} --${"-".repeat(30_000)}`);
    for (const index of [0, 1, 0, 2]) await client.ask(["SCRIPT", "LOAD", sources[index] as string]);
    const exists = ["SCRIPT", "EXISTS", ...sources.map(shaOf)];
    await client.expect([exists, [1, 0, 1]], ["SCRIPT FLUSH", "+OK"], [exists, [0, 0, 0]]);
  });
});

test("an endless script is stopped and changes nothing, and the commands beside it run once", async (context) => {
  const client = await (await nodeFor(context)).open();
  const endless = lua(`${WRITE} while true do pcall(function() while true do end end) end`, "1 x:a");
  const [before, stopped, ...after] = await client.pipeline([
    "INCR x:a",
    endless,
    lua(INCR, "1 x:a"),
    lua(INCR, "1 x:b"),
  ]);
  assert.match(String(stopped), /^-UNSUPPORTED the script \w+ was stopped: .*scriptMsMax/);
  assert.deepEqual([before, ...after], [1, 2, 1]);
});

test("a script needs the roles read and write, and a read-only one the role read", async (context) => {
  const roles = { reader: ["read:exact"], writer: ["write:exact"], both: ["read:exact", "write:exact"] };
  const { file, tokens } = writeTokens(folderFor(context), roles);
  const lines = `security: { tokensFile: ${JSON.stringify(file)} }\nlimits: { scriptMsMax: ${PATIENCE_MS} }`;
  const client = await (await nodeFor(context, lines)).open();
  const read = ["EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "x:k"];
  await client.expect(
    [lua("return 1"), /^-NOAUTH/],
    [`AUTH ${tokens.writer}`, "+OK"],
    [lua(INCR, "1 x:k"), /^-NOPERM .* read:exact/],
    [read, /^-NOPERM .* read:exact/],
    [`AUTH ${tokens.both}`, "+OK"],
    [lua(INCR, "1 x:k"), 1],
    ["SCRIPT FLUSH", /^-NOPERM .* admin/],
    [`AUTH ${tokens.reader}`, "+OK"],
    [lua(INCR, "1 x:k"), /^-NOPERM .* write:exact/],
    [read, "1"],
  );
});
