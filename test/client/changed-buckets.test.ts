/** What a client does between a response that names a later topology version, and the moment when it has learned that. */

import assert from "node:assert/strict";
import { after, type TestContext, test } from "node:test";
import { type Bucket, MurmurClient } from "../../src/client/client.js";
import type { BatchPut } from "../../src/client/types/batch-types.js";
import { eventually } from "../eventually.js";
import { startOneNode } from "../one-node.js";
import { CONTEXT, FakeCluster, type FakeNode, LONG_MS } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

const real = await startOneNode(`replication: 1
buckets:
  passed-agreed: { writes: agreed, feed: true }
  passed-plain: { feed: true }`);
after(() => real.stop());

type Put = (db: MurmurClient, bucket: string, value: string, options?: { version: undefined }) => Promise<unknown>;

const PUTS: Record<string, Put> = {
  put: (db, bucket, value, options) => db.bucket(bucket).put("ada", value, options),
  batch: (db, bucket, value, options) =>
    db.batch({ writes: [{ bucket, key: "ada", value, ...options }], partial: false }),
};

class Creation {
  get ifAbsent(): boolean {
    return true;
  }
}

/** A client that has learned the cluster before the test changes it. */
async function runningClient(context: TestContext): Promise<MurmurClient> {
  const db = new MurmurClient({ nodes: [real.url], timeoutMs: LONG_MS });
  context.after(() => db.close());
  await db.ready();
  return db;
}

for (const [name, put] of Object.entries(PUTS)) {
  test(`${name}: a write right after the first response from a new bucket keeps the siblings`, async (context) => {
    const db = await runningClient(context);
    const bucket = `carts-${name}`;
    await real.db.createBucket(bucket, { type: "siblings" });
    await put(real.db, bucket, "book");
    await db.bucket(bucket).exists("ada");
    await put(db, bucket, "pen");
    await put(db, bucket, "tea");
    assert.deepEqual((await db.bucket(bucket).get("ada")).values.toSorted(), ["book", "pen", "tea"]);
  });

  test(`${name}: an undefined version is a condition in a new agreed bucket, and is refused in any other`, async (context) => {
    const [db, other] = [await runningClient(context), await runningClient(context)];
    const bucket = `seats-${name}`;
    await real.db.createBucket(bucket, { writes: "agreed" });
    await put(db, bucket, "first", { version: undefined });
    await assert.rejects(put(other, bucket, "second", { version: undefined }), { code: "precondition-failed" });
    assert.equal((await db.bucket(bucket).get("ada")).value, "first");

    const refusal = { code: "type-mismatch", message: /db\.alterBucket\('notes', \{ writes: 'agreed' \}\)/ };
    await assert.rejects(put(db, "notes", "lost", { version: undefined }), refusal);
    await put(db, "notes", "kept");
    assert.equal("version" in (await db.bucket("notes").get("ada")), false);
  });
}

type Read = (bucket: Bucket, key: string) => Promise<object | undefined>;

const READS: Record<string, Read> = {
  get: (bucket, key) => bucket.get(key),
  getMany: async (bucket, key) => (await bucket.getMany([key]))[0],
  "a long getMany": async (bucket, key) => (await bucket.getMany(Array(100).fill(key)))[0],
  batch: async ({ name }, key) => (await real.db.batch({ reads: [{ bucket: name, key }] })).reads[0],
  watch: async (bucket, key) => {
    for await (const change of bucket.watch(key)) return change;
    return undefined;
  },
};

for (const [name, read] of Object.entries(READS)) {
  test(`the result of ${name} is a condition in an agreed bucket, even for a missing key, and in no other`, async (context) => {
    context.mock.method(process, "emitWarning", () => {});
    const [agreed, plain] = [real.db.bucket("passed-agreed"), real.db.bucket("passed-plain")];
    for (const value of ["for a missing key", "for a present key"]) {
      const [ofAgreed, ofPlain] = await Promise.all([read(agreed, name), read(plain, name)]);
      await agreed.put(name, value, ofAgreed);
      await assert.rejects(agreed.put(name, value, ofAgreed), { code: "precondition-failed" });
      for (const _ of [1, 2]) await plain.put(name, value, ofPlain);
    }
  });
}

