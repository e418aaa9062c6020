/** Queries by a secondary index, in simulated clusters. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type BucketConfig, DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { FoundItem } from "../../../src/core/indexes/find.js";
import type { IndexQuery } from "../../../src/core/indexes/terms.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import { SimRandom } from "../../../src/sim/random.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";
import { below, between, happens, pick, type Random } from "../../../src/util/seeded-random.js";
import { SEED } from "../../seed.js";
import { BUCKET, IndexedCluster, NO_REPAIRS, putOf } from "../indexed-cluster.js";

const LONG = "x".repeat(300);
const GROUPS = ["", "a", "ab", "é", null, true, 7, `${LONG}1`, `${LONG}2`];
const ALL_CELLS = ["a", "b", "c"];

interface Order {
  readonly group?: unknown;
  readonly n?: unknown;
}

function drawValue(random: Random): unknown {
  if (happens(random, 0.1)) return pick(random, [undefined, "text", { n: 1 }, { group: [], n: 1 }]);
  return { group: pick(random, GROUPS), n: happens(random, 0.1) ? "5" : between(random, -8, 8) / 2 };
}

function drawQuery(random: Random): IndexQuery {
  const bound = () => (happens(random, 0.5) ? between(random, -4, 4) : undefined);
  if (happens(random, 0.2)) return { prefix: pick(random, ["", "a", LONG, `${LONG}2`]) };
  return happens(random, 0.1) ? {} : { equal: [pick(random, GROUPS)], from: bound(), to: bound() };
}

/** Whether a value matches, without the code of terms. */
function isMatch({ group, n }: Order, { equal, from, to, prefix }: IndexQuery): boolean {
  if (group === undefined || n === undefined || Array.isArray(group)) return false;
  if (prefix !== undefined) return typeof group === "string" && group.startsWith(prefix);
  if (equal !== undefined && group !== equal[0]) return false;
  if (from === undefined && to === undefined) return true;
  return typeof n === "number" && n >= Number(from ?? -99) && n < Number(to ?? 99);
}

/** The address of each listed value that matches, once for each of its different matching values. */
function filteredListing(cluster: IndexedCluster, sorts: readonly string[]): (query: IndexQuery) => string[] {
  const asked = { bucket: BUCKET, level: "QUORUM", timeoutMs: 5000, hedge: DEFAULT_HEDGE } as const;
  const listing = cluster.list("n2", { ...asked, after: undefined, keysMax: 1000 });
  assert.ok(listing.ok && listing.next === undefined);
  const cells = listing.keys.flatMap((key) => sorts.map((sort) => ({ key, sort: utf8(sort) })));
  const values = cells.flatMap((cell) => {
    const read = cluster.read("n2", { ...asked, ...cell, readRepair: true });
    assert.ok(read.ok);
    const texts = new Set(read.view.contents.map(({ value }) => textOf(value) as string));
    return [...texts].map((text) => ({ name: nameOf(cell), json: JSON.parse(text) as Order }));
  });
  return (query) => values.flatMap(({ name, json }) => (isMatch(json, query) ? name : []));
}

const nameOf = ({ key, sort }: Pick<FoundItem, "key" | "sort">) => `${textOf(key)}/${textOf(sort)}`;

const KINDS: readonly [name: string, nodes: number, settings: Partial<BucketConfig>][] = [
  ["registers", 3, {}],
  ["registers on seven nodes", 7, {}],
  ["siblings", 4, { type: "siblings" }],
  ["cells of rows", 5, { type: "row", cells: "register" }],
  ["agreed registers", 3, { isAgreed: true }],
];

for (const [kind, nodes, settings] of KINDS) {
  test(`a query of ${kind} with random values equals a filtered listing, in both directions`, () => {
    const random = new SimRandom(`${SEED}/${kind}`);
    const cluster = new IndexedCluster({ nodes, limits: { scanRowsMax: 16 } }, settings);
    const sorts = settings.type === "row" ? ALL_CELLS : [""];
    for (let count = 0; count < 160; count++) {
      if (count === 80) cluster.create(["group", "-n"]);
      const value = drawValue(random);
      cluster.put(`k${below(random, 60)}`, value, { at: pick(random, cluster.ids), sort: utf8(pick(random, sorts)) });
    }
    cluster.awaitRightEntries();
    const expected = filteredListing(cluster, sorts);
    for (let count = 0; count < 25; count++) {
      const query = drawQuery(random);
      const asked = { query, at: pick(random, cluster.ids), itemsMax: pick(random, [1, 3, 100]) };
      const found = cluster.items(asked).map(nameOf);
      assert.deepEqual(found.toSorted(), expected(query).sort(), JSON.stringify(query));
      assert.deepEqual(cluster.items({ ...asked, isReverse: true }).map(nameOf), found.reverse());
    }
  });
}

