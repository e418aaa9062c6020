/** The client against real nodes, while some are killed or paused. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";

let cluster: ProcessCluster;
let db: MurmurClient;

before(async () => {
  cluster = await ProcessCluster.create({ nodes: 5, pace: DETECTS_FAILURES });
  await cluster.startAll();
  db = new MurmurClient({ nodes: [cluster.url("n1")], timeoutMs: 5000 });
});
after(async () => {
  await db.close();
  await cluster.close();
});

const keys = Array.from({ length: 40 }, (_, index) => `key ${index}`);

/** The node that coordinated a read: its own replica has the role "self". */
const coordinatorOf = async (key: string) => {
  const { replicas } = await db.bucket("users").get(key);
  return replicas.find(({ role }) => role === "self")?.node;
};

test("once the ring is learned, a lone get goes to the first owner of its key", async () => {
  for (const key of keys) await db.bucket("users").put(key, { key });
  await eventually(
    async () => {
      const coordinators = await Array.fromAsync(keys, coordinatorOf);
      const firsts = await Promise.all(keys.map(firstOwnerOf));
      return coordinators.every((node, index) => node === firsts[index]);
    },
    (isDirect) => isDirect,
  );
  for (const key of keys) assert.deepEqual((await db.bucket("users").get(key)).value, { key });
});

async function firstOwnerOf(key: string): Promise<string> {
  const name = Buffer.from(key).toString("base64url");
  const { body } = await cluster.call("GET", "n1", `/v1/owners64/users/${name}`);
  return JSON.parse(String(body)).owners[0].node;
}

test("thirty creations at once through five nodes all succeed, and the next node knows each at once", async () => {
  const create = async (number: number): Promise<void> => {
    const [at, next] = [`n${(number % 5) + 1}`, `n${((number + 1) % 5) + 1}`];
    assert.match(
      String((await cluster.call("POST", at, `/v1/buckets?name=b${number}&type=set`)).body),
      /"created": ?true/,
    );
    assert.ok(String((await cluster.call("GET", next, "/v1/cluster")).body).includes(`"b${number}"`));
  };
  await Promise.all(Array.from({ length: 30 }, (_, number) => create(number)));
});

test("when a node is killed, no read fails, and it gets requests again when it is back", async () => {
  const lost = await firstOwnerOf("key 0");
  await cluster.kill(lost);
  for (const key of keys) assert.deepEqual((await db.bucket("users").get(key)).value, { key });
  for (const key of keys) await db.bucket("users").put(key, { key, again: true });
  await cluster.start(lost);
  await eventually(
    () => coordinatorOf("key 0"),
    (node) => node === lost,
  );
  await cluster.allSeeAll();
});

test("when a node is paused, no read fails, and no write once the pause was noticed", async () => {
  const paused = await firstOwnerOf("key 0");
  cluster.signal(paused, "SIGSTOP");
  try {
    for (const key of keys) assert.equal((await db.bucket("users").get(key)).found, true);
    for (const key of keys) await db.bucket("users").put(key, { key });
  } finally {
    cluster.signal(paused, "SIGCONT");
  }
  // The client tries a lagging node again after a number of requests, so many at a time shorten the wait.
  await eventually(
    () => Promise.all(Array.from({ length: 100 }, () => coordinatorOf("key 0"))),
    (nodes) => nodes.includes(paused),
  );
  // Later tests expect that all nodes are up.
  await cluster.allSeeAll();
});

test("a client reads its own writes, through any node", async () => {
  const users = db.bucket("users");
  for (let version = 0; version < 30; version++) {
    await users.put("counted", version);
    assert.equal((await users.get("counted")).value, version);
  }
  await users.delete("counted");
  assert.equal((await users.get("counted")).found, false);
});

test("a batch reads and writes many keys, each with its own result", async () => {
  const ids = Array.from({ length: 50 }, (_, index) => `batched/${index}`);
  const { writes } = await db.batch({
    writes: [...ids.map((key) => ({ bucket: "b", key, value: { key } })), { bucket: "b", key: "gone", delete: true }],
    consistency: "QUORUM",
  });
  assert.ok(writes.length === 51 && writes.every(({ ok }) => ok));
  const { reads } = await db.batch({ reads: [...ids, "gone"].map((key) => ({ bucket: "b", key })) });
  const values = reads.map((read) => (read.ok ? read.value : read.error));
  assert.deepEqual(values, [...ids.map((key) => ({ key })), undefined]);
  assert.ok(reads.every(({ ok }) => ok));
});

test("all keys of a bucket are listed, page after page, each once", async () => {
  const ids = Array.from({ length: 25 }, (_, index) => `listed ${index} é/..`);
  await db.batch({ writes: ids.map((key) => ({ bucket: "listed", key, value: key })) });
  const listed = db.bucket("listed");
  const first = await listed.keys({ limit: 10 });
  assert.equal(first.keys.length, 10);
  const second = await listed.keys({ limit: 10, after: first.next as string });
  const all: string[] = [];
  for await (const key of listed.eachKey({ limit: 10 })) all.push(key);
  assert.deepEqual(all.slice(0, 20), [...first.keys, ...second.keys]);
  assert.deepEqual(all.toSorted(), ids.toSorted());
});
