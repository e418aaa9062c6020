/**
 * What the cache of large collections counts. core/coordinator/packed/conditional-read.test.ts has the reads through
 * it.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { MIB } from "../../../../src/core/config/limit.js";
import { redis } from "../../../../src/core/crdt/redis/redis.js";
import { type AnyLattice, latticeNamed } from "../../../../src/core/crdt/registry.js";
import { CollectionCache } from "../../../../src/core/replica/packed/collection-cache.js";
import { encodeStorageKey } from "../../../../src/core/replica/storage-keys.js";
import { NO_BYTES, utf8 } from "../../../../src/util/bytes.js";
import { at, changeOf } from "../../crdt/arbitraries.js";

setFlagsFromString("--expose-gc");
const collectGarbage: () => void = runInNewContext("gc");

const LATTICE = latticeNamed("redis") as AnyLattice;
const BOUNDS = { collectionBytesMin: 4096, bytesMax: 16 * MIB };

/** A sorted set of 2,000 members, which one replica has made in one write. */
function sortedSet(score: string, actor = 1) {
  const entries = Array.from({ length: 2000 }, (_, index): [string, string] => [`m${index}`, score]);
  const op = { kind: "edit-redis", nowMs: 0, edits: [{ kind: "put", type: "zset", entries }] } as const;
  return redis.mutate(redis.bottom, changeOf(op, at(actor, BigInt(actor))));
}

/** A cache through which one element of so many keys with this state has been read. */
function cacheAfterReads(bytes: Uint8Array, keys: number): CollectionCache {
  const cache = new CollectionCache({ nowMs: () => 0 }, () => LATTICE, BOUNDS);
  for (let key = 0; key < keys; key++) {
    const storageKey = encodeStorageKey({
      placement: 0,
      token: 0n,
      bucket: "ranks",
      key: utf8(`${key}`),
      sort: NO_BYTES,
    });
    cache.onRead(storageKey, bytes);
    assert.ok(LATTICE.viewInParts?.(cache.stateOf(storageKey, LATTICE, bytes).state, 0).collection);
    assert.ok(cache.usedBytes <= BOUNDS.bytesMax);
  }
  return cache;
}

function heldBytes(): number {
  collectGarbage();
  return process.memoryUsage().heapUsed;
}

test("scores with an exponent, and infinity, stay as undecoded as other scores", () => {
  for (const score of ["3000", "3e-9", "1e+21", "-Infinity"]) {
    const bytes = redis.encode(sortedSet(score));
    const { usedBytes } = cacheAfterReads(bytes, 1);
    assert.ok(usedBytes > 3 * bytes.length && usedBytes < 4 * bytes.length, `${score}: ${usedBytes}`);
  }
});

test("the cache counts the entries that it keeps decoded, and evicts for them", () => {
  // Two replicas have made the key at the same time, so each entry has items of two lives, and is in the sample.
  const bytes = redis.encode(redis.merge(sortedSet("1", 1), sortedSet("2", 2)));
  const before = heldBytes();
  const cache = cacheAfterReads(bytes, 40);
  const grown = heldBytes() - before;
  assert.ok(grown < 1.25 * BOUNDS.bytesMax, `the heap has grown by ${grown} bytes`);
  assert.ok(cache.durableStates().length > 1);

  for (const [storageKey] of cache.durableStates()) cache.forget(storageKey);
  assert.equal(cache.usedBytes, 0);
});
