/** The type `redis`: its laws, what concurrent writes make of a key, and its bytes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import type { Op } from "../../../../src/core/crdt/operation.js";
import { redis } from "../../../../src/core/crdt/redis/redis.js";
import { type AnyEdit, withRepeats } from "../../../../src/core/crdt/redis/redis-dependent-edits.js";
import { seenIn } from "../../../../src/core/crdt/redis/redis-expiry.js";
import type { RedisState } from "../../../../src/core/crdt/redis/redis-state.js";
import {
  applyEdit,
  COLLECTIONS,
  type Edit,
  type Editable,
  EXPIRE_WHEN,
  unlessExpired,
  VALUE_JSON,
} from "../../../../src/core/crdt/redis/redis-value.js";
import { MalformedBytes, utf8 } from "../../../../src/util/bytes.js";
import { SEED } from "../../../seed.js";
import { at, changeOf, context, RUNS, stamp } from "../arbitraries.js";
import { latticeLaws } from "../laws.js";
import { changeAt, DEL, edit, expire, hincr, hset, incr, sadd, set, shown, srem, valueAt, zincr } from "./edits.js";

const { merge, mutate, bottom } = redis;

const name = fc.constantFrom("a", "b", "\xff");
const number = fc.constantFrom("1", "-3", "20");
const time = fc.option(fc.integer({ min: 1, max: 60 }), { nil: undefined });
const anyEdit: fc.Arbitrary<Edit> = fc.oneof(
  fc.tuple(fc.constantFrom("7", "x"), time).map(([text, atMs]) => set(text, atMs)),
  fc.constant<Edit>({ kind: "set", text: "9", expiresAtMs: undefined, keepsExpiry: true, returnsOld: false }),
  fc.constant(DEL),
  fc.record({ kind: fc.constant("expire"), atMs: time, when: fc.constantFrom(...EXPIRE_WHEN) }),
  {
    weight: 3,
    arbitrary: fc
      .tuple(fc.constantFrom(...COLLECTIONS), name, number)
      .map(([type, member, text]): Edit => ({ kind: "put", type, entries: [[member, type === "set" ? "" : text]] })),
  },
  fc
    .tuple(fc.constantFrom(...COLLECTIONS), name)
    .map(([type, member]): Edit => ({ kind: "remove", type, entries: [[member, undefined]] })),
  {
    weight: 4,
    arbitrary: fc
      .tuple(fc.constantFrom("string", "hash", "zset"), name, number)
      .map(([type, member, by]): Edit => ({ kind: "add", type, name: type === "string" ? "" : member, by })),
  },
);
const edits = fc.array(anyEdit, { minLength: 1, maxLength: 2 });
const putOf = (text: string, expiresAtMs?: number, contentType = "text/plain"): Op => ({
  kind: "put",
  contentType,
  value: utf8(text),
  expiresAtMs,
});
const op: fc.Arbitrary<Op> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc
      .tuple(edits, fc.option(context, { nil: undefined }))
      .map(([edits, seen]): Op => ({ kind: "edit-redis", nowMs: 20, edits, seen })),
  },
  time.map((atMs) => putOf("7", atMs)),
  fc.constant(putOf('{"type":"set","entries":[["a",""]]}', undefined, VALUE_JSON)),
  fc.constant<Op>({ kind: "delete" }),
);

/**
 * All states of three owners that edit a key and hear of each other at random. No stamp comes twice, as in a cluster: states
 * of different histories cannot meet. Most writers have read one of the owners, and the others are of 0.12.0.
 */
async function history(seed: number): Promise<RedisState[]> {
  const step = fc.tuple(fc.nat(2), fc.oneof({ weight: 2, arbitrary: op }, fc.nat(2)), fc.nat(3));
  const owners = [bottom, bottom, bottom];
  const steps = await fc.sample(step, { seed, numRuns: 40 });
  return steps.map(([owner, what, readFrom], index) => {
    const own = owners[owner] as RedisState;
    const nowMs = index + 1;
    const actor = BigInt(3 * seed + owner);
    const read = owners[readFrom];
    const timed = (made: Op) => ("nowMs" in made ? { ...made, nowMs, seen: read && seenIn(read) } : made);
    if (typeof what === "number") owners[owner] = merge(own, owners[what] as RedisState);
    else owners[owner] = mutate(own, changeOf(timed(what), at(nowMs * 1000, actor)));
    return owners[owner] as RedisState;
  });
}

