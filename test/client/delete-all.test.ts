/** `deleteAll`, with a real node in this process. cli/bucket-clear.test.ts has the nodes that fail its requests. */

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { inspect } from "node:util";
import { type DeleteAllProgress, MurmurClient } from "../../src/client/client.js";
import { wholeBucketLevelOf } from "../../src/client/cluster/safe-levels.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { FakeCluster, problem, reply } from "./fake-cluster.js";

/** The settings of each bucket, and a write that fits it. */
const BUCKETS = {
  registers: ["{}", { value: 1 }],
  agreed: ["{ writes: agreed }", { value: 1 }],
  siblings: ["{ type: siblings }", { value: 1 }],
  counters: ["{ type: counter }", { op: { add: 5 } }],
  sets: ["{ type: set }", { op: { add: ["a"] } }],
  maps: ["{ type: map }", { op: { set: { a: 5 } } }],
  rows: ["{ type: row }", { value: 1 }],
  agreedRows: ["{ type: row, writes: agreed }", { value: 1 }],
  counterRows: ["{ type: row, cells: counter }", { op: { add: 5 } }],
} as const;
const OTHERS = ["a/t1/", "t1", "t10/a"];

let node: OneNode;
before(async () => {
  const buckets = Object.entries(BUCKETS).map(([name, [settings]]) => `${name}: ${settings}`);
  const limits = "limits: { listKeysMax: 4, rangeItemsMax: 2, batchItemsMax: 3 }";
  node = await startOneNode(`buckets: { ${buckets.join(", ")} }\n${limits}`);
});
after(() => node.stop());

async function keysOf(bucket: string): Promise<string[]> {
  const keys: string[] = [];
  for await (const key of node.db.bucket(bucket).eachKey()) keys.push(key);
  return keys.sort();
}

test("the keys with the prefix go in every type of bucket, over several pages, and all others stay", async () => {
  const tenant = Array.from({ length: 9 }, (_, at) => `t1/${at === 0 ? "" : at}`);
  for (const [name, [settings, write]] of Object.entries(BUCKETS)) {
    for (const key of [...tenant, ...OTHERS]) {
      const sorts = settings.includes("row") ? ["a", "b", "c"] : [undefined];
      await node.db.batch({ writes: sorts.map((sort) => ({ bucket: name, key, sort, ...write })), partial: false });
    }
    const bucket = node.db.bucket(name);
    const reports: DeleteAllProgress[] = [];
    assert.deepEqual(await bucket.deleteAll({ prefix: "t1/", onProgress: (done) => reports.push(done) }), {
      deleted: 9,
    });
    assert.deepEqual(await keysOf(name), OTHERS, name);
    assert.ok(reports.length > 2 && reports.every(({ share }, at) => share >= (reports[at - 1]?.share ?? 0)), name);
    assert.deepEqual(reports.at(-1), { deleted: 9, share: 1 });
    assert.deepEqual(await bucket.deleteAll({ prefix: "t1/" }), { deleted: 0 });
  }
});

test("a missing or empty prefix is refused, and so is an option that may be meant to narrow the call", async () => {
  const users = node.db.bucket("users");
  await users.put("t1/a", 1);
  const cases = [
    [undefined, /prefix is undefined, and all keys would be deleted/],
    [{ prefix: "" }, /prefix is empty, and all keys would be deleted/],
    [{ prefix: null }, /prefix is null/],
    [{ prefix: 1 }, /prefix is a string/],
    ["t1/", /takes its options as an object/],
    [{ prefix: "t1/", limit: 1 }, /unknown option "limit"/],
    [{ prefix: "t1/", sort: "a" }, /deleteAllCells/],
    [{ prefix: "t1/", dryRun: true }, /unknown option "dryRun"/],
    [{ prefix: "t1/", onProgress: true }, /onProgress takes a function/],
  ] as const;
  for (const [options, message] of cases)
    await assert.rejects(users.deleteAll(options as never), { code: "bad-request", mayHaveApplied: false, message });
  assert.deepEqual(await keysOf("users"), ["t1/a"]);
});

test("an aborted call has deleted a part, and the same call deletes the rest", async () => {
  const notes = node.db.bucket("notes");
  for (let at = 0; at < 12; at++) await notes.put(`t1/${at}`, 1);
  const stop = new AbortController();
  const onProgress = ({ deleted }: DeleteAllProgress) => deleted > 0 && stop.abort("enough");
  await assert.rejects(notes.deleteAll({ prefix: "t1/", onProgress, signal: stop.signal }), /enough/);
  const left = (await keysOf("notes")).length;
  assert.ok(left > 0 && left < 12);
  assert.deepEqual(await notes.deleteAll({ prefix: "t1/" }), { deleted: left });
});

test("the call fails if a key stays or a partition lacks its replicas, and names no key", async (context) => {
  const cluster = await FakeCluster.start(1);
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: 30_000 });
  context.after(() => Promise.all([db.close(), cluster.stop()]));
  cluster.buckets = [{ bucket: "b", type: "set", replication: 3 }];
  let keys = ["t/hot", "t/cold"];
  cluster.node("n1").instead = ({ path, body }, response) => {
    if (path.endsWith("/keys")) return reply(response, 200, { keys, next: null });
    keys = ["t/hot"];
    return reply(response, 200, { results: JSON.parse(String(body)).writes.map(() => ({ status: 204 })) });
  };
  const error = await db
    .bucket("b")
    .deleteAll({ prefix: "t/" })
    .catch((thrown) => thrown);
  assert.deepEqual([error.code, error.mayHaveApplied], ["keys-left", true]);
  assert.match(error.message, /deleteAll: 1 of 2 keys are deleted/);
  assert.doesNotMatch(inspect(error), /hot/);

  cluster.node("n1").instead = (_, response) => problem(response, 503, "unavailable", { level: "ALL" });
  const unavailable = { code: "unavailable", mayHaveApplied: false, message: /the option consistency asks fewer/ };
  await assert.rejects(db.bucket("b", { w: "ONE" }).deleteAll({ prefix: "t/" }), unavailable);
});

test("the levels of a client can raise the level of the call, but never lower it", () => {
  const cases = [
    ["QUORUM", {}, "QUORUM"],
    ["QUORUM", { read: "ONE" }, "QUORUM"],
    ["QUORUM", { write: "quorum" }, "QUORUM"],
    ["QUORUM", { write: "2" }, "QUORUM"],
    ["QUORUM", { write: "one" }, "ALL"],
    ["QUORUM", { write: "all" }, "ALL"],
    ["ONE", { write: "QUORUM" }, "ALL"],
  ] as const;
  for (const [write, own, expected] of cases) {
    const bucket = { replication: 3, consistency: { read: "QUORUM", write } };
    assert.equal(wholeBucketLevelOf([], bucket, undefined, own), expected, `${write} ${JSON.stringify(own)}`);
  }
});
