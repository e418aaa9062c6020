/** Edits of merged Redis keys, and what clients see of states. */
import assert from "node:assert/strict";
import type { Context } from "../../../../src/core/crdt/causal-context.js";
import { redis } from "../../../../src/core/crdt/redis/redis.js";
import type { AnyEdit } from "../../../../src/core/crdt/redis/redis-dependent-edits.js";
import { deadlineOf, seenIn } from "../../../../src/core/crdt/redis/redis-expiry.js";
import type { RedisState } from "../../../../src/core/crdt/redis/redis-state.js";
import { type Edit, valueIn } from "../../../../src/core/crdt/redis/redis-value.js";
import { at, changeOf } from "../arbitraries.js";

const { merge, mutate } = redis;

export const set = (text: string, expiresAtMs?: number): Edit => ({
  kind: "set",
  text,
  expiresAtMs,
  keepsExpiry: false,
  returnsOld: false,
});
export const DEL: Edit = { kind: "delete" };
export const incr = (by = 1): Edit => ({ kind: "add", type: "string", name: "", by: String(by) });
export const expire = (atMs: number | undefined): Edit => ({ kind: "expire", atMs, when: "always" });
export const sadd = (member: string): Edit => ({ kind: "put", type: "set", entries: [[member, ""]] });
export const srem = (member: string): Edit => ({ kind: "remove", type: "set", entries: [[member, undefined]] });
export const hset = (field: string, text: string): Edit => ({ kind: "put", type: "hash", entries: [[field, text]] });
export const hincr = (name: string, by: number): Edit => ({ kind: "add", type: "hash", name, by: String(by) });
export const zincr = (by: number): Edit => ({ kind: "add", type: "zset", name: "m", by: String(by) });

/** The change of an owner at a time in milliseconds. Without `seen`, it is one of 0.12.0. */
export const changeAt = (nowMs: number, owner: number, edits: readonly AnyEdit[], seen?: Context) =>
  changeOf({ kind: "edit-redis", nowMs, edits, seen }, at(nowMs * 1000, BigInt(owner)));

/** An edit whose writer has read the state that it changes. Like a coordinator, it tells that only with an expiry. */
export function edit(state: RedisState, nowMs: number, owner: number, ...edits: AnyEdit[]): RedisState {
  const hasExpiry = deadlineOf({ edits }) !== undefined;
  return mutate(state, changeAt(nowMs, owner, edits, hasExpiry ? seenIn(state) : undefined));
}

export function valueAt(state: RedisState, nowMs: number) {
  const [content] = redis.view(state, nowMs).contents;
  return content && valueIn(content);
}

/** The merge of these states as a client sees it: a string or entries, then the expiry if there is one. */
export function shown(nowMs: number, ...states: RedisState[]): unknown[] {
  const value = valueAt(states.reduce(merge), nowMs);
  assert.deepEqual(valueAt(states.reduceRight(merge), nowMs), value);
  if (value === undefined) return [];
  const content = value.type === "string" ? value.entries.get("") : Object.fromEntries(value.entries);
  return value.expiresAtMs === undefined ? [content] : [content, value.expiresAtMs];
}