/** The histories have different owners, so their states are concurrent. */
const STATES = [bottom, ...(await Promise.all([0, 1, 2].map((index) => history(SEED + index)))).flat()];
const state = fc.constantFrom(...STATES);

latticeLaws(redis, { state, op, stamp, context });

test("GETEX answers the string that gets its expiry, and a large one only once", () => {
  const getex: AnyEdit = { kind: "get-expire", atMs: 100, keepsExpiry: false };
  const old = edit(bottom, 1, 1, set("5"));
  const some = [getex, getex, incr(), getex, getex];
  const responses = redis.responsesTo?.(old, changeAt(2, 1, some)).responses ?? [];
  const texts = (all: typeof responses) => all.map(({ text }) => text);
  assert.deepEqual(texts(responses), ["5", undefined, "6", "6", undefined]);
  assert.deepEqual(texts(withRepeats(some, responses)), ["5", "5", "6", "6", "6"]);
  assert.deepEqual(shown(5, edit(old, 3, 1, getex)), ["5", 100]);
  assert.deepEqual(shown(5, edit(old, 3, 1, getex), edit(old, 2, 2, set("new"))), ["new"]);
  assert.deepEqual(shown(5, edit(bottom, 1, 1, sadd("a"), getex)), [{ a: "" }]);
});

test("one edit after the other, at any owner, gives the value and the answers of a single copy", async () => {
  const steps = fc.array(fc.tuple(fc.integer({ min: 1, max: 3 }), edits, fc.boolean()), { maxLength: 25, size: "max" });
  const property = fc.property(steps, (all) => {
    const single: Editable = { value: undefined };
    let merged = bottom;
    for (const [index, [owner, some, hasRead]] of all.entries()) {
      const nowMs = index + 1;
      single.value = unlessExpired(single.value, nowMs);
      const change = changeAt(nowMs, owner, some, hasRead ? seenIn(merged) : undefined);
      const responses = some.map((each) => applyEdit(single, each, nowMs));
      assert.deepEqual(redis.responsesTo?.(merged, change).responses, responses);
      merged = redis.decode(redis.encode(merge(merged, mutate(merged, change))));
      assert.deepEqual(valueAt(merged, nowMs), single.value);
    }
  });
  await fc.assert(property, { numRuns: RUNS });
});

test("a SET or DEL wins over concurrent edits of the value that it replaces, however late they are", () => {
  const five = edit(bottom, 1, 1, set("5"));
  const counted = edit(five, 9, 2, incr(), expire(100));
  assert.deepEqual(shown(10, counted), ["6", 100]);
  assert.deepEqual(shown(10, counted, edit(five, 2, 1, set("50"))), ["50"]);
  assert.deepEqual(shown(10, counted, edit(five, 2, 1, DEL)), []);
  assert.deepEqual(shown(10, edit(five, 2, 1, set("early")), edit(five, 3, 2, set("late"))), ["late"]);
});

test("concurrent increments all count: of a value, a new key, a deleted one and an expired one", () => {
  const five = edit(bottom, 1, 1, set("5"));
  const both = (state: RedisState) => shown(30, edit(state, 21, 1, incr(1)), edit(state, 22, 2, incr(10)));
  assert.deepEqual(both(five), ["16"]);
  assert.deepEqual(both(bottom), ["11"]);
  assert.deepEqual(both(edit(five, 2, 1, DEL)), ["11"]);
  assert.deepEqual(both(edit(five, 2, 3, incr(), expire(20))), ["11"]);
});

test("an increment of a window that is over does not count in the next one", () => {
  const window = edit(bottom, 1, 1, incr(100), expire(20));
  assert.deepEqual(shown(30, edit(window, 19, 2, incr(100)), edit(window, 21, 1, incr())), ["1"]);
});