for (const [kind, nodes, settings] of KINDS.filter(([name]) => name !== "siblings")) {
  test(`while keys move within the first page, it has each of them once and in order: ${kind}`, () => {
    const random = new SimRandom(`moves/${kind}`);
    const cluster = new IndexedCluster({ nodes }, settings).build();
    const cell = settings.type === "row" ? { sort: utf8("a") } : {};
    const movers = ["a", "b", "c", "d", "e", "f"];
    for (const key of movers) cluster.put(key, { n: 50 }, cell);
    for (const n of [-2, -1, 100, 101]) cluster.put(`still${n}`, { n }, cell);
    const move = (key: string) => {
      const write = { ...putOf(key, { n: below(random, 100) }), ...cell };
      cluster.member(pick(random, cluster.ids)).write(write, () => cluster.clock.after(1, () => move(key)));
    };
    for (const key of movers) move(key);

    for (let count = 0; count < 40; count++) {
      const isReverse = count % 2 === 1;
      const query = isReverse ? { to: 100 } : { from: 0 };
      const page = cluster.page({ query, isReverse, at: pick(random, cluster.ids), itemsMax: movers.length });
      assert.ok(page.ok);
      assert.deepEqual(page.items.map(({ key }) => textOf(key)).sort(), movers);
      const order = page.items.map(({ view }) => JSON.parse(textOf(view.contents[0]?.value as Uint8Array) as string).n);
      assert.deepEqual(
        order,
        order.toSorted((a, b) => (isReverse ? b - a : a - b)),
      );
    }
  });
}

test("a key with an outdated entry comes on the page of its new place only, however the pages are cut", () => {
  for (const itemsMax of [1, 2, 3, 4, 5, 6]) {
    const cluster = new IndexedCluster({ limits: NO_REPAIRS }).fill(6).build();
    cluster.without("n3", () => {
      cluster.put("k0", { n: 3.5 });
      cluster.put("k4", { n: -1 });
      cluster.put("k2", { n: 9 });
    });
    assert.deepEqual(cluster.keys({ at: "n3", itemsMax }), ["k4", "k1", "k3", "k0", "k5", "k2"]);
  }
});

test("items come in the order of the index, and the last page says that it is the last", () => {
  const cluster = new IndexedCluster().fill(30).build(["-n"]);
  assert.deepEqual(cluster.keys({ query: { from: 9, to: 12 } }), ["k11", "k10", "k9"]);
  const page = cluster.page({ query: { from: 9, to: 12 }, itemsMax: 3 });
  assert.ok(page.ok);
  assert.equal(page.next, undefined);
  assert.equal(cluster.meter("n1").sum("murmur_index_reads_total"), 0, "equal replicas need no second round trip");
  assert.equal(cluster.refusal({ index: "other" }), "no-such-index");
});

test("any bytes may be given as a position, and never lead out of the query", () => {
  const cluster = new IndexedCluster().fill(10).build();
  for (const after of [[], [0], [0x30], [0xff, 0xff]].map((bytes) => Uint8Array.from(bytes))) {
    for (const isReverse of [false, true]) {
      const keys = cluster.keys({ query: { equal: [4] }, after, isReverse });
      assert.deepEqual(keys, isReverse === (after[0] === 0xff) ? ["k4"] : []);
    }
  }
});

test("the entry of a replica that is behind does not bring an old value back", () => {
  const cluster = new IndexedCluster({ limits: NO_REPAIRS }).fill(3).build();
  cluster.without("n3", () => {
    cluster.put("k0", { n: 5 });
    cluster.put("k1", undefined);
  });
  assert.deepEqual(cluster.keys({ at: "n3" }), ["k2", "k0"]);
  assert.equal(cluster.meter("n3").sum("murmur_index_stale_entries_total"), 2);
});

