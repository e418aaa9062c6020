/** A page in the binary form gives the client exactly what the same page in JSON does. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { after, before, test } from "node:test";
import * as fc from "fast-check";
import { BINARY_PAGE_TYPE } from "../../src/api/wire/binary-pages.js";
import { MurmurClient } from "../../src/client/client.js";
import { binaryCells } from "../../src/client/values/binary-pages.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import "../seed.js";

const BUCKETS = `buckets:
  chat: { type: row, indexes: { byTown: [town] } }
  users: { indexes: { byTown: [town] } }
  carts: { type: row, cells: siblings }
  scores: { type: row, cells: counter }
  locks: { type: row, writes: agreed }`;

let node: OneNode;
/** Its requests reach the node without `Accept`, as those of an earlier client do. */
let inJson: MurmurClient;
const proxy = createServer(async ({ url }, response) => {
  const answer = await fetch(`${node.url}${url}`);
  response.writeHead(answer.status, { "content-type": answer.headers.get("content-type") ?? "" });
  response.end(Buffer.from(await answer.arrayBuffer()));
});

before(async () => {
  node = await startOneNode(BUCKETS);
  await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  inJson = new MurmurClient({ nodes: [url], onlyGivenNodes: true, timeoutMs: 20_000 });
});
after(async () => {
  await inJson.close();
  proxy.close();
  await node.stop();
});

const getBinary = (path: string) => fetch(`${node.url}/v1/buckets/${path}`, { headers: { accept: BINARY_PAGE_TYPE } });
const typeAt = async (path: string) => (await getBinary(path)).headers.get("content-type");

const TEXT = fc.string({ unit: "binary", minLength: 1, maxLength: 8 });
const CELL = fc.record({
  sort: fc.oneof(TEXT, fc.constantFrom("\ufeffa", "\ufffd", "a\0")),
  value: fc.oneof(TEXT, fc.constantFrom("", "\ufeffa", "\ufffd", null), fc.jsonValue({ maxDepth: 1 }), fc.uint8Array()),
  ttl: fc.constantFrom(undefined, "1h"),
  /** With one of these, the value is stored as bytes that may not be what the type says. */
  contentType: fc.constantFrom(undefined, "application/json", "text/plain; charset=utf-8", "text/html; charset=latin1"),
});

test("ranges of any cells, in both orders and page by page", async () => {
  let rows = 0;
  const property = fc.property(fc.array(CELL, { maxLength: 8 }), fc.boolean(), async (cells, reverse) => {
    const row = `row-${rows++}`;
    for (const { sort, value, ttl, contentType } of cells) {
      const type = value instanceof Uint8Array ? contentType : undefined;
      await node.db.bucket("chat").put(row, value, { sort, ttl, contentType: type });
    }
    assert.equal(await typeAt(`chat/partitions/${row}`), BINARY_PAGE_TYPE);
    for (const limit of [2, 100]) {
      const [binary, json] = [node.db, inJson].map((db) => db.bucket("chat").range(row, { limit, reverse }));
      assert.deepEqual(await binary, await json);
    }
  });
  await fc.assert(property, { numRuns: 25 });
});

test("queries of keys and of cells", async () => {
  for (const key of ["ada", "bö", "cy"]) {
    await node.db.bucket("users").put(key, { town: "Oslo" }, { ttl: key === "ada" ? undefined : "1h" });
    await node.db.bucket("chat").put(key, { town: "Oslo" }, { sort: `of ${key}` });
  }
  for (const bucket of ["users", "chat"]) {
    // A node that has just started rejects queries until it has built its indexes.
    await eventually(async () => (await typeAt(`${bucket}/indexes/byTown`)) === BINARY_PAGE_TYPE);
    const find = (db: MurmurClient) =>
      db
        .bucket(bucket)
        .index("byTown")
        .find({ equal: ["Oslo"], limit: 2 });
    const page = await find(node.db);
    assert.deepEqual([page.items.length, page], [2, await find(inJson)]);
  }
});

test("siblings, counters, agreed cells and counts stay JSON", async () => {
  const { db } = node;
  for (const value of ["one", "other"]) await db.bucket("carts").put("ada", value, { sort: "a" });
  await db.bucket("scores").add("ada", 2, { sort: "a" });
  await db.bucket("locks").put("ada", "held", { sort: "a" });
  for (const bucket of ["carts", "scores", "locks"]) {
    assert.match(String(await typeAt(`${bucket}/partitions/ada`)), /^application\/json/);
    assert.deepEqual(await db.bucket(bucket).range("ada"), await inJson.bucket(bucket).range("ada"));
  }
  assert.match(String(await typeAt("chat/partitions/ada?count=true")), /^application\/json/);
});

test("a page that is cut within a cell is no page", async () => {
  await node.db.bucket("chat").put("cut", "value", { sort: "a" });
  const bytes = new Uint8Array(await (await getBinary("chat/partitions/cut")).arrayBuffer());
  assert.equal(binaryCells(bytes, false)?.cells[0]?.value, "value");
  for (let length = 2; length < bytes.length; length++)
    assert.equal(binaryCells(bytes.subarray(0, length), false), undefined);
});
