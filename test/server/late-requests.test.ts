/** Requests that meet a drop or a creation of their bucket, and drops that come late, at a real node in this process. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { LateWrites } from "../../src/core/node/late-writes.js";
import { ROUTES } from "../../src/server/http/routes/admin.js";
import { murmur } from "../cli/harness.js";
import { holdBody } from "../held-request.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { RawDynamo, tableNamed, WITH_INDEX } from "./dynamodb/tables-harness.js";
import { RawClient } from "./redis/harness.js";

let node: OneNode;
before(async () => {
  node = await startOneNode('buckets: { declared: {} }\nredis: { rules: [{ keys: "*", bucket: cache }] }');
  await node.db.createBucket("first");
});
after(() => node.stop());

async function ask(method: string, path: string, body?: string): Promise<string> {
  const response = await fetch(node.url + path, { method, body: body ?? null });
  return `${response.status} ${await response.text()}`;
}

const has = (bucket: string, key = "k") => node.db.bucket(bucket).exists(key);
const generationsOf = async (bucket: string) => JSON.parse((await ask("GET", `/v1/generations/${bucket}`)).slice(4));

test("a write whose body comes after a drop is refused, and gets no setting of the dropped bucket", async () => {
  const { db, url } = node;
  await db.createBucket("photos", { type: "row", ttl: "1h" });
  await db.createBucket("visits", { type: "row", cells: "counter" });
  const json = { "content-type": "application/json" };
  const held = [
    await holdBody("PUT", `${url}/v1/buckets/photos/keys/k?sort=1`, "1"),
    await holdBody("POST", `${url}/v1/buckets/visits/keys/k?sort=1`, '{"add":1}', json),
    await holdBody("PUT", `${url}/v1/buckets/declared/keys/k`, "1"),
  ];
  const unconcerned = await holdBody("PUT", `${url}/v1/buckets/first/keys/k`, "1");
  for (const bucket of ["photos", "visits", "declared"]) await db.dropBucket(bucket);
  await db.createBucket("photos");
  await db.createBucket("visits", { type: "counter" });
  for (const send of held) assert.match(await send(), /^503 .*has just been dropped.*"mayHaveApplied":false/);
  for (const bucket of ["photos", "visits", "declared"]) assert.deepEqual((await db.bucket(bucket).keys()).keys, []);
  assert.match(await unconcerned(), /^204/);
});

test("a write whose body comes after its bucket has got another type is refused", async () => {
  const send = await holdBody("PUT", `${node.url}/v1/buckets/carts/keys/k`, "1");
  await node.db.createBucket("carts", { type: "row", cells: "siblings" });
  assert.match(await send(), /^503 .*has just been/);
  assert.deepEqual((await node.db.bucket("carts").keys()).keys, []);
});

test("a MULTI of Redis that was queued before a drop is not made in the next generation", async (context) => {
  const client = await RawClient.to(node.port);
  context.after(() => client.socket.destroy());
  await node.db.createBucket("cache", { writes: "agreed" });
  await client.expect(["MULTI", "+OK"], ["SET a 1", "+QUEUED"], ["INCR a", "+QUEUED"]);
  await node.db.dropBucket("cache");
  await node.db.createBucket("cache", { writes: "agreed" });
  await client.expect(["EXEC", /^-NOREPLICAS .*just been dropped/], ["MULTI", "+OK"], ["SET a 1", "+QUEUED"]);
  await node.db.dropBucket("cache");
  await node.db.createBucket("cache", { type: "redis" });
  await client.expect(["EXEC", /^-NOREPLICAS .*just been dropped/], ["EXISTS a", 0], ["INCR a", 1]);
});

test("each route that destroys something refuses parameters and bodies that it does not know", async () => {
  await node.db.createBucket("orders", { feed: true, indexes: { byUser: ["user"] } });
  await node.db.bucket("orders").put("k", 1);
  const before = await generationsOf("orders");
  const harmless = ROUTES.filter(({ method, destroys }) => method === "DELETE" && !destroys).map(({ name }) => name);
  assert.deepEqual(harmless, ["removeSubscriptions", "releaseBackupHold"]);
  const routes = [
    ...ROUTES.filter(({ destroys }) => destroys),
    { method: "DELETE", path: "/v1/buckets/orders/keys/k" },
  ];
  for (const { method, path } of routes) {
    const target = path.replace("{bucket}", "orders").replace("{index}", "byUser").replace("{id}", "t1");
    assert.match(await ask(method, `${target}?dryRun=true`), /^40[034] /, path);
    assert.match(await ask(method, target, '{"keys":["a"]}'), /^40[034] /, path);
  }
  assert.match(await ask("DELETE", "/v1/buckets/orders?key=k"), /whole bucket takes no parameter but generation and/);
  assert.match(await ask("DELETE", "/v1/buckets/orders", '{"keys":["a"]}'), /whole bucket takes no body/);
  assert.match(await ask("POST", "/v1/data-loss/accept?node=n2"), /accept takes no parameter"/);
  assert.deepEqual({ ...(await generationsOf("orders")), clockMs: 0 }, { ...before, clockMs: 0 });
  assert.ok(await has("orders"));
  assert.match(await ask("DELETE", "/v1/buckets/orders/keys/k", "{}"), /^204/, "an empty object says nothing");
  assert.match(await ask("DELETE", "/v1/buckets/orders", "{}"), /^200 .*"dropped": true/s);
});

/** Makes a bucket anew with a key, a feed and an index. */
async function renew(bucket: string): Promise<void> {
  await node.db.dropBucket(bucket);
  await node.db.createBucket(bucket, { feed: true, indexes: { byUser: ["user"] } });
  await node.db.bucket(bucket).put("k", 1);
}

