/** What the scripts of common locks, limiters and caches need. Where Redis 7.0 does the same, the replies are its own. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { writeTokens } from "../../../src/testing/tokens.js";
import { Deadline } from "../../eventually.js";
import { PATIENCE_MS } from "../../patience.js";
import { folderFor, lua, nodeFor, type Shown } from "./harness.js";

const WRITE = "redis.call('SET', KEYS[1], 'written')";
const say = (text: string): string => `redis.call('PUBLISH', 'news', ${text})`;

test("the scripts of libraries", async (context) => {
  const roles = { all: ["read", "write"], scoped: ["read:exact", "write:exact"] };
  const { file, tokens } = writeTokens(folderFor(context), roles);
  const lines = `security: { tokensFile: ${JSON.stringify(file)} }\nlimits: { scriptMsMax: ${PATIENCE_MS} }`;
  const { open } = await nodeFor(context, lines);
  const [client, listener, scoped] = await Promise.all([open(), open(), open()]);
  await client.ask(`AUTH ${tokens.all}`);
  await scoped.ask(`AUTH ${tokens.scoped}`);
  await listener.pipeline([`AUTH ${tokens.all}`, "SUBSCRIBE news", "PSUBSCRIBE other*"]);
  /** The messages since the last call. */
  const heard = async (): Promise<Shown[]> => {
    await client.ask("PUBLISH news end");
    const texts: Shown[] = [];
    for (const deadline = new Deadline(); texts.at(-1) !== "end"; deadline.check()) {
      const message = await listener.next();
      assert.ok(Array.isArray(message));
      texts.push(message.at(-1) as Shown);
    }
    return texts.slice(0, -1);
  };

  await context.test("PUBLISH answers its receivers, and sends each message once", async () => {
    await client.expect(
      [lua(`return ${say("'\\255'")}`), 1],
      [lua(`return { redis.call('INCR', KEYS[1]), ${say("2")} }`, "1 x:n"), [1, 1]],
      [lua(`if ${say("3")} > 0 then return redis.call('PUBLISH', 'others', 4) end`, "2 x:a x:b"), 1],
      [lua("return redis.call('PUBLISH', 'nobody', 0)"), 0],
      [lua(`${WRITE} ${say("5")} error('late')`, "1 x:a"), /^-ERR .*late/],
    );
    assert.deepEqual(await heard(), ["\xff", "2", "3", "4", "5"]);
  });

  await context.test("messages keep their order in a MULTI", async () => {
    const commands = [
      "PUBLISH news 1",
      lua(say("2"), "1 x:a"),
      lua(say("3")),
      lua(say("4"), "1 x:a"),
      "PUBLISH news 5",
    ];
    await client.pipeline(["MULTI", ...commands, "EXEC"]);
    assert.deepEqual(await heard(), ["1", "2", "3", "4", "5"]);
  });

  await context.test("a change that is not made publishes nothing, and one that is tried again only once", async () => {
    const good = lua(say("'good'"), "1 x:u");
    const refused = lua(`${say("'refused'")} redis.call('GET', 'undeclared')`, "1 x:u");
    await client.pipeline(["MULTI", good, refused, "EXEC", good, refused]);
    await client.expect(
      [["EVAL_RO", say("1"), "0"], /^-ERR Write commands are not allowed/],
      [lua(`${WRITE} for i = 0, 1e4 do ${say("i")} end`, "1 x:u"), /^-UNSUPPORTED .* at most 10000 messages/],
      [lua(`${WRITE} for i = 1, 5 do ${say("('m'):rep(1e6)")} end`, "1 x:u"), /^-UNSUPPORTED .* bytes together/],
      [lua(`${WRITE} redis.call('PUBLISH', '', 1)`, "1 x:u"), /^-UNSUPPORTED the name of a channel/],
      [lua("local n = 0 while redis.call('PUBLISH', 'other' .. n, 1) > 0 do n = n + 1 end"), /ever new channels/],
    );
    await scoped.expect(
      [lua(`${WRITE} ${say("1")}`, "1 x:u"), /^-NOPERM .*nothing was changed/],
      [lua("return redis.call('PUBLISH', 'exact:freed', 1)", "1 x:u"), 0],
      ["EXISTS x:u", 0],
    );
    assert.deepEqual(await heard(), ["good"]);
  });

  await context.test(
    "a script may append to the name of a declared key, and keeps its place in a pipeline",
    async () => {
      const source = `local n = redis.call('INCR', KEYS[1] .. ':n') ${say("n")} return redis.call('INCR', KEYS[1] .. n)`;
      const derive = lua(source, "1 x:d");
      const replies = await client.pipeline(["MSET x:d:n 6 x:d7 10", derive, "MGET x:d:n x:d7 x:d1"]);
      assert.deepEqual(replies, ["+OK", 11, ["7", "11", null]]);
      assert.match(String(await client.pipeline(["MULTI", derive, "EXEC"])), /without declaring it/);
      assert.deepEqual(await heard(), ["7"]);
      await client.expect(
        [lua("redis.call('GET', 'x:' .. KEYS[1] .. 1)", "1 x:d"), /without declaring it/],
        [lua("for i = 1, 1000 do redis.call('INCR', KEYS[1] .. i) end", "1 x:d"), /^-UNSUPPORTED .*1000 keys/],
        [lua("redis.call('INCR', KEYS[1] .. table.concat(redis.call('TIME')))", "1 x:d"), /^-TRYAGAIN .*in KEYS/],
        ["EXISTS x:d1", 0],
      );
    },
  );

  await context.test("SELECT may name the present database", async () => {
    const select = (db: number): string[] => lua(`return redis.pcall('SELECT', ${db})`);
    await client.expect([select(0), "+OK"], [select(2), /^-UNSUPPORTED .*send SELECT 2 before/]);
    const replies = await client.pipeline(["MULTI", "SELECT 2", select(2), "SELECT 0", "EXEC"]);
    assert.deepEqual(replies.at(-1), ["+OK", "+OK", "+OK"]);
  });

  await context.test("struct has integers of 8 bytes", () =>
    client.expect(
      [lua("return struct.pack('>i8<l', 2^40, -2)"), `\0\0\x01\0\0\0\0\0\xfe${"\xff".repeat(7)}`],
      [lua("return { struct.unpack('dLc0l', struct.pack('dLc0l', 7, 2, 'ab', -3)) }"), [7, "ab", -3, 27]],
      [lua("return struct.size('!bT')"), 16],
      [lua("return struct.unpack('L', 'short')"), /data string too short/],
    ),
  );

  await context.test("libraries find out which Redis this is", () =>
    client.expect(
      [lua("return { redis.REDIS_VERSION, redis.REDIS_VERSION_NUM }"), ["7.0.0", 0x070000]],
      [lua("redis.set_repl(redis.REPL_ALL) return 1"), 1],
      [lua("redis.set_repl(4)"), /Invalid replication flags/],
      ["WAITAOF 0 0 0", /^-ERR unknown command 'WAITAOF'/],
    ),
  );

  await context.test("the errors from which Bottleneck recovers get no code", () =>
    client.expect(
      [lua("return redis.error_reply('UNKNOWN_CLIENT')"), "-UNKNOWN_CLIENT"],
      [lua("return redis.error_reply('ANY_OTHER')"), "-ERR ANY_OTHER"],
    ),
  );

  await context.test("exact keys add fractions", () =>
    client.expect(
      ["SET x:f 0.1 EX 500", "+OK"],
      ["INCRBYFLOAT x:f .2", "0.3"],
      ["INCRBYFLOAT x:f 1e3", "1000.29999999999999999"],
      ["INCRBYFLOAT x:f inf", "-ERR increment would produce NaN or Infinity"],
      ["INCRBYFLOAT x:f 1e999999999", "-ERR value is not a valid float"],
      ["PERSIST x:f", 1],
      ["HINCRBYFLOAT x:h a -1e-30", "0"],
      ["HINCRBYFLOAT x:h a -1e21", "-1000000000000000000000"],
      ["HSET x:h a text", 0],
      ["HINCRBYFLOAT x:h a 1", "-ERR hash value is not a float"],
      ["INCRBYFLOAT x:h 1", /^-WRONGTYPE/],
      ["INCRBYFLOAT merged 1", /^-UNSUPPORTED INCRBYFLOAT needs an agreed bucket/],
    ),
  );
});
