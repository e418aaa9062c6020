/** Feeds as programs and the command read them, from a real node in this process. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { promisify } from "node:util";
import { type Bucket, type Change, type ChangesOptions, MurmurClient } from "../../src/client/client.js";
import { Pool } from "../../src/client/connection/pool.js";
import { SharedReader } from "../../src/client/feed/shared-reader.js";
import { WatchReads } from "../../src/client/feed/watch-reads.js";
import type { Watch } from "../../src/client/feed/watches.js";
import type { ClientDeps } from "../../src/client/shared.js";
import { murmur, temporaryFolder } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { RawClient } from "../server/redis/harness.js";

/** The settings of each bucket, a write that fits it, and the value that a change then has. */
const TYPES = {
  registers: ["type: register", { value: { a: 1 } }, { a: 1 }],
  agreed: ["writes: agreed", { value: "text" }, "text"],
  siblings: ["type: siblings", { value: Uint8Array.of(0xff) }, Uint8Array.of(0xff)],
  counters: ["type: counter", { op: { add: 5 } }, 5],
  sets: ["type: set", { op: { add: ["a"] } }, ["a"]],
  maps: ["type: map", { op: { set: { a: 5 } } }, { a: 5 }],
  rows: ["type: row", { value: 1, sort: "s" }, 1],
  agreedRows: ["type: row, writes: agreed", { value: 1, sort: "s" }, 1],
  counterRows: ["type: row, cells: counter", { op: { add: 5 }, sort: "s" }, 5],
} as const;

let node: OneNode;
before(async () => {
  const buckets = Object.entries(TYPES).map(([name, [settings]]) => `${name}: { ${settings}, feed: true }`);
  const others =
    "redis: { type: redis, feed: true }, wide: { type: row, feed: true }, carts: { type: siblings, feed: true }";
  const limits = "limits: { feedReadersPendingMax: 4, pingIntervalMs: 100, batchAnswerBytesMax: 1048576 }";
  node = await startOneNode(`buckets: { ${others}, ${buckets.join(", ")} }\n${limits}`);
  await cursorOf(node.db.bucket("registers"));
});
after(() => node.stop());

const run = (...words: string[]) => murmur([...words, "--node", node.url]);

async function withFeed(name: string): Promise<Bucket> {
  assert.equal((await run("bucket", "set", name, "--feed", "on")).code, 0);
  return node.db.bucket(name);
}

async function cursorOf(bucket: Bucket): Promise<string> {
  for await (const { cursor } of bucket.changes({ after: "now", onError() {} })) return cursor;
  return assert.fail("the feed has ended");
}

async function allChanges(bucket: Bucket, options?: ChangesOptions): Promise<Change[]> {
  const changes: Change[] = [];
  for await (const change of bucket.changes({ ...options, follow: false })) changes.push(change);
  return changes;
}

/** The changes in short, without those of the kind `idle`. */
function briefly(changes: readonly Change[]): string[] {
  return changes.flatMap((change) => {
    if (change.kind === "idle" || change.kind === "reset") return change.kind === "idle" ? [] : "reset";
    const where = change.kind === "clear" ? `${change.from}..${change.to}` : change.sort;
    return [change.kind, change.key, where, JSON.stringify(change.value)].filter(Boolean).join(" ");
  });
}

test("each type tells of a write and of a delete, in the listing and in the feed", async () => {
  for (const [name, [, write, expected]] of Object.entries(TYPES)) {
    const bucket = node.db.bucket(name);
    const sort = "sort" in write ? write.sort : undefined;
    const before = await cursorOf(bucket);
    await node.db.batch({ writes: [{ bucket: name, key: "k", ...write }], partial: false });
    for (const after of [before, "start"]) {
      const puts = (await allChanges(bucket, { after })).filter((change) => change.kind === "put");
      const seen = puts.map((put) => [put.key, put.sort, put.plain ?? put.value, put.version !== undefined]);
      assert.deepEqual(seen, [["k", sort, expected, name.startsWith("agreed")]], `${name} after ${after}`);
    }
    await bucket.delete("k", { sort });
    assert.deepEqual(briefly(await allChanges(bucket, { after: before })), [sort ? "delete k s" : "delete k"], name);
  }
});