async function assertWhole(bucket: string): Promise<void> {
  const { feed, indexes } = await generationsOf(bucket);
  assert.deepEqual([await has(bucket), feed > 0, indexes.length], [true, true, 1]);
}

const dropsOf = (bucket: string) => [`/v1/indexes/${bucket}/byUser`, `/v1/feeds/${bucket}`, `/v1/buckets/${bucket}`];

test("a drop that names a generation leaves later ones, and does nothing after its deadline", async () => {
  await renew("named");
  const old = await generationsOf("named");
  await renew("named");
  const [index, feed, bucket] = dropsOf("named");
  assert.match(await ask("DELETE", `${index}?generation=${old.indexes[0].generation}`), /^404 .*another generation/);
  assert.match(await ask("DELETE", `${feed}?generation=${old.feed}`), /"feed": true,\s+"changed": false/);
  for (const generation of [old.generation, 0])
    assert.match(await ask("DELETE", `${bucket}?generation=${generation}`), /"dropped": false/);
  for (const path of dropsOf("named"))
    assert.match(await ask("DELETE", `${path}?deadline=${old.clockMs - 1}`), /^503 .*deadline has passed/);
  await assertWhole("named");
});

test("a drop that names no generation leaves what was made after the node had read it", async () => {
  await renew("nameless");
  const held = await Promise.all(dropsOf("nameless").map((path) => holdBody("DELETE", node.url + path, "{}")));
  await node.db.dropBucket("nameless");
  held.push(await holdBody("DELETE", `${node.url}/v1/buckets/nameless`, "{}"));
  await renew("nameless");
  for (const send of held) assert.match(await send(), /^503 .*made anew since this request came/);
  await assertWhole("nameless");
});

test("a drop whose caller has ended its connection does nothing", async () => {
  await renew("left");
  for (const path of dropsOf("left")) {
    const socket = connect(node.port, "127.0.0.1");
    await once(socket, "connect");
    socket.end(`DELETE ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
    assert.match(await text(socket), /^HTTP\/1.1 503 .*has ended its connection/s);
  }
  await assertWhole("left");
});

test("a late DeleteTable or UpdateTable leaves a table that was created after the node had read it", async () => {
  const db = new RawDynamo(node.url);
  const TableName = "Orders";
  const hold = (operation: string, input: object) =>
    holdBody("POST", node.url, JSON.stringify(input), { "x-amz-target": `DynamoDB_20120810.${operation}` });
  await db.ok("CreateTable", tableNamed(TableName, WITH_INDEX));
  const held = [
    await hold("DeleteTable", { TableName }),
    await hold("UpdateTable", { TableName, GlobalSecondaryIndexUpdates: [{ Delete: { IndexName: "byColor" } }] }),
  ];
  await db.ok("DeleteTable", { TableName });
  await db.ok("CreateTable", tableNamed(TableName, WITH_INDEX));
  for (const send of held) assert.match(await send(), /^503 .*has been created since this request came/);
  assert.equal((await db.ok("DescribeTable", { TableName })).Table.GlobalSecondaryIndexes.length, 1);
});

test("after a standstill, only the drops that name a deadline are made: those of the client and the command", async (context) => {
  await renew("stalled");
  await new RawDynamo(node.url).ok("CreateTable", tableNamed("Stalled"));
  const redis = await RawClient.to(node.port);
  context.after(() => redis.socket.destroy());
  context.mock.method(LateWrites.prototype, "hasStoodStillSince", () => true);
  for (const path of dropsOf("stalled")) assert.match(await ask("DELETE", path), /^503 .*has stood still/);
  assert.match(
    await new RawDynamo(node.url).result("DeleteTable", { TableName: "Stalled" }),
    /^ServiceUn.*stood still/,
  );
  await redis.expect(["FLUSHDB", /^-TRYAGAIN .*stood still/]);
  await assertWhole("stalled");

  assert.deepEqual(await node.db.dropIndex("stalled", "byUser"), { changed: true });
  assert.deepEqual(await node.db.alterBucket("stalled", { feed: false }), { changed: true });
  await renew("stalled");
  for (const words of ["index drop stalled byUser", "bucket set stalled --feed off", "bucket drop stalled --yes"]) {
    const { code, stderr } = await murmur([...words.split(" "), "--node", node.url]);
    assert.equal(code, 0, stderr);
    assert.doesNotMatch(stderr, /already/);
  }
});
