/** Counters, sets and maps that expire, and touch: through the client, HTTP and the CLI, with a real node. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import type { Bucket, EditOptions } from "../../src/client/client.js";
import { murmur, temporaryFolder } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";

const HOUR_MS = 3_600_000;
const TYPES = {
  counter: { op: { add: 1 }, change: (bucket: Bucket, key: string, how: EditOptions) => bucket.add(key, 1, how) },
  set: { op: { add: ["a"] }, change: (bucket: Bucket, key: string, how: EditOptions) => bucket.addTo(key, "a", how) },
  map: {
    op: { set: { a: 1 } },
    change: (bucket: Bucket, key: string, how: EditOptions) => bucket.editMap(key, { set: { a: 1 } }, how),
  },
};
const folder = temporaryFolder();
let node: OneNode;

before(async () => {
  const lines = Object.keys(TYPES).flatMap((type) => [
    `  ${type}: { type: ${type}, feed: true }`,
    `  ${type}-cells: { type: row, cells: ${type}, ttl: 5h }`,
  ]);
  const others = ["  agreed: { writes: agreed, feed: true }", "  carts: { type: siblings }"];
  node = await startOneNode(["defaults: { ttl: 1h }", "buckets:", ...lines, ...others].join("\n"));
});
after(() => node.stop());

async function hoursLeft(bucket: string, key: string, sort?: string): Promise<number | "never" | "missing"> {
  const { found, expiresAt } = await node.db.bucket(bucket).get(key, { sort });
  if (!found) return "missing";
  return expiresAt === undefined ? "never" : Math.round((expiresAt.getTime() - Date.now()) / HOUR_MS);
}

function run(words: string) {
  return murmur([...words.split(" "), "--node", node.url]);
}

function post(target: string, body: object): Promise<Response> {
  const init = { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) };
  return fetch(`${node.url}/v1/${target}`, init);
}

for (const [type, { op, change }] of Object.entries(TYPES)) {
  test(`the expiry of a ${type} only moves to a later time, and a permanent one refuses a time`, async () => {
    const bucket = node.db.bucket(type);
    const steps: [() => Promise<unknown>, number | string][] = [
      [async () => assert.equal(await bucket.touch("k", { ttl: "1h" }), false), "missing"],
      [() => change(bucket, "k", { expiresAt: Date.now() - HOUR_MS }), "missing"],
      [() => change(bucket, "k", { ttl: "2h" }), 2],
      [() => change(bucket, "k", {}), 2],
      [() => change(bucket, "k", { ttl: "1h", return: "minimal" }), 2],
      [() => change(bucket, "k", { expiresAt: new Date(Date.now() + 3 * HOUR_MS) }), 3],
      [() => node.db.batch({ writes: [{ bucket: type, key: "k", op, ttl: "4h" }], partial: false }), 4],
      [async () => assert.equal(await bucket.touch("k", { ttl: "6h" }), true), 6],
      [() => change(bucket, "k", { ttl: "none" }), "never"],
      [() => assert.rejects(change(bucket, "k", { ttl: "1h" }), { code: "permanent-key" }), "never"],
      [() => assert.rejects(bucket.touch("k", { ttl: "1h" }), { code: "permanent-key" }), "never"],
    ];
    for (const [step, hours] of steps) {
      await step();
      assert.equal(await hoursLeft(type, "k"), hours, String(step));
    }
    await change(bucket, "plain", {});
    assert.equal(await hoursLeft(type, "plain"), "never", "the ttl of the defaults does not reach it");
  });

  test(`cells that are ${type}s take the ttl of their bucket, and keep their expiry through an export`, async () => {
    const name = `${type}-cells`;
    const bucket = node.db.bucket(name);
    const ttls = { usual: undefined, own: "2h", touched: "1h", gold: "none" };
    for (const [sort, ttl] of Object.entries(ttls)) await change(bucket, "k", { sort, ttl });
    await change(bucket, "k", { sort: "gold" });
    assert.equal(await bucket.touch("k", { sort: "touched" }), true);
    const hours = await Promise.all(Object.keys(ttls).map((sort) => hoursLeft(name, "k", sort)));
    assert.deepEqual(hours, [5, 2, 5, "never"]);

    const cells = async () => (await bucket.range("k")).cells.map(({ value, expiresAt }) => ({ value, expiresAt }));
    const exported = await cells();
    const file = join(folder, type === "set" ? "cells.csv" : `${type}.ndjson`);
    assert.equal((await run(`export ${name} --output ${file}`)).code, 0);
    await bucket.deleteAllCells("k");
    const { code, stderr } = await run(`import ${file} --bucket ${name}`);
    assert.equal(code, 0, stderr);
    assert.deepEqual(await cells(), exported);
  });
}

test("increments that are added up keep their expiry", async () => {
  const expiresAt = new Date(Date.now() + HOUR_MS);
  const coalescing = node.db.bucket("counter", { coalesceMs: 5 });
  await Promise.all([coalescing.add("a", 1, { expiresAt }), coalescing.add("b", 1), coalescing.add("a", 2)]);
  await coalescing.addMany([["c", 1]], { expiresAt });
  const counts = await Promise.all(["a", "b", "c"].map((key) => coalescing.count(key)));
  assert.deepEqual(counts[1]?.expiresAt, undefined);
  assert.deepEqual([counts[2]?.value, counts[2]?.expiresAt], [1, expiresAt]);

  await node.db.createBucket("minutes", { type: "counter", ttl: "1h" });
  await node.db.alterBucket("minutes", { ttl: "2h" });
  await node.db.alterBucket("minutes", { hedge: "never" });
  await node.db.batch({ writes: [1, 2, 3].map((add) => ({ bucket: "minutes", key: "k", op: { add } })) });
  assert.deepEqual([(await node.db.bucket("minutes").count("k")).value, await hoursLeft("minutes", "k")], [6, 2]);
});

test("an expired counter is gone, and the replay of its increment does not bring it back", async () => {
  const bucket = node.db.bucket("counter");
  const add = () => bucket.add("brief", 1, { ttl: "50ms", idempotencyKey: "event" });
  await add();
  await eventually(async () => !(await bucket.exists("brief")));
  assert.equal((await add()).value, 0);
  assert.deepEqual((await bucket.keys({ prefix: "brief" })).keys, []);
});

test("a touch keeps the version of an agreed key, also for a put that keeps the expiry", async () => {
  const bucket = node.db.bucket("agreed");
  await bucket.put("k", 1, { ttl: "1h" });
  const { version } = await bucket.get("k");
  const writes = ["k", "absent"].map((key) => ({ bucket: "agreed", key, op: { touch: true as const }, ttl: "2h" }));
  const found = (await node.db.batch({ writes })).writes.map((each) => each.ok && each.value);
  assert.deepEqual([found, await hoursLeft("agreed", "k")], [[true, false], 2]);
  await bucket.put("k", 2, { version, ttl: "keep" });
  assert.equal(await hoursLeft("agreed", "k"), 2);

  await node.db.transaction(async (tx) => {
    await tx.get("agreed", "k");
    await bucket.touch("k", { ttl: "3h" });
    tx.put("agreed", "k", 3, { ttl: "keep" });
  });
  assert.deepEqual([(await bucket.get("k")).value, await hoursLeft("agreed", "k")], [3, 3]);
});

test("the reader of a feed learns of a touch", { timeout: 30_000 }, async () => {
  await node.db.transact({ writes: [{ bucket: "agreed", key: "fed", value: 1, ttl: "1h" }] });
  await node.db.bucket("counter").add("fed", 1, { ttl: "1h" });
  const expiresAt = new Date(Date.now() + 2 * HOUR_MS);
  for (const bucket of [node.db.bucket("agreed"), node.db.bucket("counter")]) {
    for await (const change of bucket.changes({ after: "start", key: "fed" })) {
      if (change.kind !== "put") continue;
      if (change.expiresAt?.getTime() === expiresAt.getTime()) break;
      await bucket.touch("fed", { expiresAt });
    }
  }
});

test("what cannot be touched, and a wrong expiry, are refused with the reason", async () => {
  const { db } = node;
  for (const name of ["users", "carts"])
    await assert.rejects(db.bucket(name).touch("k", { ttl: "1h" }), /could undo a concurrent write or delete/);
  await assert.rejects(db.bucket("agreed").touch("k"), /needs a ttl or an expiresAt/);
  await assert.rejects(db.bucket("counter").add("k", 1, { ttl: "keep" }), /keep is for a put/);

  const refusals: [query: string, body: object, detail: RegExp][] = [
    ["ttl=1h&expiresAt=2030-01-01T00:00:00Z", { add: 1 }, /not both/],
    ["expiresAt=1800000000", { add: 1 }, /from 1971 on/],
    ["expiresAt=2030-01-01T00:00:00", { add: 1 }, /as in 2030-01-01T00:00:00Z/],
    ["expiresAt=2030-13-01", { add: 1 }, /expiresAt takes/],
    ["expiresAt=999999999999999", { add: 1 }, /ttlMsMax/],
    ["ttl=1h", { touch: true, add: 1 }, /stands alone/],
    ["ttl=1h", { touch: 1 }, /takes only true/],
  ];
  for (const [query, body, detail] of refusals) {
    const response = await post(`buckets/counter/keys/refused?${query}`, body);
    assert.equal(response.status, 400, query);
    assert.match(await response.text(), detail);
  }
});

test("HTTP and the CLI give and tell an expiry", async () => {
  const time = new Date(Date.now() + HOUR_MS).toISOString();
  assert.equal((await post(`buckets/set/keys/told?expiresAt=${time}`, { add: ["a"] })).status, 200);
  for (const query of ["", "?has=a"])
    assert.equal((await fetch(`${node.url}/v1/buckets/set/keys/told${query}`)).headers.get("murmur-expires"), time);

  await run(`add counter told 1 --expires-at ${time}`);
  assert.equal(JSON.parse((await run("get counter told --json")).stdout).expiresAt, time);
  const codes = [(await run("touch counter told --ttl 3h")).code, (await run("touch counter untold --ttl 3h")).code];
  assert.deepEqual([codes, await hoursLeft("counter", "told")], [[0, 3], 3]);
});