test("siblings, an expiry, and a key of Redis' clients that is not text come whole", async () => {
  const carts = node.db.bucket("carts");
  await carts.put("ada", 1, { ttl: "1h" });
  await carts.put("ada", 2, { ttl: "2h" });
  const put = (await allChanges(carts)).find((change) => change.kind === "put");
  assert.deepEqual(put?.values.toSorted(), [1, 2]);
  assert.equal(Math.round((Number(put?.expiresAt) - Date.now()) / 3_600_000), 2);
  const before = await cursorOf(node.db.bucket("redis"));
  const redis = await RawClient.to(node.port);
  await redis.ask(["SET", "\xff", "v"]);
  redis.socket.destroy();
  for (const after of [before, "start"]) {
    const binary = (await allChanges(node.db.bucket("redis"), { after })).find((change) => change.kind === "put");
    assert.ok(binary?.key === "" && binary.key64 !== undefined && binary.value !== undefined, JSON.stringify(binary));
  }
});

test("keys that are larger than the response to a batch are listed and watched", async () => {
  const carts = node.db.bucket("carts");
  const keys = ["large:1", "large:2"];
  for (const key of keys) for (const letter of "ab") await carts.put(key, letter.repeat(600_000));
  const puts = (await allChanges(carts, { prefix: "large:" })).filter((change) => change.kind === "put");
  assert.deepEqual(puts.map(({ key, values }) => `${key} ${values.length}`).sort(), ["large:1 2", "large:2 2"]);
  const watch = carts.watch("large:1");
  const { value: change } = await watch.next();
  assert.equal(change?.kind === "put" && change.values.length, 2);
  await watch.return();
});

test("a reader that stops after any change of a listing goes on from its cursor, and misses nothing", async () => {
  const wide = node.db.bucket("wide");
  const cells = [1, 9, 2, 1, 5, 1].flatMap((count, key) =>
    Array.from({ length: count }, (_, at) => [`k${key}`, `s${at}`]),
  );
  for (const [key = "", sort] of cells) await wide.put(key, 1, { sort });
  const all = await allChanges(wide, { limit: 4 });
  const expected = ["reset", ...cells.map(([key, sort]) => `put ${key} ${sort} 1`)].sort();
  assert.deepEqual(briefly(all).sort(), expected);
  for (const [index, { cursor }] of all.entries()) {
    const rest = briefly(await allChanges(wide, { after: cursor, limit: 3 }));
    assert.deepEqual([...new Set([...briefly(all.slice(0, index + 1)), ...rest])].sort(), expected);
    assert.ok(!rest.includes("reset"));
  }
  assert.equal(briefly(await allChanges(wide, { key: "k1", limit: 4 })).length, 1 + 9);
});

test("a feed begins in a bucket that has data, selects by prefix, and tells when its cursor has expired", async () => {
  const bucket = node.db.bucket("orders");
  for (const key of ["eu:1", "us:1"]) await bucket.put(key, 1);
  await assert.rejects(allChanges(bucket), {
    code: "no-feed",
    message: /db\.alterBucket\('orders', \{ feed: true \}\)/,
  });
  await withFeed("orders");
  const listed = await allChanges(bucket, { prefix: "eu:" });
  assert.deepEqual(briefly(listed), ["reset", "put eu:1 1"]);
  const after = listed.at(-1)?.cursor;
  for (const key of ["eu:2", "us:2"]) await bucket.put(key, 2);
  assert.deepEqual(briefly(await allChanges(bucket, { after, prefix: "eu:" })), ["put eu:2 2"]);
  assert.match((await run("bucket", "set", "orders", "--feed", "off")).stderr, /is off now/);
  await bucket.delete("eu:1");
  await withFeed("orders");
  await assert.rejects(allChanges(bucket, { after, reset: false }), { code: "cursor-expired" });
  assert.deepEqual(briefly(await allChanges(bucket, { after, prefix: "eu:" })), ["reset", "put eu:2 2"]);
  await assert.rejects(allChanges(bucket, { after: "no cursor" }), { code: "bad-request" });
  await assert.rejects(allChanges(bucket, { since: "now" } as object), /"since"; it takes .* after/);
});

