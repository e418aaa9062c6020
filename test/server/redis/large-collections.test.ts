/** Large hashes, sets and sorted sets, which are not decoded whole: their order, their JSON, their limits, and pipelines. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { rankingOf } from "../../../src/core/crdt/redis/redis-entries.js";
import { editedJsonOf, IndexedJson, lazyValueIn } from "../../../src/core/crdt/redis/redis-json.js";
import { countInRange, inRange, type Range } from "../../../src/core/crdt/redis/redis-range.js";
import { byScore, type Scored } from "../../../src/core/crdt/redis/redis-ranking.js";
import { scanHashOf } from "../../../src/core/crdt/redis/redis-scan.js";
import { type Collection, jsonOf, VALUE_JSON, type Value, valueIn } from "../../../src/core/crdt/redis/redis-value.js";
import { TimeSlices } from "../../../src/server/edge/queues/time-slices.js";
import { eventually } from "../../eventually.js";
import { SEED } from "../../seed.js";
import { lua, nodeFor, type RawClient } from "./harness.js";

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

test("edits of an agreed collection in its JSON give the entries and the bytes of edits of the parsed one", async () => {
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
    await fc.assert(property, { seed: SEED, numRuns: 40 });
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
    assert.deepEqual(decodedWhole(lazy), valueIn(content), to);
  }
});

function decodedWhole(value: Value | undefined): Value | undefined {
  return value && { ...value, entries: new Map(value.entries) };
}

test("an index that is made from that of an earlier value finds what a parser finds, also in broken JSON", async () => {
  const splice = fc.tuple(fc.nat(3000), fc.nat(30), fc.constantFrom("", '"', "],[", ',["new","1"]', "\\", "\xff"));
  const change = fc.tuple(fc.array(editOf(ODD_NAMES), { maxLength: 3 }), fc.option(splice, { freq: 2 }));
  const property = fc.property(fc.array(change, { maxLength: 8 }), (changes) => {
    const value = collectionOf("hash", ODD_NAMES);
    let earlier: IndexedJson | undefined;
    for (const [edits, damage] of [[[], null] as const, ...changes]) {
      for (const each of edits) edit(value, each);
      const [at, removed, inserted] = damage ?? [0, 0, ""];
      const json = Buffer.from(jsonOf(value).value).toString("latin1");
      const bytes = Buffer.from(json.slice(0, at) + inserted + json.slice(at + removed), "latin1");
      earlier = new IndexedJson(bytes, earlier, undefined);
      const found = earlier.toValue(undefined);
      const parsed = valueIn({ contentType: VALUE_JSON, value: bytes });
      assert.deepEqual(decodedWhole(found), parsed);
      for (const [name, text] of parsed?.entries ?? []) assert.equal(found?.entries.get(name), text);
      if (damage === null) assert.ok(!(found?.entries instanceof Map));
    }
  });
  await fc.assert(property, { seed: SEED, numRuns: 60 });
});

test("values of one index share their ranking, and the edits of one do not reach the others", () => {
  const json = new IndexedJson(jsonOf(collectionOf("zset", SCORES)).value, undefined, undefined);
  const [edited, other] = [json.toValue(undefined), json.toValue(undefined)] as [Value, Value];
  assert.equal(rankingOf(edited.entries), rankingOf(other.entries));
  const lowest = rankingOf(other.entries).at(0);
  edit(edited, [lowest[0], null]);
  assert.notDeepEqual(rankingOf(edited.entries).at(0), lowest);
  assert.deepEqual(rankingOf(other.entries).at(0), lowest);
});

test("ranks and ranges between edits are those of the fully sorted set", async () => {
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
  await fc.assert(property, { seed: SEED, numRuns: 60 });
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

const SCANNED = Array.from({ length: 600 }, (_, index) => `member ${index}`).concat(ODD_NAMES);

/** The pages of a whole scan. `between` runs after each. */
async function pagesOf(client: RawClient, words: readonly string[], between = async (_page: string[]) => {}) {
  const [command = "", key = "", ...options] = words;
  const pages: string[][] = [];
  for (let cursor = 0; pages.length === 0 || cursor !== 0;) {
    const [next, page] = (await client.ask([command, key, String(cursor), ...options])) as [string, string[]];
    cursor = Number(next);
    pages.push(page);
    await between(page);
  }
  return pages;
}

