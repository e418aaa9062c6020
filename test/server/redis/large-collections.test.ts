/** Large hashes, sets and sorted sets, which are not decoded whole: their order, their JSON, their limits, and pipelines. */

import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { rankingOf } from "../../../src/core/crdt/redis/redis-entries.js";
import { countInRange, inRange, type Range } from "../../../src/core/crdt/redis/redis-range.js";
import { byScore, type Scored } from "../../../src/core/crdt/redis/redis-ranking.js";
import { type Collection, jsonOf, VALUE_JSON, type Value, valueIn } from "../../../src/core/crdt/redis/redis-value.js";
import { TimeSlices } from "../../../src/server/edge/queues/time-slices.js";
import { editedJsonOf, lazyValueIn } from "../../../src/server/redis/json-entries.js";
import { eventually } from "../../eventually.js";
import { SEED } from "../../seed.js";
import { nodeFor } from "./harness.js";

const ODD_NAMES = ["", "\xff", "\xc3\xa4", 'a"],["b', "\\", "\n\x01", "}"];
const NAMES = [...Array.from({ length: 120 }, (_, index) => `member ${index}`), ...ODD_NAMES];
const SCORES = ["0", "1", "1", "-2.5", "0.30000000000000004", "1e+21", "Infinity", "-Infinity"];

function collectionOf(type: Collection, texts: readonly string[], expiresAtMs?: number): Value {
  const entries = new Map(NAMES.map((name, index) => [name, texts[index % texts.length] as string]));
  return { type, entries, expiresAtMs };
}

/** A name, and its new text, or null to remove it. */
const editOf = (texts: readonly string[]) =>
  fc.tuple(fc.constantFrom(...NAMES.slice(0, 5), ...ODD_NAMES, "new", "\xfe"), fc.option(fc.constantFrom(...texts)));

function edit({ entries }: Value, [name, text]: readonly [string, string | null]): void {
  if (text === null) entries.delete(name);
  else entries.set(name, text);
}

test("edits of an agreed collection in its JSON give the entries and the bytes of edits of the parsed one", () => {
  for (const [type, texts] of [
    ["hash", ODD_NAMES],
    ["set", [""]],
    ["zset", SCORES],
  ] as const) {
    const expiry = fc.constantFrom(undefined, 1_800_000_000_000);
    const property = fc.property(expiry, expiry, fc.array(editOf(texts)), (beforeMs, afterMs, edits) => {
      const parsed = collectionOf(type, texts, beforeMs);
      const lazy = lazyValueIn(jsonOf(parsed)) as Value;
      assert.ok(!(lazy.entries instanceof Map));
      assert.equal(lazy.expiresAtMs, beforeMs);
      for (const value of [parsed, lazy]) {
        for (const each of edits) edit(value, each);
        value.expiresAtMs = afterMs;
      }
      assert.deepEqual([...lazy.entries], [...parsed.entries]);
      assert.equal(lazy.entries.size, parsed.entries.size);
      for (const name of [...ODD_NAMES, "new", "\xfe"]) assert.equal(lazy.entries.get(name), parsed.entries.get(name));
      assert.deepEqual(Buffer.from(editedJsonOf(lazy).value), Buffer.from(jsonOf(parsed).value));
    });
    fc.assert(property, { seed: SEED, numRuns: 40, includeErrorInReport: true });
  }
});

test("JSON that a client has written in another form is read as before, or refused", () => {
  const usual = Buffer.from(jsonOf(collectionOf("zset", SCORES)).value).toString();
  for (const [from, to] of [
    ['"member 7"', '"member 6"'],
    ['"member 7"', '"member \\u0036"'],
    ['"member 7"', '{"base64":"YQ=="}'],
    ['"member 7"', "7"],
    ['"member 7",', '"member 7" ,'],
    ['"-2.5"', '"-2.50"'],
    ['"-2.5"', '"x"'],
    ['"-2.5"]', '"-2.5","more"]'],
    ["]]}", "],]}"],
    ["]]}", ']],"expiresAtMs":999999999999999}'],
  ] as const) {
    const content = { contentType: VALUE_JSON, value: Buffer.from(usual.replace(from, to)) };
    const lazy = lazyValueIn(content);
    assert.deepEqual(lazy && { ...lazy, entries: new Map(lazy.entries) }, valueIn(content), to);
  }
});

