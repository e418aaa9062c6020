/** `murmur bucket clear`, with a real node in this process, and with a fake one whose keys do not go away. */

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type OneNode, startOneNode } from "../one-node.js";
import { RawClient } from "../server/redis/harness.js";
import { FakeNode, murmur, reply } from "./harness.js";

/** The settings of each bucket, and a write that fits it. */
const BUCKETS = {
  registers: ["{ consistency: { write: ONE } }", { value: 1 }],
  stamped: ["{ clientStamps: true }", { value: 1, stamp: (Date.now() + 3000) * 1000 }],
  agreed: ["{ writes: agreed }", { value: 1 }],
  siblings: ["{ type: siblings }", { value: 1 }],
  counters: ["{ type: counter }", { op: { add: 5 } }],
  sets: ["{ type: set }", { op: { add: ["a"] } }],
  maps: ["{ type: map }", { op: { set: { a: 5 }, counters: { b: 1 } } }],
  rows: ["{ type: row }", { value: 1 }],
  agreedRows: ["{ type: row, writes: agreed }", { value: 1 }],
  counterRows: ["{ type: row, cells: counter }", { op: { add: 5 } }],
} as const;

let node: OneNode;
before(async () => {
  const buckets = Object.entries(BUCKETS).map(([name, [settings]]) => `${name}: ${settings}`);
  const limits = "limits: { listKeysMax: 7, rangeItemsMax: 6, batchItemsMax: 5 }";
  node = await startOneNode(`buckets: { redis: { type: redis }, ${buckets.join(", ")} }\n${limits}`);
});
after(() => node.stop());

const clear = (bucket: string, options: readonly string[], input = "") =>
  murmur(["bucket", "clear", bucket, "--node", node.url, ...options], input);

test("every type of bucket is emptied, over several pages, and other buckets stay", async () => {
  await node.db.bucket("other").put("k1", "stays");
  for (const [bucket, [settings, write]] of Object.entries(BUCKETS)) {
    const keys = Array.from({ length: 15 }, (_, at) => (at === 0 ? ".." : `k${at}`));
    const sorts = settings.includes("row") ? ["a", "b", "c", "d", "e", "f", "g", "h"] : [undefined];
    for (const key of keys) {
      const writes = sorts.slice(0, key === "k1" ? undefined : 1).map((sort) => ({ bucket, key, sort, ...write }));
      for (const each of writes) await node.db.batch({ writes: [each], partial: false });
    }
    const { code, stdout, stderr } = await clear(bucket, ["--yes", "--json"]);
    assert.deepEqual([code, stdout], [0, '{"ok":true,"deleted":15}\n'], `${bucket}: ${stderr}`);
    assert.equal((await murmur(["export", bucket, "--node", node.url])).stdout, "", bucket);
  }
  assert.equal((await node.db.bucket("other").get("k1")).value, "stays");
});

test("--prefix deletes the keys that begin with it, asks about those, and must not be empty", async () => {
  const users = node.db.bucket("users");
  for (const key of ["t1/a", "t1/b", "t10/a"]) await users.put(key, 1);
  const empty = await clear("users", ["--yes", "--prefix", ""]);
  assert.deepEqual([empty.code, /--prefix is empty/.test(empty.stderr)], [2, true]);

  const { code, stderr } = await clear("users", ["--prefix", "t1/"], "y\n");
  assert.match(stderr, /^Delete the keys with the prefix t1\/ of the bucket users .*\nusers: 2 keys deleted\n$/);
  assert.deepEqual([code, (await users.keys()).keys], [0, ["t10/a"]]);
});

test("the keys of all of Redis' databases go, also those that are not text", async (context) => {
  const client = await RawClient.to(node.port);
  context.after(() => client.socket.destroy());
  await client.expect(["SET a 1", "+OK"], [["SADD", "\xff\xfe", "x"], 1], ["SELECT 3", "+OK"], ["HSET h f v", 1]);
  assert.match((await clear("redis", ["--yes"])).stderr, /^redis: 3 keys deleted\n$/);
  await client.expect(["EXISTS h", 0], ["SELECT 0", "+OK"], [["EXISTS", "a", "\xff\xfe"], 0]);
});

test("nothing is deleted unless the question is answered with yes", async () => {
  await node.db.bucket("asked").put("a", 1);
  const refused = await clear("asked", [], "\n");
  assert.match(refused.stderr, /^Delete all keys of the bucket asked in the cluster test.*\n.*nothing was deleted/);
  const unanswered = await clear("asked", []);
  assert.match(unanswered.stderr, /--yes/);
  assert.deepEqual([refused.code, unanswered.code, (await node.db.bucket("asked").get("a")).found], [1, 2, true]);
  assert.equal((await clear("asked", [], "y\n")).code, 0);
  assert.equal((await node.db.bucket("asked").get("a")).found, false);
  assert.match((await clear("registres", ["--yes"])).stderr, /0 keys deleted\n.*did you mean registers/);
});

test("a key that stays ends the command with an error, whether its delete was acknowledged or has failed", async () => {
  const cases = [
    [{ status: 204 }, 1, /1 key deleted, but 1 key still there, such as hot/],
    [{ status: 504, code: "timeout", detail: "slow" }, 4, /1 key deleted so far.*\n.*all replicas.*\n.*timeout: slow/],
  ] as const;
  const runs = cases.map(async ([result, code, message]) => {
    const fake = await FakeNode.start();
    let keys = ["hot", "cold"];
    fake.instead = ({ path }, response) => {
      const defaults = { type: "register", replication: 3, consistency: { read: "ONE", write: "ONE" } };
      if (path === "/v1/cluster") return reply(response, 200, { cluster: "demo", buckets: [], defaults });
      if (path !== "/v1/batch") return reply(response, 200, { keys, next: null });
      const results = keys.map((key) => (key === "hot" ? result : { status: 204 }));
      keys = ["hot"];
      return reply(response, 200, { results });
    };
    const ran = await murmur(["bucket", "clear", "b", "--yes", "--node", fake.url]);
    await fake.stop();
    assert.equal(ran.code, code);
    assert.match(ran.stderr, message);
    assert.equal(fake.last.query.get("r"), "ALL");
  });
  await Promise.all(runs);
});

test("batches that time out become smaller until they succeed", async (context) => {
  const fake = await FakeNode.start();
  context.after(() => fake.stop());
  const keys = new Set(Array.from({ length: 20 }, (_, at) => `k${at}`));
  const sizes: number[] = [];
  fake.instead = ({ path, body }, response) => {
    const defaults = { type: "set", replication: 3 };
    if (path === "/v1/cluster") return reply(response, 200, { cluster: "demo", buckets: [], defaults });
    if (path !== "/v1/batch") return reply(response, 200, { keys: [...keys], next: null });
    const { writes } = JSON.parse(String(body)) as { writes: readonly { key: string }[] };
    sizes.push(writes.length);
    if (writes.length > 6)
      return reply(response, 200, { results: writes.map(() => ({ status: 504, code: "timeout" })) });
    for (const { key } of writes) keys.delete(key);
    return reply(response, 200, { results: writes.map(() => ({ status: 204 })) });
  };
  const { code, stderr } = await murmur(["bucket", "clear", "b", "--yes", "--node", fake.url]);
  assert.deepEqual([code, stderr], [0, "b: 20 keys deleted\n"]);
  assert.deepEqual(sizes, [20, 10, 5, 5, 5, 5]);
});
