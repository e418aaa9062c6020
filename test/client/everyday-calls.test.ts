/** Schemas, reads of many keys, expiry in reads and writes, and checks of existence, with a real node in this process. */

import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import * as v from "valibot";
import { z } from "zod";
import { type Bucket, MurmurClient, type Schema } from "../../src/client/client.js";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { CONTEXT, FakeCluster, LONG_MS, reply } from "./fake-cluster.js";

const SETTINGS = `limits: { batchItemsMax: 8 }
buckets:
  shop: { writes: agreed, indexes: { byPrice: [price] } }
  daily: { writes: agreed, ttl: 24h }
  daily-rows: { type: row, writes: agreed, ttl: 24h }
  daily-pages: { ttl: 24h }
  daily-cells: { type: row, ttl: 24h }
  daily-carts: { type: siblings, ttl: 24h }
  rows: { type: row, writes: agreed }
  carts: { type: siblings }
  hits: { type: counter }`;
const HOUR_MS = 3_600_000;

let node: OneNode;
let db: MurmurClient;
let shop: Bucket;

before(async () => {
  node = await startOneNode(SETTINGS);
  db = node.db;
  shop = db.bucket("shop");
});
after(() => node.stop());

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}

function hoursLeft(read: { readonly expiresAt?: Date } | undefined): number | undefined {
  return read?.expiresAt && Math.round((read.expiresAt.getTime() - Date.now()) / HOUR_MS);
}

const ORDER = z.object({ items: z.array(z.object({ price: z.number() })), state: z.string().default("new") });
const SCHEMAS: Readonly<Record<string, Schema>> = {
  zod: ORDER,
  valibot: v.object({ items: v.array(v.object({ price: v.number() })), state: v.optional(v.string(), "new") }),
  asynchronous: z.preprocess(async (value) => value, ORDER),
};

for (const [name, schema] of Object.entries(SCHEMAS)) {
  test(`each write stores the output of a schema, or names the wrong field: ${name}`, async () => {
    const orders = db.bucket("shop", { schema });
    const writes: ((value: unknown) => Promise<unknown>)[] = [
      (value) => orders.put(name, value),
      (value) => orders.create(name, value),
      (value) => orders.compareAndSet(name, value, { version: undefined }),
      (value) => orders.update(name, () => value),
      (value) => db.transaction((tx) => tx.put(orders, name, value)),
    ];
    for (const write of writes) {
      const refusal = { name: "BadRequestError", mayHaveApplied: false, message: /shop .*value\.items\[0\]\.price: / };
      await assert.rejects(write({ items: [{ price: "4" }] }), refusal);
      assert.equal(await shop.exists(name), false);
      await write({ items: [] });
      assert.deepEqual((await shop.get(name)).value, { items: [], state: "new" });
      await shop.delete(name);
    }
    assert.equal(await orders.update(name, () => undefined), undefined);
  });

  test(`a transaction keeps its validated writes in order, and makes none after a refusal: ${name}`, async () => {
    const orders = db.bucket("shop", { schema });
    await db.transaction(async (tx) => {
      tx.put(orders, name, { items: [] });
      const read = tx.get(orders, name);
      tx.delete(orders, name);
      assert.deepEqual((await read).value, { items: [], state: "new" });
    });
    const refused = db.transaction((tx) => {
      tx.put(shop, name, 1);
      tx.put(orders, "other", {});
    });
    await assert.rejects(refused, /value\.items/);
    assert.equal(await shop.exists(name), false);
  });
}

test("what cannot be a schema, or cannot be validated, is refused", async () => {
  for (const schema of [null, { type: "object" }])
    assert.throws(() => db.bucket("shop", { schema } as never), /takes a Standard Schema/);
  assert.throws(() => db.bucket("shop", ORDER as never), /as an option/);
  const orders = db.bucket("shop", { schema: ORDER });
  await assert.rejects(orders.addTo("a", "b"), /cannot validate/);
  await assert.rejects(orders.put("a", { items: Array(1000).fill(1) }), /; and 995 more$/);
});

