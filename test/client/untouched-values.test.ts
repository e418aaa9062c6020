/** A write keeps what it has not touched, at a real node: the digits of numbers, documents, and deletes. */
import assert from "node:assert/strict";
import { after, before, beforeEach, mock, test } from "node:test";
import { z } from "zod";
import { forgetWarnings } from "../../src/client/checks/option-checks.js";
import { MurmurClient } from "../../src/client/client.js";
import { type OneNode, startOneNode } from "../one-node.js";

let node: OneNode;
const warnings: string[] = [];
const emitWarning = mock.method(process, "emitWarning", (text: string) => warnings.push(text));

before(async () => {
  node = await startOneNode(`buckets:
  posts: { writes: agreed, feed: true }
  threads: { type: row, writes: agreed }
  profiles: { type: map }
  carts: { type: siblings }
  notes: { type: row, indexes: { byLikes: [likes] } }
  parcels: { clientStamps: true, ttl: 90d }`);
});
beforeEach(() => {
  takeWarnings();
  forgetWarnings();
});
after(() => {
  emitWarning.mock.restore();
  return node.stop();
});

function takeWarnings(): string[] {
  return warnings.splice(0);
}

interface Post {
  readonly id: bigint;
  readonly likes: number;
}

const AS_JSON = { contentType: "application/json" };
const ID = 1726275868403174267n;
const postOf = (id: bigint, likes: number) => `{"id":${id},"likes":${likes}}`;
const liked = (post: Post | undefined) => post && { ...post, likes: post.likes + 1 };

async function stored(key: string, bucket = "posts", query = ""): Promise<string> {
  return await (await fetch(`${node.url}/v1/buckets/${bucket}/keys/${key}?timeout=30s${query}`)).text();
}

test("update keeps the digits of an id: in a key, in a cell, with a content type, and with a schema", async () => {
  const posts = node.db.bucket<Post>("posts");
  await posts.put("a", postOf(ID, 0) as never, AS_JSON);
  assert.deepEqual(await posts.update("a", liked), { id: ID, likes: 1 });
  await posts.update("a", liked, AS_JSON);
  await node.db.bucket("posts", { schema: z.object({ id: z.bigint(), likes: z.number() }) }).update("a", liked);
  assert.equal(await stored("a"), postOf(ID, 3));

  await node.db.bucket("threads").put("t", postOf(ID, 0), { ...AS_JSON, sort: "1" });
  await node.db.bucket<Post>("threads").update("t", liked, { sort: "1" });
  assert.equal(await stored("t", "threads", "&sort=1"), postOf(ID, 1));
  assert.deepEqual(takeWarnings(), []);
});

test("a transaction keeps ids with one double apart, also in its own writes and in other keys", async () => {
  await node.db.bucket("posts").put("b", postOf(ID, 0), AS_JSON);
  await node.db.bucket("posts").put("c", postOf(ID + 1n, 1), AS_JSON);
  await node.db.transaction(async (tx) => {
    const [b, c] = await tx.getMany<Post>("posts", ["b", "c"]);
    tx.put("posts", "b", liked(b?.value));
    tx.put("posts", "c", liked(c?.value));
    tx.put("posts", "archive", { post: c?.value });
    tx.put("posts", "b", liked((await tx.get<Post>("posts", "b")).value));
  });
  assert.deepEqual(
    [await stored("b"), await stored("c"), await stored("archive")],
    [postOf(ID, 2), postOf(ID + 1n, 2), `{"post":${postOf(ID + 1n, 1)}}`],
  );
  assert.deepEqual(takeWarnings(), []);
});

test("the copies that a schema makes do not hide which record a function has kept", async () => {
  const lists = node.db.bucket("posts", { schema: z.array(z.object({ id: z.bigint(), likes: z.number() })) });
  const [first, second, third] = [0n, 1n, 2n].map((more) => postOf(ID + more, 0));
  await node.db.bucket("posts").put("list", `[${first},${second},${third}]`, AS_JSON);
  await lists.update("list", (list) => list?.slice(1));
  await node.db.transaction(async (tx) => tx.put(lists, "list", (await tx.get(lists, "list")).value?.reverse() ?? []));
  assert.equal(await stored("list"), `[${third},${second}]`);
  assert.deepEqual(takeWarnings(), []);
});

