/** Readers that stop early, wait, are closed or see time pass, with a real node in this process. */

import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { join } from "node:path";
import { Readable } from "node:stream";
import { after, before, test } from "node:test";
import { type Bucket, MurmurClient, type WatchedChange } from "../../src/client/client.js";
import { REAL_WORLD } from "../../src/client/time/world.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { SimWorld } from "./sim-world.js";

const READERS_MAX = 70;
const MERGE = join(import.meta.dirname, "../../../examples/cart-merge.js");

let node: OneNode;
before(async () => {
  node = await startOneNode(`buckets:
  plain: { feed: true }
  agreed: { writes: agreed, feed: true }
  rows: { type: row, feed: true }
  carts: { type: siblings, merge: ${JSON.stringify(MERGE)}, feed: true }
limits: { feedReadersPendingMax: ${READERS_MAX}, pingIntervalMs: 100, batchItemsMax: 20, batchAnswerBytesMax: 1048576 }`);
  await cursorOf(node.db.bucket("plain"));
});
after(() => node.stop());

async function cursorOf(bucket: Bucket): Promise<string> {
  for await (const { cursor } of bucket.changes({ after: "now", onError() {} })) return cursor;
  return assert.fail("the feed has ended");
}

async function untilReaders(count: number): Promise<void> {
  await eventually(async () =>
    (await (await fetch(`${node.url}/metrics`)).text()).includes(`\nmurmur_feed_readers ${count}\n`),
  );
}

/** The next changes of a watch in short. */
async function next(watch: AsyncGenerator<WatchedChange, void>, count = 1): Promise<string[]> {
  const changes: string[] = [];
  for (let index = 0; index < count; index++) {
    const change = (await watch.next()).value as WatchedChange;
    changes.push("sort" in change ? `${change.kind} ${change.sort}` : change.kind);
  }
  return changes;
}

const namesOf = (prefix: string, count: number) => Array.from({ length: count }, (_, index) => `${prefix}${index}`);

test("a job that handles a few changes in each run gets through a feed and a listing", async () => {
  for (const name of ["plain", "rows"]) {
    const bucket = node.db.bucket(name);
    const before = await cursorOf(bucket);
    const keys = namesOf("job", 20);
    await Promise.all(keys.map((key) => bucket.put(key, 1, name === "rows" ? { sort: "s" } : {})));
    for (const [first, perRun, runs] of [
      [before, 1, 20],
      [before, 6, 5],
      ["start", 1, 21],
      ["start", 6, 5],
    ] as const) {
      const handled = new Set<string>();
      let saved: string = first;
      for (let run = 0; run < runs; run++) {
        let count = 0;
        for await (const change of bucket.changes({ after: saved, prefix: "job", follow: false })) {
          if (change.kind === "put") handled.add(change.key);
          saved = change.cursor;
          if (++count === perRun) break;
        }
      }
      assert.deepEqual(handled, new Set(keys), `${name}, ${perRun} in each run, after ${first}`);
    }
  }
});

test("readers that wait take no connection or place from other calls", async (context) => {
  const db = new SimWorld().client({
    nodes: [node.url],
    timeoutMs: 30_000,
    limits: { socketsMax: 1, requestsPendingMax: 3 },
  });
  context.after(() => db.close());
  const bucket = db.bucket("plain");
  const after = await cursorOf(bucket);
  const loops = namesOf("quiet", 3).map((key) => Readable.from(bucket.changes({ after, key })).resume());
  await untilReaders(3);
  await db.batch({ reads: [{ bucket: "plain", key: "a" }] });
  await Promise.all(loops.map((loop) => once(loop.destroy(), "close")));
  await untilReaders(0);
});

test("more watches of rows than a node takes readers share one, which ends with their streams", async () => {
  const rows = node.db.bucket("rows");
  const rooms = namesOf("room", READERS_MAX + 10);
  const seen: unknown[] = [];
  const streams = rooms.map((room) => Readable.from(rows.watch(room)).on("data", ({ value }) => seen.push(value)));
  await eventually(() => seen.length === rooms.length);
  await untilReaders(1);
  await Promise.all(rooms.map((room) => rows.put(room, room, { sort: "1" })));
  await eventually(() => seen.length === 2 * rooms.length);
  assert.deepEqual(new Set(seen.slice(rooms.length)), new Set(rooms));
  await Promise.all(streams.map((stream) => once(stream.destroy(), "close")));
  await untilReaders(0);
});

test("the watch of a row gets more and larger cells than a batch takes, and a clear before its survivors", async () => {
  const rows = node.db.bucket("rows");
  await rows.put("wide", 1, { sort: "first" });
  const [watch, witness] = [rows.watch("wide"), rows.watch("wide", { sort: "c29" })];
  assert.deepEqual([...(await next(watch, 2)), ...(await next(witness))], ["reset", "put first", "delete c29"]);
  const sorts = namesOf("c", 30);
  await rows.clearCells("wide");
  for (const [index, sort] of sorts.entries()) await rows.put("wide", "x".repeat(index < 3 ? 600_000 : 1), { sort });
  await eventually(async () => (await next(witness))[0] === "put c29");
  const [first, ...others] = await next(watch, 31);
  assert.deepEqual([first, new Set(others)], ["clear", new Set(sorts.map((sort) => `put ${sort}`))]);
  await Promise.all([watch.return(), witness.return()]);
});

test("watches see keys, cells and single siblings expire, although the client's clock is wrong", async (context) => {
  const world = { ...REAL_WORLD, wallMs: () => Date.now() - 3_600_000 };
  const db = new MurmurClient({ nodes: [node.url], timeoutMs: 30_000 }, world);
  context.after(() => db.close());
  const ttl = 500;
  const until = async (watch: AsyncIterable<WatchedChange>, isIt: (change: WatchedChange) => boolean) => {
    for await (const change of watch) if (isIt(change)) return;
  };
  const isDelete = ({ kind }: WatchedChange) => kind === "delete";
  const [rows, carts] = [db.bucket("rows"), db.bucket("carts")];
  const row = rows.watch("brief");
  await next(row);
  await carts.put("brief", { lines: { tea: 1 }, removed: [] }, { ttl: "1h" });
  await carts.put("brief", { lines: { milk: 1 }, removed: [] }, { ttl });
  await rows.put("brief", 1, { sort: "s", ttl });
  for (const name of ["plain", "agreed"]) await db.bucket(name).put("brief", 1, { ttl });
  await Promise.all([
    ...["plain", "agreed"].map((name) => until(db.bucket(name).watch("brief"), isDelete)),
    until(row, isDelete),
    until(rows.watch("brief", { sort: "s" }), isDelete),
    until(carts.watch("brief", { merge: "never" }), (change) => change.kind === "put" && change.values.length === 1),
    until(carts.watch("brief"), (change) => {
      assert.equal(change.kind === "put" && change.values.length, 1, "the siblings are merged");
      return !JSON.stringify(change.value).includes("milk");
    }),
  ]);
});

test("throw() ends a watch that waits, and leaves no listener at its signal", async () => {
  const { signal } = new AbortController();
  const watch = node.db.bucket("plain").watch("quiet", { signal });
  await watch.next();
  const pending = watch.next();
  await assert.rejects(watch.throw(new Error("enough")), /enough/);
  assert.deepEqual(await pending, { done: true, value: undefined });
  assert.deepEqual(getEventListeners(signal, "abort"), []);
});