test("ranks and ranges between edits are those of the fully sorted set", () => {
  const rank = fc.integer({ min: -140, max: 140 }).map(String);
  const score = fc.tuple(fc.constantFrom("", "("), fc.constantFrom(...SCORES)).map((parts) => parts.join(""));
  const range = fc.oneof(
    fc.record<Range>({ by: fc.constant("RANK"), min: rank, max: rank }),
    fc.record<Range>({ by: fc.constant("BYSCORE"), min: score, max: score }),
  );
  const isAbove = (value: number, bound: string, sign: number) =>
    bound.startsWith("(") ? sign * value > sign * Number(bound.slice(1)) : sign * value >= sign * Number(bound);
  const property = fc.property(fc.array(fc.tuple(editOf(SCORES), range, fc.boolean())), (steps) => {
    const value = lazyValueIn(jsonOf(collectionOf("zset", SCORES))) as Value;
    for (const [change, { by, min, max }, isReversed] of steps) {
      edit(value, change);
      const sorted = Array.from(value.entries, ([name, text]): Scored => [name, Number(text)]).sort(byScore);
      const all = isReversed ? sorted.toReversed() : sorted;
      const expected =
        by === "RANK"
          ? all.slice(Number(min), max === "-1" ? undefined : Number(max) + 1)
          : all.filter(([, each]) => isAbove(each, min, 1) && isAbove(each, max, -1));
      const ranking = rankingOf(value.entries);
      assert.equal(ranking.rankOf(sorted[50] as Scored), 50);
      assert.equal(countInRange(ranking, { by, min, max }), expected.length);
      const page = { isReversed, offset: 1, countMax: 5 };
      assert.deepEqual(inRange(ranking, { by, min, max }, page), expected.slice(1, 6));
    }
  });
  fc.assert(property, { seed: SEED, numRuns: 60, includeErrorInReport: true });
});

test("work that has used up its time slice goes on in a later turn of the event loop", async (context) => {
  let nowMs = 0;
  context.mock.method(performance, "now", () => nowMs);
  const slices = new TimeSlices();
  const order: string[] = [];
  setImmediate(() => order.push("another client"));
  const work = (name: string, tookMs: number) =>
    slices.run(() => {
      order.push(name);
      nowMs += tookMs;
    });
  await Promise.all([work("quick", 1), work("slow", 50), work("last", 1)]);
  assert.deepEqual(order, ["quick", "slow", "another client", "last"]);
});

for (const key of ["merged", "x:agreed"]) {
  test(`the key ${key} answers a pipeline with large replies in order, and names a remedy at its limit`, async (context) => {
    const { open, url } = await nodeFor(context, "limits: { stateBytesMax: 100000, valueBytesMax: 100000 }\n");
    const client = await open();
    const members = (from: number) =>
      Array.from({ length: 2000 }, (_, index) => [`${from + index}`, `the player ${from + index}`]).flat();
    const warned = async () =>
      /^murmur_large_keys_warned_total\S* [1-9]/m.test(await (await fetch(`${url}/metrics`)).text());
    await client.expect([`ZADD ${key} 0 first`, 1], [`EXPIRE ${key} 1000`, 1]);
    assert.equal(await warned(), false);
    await client.expect([["ZADD", key, ...members(1)], 2000]);
    assert.equal(await warned(), true);
    const reads = Array.from({ length: 40 }, (_, index) => `ZRANGE ${key} ${index} -1 WITHSCORES`);
    const replies = await client.pipeline([...reads, `ZINCRBY ${key} 5000 first`, `ZREVRANK ${key} first`]);
    const lengths = replies.map((reply) => (Array.isArray(reply) ? reply.length / 2 : reply));
    assert.deepEqual(lengths, [...reads.map((_, index) => 2001 - index), "5000", 0]);
    await client.expect(
      [["ZADD", key, ...members(10_000)], /at most 100000 .*: spread a larger collection over several keys/],
      [`ZREMRANGEBYRANK ${key} 0 -1002`, 1000],
      [`ZRANGE ${key} 0 1`, ["the player 1001", "the player 1002"]],
      [`PERSIST ${key}`, 1],
      [`DEL ${key}`, 1],
      [`ZCARD ${key}`, 0],
    );
  });
}

test("commands on one entry of a cached collection see each change, and its expiry", async (context) => {
  const client = await (await nodeFor(context)).open();
  const pairs = Array.from({ length: 1000 }, (_, index) => [`${index}`, `m${index}`]).flat();
  await client.expect(
    [["SADD", "s", ...pairs], 2000],
    [["HSET", "h", ...pairs], 1000],
    [["ZADD", "z", ...pairs], 1000],
  );
  const read = () => client.pipeline(["SISMEMBER s m7", "SCARD s", "HGET h 7", "ZSCORE z m7", "ZRANK z m7"]);
  for (let round = 0; round < 3; round++) assert.deepEqual(await read(), [1, 2000, "m7", "7", 7]);

  await client.expect(["SREM s m7", 1], ["HSET h 7 new", 0], ["ZADD z -1 m7", 0]);
  assert.deepEqual(await read(), [0, 1999, "new", "-1", 0]);

  await client.expect(["PEXPIRE s 200", 1], ["PEXPIRE h 200", 1], ["PEXPIRE z 200", 1]);
  await eventually(read, (replies) => replies.every((reply) => !reply));
});