test("a bucket in the wrong place is refused with a remedy", async () => {
  await assert.rejects(db.describeBucket(shop as never), /bucket\.name/);
  await assert.rejects(shop.keys({ prefix: 1n as never }), /prefix is a string, not 1n/);
  assert.throws(() => shop.index(shop.index("byPrice") as never), /name of an index/);
  await using other = new MurmurClient({ nodes: [node.url] });
  await assert.rejects(
    other.transaction((tx) => tx.get(shop, "a")),
    /same client/,
  );
});

test("await using closes the client", async () => {
  const client = new MurmurClient({ nodes: [node.url] });
  {
    await using _ = client;
  }
  await assert.rejects(client.bucket("shop").get("a"), { code: "closed" });
});

test("getMany and entries read more keys than one batch may have", async () => {
  const pages = db.bucket<string>("pages");
  const keys = Array.from({ length: 20 }, (_, index) => `p${index}`);
  await Promise.all([...keys, "other"].map((key) => pages.put(key, key)));
  const reads = await pages.getMany([...keys, "none", "p0"]);
  assert.deepEqual(
    reads.map(({ found, value }) => found && value),
    [...keys, false, "p0"],
  );
  const entries = await all(pages.entries({ prefix: "p", limit: 7 }));
  assert.deepEqual(entries.map(({ key, value }) => [key, value]).sort(), keys.map((key) => [key, key]).sort());
  assert.deepEqual(await pages.getMany([]), []);
  await assert.rejects(pages.getMany("p0" as never), /a list of keys/);
  await assert.rejects(pages.getMany(["p0", ""]), /keys\[1\] of getMany/);
  await assert.rejects(pages.getMany(["p0"], { sort: "a" } as never), /as \{ key, sort \}/);
  await assert.rejects(all(pages.entries({ reverse: true } as never)), /one order/);
});

/** The items of all pages, which are asked for as a web application does: with the `after` of a URL. */
async function paged<Item>(page: (after: string | null) => Promise<readonly [readonly Item[], string | undefined]>) {
  const items: Item[] = [];
  for (let query = "", pages = 0; pages < 100; pages++) {
    const [more, next] = await page(new URLSearchParams(query).get("after"));
    items.push(...more);
    if (next === undefined) return items;
    query = new URLSearchParams({ after: next }).toString();
  }
  assert.fail("the pages do not end");
}

test("after leaves out the sort key that it names, also when a URL has dropped the end of a next", async () => {
  const rows = db.bucket("daily-cells");
  for (const sort of ["a", "b", "b\0", "c", "d"]) await rows.put("chat", 1, { sort });
  const sortsOf = (cells: readonly { sort: string }[]) => cells.map(({ sort }) => sort);
  const range = async (options: object) => sortsOf((await rows.range("chat", options)).cells);
  const { next } = await rows.range("chat", { limit: 2 });

  for (const after of ["b", next, new URL(`http://localhost/?after=${next}`).searchParams.get("after")]) {
    assert.deepEqual(await range({ after, from: "b" }), ["b\0", "c", "d"]);
    assert.deepEqual(sortsOf(await all(rows.eachCell("chat", { after, limit: 1 }))), ["b\0", "c", "d"]);
  }
  assert.deepEqual(await range({ after: "d" }), []);
  assert.deepEqual(await range({ after: "b", reverse: true }), ["a"]);
});

test("an empty after asks for the first page of keys, entries and queries, but resumes no export", async () => {
  await shop.put("first-page", { price: 4711 });
  const byPrice = shop.index("byPrice");
  await eventually(() => byPrice.find().then(Boolean, () => false));
  const overHttp = (path: string) => (options: { after: string }) =>
    fetch(`${node.url}/v1/buckets/shop/${path}?${new URLSearchParams(options)}`).then((response) => response.text());
  const listings: ((options: { after: string }) => Promise<unknown>)[] = [
    (options) => shop.keys(options),
    (options) => all(shop.eachKey(options)),
    (options) => all(shop.entries(options)),
    (options) => byPrice.find(options),
    (options) => all(byPrice.each(options)),
    overHttp("keys"),
    overHttp("indexes/byPrice"),
  ];
  for (const list of listings) assert.match(JSON.stringify(await list({ after: "" })), /first-page/);

  const run = (...words: string[]) => murmur([...words, "--after", "", "--node", node.url]);
  assert.match(String((await run("keys", "shop")).stdout), /first-page/);
  assert.match(String((await run("find", "shop", "byPrice")).stdout), /first-page/);
  assert.match((await run("export", "shop")).stderr, /--after is empty/);
  await shop.delete("first-page");
});

