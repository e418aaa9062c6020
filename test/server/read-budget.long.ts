/** Each way of reading counts toward the budget, gets its values after a wait, and gives all back. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually } from "../eventually.js";
import { nodeFor } from "./redis/harness.js";

const VALUE = "x".repeat(300_000);
const NAMES = ["a", "b", "c", "d", "e", "f"];
const TIMES = 8;

test("many large reads at once wait for a small budget", async (context) => {
  const { url, open } = await nodeFor(context, "  multi: ordered\nlimits: { readBytesPendingMax: 1048576 }");
  const clients = await Promise.all(Array.from({ length: TIMES }, open));
  const client = await open();
  const exact = NAMES.map((name) => `x:${name}`);
  const plain = NAMES.map((name) => `r:${name}`);
  const values = NAMES.map((name) => name + VALUE);
  for (const keys of [NAMES, exact, plain])
    await client.pipeline(keys.map((key, index) => ["SET", key, values[index] as string]));

  const metric = async (name: string) => {
    const lines = (await (await fetch(`${url}/metrics`)).text()).split("\n");
    return Number(lines.find((line) => line.startsWith(name))?.split(" ")[1] ?? 0);
  };
  const waits = () => metric('murmur_read_waits_total{outcome="resumed"');
  const check = (
    name: string,
    read: (client: (typeof clients)[0], index: number) => Promise<unknown>,
    expected: unknown,
  ) =>
    context.test(name, async () => {
      const before = await waits();
      // The requests meet only if the node reads them in the same turn.
      await eventually(async () => {
        for (const found of await Promise.all(clients.map(read))) assert.deepEqual(found, expected);
        return (await waits()) > before;
      });
      await eventually(async () => (await metric("murmur_read_bytes_pending")) === 0);
    });
  const post = async (path: string, body: object) => {
    const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
    const { results } = (await (await fetch(`${url}/v1/${path}`, request)).json()) as {
      results: { status: number; value?: string }[];
    };
    return results.map(({ status, value }) => (value === undefined ? status : atob(value)));
  };
  const gets = (keys: string[]) => keys.map((key) => `GET ${key}`);

  await check("GET", (each) => each.pipeline(gets(NAMES)), values);
  await check("MGET", (each) => each.ask(["MGET", ...exact]), values);
  await check("MULTI", async (each) => (await each.pipeline(["MULTI", ...gets(plain), "EXEC"])).at(-1), values);
  await check("HTTP", async () => (await fetch(`${url}/v1/buckets/plain/keys/r:a`)).text(), values[0]);
  await check(
    "transactions",
    () => post("transaction", { reads: exact.map((key) => ({ bucket: "exact", key })) }),
    values,
  );

  let count = 0;
  const reads = plain.map((key) => ({ bucket: "plain", key }));
  const create = () => ({ bucket: "exact", key: `new ${count++}`, value: "", ifAbsent: true });
  await check("a batch makes its writes once", () => post("batch", { reads, writes: [create()] }), [...values, 204]);

  const script = "local n = redis.call('INCR', KEYS[1]) return {n, redis.call('GET', KEYS[2])}";
  await check(
    "a script makes its writes once",
    (each, index) =>
      each
        .ask(["EVAL", script, "2", `x:${count++}`, exact[index % exact.length] as string])
        .then((reply) => (reply as unknown[])[0]),
    1,
  );
});