test("a write to a collected key outlives the tombstone or the expired value that another owner still has", () => {
  const fresh = edit(bottom, 50, 2, incr());
  assert.deepEqual(shown(60, fresh, edit(bottom, 1, 1, sadd("a"), DEL)), ["1"]);
  assert.deepEqual(shown(60, fresh, edit(bottom, 1, 1, set("5", 10))), ["1"]);
  assert.deepEqual(shown(60, fresh, edit(bottom, 1, 1, sadd("a"), expire(10))), ["1"]);
  // The owner that has collected the key is the one that made it expire.
  const expired = edit(edit(bottom, 1, 1, set("500")), 2, 2, expire(10));
  assert.deepEqual(shown(60, fresh, expired), ["1"]);
  assert.deepEqual(shown(60, edit(bottom, 50, 2, hset("f", "v"), expire(99)), expired), [{ f: "v" }, 99]);
  assert.deepEqual(shown(60, edit(bottom, 50, 2, srem("a")), expired), []);
});

test("the expiry of a collection that was emptied has no hold on later writes", () => {
  const expiring = edit(bottom, 1, 1, sadd("a"), expire(4));
  const emptied = edit(expiring, 2, 1, srem("a"));
  const refilled = edit(emptied, 3, 1, sadd("b"));
  assert.deepEqual(shown(9, refilled, edit(expiring, 5, 2, srem("other"))), [{ b: "" }]);
  assert.deepEqual(shown(9, edit(emptied, 3, 2, DEL), edit(emptied, 8, 1, sadd("b"))), [{ b: "" }]);
  assert.deepEqual(shown(9, edit(emptied, 3, 2, sadd("b"), expire(50)), edit(emptied, 4, 1, srem("c"))), [
    { b: "" },
    50,
  ]);
});

test("an add wins over a concurrent remove, and fields merge one by one", () => {
  const one = edit(bottom, 1, 1, sadd("a"));
  assert.deepEqual(shown(9, edit(one, 3, 1, srem("a")), edit(one, 2, 2, sadd("a"))), [{ a: "" }]);
  assert.deepEqual(shown(9, edit(one, 3, 1, srem("a")), edit(one, 2, 2, sadd("b"))), [{ b: "" }]);
  const hash = edit(edit(bottom, 1, 1, hset("n", "5")), 2, 2, hincr("n", 100));
  const counted = edit(hash, 5, 2, hincr("n", 1), hincr("new", 1), hset("f", "late"));
  const other = edit(hash, 4, 1, hincr("n", 10), hincr("new", 10), hset("f", "early"));
  assert.deepEqual(shown(9, counted, other), [{ n: "116", new: "11", f: "late" }]);
  assert.deepEqual(shown(9, counted, edit(hash, 3, 1, hset("n", "0"))), [{ n: "0", new: "1", f: "late" }]);
});

test("steps of a score all count, and infinite ones give no NaN", () => {
  const score = edit(bottom, 1, 1, zincr(1.5));
  assert.deepEqual(shown(9, edit(score, 2, 1, zincr(1)), edit(score, 3, 2, zincr(2))), [{ m: "4.5" }]);
  assert.deepEqual(shown(9, edit(score, 2, 1, zincr(Infinity)), edit(score, 3, 2, zincr(-Infinity))), [
    { m: "-Infinity" },
  ]);
});

test("of two types that begin a key concurrently the first stays, and the next edit reports the loss", () => {
  const both = merge(edit(bottom, 2, 1, hset("f", "v")), edit(bottom, 1, 2, sadd("a")));
  assert.deepEqual(shown(9, both), [{ a: "" }]);
  assert.equal(redis.responsesTo?.(both, changeAt(3, 1, [sadd("b")])).hasLost, true);
  assert.equal(redis.responsesTo?.(edit(both, 3, 1, sadd("b")), changeAt(4, 1, [sadd("c")])).hasLost, false);
});