test("entries with single yields all that comes before a key with siblings", async () => {
  const carts = db.bucket("daily-carts");
  for (const key of "abc") await carts.put(`single-${key}`, 1);
  const keys = await all(carts.eachKey({ prefix: "single-" }));
  await carts.put(keys[2] as string, 2);

  const entries = carts.entries({ prefix: "single-", single: true });
  for (const key of keys.slice(0, 2)) assert.equal((await entries.next()).value?.key, key);
  await assert.rejects(entries.next(), { code: "siblings" });
});

test("update rejects if its function changes its argument and returns nothing", async () => {
  const daily = db.bucket<{ n: number }>("daily");
  await daily.put("in-place", { n: 1 });
  await daily.update("in-place", () => undefined);
  await daily.update("in-place", (value) => value && Object.assign(value, { n: 2 }));

  const forgetting = daily.update("in-place", (value) => {
    if (value) value.n++;
  });
  await assert.rejects(forgetting, { code: "bad-request", mayHaveApplied: false, message: /return the value/ });
  assert.deepEqual((await daily.get("in-place")).value, { n: 2 });
});

test("range, eachCell and deleteCells go on after the next of a page, and keep their bounds", async () => {
  const rows = db.bucket("daily-cells");
  for (const sort of "abcdefg") await rows.put("paged", sort, { sort });
  const bounds = { from: "b", to: "g", limit: 2 };
  const sortsOf = (cells: readonly { sort: string }[]) => cells.map(({ sort }) => sort).join("");

  for (const reverse of [false, true]) {
    const expected = reverse ? "fedcb" : "bcdef";
    const range = (more: object) => rows.range("paged", { ...bounds, reverse, ...more });
    assert.equal(sortsOf(await paged((after) => range({ after }).then(({ cells, next }) => [cells, next]))), expected);
    const { next } = await range({ after: "" });
    assert.equal(sortsOf(await all(rows.eachCell("paged", { ...bounds, reverse, after: next }))), expected.slice(2));
    assert.equal(sortsOf((await range({ [reverse ? "to" : "from"]: next })).cells), expected.slice(2, 4));
    assert.equal(sortsOf((await range({ after: reverse ? "z" : "a" })).cells), expected.slice(0, 2));
    assert.equal(sortsOf((await range({ after: reverse ? "a" : "z" })).cells), "");
    await assert.rejects(range({ after: 7 }), { name: "BadRequestError", message: /after/ });
  }

  const counts = await paged((after) =>
    rows.deleteCells("paged", { ...bounds, after }).then(({ deleted, next }) => [[deleted], next]),
  );
  assert.deepEqual(counts, [2, 2, 1]);
  assert.equal(sortsOf((await rows.range("paged")).cells), "ag");
});

test("the listings of keys and of an index take null for their first page", async () => {
  const keys = ["paged-1", "paged-2", "paged-3"];
  for (const [at, key] of keys.entries()) await shop.put(key, { price: 9000 + at });
  const listing = { prefix: "paged-", limit: 2 };
  const listed = await paged((after) => shop.keys({ ...listing, after }).then((page) => [page.keys, page.next]));
  assert.deepEqual(listed.sort(), keys);
  assert.deepEqual((await all(shop.eachKey({ ...listing, after: null }))).sort(), keys);
  assert.equal((await all(shop.entries({ ...listing, after: null }))).length, 3);

  const byPrice = shop.index("byPrice");
  const query = { from: 9000, to: 9003, reverse: true, limit: 2 };
  const found = await paged((after) => byPrice.find({ ...query, after }).then(({ items, next }) => [items, next]));
  assert.deepEqual(
    found.map(({ key }) => key),
    keys.toReversed(),
  );
  assert.deepEqual(await all(byPrice.each({ ...query, after: null })), found);
});

