/** Expiries of merged Redis keys: each replaces those that its writer has seen, and of concurrent ones the longest wins. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import { redis } from "../../../../src/core/crdt/redis/redis.js";
import type { AnyEdit } from "../../../../src/core/crdt/redis/redis-dependent-edits.js";
import { seenIn } from "../../../../src/core/crdt/redis/redis-expiry.js";
import { expiriesOf } from "../../../../src/core/crdt/redis/redis-lives.js";
import type { RedisState } from "../../../../src/core/crdt/redis/redis-state.js";
import { at, changeOf } from "../arbitraries.js";
import { checkChangeInBytes } from "../packed/partial-decoding.js";
import { changeAt, DEL, edit, expire, hset, incr, sadd, set, shown, srem } from "./edits.js";

const { bottom, merge } = redis;
const HOUR_MS = 3_600_000;
const PERSIST: AnyEdit = { kind: "expire", atMs: undefined, when: "some" };
const getex = (atMs: number | undefined): AnyEdit => ({ kind: "get-expire", atMs, keepsExpiry: false });

/** The change of a writer that has read `read` at `sentMs`. It reaches its replica at `arrivedMs`. */
const lateChange = (read: RedisState, sentMs: number, arrivedMs: number, edits: readonly AnyEdit[]) =>
  changeOf({ kind: "edit-redis", nowMs: sentMs, edits, seen: seenIn(read) }, at(arrivedMs * 1000, 7n));

/** The state of a replica that has `present` when such a change arrives. */
function late(read: RedisState, sentMs: number, present: RedisState, arrivedMs: number, ...edits: AnyEdit[]) {
  const change = lateChange(read, sentMs, arrivedMs, edits);
  checkChangeInBytes(redis, present, change, DEFAULT_LIMITS);
  return redis.mutate(present, change);
}

/** An edit as 0.12.0 makes it. */
const oldEdit = (state: RedisState, nowMs: number, owner: number, ...edits: AnyEdit[]) =>
  redis.mutate(state, changeAt(nowMs, owner, edits));

test("a late expiry ends no key that was extended since, whatever its deadline and wherever it arrives", () => {
  const created = [[set("5")], [set("5", 500)], [incr(5)], [incr(5), expire(500)]];
  const extensions = [expire(HOUR_MS), getex(HOUR_MS), PERSIST, getex(undefined)];
  for (const read of created.map((edits) => edit(bottom, 1, 1, ...edits))) {
    for (const [index, extension] of extensions.entries()) {
      const extended = edit(read, 20, 1, extension);
      const rest = index < 2 ? [HOUR_MS] : [];
      for (const atMs of [11, 50, 200]) {
        for (const present of [extended, read]) {
          assert.deepEqual(shown(1000, extended, late(read, 10, present, 100, expire(atMs))), ["5", ...rest]);
          assert.deepEqual(shown(1000, extended, late(read, 10, present, 100, getex(atMs))), ["5", ...rest]);
          assert.deepEqual(shown(1000, extended, late(read, 10, present, 100, incr(), expire(atMs))), ["6", ...rest]);
        }
      }
      assert.deepEqual(shown(1000, late(read, 10, extended, 100, expire(0))), ["5", ...rest]);
    }
  }
});

test("an expiry shortens a key whose expiries it has seen, also if these were concurrent", () => {
  const key = edit(bottom, 1, 1, set("5", HOUR_MS));
  assert.deepEqual(shown(9, key, edit(key, 2, 2, expire(50))), ["5", 50]);
  const both = merge(edit(key, 2, 1, PERSIST), edit(key, 3, 2, expire(50)));
  assert.deepEqual(shown(9, both), ["5"]);
  assert.deepEqual(shown(9, both, edit(both, 4, 3, expire(30))), ["5", 30]);
  assert.deepEqual(shown(9, both, edit(both, 4, 3, expire(4))), []);
  assert.deepEqual(shown(9, edit(both, 4, 3, expire(90), expire(30))), ["5", 30]);
  assert.equal(expiriesOf(edit(both, 4, 3, expire(30))).length, 1);
});

