/** The client's calls that manage buckets and indexes, with a real node in this process. */

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { CreateBucketOptions } from "../../src/client/admin/types.js";
import { murmur } from "../cli/harness.js";
import { type OneNode, startOneNode } from "../one-node.js";

let node: OneNode;
before(async () => {
  node = await startOneNode(
    "buckets: { hits: { type: counter }, locks: { writes: agreed }, fed: { feed: true }, unfed: { feed: false } }",
  );
});
after(() => node.stop());

const settingsOf = async (bucket: string) =>
  (await node.db.listBuckets()).find(({ name }) => name === bucket)?.settings;

test("thirty creations at once all succeed, also in a cluster that has just started", async () => {
  const results = await Promise.all(
    Array.from({ length: 30 }, (_, n) => node.db.createBucket(`b${n}`, { type: "set" })),
  );
  assert.ok(results.every(({ changed }) => changed));
  assert.equal((await node.db.listBuckets()).filter(({ origin }) => origin === "created").length, 30);
});

test("a changed ttl holds for the next write, and a repeated creation leaves it", async () => {
  const { db } = node;
  const expires = async (): Promise<boolean> => {
    await db.bucket("sessions").put("k", 1);
    return (await db.bucket("sessions").get("k")).expiresAt !== undefined;
  };
  await db.createBucket("sessions", { ttl: "1h" });
  assert.ok(await expires());
  for (const changed of [true, false]) assert.deepEqual(await db.alterBucket("sessions", { ttl: "none" }), { changed });
  assert.deepEqual(await db.createBucket("sessions", { ttl: 3_600_000 }), { changed: false });
  assert.ok(!(await expires()));
  assert.deepEqual((await settingsOf("sessions"))?.ttl, { value: "none", origin: "set", insteadOf: "1h" });
  await db.alterBucket("sessions", { reset: ["ttl"] });
  assert.ok(await expires());
});

test("indexes are created, counted and dropped", async () => {
  const { db } = node;
  await db.createBucket("users", { indexes: { byEmail: ["email"] } });
  for (const [key, value] of [{ email: "a" }, { email: "b" }, { mail: "c" }].entries())
    await db.bucket("users").put(`${key}`, value);
  await db.createIndex("users", "byMail", ["mail"]);
  const counts = (await db.listIndexes("users")).map(
    ({ name, state, entries, unindexed }) => `${name} ${state} ${entries} ${unindexed}`,
  );
  assert.deepEqual(counts, ["byEmail built 2 1", "byMail built 1 2"]);
  for (const changed of [true, false]) assert.deepEqual(await db.dropIndex("users", "byMail"), { changed });
});

test("a dropped bucket comes back with another type, and without its overrides", async () => {
  const { db } = node;
  await db.createBucket("stock");
  await db.bucket("stock").put("k", 1);
  await db.alterBucket("stock", { ttl: "1h" });
  assert.deepEqual(
    [await db.dropBucket("stock"), await db.dropBucket("never")],
    [{ changed: true }, { changed: false }],
  );
  assert.equal(await settingsOf("stock"), undefined);
  await assert.rejects(db.alterBucket("stock", { ttl: "1h" }), { code: "bucket-dropped" });
  await db.createBucket("stock", { writes: "agreed" });
  await db.bucket("stock").put("k", 2, { ifAbsent: true });
  assert.equal((await settingsOf("stock"))?.ttl?.value, "none");
  await db.alterBucket("stock", { ttl: "2h", feed: true });
  const { ttl, feed } = (await settingsOf("stock")) ?? {};
  assert.deepEqual([ttl?.value, feed?.value, (await db.describeBucket("stock")).ttlMs], ["2h", "on", 7_200_000]);
});

test("a change that cannot be made is refused as a whole", async () => {
  const listed = await node.db.listBuckets();
  const refusals: [bucket: string, options: unknown, message: RegExp][] = [
    ["hits", { ttl: "soon", hedge: "never" }, /ttl: expected a duration/],
    ["hits", { consistency: "TWO" }, /expected at most 1/],
    ["hits", { hedge: { budgetPercent: 101 } }, /from 0 to 100/],
    ["hits", { consistency: { raed: "ONE" } }, /did you mean read/],
    ["hits", { type: "set" }, /unknown option "type"/],
    ["hits", { feed: "off" }, /true or false/],
    ["hits", { reset: ["type"] }, /reset takes/],
    ["hits", { hedge: "p99", reset: ["hedge"] }, /both set and reset/],
    ["hits", {}, /at least one/],
    ["hits", undefined, /takes an object/],
    ["locks", { consistency: { write: "ONE" } }, /expected QUORUM/],
    ["locks", { ttl: 0 }, /ttl: expected/],
    ["fed", { ttl: "1h", feed: false }, /has `feed: true`/],
    ["unfed", { ttl: "1h", feed: true }, /has `feed: false`/],
    ["hist", { hedge: "p99" }, /there is no bucket hist/],
  ];
  for (const [bucket, options, message] of refusals)
    await assert.rejects(node.db.alterBucket(bucket, options as never), message);
  const set = await murmur(["bucket", "set", "fed", "--ttl", "1h", "--feed", "off", "--node", node.url]);
  assert.match(set.stderr, /has `feed: true`/);
  assert.deepEqual(await node.db.listBuckets(), listed);
});

test("a creation that is refused leaves neither a bucket nor a feed nor an index", async () => {
  const { db } = node;
  const numbered = (length: number) => Object.fromEntries(Array.from({ length }, (_, n) => [`by${n}`, [`f${n}`]]));
  await db.createBucket("people", { indexes: { byCity: ["city"] } });
  const state = async () => [await db.listBuckets(), (await db.listIndexes()).map(({ name }) => name)];
  const before = await state();
  const refusals: [bucket: string, options: CreateBucketOptions, message: RegExp][] = [
    ["profiles", { type: "map", indexes: { byCity: ["city"] } }, /cannot have an index/],
    ["profiles", { indexes: { byCity: ["city"], byTag: ["tags[0]"] } }, /reaches into an array/],
    ["profiles", { feed: true, indexes: numbered(9) }, /at most 8 indexes, not 9/],
    ["people", { feed: true, indexes: numbered(8) }, /at most 8 indexes, not 9/],
    ["people", { feed: true, indexes: { byName: ["name"], byCity: ["town"] } }, /has an index byCity already/],
    ["unfed", { feed: true }, /^(?!.*no feed yet).*has `feed: false`/],
  ];
  for (const [bucket, options, message] of refusals) await assert.rejects(db.createBucket(bucket, options), message);
  assert.deepEqual(await state(), before);
  assert.deepEqual(await db.createBucket("profiles", { indexes: { byCity: ["city"] } }), { changed: true });
});
