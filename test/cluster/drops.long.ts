/** Drops and creations of buckets at real nodes: under requests of all kinds, at a paused node, and before edits of the file. */
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { request } from "node:http";
import { after, before, test } from "node:test";
import { type CreateBucketOptions, MurmurClient } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES_SLOWLY, PATIENCE_MS } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";
import { RawClient } from "../server/redis/harness.js";
import { Gate } from "./torture/product/gate.js";

const REDIS = 'redis: { rules: [{ keys: "*", bucket: cycled }] }';
const linesWith = (more: string) => [`buckets: { accounts: { writes: agreed }, orders: {}, ${more} }`, REDIS];
const cluster = await ProcessCluster.create({
  nodes: 3,
  pace: DETECTS_FAILURES_SLOWLY,
  lines: linesWith("sessions: { ttl: 30d }, carts: { ttl: 30d }"),
});
const through = (id: string) =>
  new MurmurClient({ nodes: [cluster.url(id)], onlyGivenNodes: true, timeoutMs: PATIENCE_MS });
const clients = cluster.ids.map(through);
const [first, second] = clients as [MurmurClient, MurmurClient];

before(() => cluster.startAll());
after(async () => {
  await Promise.all(clients.map((db) => db.close()));
  await cluster.close();
});

const KINDS: readonly CreateBucketOptions[] = [
  { writes: "agreed", feed: true, indexes: { byName: ["name"] } },
  { type: "row" },
  { type: "counter" },
  { type: "redis" },
  { type: "row", writes: "agreed" },
  { type: "siblings" },
];

test("no drop or creation ends a node, whatever requests are under way", async (context) => {
  const redis = await RawClient.to(Number(new URL(cluster.url("n2")).port));
  context.after(() => redis.socket.destroy());
  const brief = { timeoutMs: 1000 };
  let bucket = "cycled";
  let commits = 0;
  const transfer = (db: MurmurClient, other: string) =>
    db.transact(
      { writes: ["accounts", other].map((each, at) => ({ bucket: each, key: `${randomInt(99)}/${at}`, value: 1 })) },
      brief,
    );
  const requests: readonly ((db: MurmurClient) => Promise<unknown>)[] = [
    (db) => transfer(db, "accounts").then(() => commits++),
    (db) => transfer(db, bucket),
    (db) => db.bucket(bucket).put("k", { name: "ada" }, brief),
    (db) => db.bucket(bucket).put("k", 1, { ...brief, sort: "a" }),
    (db) => db.bucket(bucket).add("k", 1, brief),
    (db) => db.bucket(bucket).getMany(["k", "l"], brief),
    (db) => db.bucket(bucket).deleteCells("k", brief),
    (db) => db.bucket(bucket).keys(brief),
    () => redis.pipeline(["INCR n", "SET s 1"]),
  ];
  let isOver = false;
  const loops = requests.map(async (send, index) => {
    while (!isOver) await send(clients[index % clients.length] as MurmurClient).catch(() => {});
  });
  try {
    for (const [index, kind] of KINDS.entries()) {
      bucket = "cycled";
      // Writes make the bucket with the default type if they come first.
      await eventually(async () => {
        await first.dropBucket(bucket);
        return await second.createBucket(bucket, kind).then(Boolean, () => false);
      });
      const before = commits;
      await eventually(() => commits > before + 3);
      const creation = first.createBucket(`new${index}`, kind).catch((error) => assert.equal(error.code, "conflict"));
      bucket = `new${index}`;
      await creation;
    }
  } finally {
    isOver = true;
    await Promise.all(loops);
  }
  assert.deepEqual(cluster.running, cluster.ids);
  for (const id of cluster.ids) {
    const metrics = String((await cluster.call("GET", id, "/metrics")).body);
    assert.doesNotMatch(metrics, /^murmur_(internal_errors|damaged_rows)_total\S* [1-9]/m);
  }
});

