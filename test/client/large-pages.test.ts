/** A large page holds up no small call of its client, although the client has only one address. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { after, type TestContext, test } from "node:test";
import type { IndexesReport } from "../../src/api/reports/index-reports.js";
import { MurmurClient } from "../../src/client/client.js";
import { Pool } from "../../src/client/connection/pool.js";
import { eventually } from "../eventually.js";
import { startOneNode } from "../one-node.js";
import { LONG_MS } from "./fake-cluster.js";

const CELLS = 200;
const VALUE = { shelf: "a", text: "x".repeat(4000) };
/** A connection stalls within a response of more bytes than these. */
const PASSED_BYTES = 20_000;

const node = await startOneNode(
  "replication: 1\nbuckets: { threads: { type: row }, hits: { type: counter }, books: { indexes: { byShelf: [shelf] } } }",
);
after(() => node.stop());
const writes = Array.from({ length: CELLS }, (_, index) => [
  { bucket: "threads", key: "long", sort: `${100 + index}`, value: VALUE },
  { bucket: "books", key: `${index}`, value: VALUE },
]);
await node.db.batch({ writes: writes.flat(), partial: false });
await eventually(
  async () => (await (await fetch(`${node.url}/v1/indexes`)).json()) as IndexesReport,
  ({ indexes }) => indexes.every(({ state }) => state === "built"),
);

/** The narrowest link: a proxy that passes the beginning of a large response, and the rest only after `release`. */
async function linkTo(context: TestContext, port: number) {
  const held: (() => void)[] = [];
  let isHolding = true;
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: "127.0.0.1", port, noDelay: true });
    let leftBytes = PASSED_BYTES;
    near.pipe(far);
    near.on("data", () => {
      leftBytes = PASSED_BYTES;
    });
    far.on("data", (chunk: Buffer) => {
      if (!isHolding || chunk.length <= leftBytes) {
        leftBytes -= chunk.length;
        return void near.write(chunk);
      }
      const rest = chunk.subarray(leftBytes);
      near.write(chunk.subarray(0, leftBytes));
      far.pause();
      held.push(() => near.write(rest, () => far.resume()));
    });
    near.on("error", () => {}).on("close", () => far.destroy());
    far.on("error", () => {}).on("close", () => near.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => void server.close());
  const release = () => {
    isHolding = false;
    for (const passOn of held) passOn();
  };
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, release };
}

const PAGES: Record<string, [items: number, (db: MurmurClient) => Promise<readonly unknown[]>]> = {
  "a range of 100 cells": [100, async (db) => (await db.bucket("threads").range("long")).cells],
  "a range of 200 cells": [CELLS, async (db) => (await db.bucket("threads").range("long", { limit: CELLS })).cells],
  "a page of an index": [100, async (db) => (await db.bucket("books").index("byShelf").find()).items],
};

for (const [name, [items, read]] of Object.entries(PAGES)) {
  test(`small calls pass ${name}`, async (context) => {
    const link = await linkTo(context, node.port);
    const db = new MurmurClient({ nodes: [link.url], onlyGivenNodes: true, timeoutMs: LONG_MS });
    context.after(() => db.close());
    const { mock } = context.mock.method(Pool.prototype, "sendBulk");
    const lastOf = (part: string) => mock.calls.findLast((call) => call.arguments[0].path.includes(part))?.result;
    const callSmall = () =>
      Promise.all([
        db.bucket("users").get("ada"),
        db.bucket("hits").add("home", 1),
        db.batch({ reads: [{ bucket: "users", key: "ada" }] }),
        db.bucket("threads").range("short"),
      ]);
    const goInFrames = async () => {
      await callSmall();
      return ["/batch", "/short"].every((part) => lastOf(part)?.isFramed);
    };
    await eventually(goInFrames);

    mock.resetCalls();
    const page = read(db);
    await eventually(() => mock.calls.some(({ result }) => result?.download !== undefined));
    await callSmall();
    link.release();
    assert.equal((await page).length, items);
    await eventually(goInFrames);
  });
}
