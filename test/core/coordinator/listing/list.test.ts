/** Listings on virtual time: every key once, in the order of tokens, during writes and faults. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import type { Level } from "../../../../src/core/config/limits.js";
import type { ListOutcome, ListPosition } from "../../../../src/core/coordinator/listing/list.js";
import { changeIdOf } from "../../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../../src/core/crdt/operation.js";
import { SPACE } from "../../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../../src/util/bytes.js";
import { tokenOf } from "../../../../src/util/hash.js";

const DEADLINE_MS = 1000;

function clusterOf(options: Partial<SimClusterOptions> = {}): SimCluster {
  const { limits, ...others } = options;
  const cluster = new SimCluster({ seed: "list", limits: { syncIntervalMs: 3_000_000, ...limits }, ...others });
  cluster.startAll();
  return cluster;
}

function page(
  cluster: SimCluster,
  at: string,
  options: {
    bucket?: string;
    keysMax?: number;
    level?: Level;
    after?: ListPosition | undefined;
    prefix?: Uint8Array;
  } = {},
): ListOutcome {
  return cluster.list(at, {
    bucket: "b",
    keysMax: 100,
    level: "QUORUM",
    after: undefined,
    timeoutMs: DEADLINE_MS,
    hedge: DEFAULT_HEDGE,
    ...options,
  });
}

/** Lists all pages. */
function listAll(
  cluster: SimCluster,
  at: string,
  options: { bucket?: string; keysMax?: number; level?: Level; prefix?: Uint8Array } = {},
  between: () => void = () => {},
): string[] {
  const keys: string[] = [];
  let after: ListPosition | undefined;
  do {
    const outcome = page(cluster, at, { ...options, after });
    assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
    assert.ok(outcome.keys.length <= (options.keysMax ?? 100));
    keys.push(...outcome.keys.map((key) => Buffer.from(key).toString()));
    after = outcome.next;
    between();
  } while (after !== undefined);
  return keys;
}

function put(cluster: SimCluster, at: string, keys: readonly string[], bucket = "b", ttlMs?: number): void {
  const expiresAtMs = ttlMs === undefined ? undefined : cluster.nodeClock(at).wallMs() + ttlMs;
  change(cluster, at, keys, bucket, { kind: "put", contentType: "", value: utf8("x"), expiresAtMs });
}

function change(cluster: SimCluster, at: string, keys: readonly string[], bucket: string, op: Op): void {
  const rest = { bucket, op, context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: DEADLINE_MS } as const;
  const { writes } = cluster.batch(at, { reads: [], writes: keys.map((key) => ({ ...rest, key: utf8(key) })) });
  assert.ok(writes.every(({ ok }) => ok));
}

function keysNamed(count: number, name = "key"): string[] {
  return Array.from({ length: count }, (_, index) => `${name} ${index}`);
}

function inTokenOrder(keys: Iterable<string>): string[] {
  const tokens = new Map([...keys].map((key) => [key, tokenOf(utf8(key))]));
  return [...tokens].sort(([, a], [, b]) => (a < b ? -1 : 1)).map(([key]) => key);
}

for (const level of ["ONE", "QUORUM", "ALL", "LOCAL_QUORUM"] as const) {
  for (const keysMax of [1, 7, 1000]) {
    test(`all keys in token order, at ${level}, ${keysMax} a page`, () => {
      const cluster = clusterOf({ nodes: 5 });
      const keys = keysNamed(60);
      put(cluster, "n1", keys);
      put(cluster, "n1", keysNamed(60, "other"), "another bucket's");
      cluster.run(100);
      assert.deepEqual(listAll(cluster, "n2", { level, keysMax }), inTokenOrder(keys));
    });
  }
}

test("an empty bucket is one empty page with no next", () => {
  const cluster = clusterOf();
  assert.deepEqual(page(cluster, "n1"), { ok: true, keys: [], next: undefined });
});