test("getMany, entries and exists know cells, counters and siblings", async () => {
  const rows = db.bucket("rows");
  for (const sort of ["a", "b"]) await rows.put("row", sort, { sort, ttl: "1h" });
  await using fresh = new MurmurClient({ nodes: [node.url], timeoutMs: LONG_MS });
  const cells = await all(fresh.bucket("rows").entries());
  assert.deepEqual(
    cells.map((cell) => `${cell.key} ${cell.sort} ${cell.value} ${hoursLeft(cell)}`),
    ["row a a 1", "row b b 1"],
  );
  assert.equal((await rows.getMany([{ key: "row", sort: "b" }]))[0].version, cells[1]?.version);
  assert.equal(await rows.exists("row", { sort: "a" }), true);
  assert.equal(await fresh.bucket("rows").exists("row", { sort: "a" }), true);
  await db.bucket("hits").add("home", 3);
  assert.equal((await all(db.bucket("hits").entries()))[0]?.plain, 3);
  const carts = db.bucket("carts");
  for (const ttl of ["2h", "1h"]) await carts.put("ada", ttl, { ttl });
  assert.equal(await carts.exists("ada"), true);
  assert.deepEqual([await carts.get("ada"), ...(await all(carts.entries()))].map(hoursLeft), [2, 2]);
  await assert.rejects(carts.getMany(["ada"], { single: true }), { code: "siblings" });
  await carts.put("ada", "for ever");
  assert.deepEqual([await carts.get("ada"), ...(await all(carts.entries()))].map(hoursLeft), [undefined, undefined]);
});

test("each way of reading has expiresAt, and each way of keeping it keeps it exactly", async () => {
  const value = { price: 7 };
  const ttl = "keep";
  await shop.put("code", value, { ttl: "1h" });
  const first = await shop.get("code");
  assert.equal(hoursLeft(first), 1);
  const { version } = await shop.compareAndSet("code", value, { version: first.version, ttl });
  const writes = [{ bucket: "shop", key: "code", value, version, ttl }];
  assert.equal((await db.transact({ writes }, { idempotencyKey: "once" })).ok, true);
  await Promise.all([1, 2].map(() => shop.update("code", () => value, { ttl })));
  await db.transaction((tx) => tx.put(shop, "code", value, { ttl }));
  assert.equal((await db.transact({ writes }, { idempotencyKey: "once" })).ok, true);
  assert.equal((await db.transact({ writes })).ok, false);
  const find = () => shop.index("byPrice").find({ equal: [7] });
  await eventually(() => find().then(Boolean, () => false));
  const reads = [
    await shop.get("code"),
    ...(await shop.getMany(["code"])),
    ...(await find()).items,
    await db.transaction((tx) => tx.get(shop, "code")),
  ];
  assert.deepEqual(
    reads.map(({ expiresAt }) => expiresAt),
    Array(4).fill(first.expiresAt),
  );
  await shop.update("code", () => value, { ttl: "none" });
  await shop.update("code", () => value, { ttl });
  assert.equal("expiresAt" in (await shop.get("code")), false);
});

test("keep gives a new key the ttl of its bucket, and follows the earlier writes of a transaction", async () => {
  const daily = db.bucket("daily");
  await daily.update("a", () => 1, { ttl: "keep" });
  for (const key of ["c", "d", "e"]) await daily.put(key, 1, { ttl: "1h" });
  await db.transaction((tx) => {
    tx.put(daily, "c", 2, { ttl: "2h" });
    tx.delete(daily, "d");
    for (const key of ["b", "c", "d", "e"]) tx.put(daily, key, 3, { ttl: "keep" });
  });
  assert.deepEqual((await daily.getMany([..."abcde"])).map(hoursLeft), [24, 24, 2, 24, 1]);
});