test("a key that one replica has missed is found, since every partition needs a majority", () => {
  for (const nodes of [3, 5]) {
    const cluster = new IndexedCluster({ nodes, limits: NO_REPAIRS }).build();
    const keys = Array.from({ length: 20 }, (_, n) => `k${n}`);
    cluster.without("n3", () => {
      for (const [n, key] of keys.entries()) cluster.put(key, { n });
    });
    assert.deepEqual(cluster.keys({ at: "n3" }), keys);
  }
});

test("a page ends where the shortest answer ends", () => {
  const cluster = new IndexedCluster({ limits: { ...NO_REPAIRS, rangeBytesMax: 1 } }).build();
  // Each response has one entry. n2 alone has entries that no longer match, so it comes less far than n3.
  for (const n of [0, 1]) cluster.put(`old${n}`, { n }, { level: "ALL" });
  cluster.put("last", { n: 9 }, { level: "ALL" });
  cluster.without("n2", () => {
    for (const n of [0, 1]) cluster.put(`old${n}`, { n: 10 + n }, { level: "TWO" });
  });
  cluster.without("n3", () => cluster.put("missed", { n: 5 }));
  cluster.crash("n1");
  assert.deepEqual(cluster.keys({ at: "n3" }), ["missed", "last", "old0", "old1"]);
});

test("a node with a new disk counts only where it is ready", () => {
  const cluster = new IndexedCluster({ limits: NO_REPAIRS }).build();
  cluster.without("n3", () => cluster.put("k", { n: 1 }));
  cluster.crash("n1");
  cluster.crash("n2");
  cluster.wipe("n2");
  cluster.start("n2");
  cluster.run(3000);
  assert.ok(cluster.isBuiltAt("n2"));
  assert.equal(cluster.refusal({ at: "n3" }), "failed");
  cluster.startAll(10_000);
  assert.deepEqual(cluster.keys({ at: "n3" }), ["k"]);
});

test("a query is refused until a majority has built the index", () => {
  const cluster = new IndexedCluster({ limits: { scanRowsMax: 16 } }).fill(200);
  cluster.create();
  const page = cluster.page();
  assert.ok(!page.ok);
  assert.equal(page.failure.kind, "index-building");
  assert.match(page.failure.detail, /n1 is still building the index byN/);
  cluster.disk("n1").fail(1000, "io");
  cluster.runUntil(() => cluster.isBuiltAt("n2") && cluster.isBuiltAt("n3"));
  assert.equal(cluster.keys().length, 200);
  assert.equal(cluster.refusal({ level: "ALL" }), "index-building");
});

test("an agreed write is found while it is only accepted", () => {
  const cluster = new IndexedCluster({ limits: NO_REPAIRS }, { isAgreed: true }).build();
  cluster.put("k", { n: 1 });
  cluster.run(1000);
  const outcome = cluster.write("n1", putOf("new", { n: 2 }));
  assert.ok(outcome.ok);
  for (const id of cluster.ids) cluster.crash(id);
  for (const id of cluster.ids) assert.equal(cluster.disk(id).keys(ALL_RECORDS.from, ALL_RECORDS.to, 9).length, 1);
  cluster.startAll();
  assert.deepEqual(cluster.keys(), ["k", "new"]);
  cluster.awaitRightEntries();
});

test("siblings come once for each of their terms, with all values", () => {
  const cluster = new IndexedCluster({}, { type: "siblings" }).build();
  for (const value of [{ n: 1 }, { n: 2 }, { n: 2, other: true }]) cluster.put("k", value);
  assert.deepEqual(
    cluster.items().map(({ view }) => view.contents.length),
    [3, 3],
  );
});

