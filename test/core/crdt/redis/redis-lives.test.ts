/** Expired lives of merged Redis keys: what a replica that finds a key expired keeps, hides and gives up. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import { redis } from "../../../../src/core/crdt/redis/redis.js";
import { seenIn } from "../../../../src/core/crdt/redis/redis-expiry.js";
import type { RedisState } from "../../../../src/core/crdt/redis/redis-state.js";
import type { Edit } from "../../../../src/core/crdt/redis/redis-value.js";
import { latticeNamed } from "../../../../src/core/crdt/registry.js";
import { SEED } from "../../../seed.js";
import { at, changeOf } from "../arbitraries.js";
import { checkChangeInBytes, checkMergeInBytes } from "../packed/partial-decoding.js";
import { changeAt, edit, expire, hincr, hset, incr, sadd, set, shown, srem } from "./edits.js";

const { bottom, merge, encode } = redis;
const HOUR_MS = 3_600_000;
const [MAJORITY, LONE] = [1, 3];

/** The state after one replica has let a key expire so many times, once a second from 1000 ms on. */
function afterWindows(state: RedisState, count: number, editsOf: (window: number) => Edit[]): RedisState {
  let key = state;
  for (let window = 1; window <= count; window++) {
    key = edit(key, 1000 * window, LONE, ...editsOf(window), expire(1000 * window + 500));
  }
  return key;
}

const members = (prefix: string, count: number, text = ""): Edit => ({
  kind: "put",
  type: text === "" ? "set" : "hash",
  entries: Array.from({ length: count }, (_, index) => [`${prefix} ${index}`, text]),
});

test("a replica that has missed an extension erases nothing, whichever edit finds the key expired", () => {
  for (const first of [incr(10), set("10", 20)]) {
    const counter = edit(bottom, 1, MAJORITY, first, ...(first.kind === "set" ? [] : [expire(20)]));
    const extended = edit(edit(counter, 10, MAJORITY, expire(HOUR_MS)), 40, MAJORITY, incr(100));
    const lone = edit(counter, 30, LONE, incr());
    assert.deepEqual(shown(35, lone), ["1"]);
    assert.deepEqual(shown(50, lone, extended), ["111", HOUR_MS]);
    assert.deepEqual(shown(50, edit(counter, 30, LONE, expire(99)), extended), ["110", HOUR_MS]);
    // The lives stay one value when its expiry is changed again.
    const both = merge(lone, extended);
    assert.deepEqual(shown(70, edit(both, 60, LONE, expire(80))), ["111", 80]);
    assert.deepEqual(shown(90, edit(both, 60, LONE, expire(80))), []);
    assert.deepEqual(shown(2 * HOUR_MS, edit(both, 60, LONE, expire(undefined))), ["111"]);
  }
  const session = edit(bottom, 1, MAJORITY, sadd("a"), sadd("b"), expire(20));
  const extended = edit(session, 10, MAJORITY, expire(HOUR_MS), sadd("c"));
  assert.deepEqual(shown(50, edit(session, 30, LONE, srem("b")), extended), [{ a: "", c: "" }, HOUR_MS]);
  const emptied = edit(session, 30, LONE, sadd("d"), srem("d"));
  assert.deepEqual(shown(50, emptied, extended), [{ a: "", b: "", c: "" }, HOUR_MS]);
});

test("an expired life stays hidden beside the next one, also if it has another type", () => {
  const old = edit(bottom, 1, 1, hincr("n", 5), hset("f", "v"), expire(20));
  assert.deepEqual(shown(40, edit(old, 30, 1, hincr("n", 1)), old), [{ n: "1" }]);
  const other = edit(old, 30, 1, sadd("a"), expire(50));
  assert.deepEqual(shown(40, other, old), [{ a: "" }, 50]);
  assert.deepEqual(shown(45, edit(other, 40, 1, expire(undefined))), [{ a: "" }]);
  assert.equal(redis.responsesTo?.(other, changeAt(40, 1, [sadd("b")])).hasLost, false);
  assert.ok(redis.isDead(other, 50) && !redis.isDead(other, 49));
  assert.equal(redis.deadFromMs?.(other), 50);
});

test("a write is not lost in a life that has expired only by its coordinator's clock", () => {
  const old = edit(bottom, 1, 1, incr(5), expire(20));
  const change = changeOf({ kind: "edit-redis", nowMs: HOUR_MS, edits: [incr(), expire(99)] }, at(10_000, 2n));
  assert.deepEqual(shown(30, redis.mutate(old, change)), ["6", 99]);
});

test("a limiter's key that expires each second stays small for a day", () => {
  const sizeAfter = (windows: number) => encode(afterWindows(bottom, windows, () => [incr()])).length;
  // The size has stopped growing, but for the longer numbers of later times.
  assert.ok(sizeAfter(500) < 1.1 * sizeAfter(20));
  const late = edit(
    afterWindows(bottom, 20, () => [incr()]),
    24 * HOUR_MS,
    LONE,
    incr(),
  );
  assert.ok(encode(late).length < 512);
});