test("four keys in 1,024 partitions take few pages with 200 ms between the nodes", () => {
  const cluster = clusterOf({ partitions: 1024 });
  const keys = keysNamed(4);
  put(cluster, "n1", keys);
  put(cluster, "n1", keysNamed(200), "other");
  cluster.network.distanceMs = () => 200;

  for (const [keysMax, pagesMax] of [
    [100, 1],
    [1, 9],
  ] as const) {
    let pages = 0;
    assert.deepEqual(
      listAll(cluster, "n2", { keysMax }, () => pages++),
      inTokenOrder(keys),
    );
    assert.ok(pages <= pagesMax, `${pages} pages of ${keysMax}`);
  }
});

test("buckets with the same keys do not mix in a listing", () => {
  // All records of one token lie together, so a position must contain the bucket too.
  const cluster = clusterOf({ partitions: 1, limits: { scanRowsMax: 16 } });
  const keys = keysNamed(30);
  for (const bucket of ["a", "b", "bb", "c"]) put(cluster, "n1", bucket === "bb" ? keys.slice(0, 3) : keys, bucket);
  // A page of 4 ends after a key; one of 100 ends after 16 records, even if the last one is of another bucket.
  for (const keysMax of [4, 100]) {
    for (const bucket of ["a", "b", "c"]) {
      assert.deepEqual(listAll(cluster, "n2", { bucket, keysMax }), inTokenOrder(keys));
    }
  }
  assert.deepEqual(listAll(cluster, "n2", { bucket: "bb", keysMax: 1 }), inTokenOrder(keys.slice(0, 3)));
});

test("deleted and expired keys are not listed", () => {
  const cluster = clusterOf();
  const kept = keysNamed(20, "kept");
  const deleted = keysNamed(20, "deleted");
  const expiring = keysNamed(20, "expiring");
  put(cluster, "n1", [...kept, ...deleted]);
  put(cluster, "n1", expiring, "b", 5000);
  change(cluster, "n1", deleted, "b", { kind: "delete" });
  assert.deepEqual(listAll(cluster, "n2"), inTokenOrder([...kept, ...expiring]));
  cluster.run(6000);
  assert.deepEqual(listAll(cluster, "n2"), inTokenOrder(kept));
});

test("a deleted key is not listed while its owners still keep the id of the delete", () => {
  const cluster = clusterOf({ types: ["counter", "siblings", "set", "map"] });
  const op = { kind: "delete" } as const;
  const rest = { key: utf8("k"), op, context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: DEADLINE_MS } as const;
  for (const bucket of ["b", "counter", "siblings", "set", "map"]) {
    assert.ok(cluster.write("n1", { bucket, ...rest, id: changeIdOf("gone", op) }).ok);
    assert.deepEqual(listAll(cluster, "n2", { bucket }), [], bucket);
  }
});

test("a key that one owner missed is listed, and repaired there; a key whose delete it missed is not listed", () => {
  const cluster = clusterOf();
  const gone = keysNamed(10, "gone");
  const missed = keysNamed(10, "missed");
  put(cluster, "n1", gone);
  cluster.run(100);
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  change(cluster, "n1", gone, "b", { kind: "delete" });
  put(cluster, "n1", missed);
  cluster.run(100);
  cluster.network.heal();
  assert.deepEqual(listAll(cluster, "n3", { level: "ONE" }), inTokenOrder(gone));
  assert.deepEqual(listAll(cluster, "n3"), inTokenOrder(missed));
  assert.deepEqual(listAll(cluster, "n3", { level: "ONE" }), inTokenOrder(missed));
});

test("values on which owners differ are not read all at once, however large the page is", () => {
  const cluster = clusterOf({
    limits: {
      batchAnswerBytesMax: 600_000,
      valueBytesMax: 60_000,
      syncBatchBytesMax: 2 ** 16,
      peerBatchBytesMax: 2 ** 16,
    },
  });
  const keys = keysNamed(200);
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  const large = { kind: "put", contentType: "", value: new Uint8Array(60_000), expiresAtMs: undefined } as const;
  change(cluster, "n1", keys, "b", large);
  cluster.run(3000);
  cluster.network.heal();
  cluster.runUntil(() => cluster.member("n3").opinionOf("n1").alive);
  const storage = cluster.storage("n1");
  const durable = storage.durable.bind(storage);
  let fetched = 0;
  storage.durable = (key) => {
    fetched++;
    return durable(key);
  };
  // After the batch is full, the page goes on with as many values as have room even at their largest.
  const first = page(cluster, "n3", { keysMax: 20 });
  assert.ok(first.ok && first.keys.length === 20 && fetched < 100, `${fetched} values fetched`);
  assert.deepEqual(listAll(cluster, "n3", { keysMax: 1000 }), inTokenOrder(keys));
});