test("a value that is written with the ttl none never expires, whatever the ttl of its bucket", async () => {
  const sorts = { "daily-pages": undefined, "daily-carts": undefined, "daily-cells": "s", "daily-rows": "s" };
  for (const [bucket, sort] of Object.entries({ ...sorts, daily: undefined })) {
    const keys = db.bucket(bucket);
    const options = { sort, ttl: "none" };
    const writes = (key: string) => [{ bucket, key, value: 1, ...options }];
    const ways: Record<string, (key: string) => Promise<unknown>> = {
      put: (key) => keys.put(key, 1, options),
      batch: (key) => db.batch({ writes: [...writes(key), { bucket, key: "beside", sort, value: 1 }] }),
      ...(["daily", "daily-rows"].includes(bucket) && {
        create: (key) => keys.create(key, 1, options),
        compareAndSet: (key) => keys.compareAndSet(key, 1, { ...options, version: undefined }),
        update: (key) => keys.put(key, 0, { sort }).then(() => keys.update(key, () => 1, options)),
        transact: (key) => db.transact({ writes: writes(key) }),
        transaction: (key) => db.transaction((tx) => tx.put(bucket, key, 1, options)),
      }),
    };
    for (const [key, write] of Object.entries(ways)) {
      await write(key);
      const { value, expiresAt } = await keys.get(key, { sort });
      assert.deepEqual([value, expiresAt], [1, undefined], `${bucket} ${key}`);
    }
    assert.equal(hoursLeft(await keys.get("beside", { sort })), 24, bucket);
  }
});

test("keep is refused where it cannot be followed", async () => {
  const write = { bucket: "shop", key: "a", value: 1, ttl: "keep" };
  await assert.rejects(shop.put("a", 1, { ttl: "keep" }), /keep needs the version/);
  await assert.rejects(db.bucket("pages").put("a", 1, { ttl: "keep" }), /writes: agreed/);
  await assert.rejects(db.transact({ writes: [{ ...write, ifExists: true }] }), /writes\[0\]\.ttl: keep needs/);
  await assert.rejects(db.batch({ writes: [{ ...write, ifAbsent: true }] }), /writes\[0\]\.ttl: a batch cannot keep/);
});

test("ifExists lets a transaction commit only while the key has a value", async () => {
  const team = { bucket: "shop", key: "team" };
  const check = { ...team, ifExists: true } as const;
  const calls = [
    { checks: [check] },
    { checks: [check], writes: [{ ...team, key: "member", value: 1 }] },
    { writes: [{ ...check, value: 2 }] },
  ];
  await shop.put("team", 1);
  for (const items of calls) assert.equal((await db.transact(items)).ok, true);
  await shop.delete("team");
  for (const items of calls) assert.deepEqual((await db.transact(items)).failed, [team]);
  await assert.rejects(db.transact({ checks: [{ ...check, ifAbsent: true }] }), /takes one of/);
  await assert.rejects(db.transact({ checks: [{ ...team, ifExists: false as never }] }), /takes only true/);
});

async function onFakes(context: TestContext): Promise<[FakeCluster, Bucket]> {
  const cluster = await FakeCluster.start(2);
  const client = new MurmurClient({ nodes: cluster.urls, timeoutMs: LONG_MS });
  context.after(() => client.close().then(() => cluster.stop()));
  return [cluster, client.bucket("shop")];
}

test("getMany asks again for the values that a response had no room for, unless one alone is too large", async (context) => {
  const [cluster, bucket] = await onFakes(context);
  const resultOf = ({ key }: { readonly key: string }, index: number) =>
    index > 1 || key === "huge"
      ? { status: 413, code: "too-large" }
      : { status: 200, value: btoa(key), contentType: "text/plain", context: CONTEXT };
  for (const fake of cluster.nodes) {
    fake.instead = ({ body }, response) =>
      reply(response, 200, { results: JSON.parse(String(body)).reads.map(resultOf) });
  }
  // With an option, even a few registers are read in batches.
  const getMany = (keys: string[]) => bucket.getMany(keys, { hedge: "never" });
  assert.equal((await getMany([..."abcdefgh"])).map(({ value }) => value).join(""), "abcdefgh");
  await assert.rejects(getMany(["a", "huge"]), { code: "too-large" });
});