test("a cursor serves a narrower selection, and expires for a wider one", async () => {
  const bucket = await withFeed("shops");
  const cursorFor = async (options: ChangesOptions) => (await allChanges(bucket, options)).at(-1)?.cursor;
  const table: [taken: ChangesOptions, used: ChangesOptions, expires: boolean][] = [
    [{ prefix: "eu:" }, {}, true],
    [{ prefix: "eu:" }, { prefix: "eu" }, true],
    [{ prefix: "eu:" }, { prefix: "us:" }, true],
    [{ prefix: "eu:" }, { key: "us:1" }, true],
    [{ key: "eu:1" }, { prefix: "eu:1" }, true],
    [{ key: "eu:1" }, { key: "eu:10" }, true],
    [{ key: "eu:1" }, { key: "eu:1" }, false],
    [{ prefix: "eu:" }, { prefix: "eu:1" }, false],
    [{ prefix: "eu:" }, { key: "eu:1" }, false],
    [{}, { prefix: "eu:" }, false],
  ];
  for (const [taken, used, expires] of table) {
    const read = allChanges(bucket, { ...used, after: await cursorFor(taken), reset: false });
    await (expires ? assert.rejects(read, { code: "cursor-expired", message: /another prefix or key/ }) : read);
  }

  for (const key of ["eu:1", "us:1"]) await bucket.put(key, 1);
  const [inListing] = await allChanges(bucket);
  const narrowed = await cursorFor({ after: inListing?.cursor, prefix: "eu:" });
  assert.deepEqual(briefly(await allChanges(bucket, { after: narrowed })).sort(), [
    "put eu:1 1",
    "put us:1 1",
    "reset",
  ]);
});

test("a further watch widens the shared reader, and does not start the others over", async () => {
  const bucket = node.db.bucket("wide");
  const first = bucket.watch("watched-a");
  assert.equal((await first.next()).value?.kind, "reset");
  const second = bucket.watch("watched-b");
  assert.equal((await second.next()).value?.kind, "reset");
  for (const [key, watch] of [
    ["watched-b", second],
    ["watched-a", first],
  ] as const) {
    await bucket.put(key, 1, { sort: "s" });
    assert.equal((await watch.next()).value?.kind, "put");
  }
  await Promise.all([first.return(), second.return()]);
  for (const key of ["watched-a", "watched-b"]) await bucket.delete(key, { sort: "s" });
});

test("steady watches tell the node their keys, and a further watch between them misses no change", async (context) => {
  const bucket = node.db.bucket("registers");
  const { mock } = context.mock.method(Pool.prototype, "sendBulk");
  const lastPage = () => mock.calls.findLast(({ arguments: [{ path }] }) => path.includes("/changes?"))?.arguments[0];
  const [first, second, later] = [bucket.watch("steady-a"), bucket.watch("steady-b"), bucket.watch("steady-c")];
  await Promise.all([first.next(), second.next()]);
  await eventually(async () => {
    await bucket.put("steady-other", 1);
    return lastPage()?.headers.includes("Murmur-Wanted-Keys") === true;
  });
  await bucket.put("steady-b", 1);
  assert.equal((await second.next()).value?.kind, "put");

  await eventually(() => lastPage()?.headers.includes("Murmur-Wanted-Keys") === true);
  assert.equal((await later.next()).value?.kind, "delete");
  await bucket.put("steady-c", 1);
  assert.equal((await later.next()).value?.kind, "put");
  await Promise.all([first.return(), second.return(), later.return()]);
  for (const name of ["b", "c", "other"]) await bucket.delete(`steady-${name}`);
});

