/** A node does not start with `redis.rules` that hide keys of its store. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EMPTY_CONTEXT } from "../../src/core/crdt/causal-context.js";
import type { Op } from "../../src/core/crdt/operation.js";
import { ownKey, ownRecord } from "../../src/core/replica/storage-keys.js";
import { keyHiddenByRules, noteRedisRules } from "../../src/server/changed-redis-rules.js";
import { SimCluster } from "../../src/sim/sim-cluster.js";
import { utf8 } from "../../src/util/bytes.js";

type Rule = [db: number, prefix: string, bucket: string];

const PUT: Op = { kind: "put", contentType: "text/plain", value: utf8("v"), expiresAtMs: undefined };
const LOCKS: Rule = [0, "lock:", "locks"];
const IN_DATABASE_1 = Uint8Array.of(0xff, 1, 97);

/** A store that has run with these rules, and has one key. */
function storeWith(before: Rule[], bucket: string, key: Uint8Array) {
  const cluster = new SimCluster({ seed: 1, nodes: 1, replication: 1, buckets: { carts: { type: "siblings" } } });
  cluster.startAll();
  const storage = cluster.storage("n1");
  const configOf = (list: Rule[], mayHide: string[] = []) => {
    const rules = list.map(([db, prefix, bucket]) => ({ db, prefix, bucket }));
    return { ...cluster.config, redis: { rules, isMultiOrdered: false, mayHide } };
  };
  const write = (op: Op) => {
    assert.ok(cluster.write("n1", { bucket, key, op, context: EMPTY_CONTEXT, level: "ONE", timeoutMs: 1000 }).ok);
    cluster.run(100);
  };
  noteRedisRules(storage, configOf(before));
  write(PUT);
  const refusalOf = (rules: Rule[], mayHide?: string[]) => keyHiddenByRules(storage, configOf(rules, mayHide));
  return { storage, write, refusalOf };
}

const CASES: [name: string, before: Rule[], bucket: string, key: Uint8Array, now: Rule[], isHidden: boolean][] = [
  ["a new rule for a stored key", [], "redis", utf8("lock:a"), [LOCKS], true],
  ["a new rule for other keys", [], "redis", utf8("user:a"), [LOCKS], false],
  ["a removed rule", [LOCKS], "locks", utf8("lock:a"), [], true],
  ["a rule with another bucket", [LOCKS], "locks", utf8("lock:a"), [[0, "lock:", "other"]], true],
  ["a rule with another database", [LOCKS], "locks", utf8("lock:a"), [[2, "lock:", "locks"]], true],
  ["a wider rule", [LOCKS], "locks", utf8("lock:a"), [[0, "l", "locks"]], false],
  ["a rule in front of another", [LOCKS], "locks", utf8("lock:a"), [[0, "lock:a", "other"], LOCKS], true],
  ["a key that the former rules did not find either", [LOCKS], "locks", utf8("native"), [], false],
  ["a new bucket for the key's database", [], "redis", IN_DATABASE_1, [[1, "", "cache"]], true],
  ["a new bucket for another database", [], "redis", IN_DATABASE_1, [[0, "", "cache"]], false],
  ["a database above 15 that goes", [[20, "", "cache"]], "cache", utf8("a"), [], true],
  ["another letter outside ASCII", [[0, "ä, ", "locks"]], "locks", utf8("ä, a"), [[0, "ö, ", "locks"]], true],
];

for (const [name, before, bucket, key, now, isHidden] of CASES) {
  test(`${name} is ${isHidden ? "refused" : "accepted"}`, () => {
    assert.equal(storeWith(before, bucket, key).refusalOf(now) !== undefined, isHidden);
  });
}

test("the refusal names a key and the remedies, and ends with mayHide or when the key is deleted", () => {
  const { write, refusalOf } = storeWith([LOCKS], "locks", utf8("lock:a"));
  assert.match(String(refusalOf([])), /"lock:a" of database 0.*\(0\/lock:\* in locks\).*mayHide: \[locks\]/);
  assert.notEqual(refusalOf([], ["other"]), undefined);
  assert.equal(refusalOf([], ["locks"]), undefined);
  write({ kind: "delete" });
  assert.equal(refusalOf([]), undefined);
});

test("a rule may go whose bucket has a type that Redis' clients cannot use", () => {
  assert.equal(storeWith([[0, "", "carts"]], "carts", utf8("a")).refusalOf([]), undefined);
});

test("rules that 0.11.0 has noted with question marks are understood", () => {
  const rule: Rule = [0, "ä:", "locks"];
  const { storage, write, refusalOf } = storeWith([], "locks", utf8("ä:a"));
  storage.commit([ownRecord(ownKey("redis-rules"), utf8("0/?:* in locks"))], () => {});
  write(PUT);
  assert.equal(refusalOf([rule]), undefined);
  assert.equal(refusalOf([rule, LOCKS]), undefined);
  assert.match(String(refusalOf([LOCKS])), /"ä:a"/);
});
