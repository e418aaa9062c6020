/** Large messages to many of Redis' subscribers, and the limit on patterns. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SharedMessage } from "../../../src/server/edge/shared-message.js";
import { eventually } from "../../eventually.js";
import { nodeFor } from "./harness.js";

const MIB = 1024 * 1024;

test("a burst reaches all subscribers that read, although their copies would exceed every limit", async (context) => {
  const limits = `limits: { answerBytesPendingMax: ${4 * MIB}, readBytesPendingMax: ${2 * MIB}, subscriberBytesPendingMax: ${MIB} }`;
  const { open } = await nodeFor(context, limits);
  const publisher = await open();
  const readers = await Promise.all(Array.from({ length: 12 }, open));
  for (const [index, reader] of readers.entries()) {
    if (index % 3 === 0) await reader.ask("HELLO 3");
    await reader.ask(index % 2 === 0 ? "SUBSCRIBE news" : "PSUBSCRIBE n*");
  }
  const texts = [..."abcdefgh"].map((letter, index) => letter.repeat(index % 2 === 0 ? 500_000 : 10));
  const replies = await publisher.pipeline(["MULTI", ...texts.map((text) => ["PUBLISH", "news", text]), "EXEC"]);
  assert.deepEqual(
    replies.at(-1),
    texts.map(() => readers.length),
  );
  for (const [index, reader] of readers.entries()) {
    const head = [...(index % 3 === 0 ? [">"] : []), ...(index % 2 === 0 ? ["message"] : ["pmessage", "n*"]), "news"];
    for (const text of texts) assert.deepEqual(await reader.next(), [...head, text]);
  }
});

test("a subscriber that has stopped reading is disconnected, even if no more messages come", async (context) => {
  const { open } = await nodeFor(context, `limits: { subscriberBytesPendingMax: ${2 * MIB} }`);
  const [publisher, stalled] = [await open(), await open()];
  await stalled.ask("SUBSCRIBE news");
  stalled.socket.pause();
  await publisher.pipeline(Array.from({ length: 15 }, () => ["PUBLISH", "news", "m".repeat(1_000_000)]));
  await eventually(async () => String(await publisher.ask("PUBSUB NUMSUB news")) === "news,0");
});

test("a message counts toward exactly one of those that still wait for it", () => {
  const message = new SharedMessage(Buffer.alloc(5));
  const inherited: string[] = [];
  const holder = (name: string) => ({ inherit: (bytes: number) => void inherited.push(`${name} ${bytes}`) });
  const [a, b, c] = [holder("a"), holder("b"), holder("c")];
  assert.deepEqual([message.hold(a), message.hold(b), message.hold(c)], [true, false, false]);
  assert.deepEqual([message.release(b), message.release(a), message.release(c)], [false, true, true]);
  assert.deepEqual(inherited, ["c 5"]);
});

test("every command takes a pattern as long as a key, and refuses a longer one", async (context) => {
  const client = await (await nodeFor(context)).open();
  await client.pipeline(["HSET h fa 1 fb 2", "SADD s fa fb", "ZADD z 1 fa 2 fb", "SET fa 1"]);
  const longest = `*[${"a".repeat(1021)}]`;
  for (const [start, expected] of [
    ["HSCAN h 0 MATCH", ["0", ["fa", "1"]]],
    ["SSCAN s 0 MATCH", ["0", ["fa"]]],
    ["ZSCAN z 0 MATCH", ["0", ["fa", "1"]]],
    ["SCAN 0 MATCH", ["0", ["fa"]]],
    ["KEYS", ["fa"]],
    ["CONFIG GET", []],
    ["PSUBSCRIBE", ["psubscribe", longest, 1]],
  ] as const) {
    const words = start.split(" ");
    await client.expect([[...words, `*${longest}`], /^-UNSUPPORTED .* 1024 bytes/]);
    assert.deepEqual(await client.ask([...words, longest]), expected);
  }
});