test("a get and a put keep a long id, and an update removes the one of two neighbours that it means", async () => {
  const posts = node.db.bucket<Post>("posts");
  await posts.put("d", postOf(ID, 0) as never, AS_JSON);
  await posts.put("d", liked((await posts.get("d")).value) as Post);
  assert.equal(await stored("d"), postOf(ID, 1));

  const lists = node.db.bucket<bigint[]>("posts");
  await lists.put("e", [ID, ID + 1n]);
  await lists.update("e", (ids) => ids?.filter((id) => id !== ID));
  assert.equal(await stored("e"), `[${ID + 1n}]`);
  assert.deepEqual(takeWarnings(), []);
});

test("a long fraction keeps its digits, or else the update or the transaction is refused", async () => {
  const posts = node.db.bucket("posts");
  const [first, second] = ["0.12345678901234567891", "0.12345678901234567892"];
  const rest = (list: unknown) => (list as number[]).slice(1);
  await posts.put("f", `[5,${first}]`, AS_JSON);
  await posts.update("f", rest);
  assert.equal(await stored("f"), `[${first}]`);

  await posts.put("f", `[${first},${second}]`, AS_JSON);
  const refusal = {
    name: "BadRequestError",
    message: /in the bucket posts: the digits .* are not certain.*as strings/,
  };
  await assert.rejects(posts.update("f", rest), refusal);
  const transaction = node.db.transaction(async (tx) => tx.put(posts, "f", rest((await tx.get(posts, "f")).value)));
  await assert.rejects(transaction, refusal);
  assert.equal(await stored("f"), `[${first},${second}]`);
});

test("a double that was printed with 17 digits is no long fraction", async () => {
  const carts = node.db.bucket<{ price: number }[]>("posts");
  await carts.put("c17", '[{"price":9.9900000000000002},{"price":19.989999999999998}]' as never, AS_JSON);
  await carts.update("c17", (items) => items?.slice(1).map((item) => ({ ...item })));
  assert.equal(await stored("c17"), '[{"price":19.99}]');
});

test("by default, each unsafe integer keeps its type, and an index has both spellings as one value", async () => {
  const { db } = node;
  const value = { ids: Array.from({ length: 600 }, (_, at) => ID + BigInt(at)), numbers: [2 ** 53, -1e18, 1e21] };
  const posts = db.bucket("posts");
  await posts.put("put", value);
  await posts.update("put", (old) => old);
  await posts.update("update", () => value);
  await db.transaction((tx) => tx.put(posts, "tx", value));
  await db.transact({ writes: [{ bucket: "posts", key: "transact", value }] });
  await db.batch({
    writes: [
      { bucket: "posts", key: "batch", value },
      { bucket: "profiles", key: "op", op: { set: value } },
    ],
  });
  for (const read of await posts.getMany(["put", "update", "tx", "transact", "batch"]))
    assert.deepEqual(read.value, value);
  assert.deepEqual((await db.bucket("profiles").fields("op")).value, value);
  assert.deepEqual((await db.bucket("profiles").editMap("edit", { set: value })).value, value);
  await posts.put("fraction", "[0.12345678901234567891,1e18]", AS_JSON);
  await posts.update("fraction", (old) => old);
  assert.equal(await stored("fraction"), "[0.12345678901234567891,1e+18]");

  await using former = new MurmurClient({ nodes: [node.url], timeoutMs: 30_000, useBigInt: false });
  await former.bucket("notes").put("spelt", { likes: 1e18 }, { sort: "digits" });
  await db.bucket("notes").put("spelt", { likes: 1e18 }, { sort: "exponent" });
  assert.equal(await stored("spelt", "notes", "&sort=digits"), '{"likes":1000000000000000000}');
  const { items } = await db
    .bucket("notes")
    .index("byLikes")
    .find({ from: 1e18, to: 1e18 + 128 });
  assert.deepEqual(items.map(({ sort }) => sort).sort(), ["digits", "exponent"]);

  for (const client of [db, former]) {
    const index = client.bucket("notes").index("byLikes");
    const countOf = async (bounds: object) => (await index.find(bounds)).items.length;
    assert.equal(await countOf({ from: 1e18, to: 2e18 }), 2);
    assert.equal(await countOf({ from: 9e17, to: 1e18 }), 0);
    assert.equal(await countOf({ from: 9e17, to: 1e18 + 128 }), 2);
    assert.equal(await countOf({ from: 1e18 + 128, to: 2e18 }), 0);
    await assert.rejects(countOf({ from: ROUND }), /an index compares numbers as doubles/);
  }
});

/** JavaScript writes the double 1e18 with these digits. */
const ROUND = 10n ** 18n;