test("a delete in a feed has an undefined version in an agreed bucket, and in no other", async () => {
  for (const name of ["passed-agreed", "passed-plain"]) {
    const bucket = real.db.bucket(name);
    await bucket.put("gone", "here");
    for await (const change of bucket.changes({ key: "gone" })) {
      if (change.kind === "put") await bucket.delete("gone");
      if (change.kind !== "delete") continue;
      assert.deepEqual(["version" in change, change.version], [name === "passed-agreed", undefined]);
      break;
    }
  }
});

test("no other kind of write drops an undefined version", async () => {
  await real.db.createBucket("hits", { type: "counter" });
  const options: object = { version: undefined };
  const hits = real.db.bucket("hits");
  for (const call of [
    () => real.db.bucket("notes").delete("k", options),
    () => real.db.batch({ writes: [{ bucket: "notes", key: "k", delete: true, ...options }] }),
    () => real.db.batch({ writes: [{ bucket: "hits", key: "k", op: { add: 1 }, ...options }] }),
    () => hits.add("k", 1, options),
    () => hits.addMany([["k", 1]], options),
  ]) {
    await assert.rejects(call(), { mayHaveApplied: false, message: /agreed|version|ifAbsent/ }, String(call));
  }
  assert.equal((await hits.count("k")).value, 0);
});

test("puts that wait for the new bucket keep the options that they had at their calls", async (context) => {
  const db = await runningClient(context);
  await real.db.createBucket("reused", { type: "row" });
  const rows = db.bucket("reused");
  await db.bucket("notes").exists("ada");
  const options = { sort: "" };
  await Promise.all(["a", "b"].map((sort) => rows.put("ada", sort, Object.assign(options, { sort }))));
  const cells = await Promise.all(["a", "b"].map((sort) => rows.get("ada", { sort })));
  assert.deepEqual(
    cells.map(({ value }) => value),
    ["a", "b"],
  );
});

test("batches that wait for the new bucket read the keys that they named at their calls", async (context) => {
  const db = await runningClient(context);
  await real.db.createBucket("reread");
  for (const key of ["a", "b"]) await real.db.bucket("reread").put(key, key);
  await db.bucket("notes").exists("ada");
  const read = { bucket: "reread", key: "" };
  const writes = [{ bucket: "notes", key: "seen", value: true }];
  const results = await Promise.all(
    ["a", "b"].map((key) => db.batch({ reads: [Object.assign(read, { key })], writes })),
  );
  assert.deepEqual(
    results.map(({ reads: [result] }) => result?.ok && result.value),
    ["a", "b"],
  );
});

for (const [name, put] of Object.entries({
  put: (db: MurmurClient, write: BatchPut) => db.bucket(write.bucket).put(write.key, write.value, new Creation()),
  batch: (db: MurmurClient, write: BatchPut) => db.batch({ writes: [write], partial: false }),
})) {
  test(`${name}: a write that waits for the new bucket keeps the condition that a getter gives`, async (context) => {
    const db = await runningClient(context);
    const bucket = `getters-${name}`;
    await real.db.createBucket(bucket, { writes: "agreed" });
    await real.db.bucket(bucket).put("ada", "first");
    await db.bucket(bucket).exists("ada");
    const write = Object.assign(new Creation(), { bucket, key: "ada", value: "second" });
    await assert.rejects(put(db, write), { code: "precondition-failed" });
  });
}

test("a bucket that has come back with another type is read as that type", async (context) => {
  await real.db.createBucket("retyped", { type: "counter" });
  const db = await runningClient(context);
  await real.db.dropBucket("retyped");
  await real.db.createBucket("retyped", { type: "register" });
  const { reads } = await db.batch({ reads: [{ bucket: "retyped", key: "ada" }] });
  assert.ok(reads[0]?.ok && !("plain" in reads[0]));
});

test("a lock outlasts the ttl with which its bucket has come back", async (context) => {
  await real.db.createBucket("leases", { writes: "agreed" });
  const db = await runningClient(context);
  await real.db.dropBucket("leases");
  await real.db.createBucket("leases", { writes: "agreed", ttl: "10m" });
  const lock = await db.bucket("leases").lock("job", { ttl: "1h" });
  const { found, expiresAt } = await db.bucket("leases").get("job");
  await lock.release();
  assert.deepEqual([found, expiresAt], [true, undefined]);
});

