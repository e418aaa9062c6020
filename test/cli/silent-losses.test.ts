/** Where a write or a part of it can get lost without an error, the user is told. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { runInNewContext } from "node:vm";
import type { ConflictsReport } from "../../src/api/reports/reports.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { murmur } from "./harness.js";

let node: OneNode;
before(async () => {
  node = await startOneNode("buckets: { orders: { clientStamps: true }, stock: {} }");
});
after(() => node.stop());

const run = (line: string) => murmur([...line.split(" "), "--node", node.url]);

test("plain overwrites push no lost update out of a list", async () => {
  const stock = node.db.bucket("stock");
  const { context } = await stock.put("tea", 5);
  for (const value of [4, 3]) await run(`put stock tea ${value} --context ${context}`);
  for (let value = 0; value < 5; value++) await run(`put stock other ${value}`);

  const kindsIn = (text: string) => (JSON.parse(text) as ConflictsReport).conflicts.map(({ kind }) => kind);
  assert.deepEqual(kindsIn((await run("conflicts --json --limit 3")).stdout), ["stale", "blind", "blind"]);
  for (const path of ["conflicts", "cluster/conflicts"]) {
    const response = await fetch(`${node.url}/v1/${path}?limit=3`);
    assert.deepEqual(kindsIn(await response.text()).sort(), ["blind", "blind", "stale"]);
  }
});

test("a stamp in milliseconds is refused", async () => {
  const orders = node.db.bucket("orders");
  const nowMs = Date.now();
  const refusal = /stamp counts microseconds/;
  for (const stamp of [nowMs, nowMs * 1000, 17]) {
    const key = `at-${stamp}`;
    const isRefused = stamp === nowMs;
    for (const write of [
      () => orders.put(key, 1, { stamp }),
      () => orders.delete("gone", { stamp }),
      () => node.db.batch({ writes: [{ bucket: "orders", key, value: 1, stamp }] }),
    ]) {
      await (isRefused ? assert.rejects(write(), refusal) : write());
    }
    const put = await fetch(`${node.url}/v1/buckets/orders/keys/http?stamp=${stamp}`, { method: "PUT", body: "1" });
    assert.equal(put.status, isRefused ? 400 : 204);
    assert.equal((await orders.get(key)).found, !isRefused);
    const { code, stderr } = await run(`put orders cli 1 --json --stamp ${stamp}`);
    assert.equal(code, isRefused ? 2 : 0);
    assert.match(stderr, isRefused ? refusal : /^$/);
  }
});

test("an export says that it drops the timestamps of clients", async () => {
  assert.match((await run("export orders")).stderr, /warning: .* no timestamps/);
  assert.doesNotMatch((await run("export stock")).stderr, /timestamps/);
});

test("an instance with only private fields is refused", async () => {
  class Money {
    readonly #cents = 450;
    get cents(): number {
      return this.#cents;
    }
  }
  const put = (value: unknown) => node.db.bucket("stock").put("price", value);
  await assert.rejects(put({ price: new Money() }), /class Money .* store as {}.* toJSON/);
  const withToJson = Object.assign(new Money(), { toJSON: () => 450 });
  await put([{}, Object.create(null), runInNewContext("({})"), withToJson]);
  assert.deepEqual((await node.db.bucket("stock").get("price")).value, [{}, {}, {}, 450]);
});