test("a listing is complete with one owner down, before and after the others notice it", () => {
  const cluster = clusterOf({ nodes: 5 });
  const keys = keysNamed(100);
  put(cluster, "n1", keys);
  cluster.crash("n4");
  const beforeMs = cluster.clock.nowMs();
  assert.deepEqual(listAll(cluster, "n1", { keysMax: 1000 }), inTokenOrder(keys));
  assert.ok(cluster.clock.nowMs() - beforeMs < 500);
  cluster.runUntil(() => !cluster.member("n1").opinionOf("n4").alive);
  assert.deepEqual(listAll(cluster, "n1"), inTokenOrder(keys));
});

test("a rebuilding owner does not count: a key that it lacks is still listed", () => {
  const cluster = clusterOf();
  const keys = keysNamed(50);
  put(cluster, "n1", keys);
  cluster.run(100);
  cluster.crash("n3");
  cluster.wipe("n3");
  cluster.network.partition([["n1"], ["n3"]]);
  cluster.start("n3");
  cluster.run(1000);
  assert.ok(cluster.member("n3").describe().rebuilding > 0);
  assert.deepEqual(listAll(cluster, "n2"), inTokenOrder(keys));
  assert.deepEqual(listAll(cluster, "n2", { level: "ONE" }), inTokenOrder(keys));
});

test("a damaged row is still listed, because the other owners can read it", () => {
  const cluster = clusterOf({ partitions: 1 });
  const keys = keysNamed(10);
  put(cluster, "n1", keys);
  cluster.run(100);
  const [record] = cluster.storage("n1").scan(Uint8Array.of(1), Uint8Array.of(2), 1);
  cluster.disk("n1").damage((record as { key: Uint8Array }).key);
  assert.deepEqual(listAll(cluster, "n1"), inTokenOrder(keys));
});

test("with too few owners an empty page fails as a read would, and a page with keys ends early", () => {
  const cluster = clusterOf({ nodes: 5, replication: 1, partitions: 32 });
  const keys = keysNamed(100);
  put(cluster, "n1", keys);
  cluster.crash("n5");
  cluster.runUntil(() => !cluster.member("n1").opinionOf("n5").alive);
  let after: ListPosition | undefined;
  const listed: string[] = [];
  for (;;) {
    const outcome = page(cluster, "n1", { after });
    if (!outcome.ok) {
      assert.equal(outcome.failure.kind, "unavailable");
      break;
    }
    assert.ok(outcome.next !== undefined);
    listed.push(...outcome.keys.map((key) => Buffer.from(key).toString()));
    after = outcome.next;
  }
  assert.deepEqual(listed, inTokenOrder(keys).slice(0, listed.length));
});

test("a bucket with a few keys among thousands of deleted ones gets short pages, and comes to an end", () => {
  const cluster = clusterOf({ partitions: 64, limits: { listRowsMax: 1024, scanRowsMax: 64 } });
  for (let round = 0; round < 4; round++)
    change(cluster, "n1", keysNamed(1000, `gone ${round}`), "b", { kind: "delete" });
  const keys = keysNamed(3);
  put(cluster, "n1", keys);
  let pages = 0;
  const listed = listAll(cluster, "n2", {}, () => {
    pages++;
  });
  assert.deepEqual(listed, inTokenOrder(keys));
  assert.ok(pages > 2 && pages < 30, `${pages} pages`);
});