/** A client that has just read a key in a response of version 2. Its node is silent about the cluster until `release`. */
async function outdatedClient(context: TestContext) {
  const cluster = await FakeCluster.start(1);
  const node = cluster.nodes[0] as FakeNode;
  const world = new SimWorld();
  const db = world.client({ nodes: cluster.urls });
  context.after(() => db.close().then(() => cluster.stop()));
  cluster.clockMs = world.wallMs();
  cluster.facts = { step: 1 };
  await db.describeBucket("users");
  await eventually(() => cluster.lookedAt >= 3);

  const held: (() => void)[] = [];
  const answer = cluster.answer.bind(cluster);
  cluster.answer = (path, response) => void held.push(() => answer(path, response));
  const named = { step: 2 };
  node.instead = (_, response) => !response.setHeader("Murmur-Step", named.step);
  const release = (step: number) => {
    cluster.facts = { step };
    cluster.answer = answer;
    for (const respond of held.splice(0)) respond();
  };
  const users = db.bucket("users");
  await users.get("ada");
  return { db, users, node, world, held, named, release };
}

test("writes share one request for the cluster, and an undeclared bucket keeps its contexts and retries", async (context) => {
  const { users, node, held, release } = await outdatedClient(context);
  const writes = [users.put("ada", 1), users.put("ada", 2), users.delete("ada")];
  await users.get("eve");
  await eventually(() => held.length > 0);
  assert.deepEqual([held.length, node.asked.length], [1, 2]);

  release(2);
  await Promise.all(writes);
  for (const { headers } of node.asked.slice(2)) {
    assert.equal(headers["murmur-context"], CONTEXT);
    assert.ok(headers["murmur-began"]);
  }
});

test("if the cluster does not say what has changed, a put goes on without the remembered context", async (context) => {
  const { users, node, world } = await outdatedClient(context);
  await world.passing(250, users.put("ada", 1, { timeoutMs: 1000 }));
  assert.equal(node.last.headers["murmur-context"], undefined);
  assert.ok(node.last.headers["murmur-began"]);
  assert.ok(Number.parseInt(String(node.last.query.get("timeout")), 10) <= 750);
});

test("a signal and close end a put that waits, and it is not sent", async (context) => {
  const { db, users, node } = await outdatedClient(context);
  const stop = new AbortController();
  const aborted = users.put("ada", 1, { signal: stop.signal });
  stop.abort(new Error("enough"));
  await assert.rejects(aborted, /enough/);
  await Promise.all([assert.rejects(users.put("ada", 2), { code: "closed", mayHaveApplied: false }), db.close()]);
  assert.equal(node.asked.length, 1);
});

for (const [situation, step] of Object.entries({ "has caught up": 2, "has gone back for good": 1 })) {
  test(`a node that tells an earlier version leaves the types unknown, until it ${situation}`, async (context) => {
    const { users, node, world, named, release } = await outdatedClient(context);
    release(1);
    await users.put("ada", 1);
    assert.equal(node.last.headers["murmur-context"], undefined);

    named.step = step;
    release(step);
    await eventually(async () => {
      world.pass(2000);
      await users.put("ada", 2);
      return node.last.headers["murmur-context"] === CONTEXT;
    });
  });
}

test("a node that sets the client back leaves the types unknown, before any response names the later version", async (context) => {
  const { db, users, node, world, named, release } = await outdatedClient(context);
  release(2);
  for (const value of [0, 1]) await users.put("ada", value);
  assert.equal(node.last.headers["murmur-context"], CONTEXT);

  // The bucket may have siblings in version 2, of which this node knows nothing.
  named.step = 1;
  release(1);
  await db.describeBucket("users");
  await users.put("ada", 2);
  assert.equal(node.last.headers["murmur-context"], undefined);

  // No node names version 2 again, as after a restore.
  await eventually(async () => {
    world.pass(2000);
    await users.put("ada", 3);
    return node.last.headers["murmur-context"] === CONTEXT;
  });
});