test("a watch does not read its key again when the feed repeats the state that it has", async (context) => {
  const bucket = node.db.bucket("registers");
  const reads = context.mock.method(WatchReads.prototype, "states").mock;
  const added = context.mock.method(SharedReader.prototype, "add").mock;
  const watch = bucket.watch("repeated");
  await watch.next();
  const inner = added.calls[0]?.arguments[0] as Watch;
  const told = context.mock.method(inner, "onChange").mock;
  await bucket.put("repeated", 1);
  assert.equal((await watch.next()).value?.kind, "put");

  const readsBefore = reads.callCount();
  const next = watch.next();
  inner.onChange(told.calls[0]?.arguments[0]);
  await setImmediate();
  assert.equal(reads.callCount(), readsBefore);
  await bucket.delete("repeated");
  assert.equal((await next).value?.kind, "delete");
  await watch.return();
});

test("a malformed list of wanted keys is refused", async () => {
  for (const text of ["", "not base64!", "A".repeat(4000)]) {
    const response = await fetch(`${node.url}/v1/buckets/registers/changes`, {
      headers: { "Murmur-Wanted-Keys": text },
    });
    assert.match(`${response.status} ${await response.text()}`, /^400 .*Murmur-Wanted-Keys takes/);
  }
});

test("a feed from now has the writes between its call and its loop, and its errors wait for the loop", async (context) => {
  const bucket = node.db.bucket("registers");
  const { mock } = context.mock.method(Pool.prototype, "sendBulk");
  const feed = bucket.changes({ after: "now", prefix: "meanwhile", follow: false });
  const [noFeed, wrong] = [
    node.db.bucket("unfed").changes({ after: "now" }),
    bucket.changes({ after: "now", limit: -1 }),
  ];
  await eventually(() => mock.calls.filter(({ arguments: [{ path }] }) => path.includes("after=now")).length === 2);
  // Both requests have ended when the client has none under way.
  await eventually(() => (node.db as unknown as { shared: ClientDeps }).shared.underWay.size === 0);
  await bucket.put("meanwhile", 1);

  const changes: Change[] = [];
  for await (const change of feed) changes.push(change);
  assert.equal(changes[0]?.kind, "idle");
  assert.deepEqual(briefly(changes), ["put meanwhile 1"]);
  await assert.rejects(noFeed.next(), { code: "no-feed" });
  await assert.rejects(wrong.next(), /limit/);
});

test("a command against the cluster file is refused", async () => {
  const { code, stderr } = await run("bucket", "set", "carts", "--feed", "off");
  assert.equal(code, 1);
  assert.match(stderr, /the cluster file of n1 has `feed: true` for the bucket carts: change that/);
  assert.equal((await run("bucket", "set", "carts")).code, 2);
});

test("a reader that waits gets the next write, and ends with its signal or its client", async () => {
  const bucket = await withFeed("live");
  const stop = new AbortController();
  const changes = bucket.changes({ after: await cursorOf(bucket), signal: stop.signal });
  const [{ value: change }] = await Promise.all([changes.next(), bucket.put("a", 1)]);
  assert.deepEqual(briefly([change as Change]), ["put a 1"]);
  const aborted = changes.next();
  stop.abort(new Error("enough"));
  await assert.rejects(aborted, /enough/);
  const db = new MurmurClient({ nodes: [node.url], timeoutMs: 30_000 });
  const watch = db.bucket("live").watch("a");
  await watch.next();
  await Promise.all([assert.rejects(watch.next(), { code: "closed" }), db.close()]);
});