test("a listing that finds nothing in long partitions reads each record at most three times", () => {
  const cluster = clusterOf({
    nodes: 1,
    partitions: 32,
    limits: { scanRowsMax: 16, tombstoneCollectionIntervalMs: 3_600_000 },
  });
  change(cluster, "n1", keysNamed(1000), "b", { kind: "delete" });
  cluster.run(1000);
  const storage = cluster.storage("n1");
  const scan = storage.scan.bind(storage);
  let records = 0;
  storage.scan = (...bounds) => {
    const found = scan(...bounds);
    if (bounds[0][0] === SPACE.records) records += found.length;
    return found;
  };
  assert.deepEqual(listAll(cluster, "n1"), []);
  assert.ok(records >= 1000 && records <= 3000, `${records} records`);
});

test("no turn of a listing reads more rows than one scan may, even if one node owns everything", () => {
  const scanRowsMax = 32;
  const cluster = clusterOf({ nodes: 1, partitions: 64, limits: { scanRowsMax } });
  const keys = keysNamed(500);
  put(cluster, "n1", keys);
  const storage = cluster.storage("n1");
  const scan = storage.scan.bind(storage);
  let records = 0;
  storage.scan = (...bounds) => {
    const found = scan(...bounds);
    if (bounds[0][0] === SPACE.records) records += found.length;
    return found;
  };
  let outcome: ListOutcome | undefined;
  const request = { bucket: "b", keysMax: 1000, level: "ONE", after: undefined, timeoutMs: DEADLINE_MS } as const;
  cluster.member("n1").list({ ...request, hedge: DEFAULT_HEDGE }, (result) => {
    outcome = result;
  });
  for (let turns = 1; outcome === undefined; turns++) {
    assert.ok(records <= scanRowsMax, `${records} rows in turn ${turns}`);
    records = 0;
    assert.ok(cluster.clock.step());
  }
  assert.ok(outcome.ok && outcome.keys.length === keys.length);
});

test("keys that exist the whole time are listed once each, while others are written and deleted", async () => {
  const value = { kind: "put", contentType: "", value: utf8("y"), expiresAtMs: undefined } as const;
  await fc.assert(
    fc.property(fc.nat(), fc.integer({ min: 1, max: 30 }), fc.array(fc.nat({ max: 99 })), (seed, keysMax, changed) => {
      const cluster = clusterOf({ seed, partitions: 8, limits: { scanRowsMax: 16 } });
      const steady = keysNamed(50, "steady");
      put(cluster, "n1", steady);
      let round = 0;
      const listed = listAll(cluster, "n2", { keysMax }, () => {
        const index = changed[round++ % Math.max(1, changed.length)] ?? 0;
        change(cluster, "n3", [`passing ${index}`], "b", round % 3 === 0 ? { kind: "delete" } : value);
        // An overwrite does not move the key.
        change(cluster, "n1", [steady[index % 50] as string], "b", value);
      });
      assert.equal(new Set(listed).size, listed.length);
      assert.deepEqual(listed, inTokenOrder(listed));
      const listedSteady = listed.filter((key) => key.startsWith("steady"));
      assert.deepEqual(listedSteady, inTokenOrder(steady));
    }),
    { numRuns: 40 },
  );
});

test("a listing equals that of a simple model, after any writes and deletes, and whichever owners missed them", async () => {
  const nodes = ["n1", "n2", "n3"];
  const step = fc.record({
    without: fc.option(fc.constantFrom("n2", "n3"), { nil: undefined }),
    puts: fc.uniqueArray(fc.nat({ max: 40 }), { maxLength: 15 }),
    deletes: fc.uniqueArray(fc.nat({ max: 40 }), { maxLength: 15 }),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 6 }), fc.nat(), fc.integer({ min: 1, max: 20 }), (steps, seed, keysMax) => {
      const cluster = clusterOf({ seed, partitions: 4, limits: { scanRowsMax: 16 } });
      const model = new Set<string>();
      for (const { without, puts, deletes } of steps) {
        if (without !== undefined) {
          cluster.network.partition([nodes.filter((id) => id !== without), [without]]);
        }
        const named = (numbers: readonly number[]) => numbers.map((number) => `key ${number}`);
        put(cluster, "n1", named(puts));
        change(cluster, "n1", named(deletes), "b", { kind: "delete" });
        for (const key of named(puts)) model.add(key);
        for (const key of named(deletes)) model.delete(key);
        cluster.network.heal();
        cluster.run(50);
      }
      for (const at of nodes) assert.deepEqual(listAll(cluster, at, { keysMax }), inTokenOrder(model));
    }),
    { numRuns: 60 },
  );
});