test("a late expiry that is the longest wins, and stays when the other one is replaced", () => {
  const read = edit(bottom, 1, 1, sadd("a"), expire(500));
  const shortened = edit(read, 20, 1, expire(300));
  const both = late(read, 10, shortened, 30, expire(900));
  assert.deepEqual(shown(50, both), [{ a: "" }, 900]);
  assert.deepEqual(shown(50, late(shortened, 25, both, 40, expire(100))), [{ a: "" }, 900]);
});

test("a later SET keeps its own expiry, or its lack of one", () => {
  for (const read of [bottom, edit(bottom, 1, 1, set("5", 500))]) {
    for (const ownMs of [undefined, 300]) {
      const replaced = edit(read, 20, 1, set("7", ownMs));
      const rest = ownMs === undefined ? [] : [ownMs];
      for (const each of [expire(0), expire(50), expire(200), expire(HOUR_MS), PERSIST, getex(50)]) {
        assert.deepEqual(shown(250, late(read, 10, replaced, 100, each)), ["7", ...rest]);
        assert.deepEqual(shown(250, late(read, 10, replaced, 100, incr(), each)), ["8", ...rest]);
      }
    }
  }
  const extended = edit(edit(bottom, 1, 1, set("5")), 2, 1, PERSIST);
  assert.deepEqual(shown(9, late(bottom, 3, extended, 4, set("7", 50))), ["7", 50]);
});

test("a SET with KEEPTTL has no expiry of its own, so the longest wins", () => {
  const keepTtl: AnyEdit = { kind: "set", text: "7", expiresAtMs: undefined, keepsExpiry: true, returnsOld: false };
  const read = edit(bottom, 1, 1, set("5"));
  const arriving = (atMs: number, ...since: AnyEdit[]) =>
    shown(150, late(read, 10, edit(edit(read, 20, 1, ...since), 30, 1, keepTtl), 100, expire(atMs)));
  assert.deepEqual(arriving(200), ["7", 200]);
  assert.deepEqual(arriving(50), ["7"]);
  assert.deepEqual(arriving(900, expire(500)), ["7", 900]);
  assert.deepEqual(arriving(200, expire(500)), ["7", 500]);
  assert.deepEqual(arriving(200, PERSIST), ["7"]);
  const replaced = edit(edit(read, 20, 1, keepTtl), 30, 1, set("8"), keepTtl);
  assert.deepEqual(shown(150, late(read, 10, replaced, 100, expire(200))), ["7"]);
});

test("a late MULTI that replaces its key does not end it either", () => {
  const read = edit(bottom, 1, 1, hset("f", "old"), hset("g", "old"), expire(500));
  const extended = edit(read, 20, 1, expire(HOUR_MS));
  const save = (atMs: number) => [DEL, hset("f", "late"), expire(atMs)];
  assert.deepEqual(shown(1000, late(read, 10, extended, 100, ...save(200))), [{ f: "late" }, HOUR_MS]);
  // What has expired on its way counts as if it had come first.
  for (const edits of [save(50), [set("0", 50), incr()]])
    assert.deepEqual(shown(1000, late(read, 10, extended, 100, ...edits)), [{ f: "old", g: "old" }, HOUR_MS]);
  assert.deepEqual(shown(100, late(read, 10, read, 100, ...save(50))), []);
  assert.deepEqual(shown(100, late(read, 10, extended, 100, expire(50), DEL)), []);
});