test("a key does not grow with its changes, and beyond its limit only shrinks or expires", () => {
  let key = bottom;
  for (let nowMs = 1; nowMs < 500; nowMs++) key = edit(key, nowMs, 1 + (nowMs % 3), hincr("n", 1), hset("f", "v"));
  assert.ok(redis.encode(key).length < 120);
  const refusalOf = (each: Edit) =>
    redis.refusal(key, changeAt(600, 1, [each]), { ...DEFAULT_LIMITS, stateBytesMax: 10 });
  assert.equal(refusalOf(hset("more", "v"))?.kind, "too-large");
  assert.equal(refusalOf({ kind: "remove", type: "hash", entries: [["f", undefined]] }), undefined);
  assert.equal(refusalOf(expire(1_800_000_000_000)), undefined);
});

test("what a key shows can be put again, as an import does, and other JSON is refused", () => {
  for (const each of STATES) {
    const [content] = redis.view(each, 0).contents;
    if (content === undefined) continue;
    const copy = mutate(bottom, changeOf({ kind: "put", expiresAtMs: undefined, ...content }, at(1)));
    assert.deepEqual(valueAt(copy, 0), valueAt(each, 0));
  }
  for (const json of ["", "null", '{"type":"list","entries":[["a",""]]}', '{"type":"zset","entries":[["a","x"]]}']) {
    const change = changeOf(putOf(json, undefined, VALUE_JSON), at(1));
    assert.equal(redis.refusal(bottom, change, DEFAULT_LIMITS)?.kind, "type-mismatch");
  }
});

test("a changed byte gives a state that can be shown, or is noticed", async () => {
  const property = fc.property(state, fc.nat(), fc.nat(255), (each, index, byte) => {
    fc.pre(each !== bottom);
    const bytes = Uint8Array.from(redis.encode(each));
    bytes[index % bytes.length] = byte;
    try {
      redis.view(edit(redis.decode(bytes), 100, 1, incr()), 0);
    } catch (error) {
      assert.ok(error instanceof MalformedBytes, String(error));
    }
  });
  await fc.assert(property, { numRuns: 5 * RUNS });
});

test("the stored form never changes", () => {
  const stored: readonly [RedisState, string][] = [
    [
      mutate(bottom, changeOf(putOf("hi", 5000), at(1000))),
      "0927010200000000000003e8000000000000000100000000000013880a746578742f706c61696e6869",
    ],
    [
      edit(edit(bottom, 1, 1, set("5")), 2, 2, incr(-7), expire(5000)),
      "091e010000000000000003e800000000000000010a746578742f706c61696e350300000000000000010000000000000002000000010000000000000000000003e803000001e80702e70700e80702650101e8070000053530303000026e0101e8070000000101e807032d37",
    ],
    [
      mutate(edit(bottom, 1, 1, set("5")), changeAt(2, 2, [incr(-7), expire(5000)])),
      "091e010000000000000003e800000000000000010a746578742f706c61696e35020000000000000001000000000000000200000000000003e802000001e80700e80702650101e8070000053530303000026e0101e8070000000101e807032d37",
    ],
    [
      edit(edit(bottom, 1, 1, hset("f", "\xff")), 2, 2, hincr("n", 1)),
      "0900020000000000000001000000000000000200000000000003e802000001e80700e807036866010000000002ff0003686e0101e8070000000101e8070231",
    ],
    [
      edit(bottom, 1, 1, DEL, sadd("a")),
      "0913010100000000000003e800000000000000010001000000000000000100000000000003e801000000e80703736101000000000100",
    ],
    [
      edit(bottom, 1, 1, zincr(0.5)),
      "090001000000000000000100000000000003e801000000e807037a6d01000000000001000004302e35",
    ],
  ];
  for (const [state, hex] of stored) {
    assert.equal(Buffer.from(redis.encode(state)).toString("hex"), hex);
    assert.deepEqual(valueAt(redis.decode(Buffer.from(hex, "hex")), 3), valueAt(state, 3));
  }
});

test("the result of a change is kept only until its responses were asked for", () => {
  const change = changeAt(1, 1, [hset("field", "text")]);
  const after = mutate(redis.bottom, change);
  assert.equal(mutate(redis.bottom, change), after);
  redis.responsesTo?.(redis.bottom, change);
  assert.notEqual(mutate(redis.bottom, change), after);
});
