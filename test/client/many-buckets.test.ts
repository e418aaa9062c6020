/** How a client keeps up with a cluster that has many buckets. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { ClusterStatus } from "../../src/api/reports/reports.js";
import { BucketGroups, unchangedOf } from "../../src/util/bucket-groups.js";
import { startOneNode } from "../one-node.js";

const named = (count: number) => Array.from({ length: count }, (_, number) => ({ bucket: `tenant${number}` }));
const lines = named(500).map(({ bucket }) => `  ${bucket}: { type: counter }`);
const node = await startOneNode(["replication: 1", "buckets:", ...lines].join("\n"));
after(() => node.stop());

const clusterWith = async (query: string) =>
  (await (await fetch(`${node.url}/v1/cluster?${query}`)).json()) as ClusterStatus;

test("what is kept and what is sent are all buckets, once each, whatever has changed", () => {
  const texts = (buckets: readonly object[]) => buckets.map((each) => JSON.stringify(each)).sort();
  const altered = named(300).map((each, number) => (number === 7 ? { ...each, ttlMs: 1 } : each));
  const lists = [[], named(1), named(24), named(25), named(300), named(301), named(300).slice(1), altered];
  for (const before of lists.map((list) => new BucketGroups(list))) {
    for (const present of lists.map((list) => new BucketGroups(list))) {
      const learned = [...unchangedOf(before.all, before.tag, present.tag), ...present.changedSince(before.tag)];
      assert.deepEqual(texts(learned), texts(present.all));
    }
  }
});

test("a client is sent few of the other buckets with a new one, and still knows them", async (context) => {
  const { db } = node;
  const typeOf = async (name: string) => (await db.describeBucket(name)).type;
  assert.equal(await typeOf("newcomer"), "register");
  const answers = context.mock.method(BucketGroups.prototype, "changedSince");
  await db.createBucket("newcomer", { type: "set" });
  assert.equal(await typeOf("newcomer"), "set");
  for (const { bucket } of named(40)) assert.equal(await typeOf(bucket), "counter");
  const counts = answers.mock.calls.map(({ result }) => result?.length);
  assert.ok(counts.length > 40 && counts.every((count = Number.NaN) => count < 40), String(counts));
  assert.equal(counts.at(-1), 0);
  await db.dropBucket("newcomer");
  assert.equal(await typeOf("newcomer"), "register");
});

test("a tag that means nothing, and other parameters, get all buckets", async () => {
  for (const query of ["known=nonsense", "known=", "_=1"]) assert.ok((await clusterWith(query)).buckets.length >= 500);
});