test("cleared cells are not found, also at a replica that has missed the clear, and their entries go", () => {
  const cluster = new IndexedCluster({ limits: NO_REPAIRS }, { type: "row", cells: "register" }).build();
  for (const n of [1, 2, 3, 4]) cluster.put("k", { n }, { sort: utf8(`${n}`), level: "ALL" });
  cluster.crash("n3");
  const range = { bucket: BUCKET, key: utf8("k"), from: undefined, to: utf8("4") };
  cluster.run(10_000);
  assert.ok(cluster.clear("n1", { ...range, level: "QUORUM", timeoutMs: 20_000 }).ok);
  assert.deepEqual(cluster.items().map(nameOf), ["k/4"]);
  cluster.put("k", { n: 2 }, { sort: utf8("2") });
  cluster.startAll(100);
  assert.deepEqual(cluster.items({ at: "n3" }).map(nameOf), ["k/2", "k/4"]);
  cluster.runUntil(() => cluster.ids.every((id) => cluster.entriesAt(id).length === 2));
  cluster.awaitRightEntries();
});

test("expired values are not found, and a page reads a limited number of their entries", () => {
  const cluster = new IndexedCluster({ limits: { scanRowsMax: 16, listRowsMax: 32 } }).build();
  const expiresAtMs = cluster.clock.wallMs() + 5000;
  for (let n = 0; n < 50; n++) cluster.put(`k${n}`, { n }, { expiresAtMs });
  cluster.put("k49", { n: 49 });
  assert.equal(cluster.keys().length, 50);
  cluster.run(5000);
  const page = cluster.page();
  assert.ok(page.ok && page.items.length === 0 && page.next !== undefined);
  assert.deepEqual(cluster.keys(), ["k49"]);
});

test("a page of large values is limited by their bytes", () => {
  for (const settings of [{}, { isAgreed: true }]) {
    const limits = { batchAnswerBytesMax: 2 ** 20, rangeBytesMax: 2 ** 16 };
    const cluster = new IndexedCluster({ limits }, settings).build();
    for (let n = 0; n < 6; n++) cluster.put(`k${n}`, { n, text: "x".repeat(300_000) });
    const page = cluster.page();
    assert.ok(page.ok && page.items.length <= 3 && page.next !== undefined);
    assert.deepEqual(cluster.keys(), ["k0", "k1", "k2", "k3", "k4", "k5"]);
  }
});

test("a paused node delays a query no longer than it would a read", () => {
  for (const nodes of [3, 7]) {
    const cluster = new IndexedCluster({ nodes }).fill(20).build();
    for (const paused of ["n2", "n3"]) {
      cluster.network.pause(paused);
      const beganMs = cluster.clock.nowMs();
      for (let count = 0; count < 4; count++) assert.equal(cluster.keys().length, 20);
      assert.ok(cluster.clock.nowMs() - beganMs < 200);
      cluster.network.resume(paused);
    }
  }
});

test("a query meets its level in every partition, or says which replicas are down", () => {
  const place = (index: number) => ({ datacenter: `dc${1 + (index % 2)}`, rack: `r${index}` });
  const cluster = new IndexedCluster({ nodes: 7, place, replication: { dc1: 3, dc2: 3 } }).fill(20).build();
  for (const level of ["ONE", "QUORUM", "EACH_QUORUM", "ALL", 5] as const)
    assert.equal(cluster.keys({ level }).length, 20);
  assert.equal(cluster.refusal({ level: 7 }), "bad-level");
  cluster.crash("n2");
  cluster.crash("n4");
  assert.equal(cluster.refusal({ level: "EACH_QUORUM" }), "timeout");
  cluster.run(10_000);
  assert.equal(cluster.refusal({ level: "EACH_QUORUM" }), "unavailable");
  assert.equal(cluster.refusal({ level: "LOCAL_QUORUM", at: "n6" }), "unavailable");
  assert.equal(cluster.keys({ level: "LOCAL_ONE", at: "n6" }).length, 20);
  for (const level of ["LOCAL_QUORUM", "QUORUM"] as const) assert.equal(cluster.keys({ level }).length, 20);
});

test("after the loss of all disks of a partition a query is refused until the loss is accepted", () => {
  const cluster = new IndexedCluster({ nodes: 5 }).fill(3).build();
  for (const id of ["n1", "n2", "n3"]) {
    cluster.crash(id);
    cluster.wipe(id);
  }
  cluster.startAll(10_000);
  assert.equal(cluster.refusal(), "data-lost");
  cluster.member("n1").acceptLoss();
  assert.equal(cluster.refusal(), undefined);
});
