/** Buckets as objects in batches and transactions, the outputs of schemas, and `expiresAt`, with a real node. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { z } from "zod";
import { MurmurClient } from "../../src/client/client.js";
import { type OneNode, startOneNode } from "../one-node.js";

let node: OneNode;
let db: MurmurClient;
before(async () => {
  node = await startOneNode("buckets: { shop: { writes: agreed }, visits: { type: counter } }");
  db = node.db;
});
after(() => node.stop());

const PRODUCT = z.object({ price: z.number().positive(), stock: z.number().default(0) });

for (const [kind, schema] of Object.entries({ plain: PRODUCT, asynchronous: PRODUCT.refine(async () => true) })) {
  test(`batch and transact store the output of a schema that is ${kind}, or nothing`, async () => {
    const bucket = db.bucket("shop", { schema });
    const item = (key: string, price: number) => ({ bucket, key: kind + key, value: { price } });
    await db.batch({ writes: [item("a", 1), { bucket: db.bucket("visits"), key: kind, op: { add: 1 } }] });
    const checks = [{ bucket, key: `${kind}a`, ifExists: true as const }];
    assert.ok((await db.transact({ writes: [item("b", 2)], checks })).ok);
    const wrong = { writes: [item("c", 3), item("d", -1), item("e", -1)] };
    await assert.rejects(db.batch(wrong), /schema of shop refuses .*d".* value.price/);
    await assert.rejects(db.transact(wrong), /schema of shop refuses .*d".* value.price/);
    const sessions = { bucket: db.session().bucket("shop") as never, key: "a", value: 1 };
    await assert.rejects(db.batch({ writes: [item("d", -1), sessions] }), { code: "bad-request" });
    const { reads } = await db.batch({ reads: ["a", "b", "c"].map((key) => ({ bucket, key: kind + key })) });
    assert.deepEqual(
      reads.map((read) => read.ok && read.value),
      [{ price: 1, stock: 0 }, { price: 2, stock: 0 }, undefined],
    );
  });
}

test("a bucket whose promise a batch or a transaction cannot keep is refused", async (context) => {
  const other = new MurmurClient({ nodes: [node.url] });
  context.after(() => other.close());
  const refused = [
    [db.session().bucket("shop") as never, /the bucket of a session/],
    [other.bucket("shop"), /db.bucket of the same client/],
  ] as const;
  for (const [bucket, message] of refused) {
    await assert.rejects(db.batch({ reads: [{ bucket, key: "a" }] }), message);
    await assert.rejects(db.transact({ writes: [{ bucket, key: "a", value: 1 }] }), message);
    await assert.rejects(
      db.transaction((tx) => tx.get(bucket, "a")),
      message,
    );
    await assert.rejects(
      db.transaction((tx) => tx.put(bucket, "a", 1)),
      message,
    );
  }
  const edit = { bucket: db.bucket("visits", { schema: PRODUCT }), key: "a", op: { add: 1 } };
  await assert.rejects(db.batch({ writes: [edit] }), /writes\[0\]: a schema cannot validate/);
  const reads = [{ bucket: db.bucket("notes", { r: "ALL" }), key: "a" }];
  await assert.rejects(db.batch({ reads }), /notes has its own level of reads/);
  assert.ok((await db.batch({ reads }, { consistency: "ALL" })).reads[0]?.ok);
});

test("an output that JSON cannot keep is stored, and named once", async (context) => {
  const warn = context.mock.method(process, "emitWarning", () => {});
  const events = db.bucket("events", { schema: z.object({ times: z.array(z.date()) }) });
  await events.put("a", { times: [] });
  await db.bucket("logos", { schema: z.instanceof(Uint8Array) }).put("a", Uint8Array.of(1));
  assert.equal(warn.mock.callCount(), 0);
  for (const key of ["a", "b"]) await events.put(key, { times: [new Date(0)] });
  assert.equal(warn.mock.callCount(), 1);
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /schema of events .* value.times\[0\] is of the class Date/);
  assert.deepEqual((await events.get("b")).value, { times: ["1970-01-01T00:00:00.000Z"] });
});

test("each write of a value takes expiresAt", async () => {
  const DAY_MS = 86_400_000;
  const expiresAt = new Date(Date.now() + 7 * DAY_MS);
  const shop = db.bucket("shop");
  const writes: Record<string, (key: string) => Promise<unknown>> = {
    put: (key) => shop.put(key, 1, { expiresAt }),
    create: (key) => shop.create(key, 1, { expiresAt: expiresAt.toISOString() }),
    compareAndSet: (key) => shop.compareAndSet(key, 1, { version: undefined, expiresAt: expiresAt.getTime() }),
    update: (key) => shop.update(key, () => 1, { expiresAt }),
    session: (key) => db.session().bucket("notes").put(key, 1, { expiresAt }),
    batch: (key) => db.batch({ writes: [{ bucket: "shop", key, value: 1, expiresAt }] }),
    transact: (key) => db.transact({ writes: [{ bucket: "shop", key, value: 1, expiresAt }] }),
    transaction: (key) => db.transaction((tx) => tx.put("shop", key, 1, { expiresAt })),
  };
  for (const [key, write] of Object.entries(writes)) {
    await write(key);
    assert.equal(
      Math.round(
        (Number((await db.bucket(key === "session" ? "notes" : "shop").get(key)).expiresAt) - Date.now()) / DAY_MS,
      ),
      7,
      key,
    );
  }
  for (const [wrong, says] of [
    ["1h", /expiresAt takes a Date/],
    ["2030-01-01T00:00", /expiresAt takes a Date/],
    [Date.now() / 1000, /expiresAt is 1970-.*multiply a count of seconds by 1000/],
    [new Date(0), /expiresAt is 1970-01-01T00:00:00.000Z.*call delete/],
    [new Date(Number.NaN), /expiresAt is an invalid Date/],
  ] as const) {
    await assert.rejects(shop.put("a", 1, { expiresAt: wrong }), says);
  }
  await assert.rejects(shop.put("a", 1, { expiresAt, ttl: "1h" }), /give one of them/);
  const named = db.transact({ writes: [{ bucket: "shop", key: "a", value: 1, expiresAt }] }, { idempotencyKey: "a" });
  await assert.rejects(named, /beside an idempotencyKey, give ttl/);
});

test("a text that is refused in place of a number is shown in quotes", async () => {
  const { db } = node;
  const text = "5000" as never;
  const calls = [
    () => db.bucket("notes").get("a", { timeoutMs: text }),
    () => db.bucket("notes").put("a", 1, { stamp: text }),
    () => db.bucket("notes").keys({ limit: text }),
    () => db.bucket("visits").add("a", text),
    () => db.bucket("visits", { coalesceMs: text }),
  ];
  for (const call of calls) await assert.rejects(async () => call(), /not "5000"/, String(call));
  await assert.rejects(db.bucket("notes").get("a", { timeoutMs: Number.NaN }), /not NaN/);
});