test("a key with many cells is listed once if one of them exists, even if the owners differ", () => {
  const cluster = clusterOf({ bucket: { type: "row", cells: "register" }, limits: { scanRowsMax: 16 } });
  const rest = { bucket: "b", context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: DEADLINE_MS } as const;
  const write = (key: string, sort: number, isPut: boolean) => {
    const put = { kind: "put", contentType: "", value: utf8("x"), expiresAtMs: undefined } as const;
    const op: Op = isPut ? put : { kind: "delete" };
    assert.ok(cluster.write("n1", { ...rest, key: utf8(key), sort: utf8(`s${sort + 100}`), op }).ok);
  };
  const keys = keysNamed(6);
  for (const key of keys) for (let sort = 0; sort < 25; sort++) write(key, sort, true);
  cluster.run(100);
  const [all, none, last, differing] = keys as [string, string, string, string];
  for (let sort = 0; sort < 25; sort++) write(none, sort, false);
  for (let sort = 0; sort < 24; sort++) write(last, sort, false);
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  for (let sort = 0; sort < 20; sort++) write(differing, sort, false);
  cluster.network.heal();
  const expected = inTokenOrder(keys.filter((key) => key !== none));
  assert.ok(expected.includes(all));
  for (const keysMax of [1, 3, 100]) assert.deepEqual(listAll(cluster, "n3", { keysMax }), expected);
});

test("a prefix lists exactly its keys, whatever the size of the pages", () => {
  const cluster = clusterOf({ limits: { listKeysMax: 20, listRowsMax: 1024 } });
  const wanted = Array.from({ length: 30 }, (_, index) => `tmp:${index}`);
  const others = Array.from({ length: 300 }, (_, index) => `user:${index}`);
  put(cluster, "n1", [...wanted, ...others, "tmp", "tm", "atmp:"]);
  for (const keysMax of [1, 7, 20]) {
    assert.deepEqual(listAll(cluster, "n2", { keysMax, prefix: utf8("tmp:") }).sort(), wanted.toSorted());
  }
  assert.deepEqual(listAll(cluster, "n2", { prefix: utf8("nothing") }), []);
});

test("a listing of an agreed bucket has the acknowledged writes and deletes that are in no row yet", () => {
  const cluster = clusterOf({ bucket: { isAgreed: true }, partitions: 2, limits: { scanRowsMax: 16 } });
  const keys = Array.from({ length: 60 }, (_, index) => `k${index}`);
  // The nodes crash before the decided states have reached their records.
  const restart = () => {
    for (const id of cluster.ids) cluster.crash(id);
    cluster.startAll();
  };
  put(cluster, "n1", keys);
  restart();
  assert.deepEqual(listAll(cluster, "n2", { keysMax: 7 }).sort(), keys.toSorted());
  put(cluster, "n1", keys);
  cluster.run(100);
  change(cluster, "n1", keys.slice(1), "b", { kind: "delete" });
  restart();
  assert.deepEqual(listAll(cluster, "n3"), ["k0"]);
});

test("a deleted key of an agreed bucket is not listed, although it still remembers the id of a write", () => {
  const cluster = clusterOf({ bucket: { isAgreed: true } });
  const op = { kind: "put", contentType: "", value: utf8("x"), expiresAtMs: undefined } as const;
  const write = { bucket: "b", key: utf8("a"), context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: 1000 } as const;
  assert.ok(cluster.write("n1", { ...write, op, id: changeIdOf("once", op) }).ok);
  assert.ok(cluster.write("n1", { ...write, op: { kind: "delete" } }).ok);
  cluster.run(1000);
  assert.deepEqual(listAll(cluster, "n2"), []);
});