test("a late expiry leaves a key that was deleted and created again, but a limiter's key never lacks one", () => {
  const read = edit(bottom, 1, 1, incr(5), expire(500));
  const deleted = edit(read, 20, 1, DEL);
  const again = edit(deleted, 30, 1, incr());
  assert.deepEqual(shown(1000, late(read, 10, again, 100, expire(200))), ["1"]);
  assert.deepEqual(shown(1000, late(read, 10, again, 100, incr(), expire(50))), ["1"]);
  assert.deepEqual(shown(150, late(read, 10, again, 100, incr(), expire(200))), ["2", 200]);
  assert.deepEqual(shown(150, late(read, 10, deleted, 100, incr(), expire(200))), ["1", 200]);
  // The key was created while the EXPIRE was on its way.
  assert.deepEqual(shown(150, late(bottom, 10, edit(bottom, 30, 1, incr()), 100, expire(200))), ["1", 200]);
});

test("an expiry that is late by a minute neither revives an earlier life nor harms the present one", () => {
  const read = edit(bottom, 1, 1, hset("f", "v"), expire(2000));
  const again = edit(read, 50_000, 1, sadd("a"), expire(HOUR_MS));
  assert.deepEqual(shown(61_000, late(read, 10, again, 60_000, expire(2010))), [{ a: "" }, HOUR_MS]);
  assert.deepEqual(shown(61_000, late(read, 10, again, 60_000, hset("g", "v"), expire(2010))), [{ a: "" }, HOUR_MS]);
});

test("lives that were extended together stay one value when a late expiry arrives for the first", () => {
  for (const first of [[incr(10), expire(20)], [set("10", 20)]]) {
    const created = edit(bottom, 1, 1, ...first);
    const read = edit(created, 10, 1, expire(1000));
    const extended = edit(merge(read, edit(created, 30, 3, incr())), 40, 1, expire(HOUR_MS));
    for (const present of [read, extended])
      assert.deepEqual(shown(2000, extended, late(read, 15, present, 50, expire(25))), ["11", HOUR_MS]);
    assert.deepEqual(shown(60, edit(extended, 50, 2, expire(70))), ["11", 70]);
    // A delete that ends only the first life leaves the expiry to the second.
    assert.deepEqual(shown(60, extended, edit(read, 15, 2, DEL)), ["1", HOUR_MS]);
  }
});

test("concurrent expiries that 0.12.0 has stored keep their deadline, also beside new ones", () => {
  const key = oldEdit(bottom, 1, 1, sadd("a"));
  const stored = merge(oldEdit(key, 2, 1, expire(HOUR_MS)), oldEdit(key, 3, 2, expire(50)));
  assert.deepEqual(shown(9, redis.decode(redis.encode(stored))), [{ a: "" }, 50]);
  assert.deepEqual(shown(9, stored, edit(stored, 4, 1, { kind: "expire", atMs: 99, when: "none" })), [{ a: "" }, 50]);
  assert.deepEqual(shown(9, edit(stored, 4, 1, sadd("b"))), [{ a: "", b: "" }, 50]);
  assert.deepEqual(shown(70, edit(stored, 60, 1, sadd("b"), expire(99))), [{ b: "" }, 99]);
  assert.deepEqual(shown(9, edit(stored, 4, 1, expire(30))), [{ a: "" }, 30]);
  assert.deepEqual(shown(9, late(key, 2, stored, 4, expire(30))), [{ a: "" }, 50]);
  assert.deepEqual(shown(9, late(key, 2, stored, 4, expire(80))), [{ a: "" }, 80]);
});

test("a change after a delete begins a new life, which a stale replica does not bring back once it has expired", () => {
  const counter = edit(bottom, 1, 1, incr(5), expire(60));
  const recounted = edit(edit(counter, 2, 1, DEL), 3, 1, incr(100), expire(10));
  assert.deepEqual(shown(30, recounted, edit(counter, 20, 3, incr(), expire(80))), []);
  assert.deepEqual(shown(30, edit(merge(counter, recounted), 20, 3, incr(), expire(80))), ["1", 80]);

  const members = edit(bottom, 1, 1, sadd("a"), expire(60));
  const refilled = edit(edit(members, 2, 1, srem("a")), 3, 1, sadd("b"), expire(10));
  assert.deepEqual(shown(30, edit(merge(members, refilled), 20, 3, sadd("c"), expire(80))), [{ c: "" }, 80]);
});