test("more watches than a node takes readers each get the present state, and the later ones", async () => {
  const bucket = await withFeed("watched");
  await bucket.put("a0", "old");
  const stop = new AbortController();
  const keys = ["a0", "a0", "a1", "a2", "b0", "b1", "😀", "😁"];
  const seen = keys.map((): unknown[] => []);
  const loops: Promise<void>[] = [];
  for (const [index, key] of keys.entries()) {
    const loop = async () => {
      for await (const { value } of bucket.watch(key, { signal: stop.signal })) seen[index]?.push(value);
    };
    loops.push(assert.rejects(loop(), { name: "AbortError" }));
    await eventually(() => seen[index]?.length === 1);
  }
  for (const key of new Set(keys)) await bucket.put(key, key);
  await eventually(() => seen.every((values) => values.length === 2));
  await bucket.delete("b1");
  await eventually(() => seen[5]?.length === 3);
  stop.abort();
  await Promise.all(loops);
  const expected = keys.map((key) => [key === "a0" ? "old" : undefined, key, ...(key === "b1" ? [undefined] : [])]);
  assert.deepEqual(seen, expected);
});

test("the watch of a row gets all its cells, and that of a cell only this one", async () => {
  const rows = node.db.bucket("rows");
  await rows.put("w", 1, { sort: "a" });
  const [row, cell] = [rows.watch("w"), rows.watch("w", { sort: "b" })];
  const next = async (watch: typeof row) => briefly([(await watch.next()).value as Change])[0];
  assert.deepEqual([await next(row), await next(row), await next(cell)], ["reset", "put w a 1", "delete w b"]);
  await rows.put("w", 2, { sort: "b" });
  assert.deepEqual([await next(row), await next(cell)], ["put w b 2", "put w b 2"]);
  await Promise.all([row.return(), cell.return()]);
});

test("a cleared range comes as one change with its bounds, then its later cells; and a watch of a cell hears of it", async () => {
  const rows = node.db.bucket("rows");
  for (const sort of ["a1", "a2", "b"]) await rows.put("c", 1, { sort });
  const watch = rows.watch("c", { sort: "a1" });
  assert.equal((await watch.next()).value?.kind, "put");
  const after = await cursorOf(rows);
  await rows.clearCells("c", { prefix: "a" });
  await rows.put("c", 2, { sort: "a2" });
  // The later cell may come before the clear too.
  assert.deepEqual(briefly(await allChanges(rows, { after })).slice(-2), ["clear c a..b", "put c a2 2"]);
  assert.equal((await watch.next()).value?.kind, "delete");
  await watch.return();
});

test("murmur changes prints values as they are stored, and goes on from its cursor file", async () => {
  assert.equal((await run("bucket", "create", "printed", "--feed")).code, 0);
  const file = join(temporaryFolder(), "cursor");
  const changes = async () => (await run("changes", "printed", "--cursor-file", file)).stdout;
  await node.db.bucket("printed").put("a", '{"id":12345678901234567890}', { contentType: "application/json" });
  const put = '{"kind":"put","key":"a","contentType":"application/json","value":{"id":12345678901234567890}}';
  assert.equal(await changes(), `{"kind":"reset"}\n${put}\n`);
  assert.equal(await changes(), "");
  await node.db.bucket("printed").delete("a");
  assert.equal(await changes(), '{"kind":"delete","key":"a"}\n');
  writeFileSync(file, "my notes");
  assert.match((await run("changes", "printed", "--cursor-file", file)).stderr, /something else than a cursor/);
  assert.equal(readFileSync(file, "utf8"), "my notes");
});

test("examples/search.js keeps its index in step from one run to the next", async () => {
  const articles = node.db.bucket("articles");
  const program = join(import.meta.dirname, "../../../examples/search.js");
  const cwd = temporaryFolder();
  const search = async (query: string) =>
    (await promisify(execFile)(process.execPath, [program, node.url, query], { cwd })).stdout;
  await articles.put("tea", { title: "Tea", text: "Green tea is not fermented." });
  await articles.put("frog", { title: "Frogs", text: "Most are green." });
  await articles.put("grass", { title: "Green grass" });
  await withFeed("articles");
  assert.equal(await search("green"), "frog\ngrass\ntea\n");
  await articles.put("tea", { title: "Tea", text: "Black tea is." });
  await articles.delete("frog");
  assert.equal(await search("GREEN"), "grass\n");
});