for (const prefix of ["", "x:"]) {
  const kind = prefix === "" ? "merged" : "exact";

  test(`scans of ${kind} collections obey COUNT, and return each entry once`, async (context) => {
    const client = await (await nodeFor(context)).open();
    for (const [add, scan, added, shown] of [
      ["HSET", "HSCAN", (name: string) => [name, "text"], (name: string) => [name, "text"]],
      ["SADD", "SSCAN", (name: string) => [name], (name: string) => [name]],
      ["ZADD", "ZSCAN", (name: string) => ["1.5", name], (name: string) => [name, "1.5"]],
    ] as const) {
      const key = prefix + add;
      await client.ask([add, key, ...SCANNED.slice(0, 128).flatMap(added)]);
      assert.equal((await pagesOf(client, [scan, key, "COUNT", "1"])).length, 1, "a small one has one page");

      await client.ask([add, key, ...SCANNED.flatMap(added)]);
      const pages = await pagesOf(client, [scan, key, "COUNT", "50"]);
      assert.equal(pages.length, Math.ceil(SCANNED.length / 50));
      assert.deepEqual(pages.flat().sort(), SCANNED.flatMap(shown).sort());
      assert.deepEqual(
        (await pagesOf(client, [scan, key, "MATCH", "* 77", "COUNT", "200"])).flat(),
        shown("member 77"),
      );
      await client.expect([
        [scan, key, "18446744073709551615"],
        ["0", []],
      ]);
    }
  });

  test(`scans of ${kind} sets return each member that stays, while the set grows and shrinks`, async (context) => {
    const client = await (await nodeFor(context)).open();
    const key = `${prefix}set`;
    await client.ask(["SADD", key, ...SCANNED]);
    let added = 0;
    const pages = await pagesOf(client, ["SSCAN", key, "COUNT", "40"], async (page) => {
      await client.ask(["SREM", key, ...page]);
      await client.ask(["SADD", key, ...Array.from({ length: 15 }, () => `new ${added++}`)]);
    });
    const found = new Set(pages.flat());
    assert.deepEqual(
      SCANNED.filter((name) => !found.has(name)),
      [],
    );
  });

  test(`random members of a large ${kind} set differ, and are its own`, async (context) => {
    const client = await (await nodeFor(context)).open();
    await client.ask(["SADD", `${prefix}set`, ...SCANNED]);
    assert.deepEqual(((await client.ask(`SRANDMEMBER ${prefix}set 1000`)) as string[]).sort(), SCANNED.toSorted());
  });
}

test("a scan in a script sees the script's own changes", async (context) => {
  const client = await (await nodeFor(context)).open();
  const script = `
    redis.call('SREM', KEYS[1], 'member 1')
    redis.call('SADD', KEYS[1], 'new')
    local cursor, all = '0', {}
    repeat
      local page = redis.call('SSCAN', KEYS[1], cursor, 'COUNT', 100)
      cursor = page[1]
      for _, name in ipairs(page[2]) do all[#all + 1] = name end
    until cursor == '0'
    return all`;
  await client.ask(["SADD", "x:set", ...SCANNED]);
  const found = (await client.ask(lua(script, "1 x:set"))) as string[];
  assert.deepEqual(found.sort(), SCANNED.map((name) => (name === "member 1" ? "new" : name)).sort());
});

test("the hash behind the cursors never changes, because nodes of two releases serve one scan", () => {
  assert.deepEqual(["", "member 1", "\xff"].map(scanHashOf), [33500005, 204272643, 250477331]);
});