test("a drop that has waited at a paused node takes no later write, whether its caller has left or not", async () => {
  const orders = second.bucket("orders");
  await orders.put("old", 1);
  const { generation, clockMs } = JSON.parse(String((await cluster.call("GET", "n1", "/v1/generations/orders")).body));
  const send = (query: string) => request(`${cluster.url("n1")}/v1/buckets/orders${query}`, { method: "DELETE" });
  cluster.signal("n1", "SIGSTOP");
  const waiting = ["", `?generation=${generation}&deadline=${clockMs + 100}`].map(
    (query) =>
      new Promise((resolve) =>
        send(query)
          .end()
          .on("response", (answer) => resolve(answer.resume().statusCode)),
      ),
  );
  const abandoned = send("").on("error", () => {});
  await new Promise((resolve) => abandoned.end(resolve));
  abandoned.destroy();
  // A node counts only a standstill that is long enough for its peers to take it for down.
  const untilMs = performance.now() + (DETECTS_FAILURES_SLOWLY.peerSilenceMsMax as number);
  await eventually(() => performance.now() > untilMs);
  await eventually(() => orders.put("new", 1).then(Boolean, () => false));
  cluster.signal("n1", "SIGCONT");
  assert.deepEqual(await Promise.all(waiting), [503, 503]);
  await cluster.allSeeAll();
  // This change waits behind all that the node has read before.
  await first.createBucket("last");
  assert.deepEqual([await orders.exists("old"), await orders.exists("new")], [true, true]);
});

test("an attempt of the client that arrives after its call and a drop changes nothing", async (context) => {
  const writes: readonly ((db: MurmurClient) => Promise<unknown>)[] = [
    (db) => db.bucket("accounts").put("late", 1, { idempotencyKey: true }),
    (db) => db.batch({ writes: [{ bucket: "accounts", key: "late", value: 1, idempotencyKey: true }] }),
    (db) => db.transact({ writes: [{ bucket: "accounts", key: "late", value: 1 }] }),
  ];
  const gates = await Promise.all(writes.map(() => Gate.before(cluster.url("n1"), "head")));
  for (const [index, gate] of gates.entries()) {
    const db = new MurmurClient({ nodes: [gate.url], onlyGivenNodes: true, timeoutMs: PATIENCE_MS });
    context.after(() => db.close().then(() => gate.close()));
    writes[index]?.(db).catch(() => {});
    await gate.caught;
    gate.giveUp();
  }
  const accounts = second.bucket("accounts");
  await accounts.put("late", 1);
  await first.dropBucket("accounts");
  await eventually(() =>
    first
      .bucket("accounts")
      .put("late", 2)
      .then(Boolean, () => false),
  );
  await Promise.all(gates.map((gate) => gate.release()));
  assert.equal((await accounts.get("late")).value, 2);
});

test("the keys of a bucket that was dropped once stay readable when its line and its overrides are gone", async () => {
  for (const bucket of ["sessions", "carts"]) {
    await first.dropBucket(bucket);
    await first.bucket(bucket).put("k", 1, { consistency: "ALL" });
  }
  await first.alterBucket("carts", { hedge: "never" });
  cluster.writeFile(cluster.file, { lines: linesWith("") });
  await Promise.all(cluster.ids.map((id) => cluster.kill(id, "SIGTERM")));
  await cluster.startAll();
  await first.alterBucket("carts", { reset: "all" });
  for (const db of clients) for (const bucket of ["sessions", "carts"]) assert.ok(await db.bucket(bucket).exists("k"));
  const created = async () =>
    (await second.listBuckets()).flatMap(({ name, origin }) => (origin === "created" ? name : []));
  await eventually(created, (names) => names.includes("sessions") && names.includes("carts"));
  await first.dropBucket("sessions");
  await assert.rejects(first.bucket("sessions").get("k"), { code: "bucket-dropped" });
});