test("a replica gives up lives by the writes that it has seen, and the shorter expiries of its own end no other", () => {
  const counter = edit(bottom, 1, MAJORITY, incr(10), expire(20));
  const extended = edit(edit(counter, 10, MAJORITY, expire(HOUR_MS)), 11, MAJORITY, incr(100));
  const [total, expiresAtMs] = shown(
    99_000,
    afterWindows(counter, 50, () => [incr()]),
    extended,
  );
  assert.ok(Number(total) >= 110 && expiresAtMs === HOUR_MS, `${total} until ${expiresAtMs}`);

  // Another replica has learnt of a life in the middle, which the lone one gives up later.
  const add = (window: number) => [sadd(`m${window}`)];
  const [middle, last] = [afterWindows(bottom, 20, add), afterWindows(bottom, 50, add)];
  const unseen = edit(middle, 20_100, MAJORITY, sadd("unseen"));
  assert.deepEqual(shown(50_100, last, unseen), [{ m50: "" }, 50_500]);
  const [kept] = shown(50_100, last, edit(unseen, 20_200, MAJORITY, expire(HOUR_MS)));
  assert.ok("unseen" in (kept as object) && !("m20" in (kept as object)));
});

test("large lives do not pile up, and no write is refused for them", () => {
  const limits = { ...DEFAULT_LIMITS, stateBytesMax: 400_000 };
  const large = (window: number) => members(`w${window}`, 300, "x".repeat(1000));
  let key = bottom;
  for (let window = 1; window <= 6; window++) {
    const change = changeAt(1000 * window, LONE, [large(window), expire(1000 * window + 500)]);
    assert.equal(redis.refusal(key, change, limits), undefined);
    checkChangeInBytes(redis, key, change, limits);
    key = redis.mutate(key, change);
    assert.ok(encode(key).length < 700_000);
  }
  const tooMuch = changeAt(6100, LONE, [large(7)]);
  assert.equal(redis.refusal(key, tooMuch, limits)?.kind, "too-large");
  checkChangeInBytes(redis, key, tooMuch, limits);
});

test("a large collection stays in its bytes beside a large hidden life", (context) => {
  const old = edit(bottom, 1, 1, members("old", 500), expire(20));
  const packed = latticeNamed("redis") ?? assert.fail();
  const { mock } = context.mock.method(redis, "decode");
  let state = packed.decode(encode(old));
  for (const [index, each] of [members("new", 500), sadd("old 7"), srem("new 1"), expire(99)].entries()) {
    state = packed.mutate(state, changeAt(30 + index, 1, [each]));
  }
  const { collection } = packed.viewInParts?.(state, 50) ?? assert.fail();
  assert.ok(collection && "toValue" in collection);
  const { entries } = collection.toValue();
  assert.deepEqual(
    [entries.size, ...["old 7", "old 8", "new 1"].map((name) => entries.has(name))],
    [500, true, false, false],
  );
  assert.equal(mock.callCount(), 0);
});

test("keys that keep expiring have the same bytes and values, whether they are decoded in parts or whole", async () => {
  const name = fc.constantFrom("a", "b", "c", "d", "e", "f");
  const score = name.map((member): Edit => ({ kind: "add", type: "zset", name: member, by: "2" }));
  const field = fc.oneof(
    name.map((each) => hset(each, "1")),
    name.map((each) => hincr(each, 1)),
  );
  const remove = name.map((each): Edit => ({ kind: "remove", type: "hash", entries: [[each, undefined]] }));
  const some = fc.oneof(
    { weight: 8, arbitrary: fc.array(fc.oneof(field, field, remove), { maxLength: 4 }) },
    fc.array(score, { maxLength: 3 }),
    fc.constant([incr()]),
  );
  const steps = fc.array(fc.tuple(fc.nat(1), some, fc.nat(4), fc.nat(9)), { minLength: 60, maxLength: 60 });
  const property = fc.property(steps, fc.integer({ min: 60, max: 400 }), (all, stateBytesMax) => {
    const owners = [bottom, bottom];
    for (const [index, [owner, edits, ttlMs, chance]] of all.entries()) {
      const [own, other] = [owners[owner], owners[1 - owner]] as [RedisState, RedisState];
      const seen = chance === 1 ? undefined : seenIn(chance === 2 ? other : own);
      const change = changeAt(index + 1, owner + 1, ttlMs === 0 ? edits : [...edits, expire(index + 1 + ttlMs)], seen);
      checkChangeInBytes(redis, own, change, { ...DEFAULT_LIMITS, stateBytesMax });
      const after = redis.mutate(own, change);
      assert.deepEqual(encode(merge(own, after)), encode(after));
      if (chance === 0 && other !== bottom) checkMergeInBytes(redis, after, other);
      owners[owner] = chance === 0 ? merge(after, other) : after;
    }
  });
  await fc.assert(property, { seed: SEED, numRuns: 12 });
});