for (const useBigInt of [false, true]) {
  test(`every write takes a BigInt, and every read returns one, with useBigInt: ${useBigInt}`, async (context) => {
    const db = new MurmurClient({ nodes: [node.url], timeoutMs: 30_000, useBigInt });
    context.after(() => db.close());
    const key = `big-${useBigInt}`;
    const value = { ids: [ID, ROUND], likes: key };
    const expected = { ids: [ID, useBigInt ? ROUND : 1e18], likes: key };
    const [posts, notes, carts, profiles] = [
      db.bucket("posts"),
      db.bucket("notes"),
      db.bucket("carts"),
      db.bucket("profiles"),
    ];
    const first = async <Item>(items: AsyncIterable<Item>): Promise<Item | undefined> => {
      for await (const item of items) return item;
      return undefined;
    };

    await db.transact({ writes: [{ bucket: "posts", key, value }] });
    await db.batch({
      writes: [
        { bucket: "notes", key, sort: "1", value },
        { bucket: "plain", key, value },
      ],
    });
    for (const likes of [key, "other"]) await carts.put(key, { ...value, likes });
    const changed = await db.batch({ writes: [{ bucket: "profiles", key, op: { set: value } }] });
    const reads: Record<string, unknown> = {
      get: (await posts.get(key)).value,
      getMany: (await posts.getMany([key]))[0]?.value,
      batch: Object((await db.batch({ reads: [{ bucket: "posts", key }] })).reads[0]).value,
      transaction: await db.transaction(async (tx) => (await tx.get(posts, key)).value),
      update: await posts.update(key, (old) => old),
      compareAndSet: Object(await posts.compareAndSet(key, 1, { version: undefined })).value,
      watch: Object(await first(posts.watch(key))).value,
      entries: (await first(notes.entries({ prefix: key })))?.value,
      find: (await notes.index("byLikes").find({ equal: [key] })).items[0]?.value,
      range: (await notes.range(key)).cells[0]?.value,
      siblings: (await carts.get(key)).values.find((each) => Object(each).likes === key),
      edit: (await profiles.editMap(key, { set: value })).value,
      "edit of a batch": Object(changed.writes[0]).value,
      fields: (await profiles.fields(key)).value,
    };
    // Later gets take a shorter way.
    for (let round = 0; round < 40; round++) reads.direct = (await db.bucket("plain").get(key)).value;
    for (const [call, read] of Object.entries(reads)) assert.deepEqual(read, expected, call);
  });
}

for (const contentType of ["application/ld+json", "application/x-www-form-urlencoded", "text/plain;charset=UTF-8"]) {
  test(`a spread of ${contentType} is refused, and another object replaces it`, async () => {
    const posts = node.db.bucket("posts");
    const refusal = (error: Error) =>
      error.name === "BadRequestError" && error.message.includes(contentType) && error.message.includes("JSON.parse");
    const seen = (old: unknown) => ({ ...(old as object), seen: true });
    const stripping = node.db.bucket("posts", { schema: z.object({ seen: z.boolean() }) });

    await posts.put("g", '{"name":"Ada 😀"}', { contentType });
    await assert.rejects(posts.update("g", seen), refusal);
    await assert.rejects(posts.update("g", seen, AS_JSON), refusal);
    await assert.rejects(stripping.update("g", seen), refusal);
    const copying = node.db.transaction(async (tx) => tx.put(stripping, "h", seen((await tx.get(posts, "g")).value)));
    await assert.rejects(copying, refusal);
    assert.equal(await stored("g"), '{"name":"Ada 😀"}');

    await posts.update("g", () => ({ 0: "zero" }));
    assert.equal(await stored("g"), '{"0":"zero"}');

    await posts.put("g", '["😀"]', { contentType });
    const append = (old: unknown) => [...(old as string), "b"];
    await assert.rejects(posts.update("g", append), refusal);
    await posts.update("g", (old) => [...(old as string)]);
  });
}

test("a delete wins over an expiring put with its stamp, in both orders and in a batch", async () => {
  const parcels = node.db.bucket("parcels");
  const stamp = (Date.now() - 60_000) * 1000;
  const deletes = [
    (key: string) => parcels.delete(key, { stamp }),
    (key: string) => node.db.batch({ writes: [{ bucket: "parcels", key, delete: true, stamp }] }),
  ];
  for (const [index, remove] of deletes.entries()) {
    const key = `p${index}`;
    await parcels.put(key, "sent", { stamp });
    await remove(key);
    assert.equal((await parcels.get(key)).found, false);
    await parcels.put(key, "sent", { stamp });
    assert.equal((await parcels.get(key)).found, false);
    await parcels.put(key, "sent again", { stamp: stamp + 1 });
    assert.equal((await parcels.get(key)).value, "sent again");
  }
});
