/** A schema never destroys what the function of an update or a transaction has left as it was stored, at a real node. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import * as v from "valibot";
import { z } from "zod";
import type { Bucket, Schema } from "../../src/client/client.js";
import { type OneNode, startOneNode } from "../one-node.js";

let node: OneNode;
before(async () => {
  node = await startOneNode("buckets: { shop: { writes: agreed } }");
});
after(() => node.stop());

type Change = (value: never) => unknown;
type Row = readonly [stored: unknown, schema: Schema, change: Change, expected: unknown];
type Items = { items: { id: number }[] };

const USER = z.object({ logins: z.number() });
const ITEMS = z.array(z.object({ id: z.number() }));
const CENTS = z.number().transform((price) => price * 100);
const ADA = { logins: 0, address: { city: "Oslo" } };
const ADA_AGAIN = { ...ADA, logins: 1 };
const counted = (user: typeof ADA) => ({ ...user, logins: user.logins + 1 });
const IN_PLACE: Schema = {
  "~standard": {
    version: 1,
    vendor: "test",
    validate(value) {
      Reflect.deleteProperty(value as object, "address");
      return { value };
    },
  },
};
const AT = "2027-01-08T10:00:00.000Z";

const TABLE: Readonly<Record<string, Row>> = {
  "a field that zod lacks": [ADA, USER, counted, ADA_AGAIN],
  "a field that valibot lacks": [ADA, v.object({ logins: v.number() }), counted, ADA_AGAIN],
  "a frozen output": [ADA, USER.readonly(), counted, ADA_AGAIN],
  "an asynchronous schema": [ADA, USER.refine(async () => true), counted, ADA_AGAIN],
  "a schema that strips in place": [ADA, IN_PLACE, counted, ADA_AGAIN],
  "a function that changes its argument": [
    ADA,
    USER,
    (user: object) => Object.assign(user, { logins: 1, junk: 1 }),
    ADA_AGAIN,
  ],
  "a field that the function removes": [ADA, USER, () => ({ logins: 1 }), { logins: 1 }],
  "a field that the function changes": [ADA, USER, () => ({ logins: 0, address: null }), { logins: 0, address: null }],
  "a default": [ADA, USER.extend({ role: z.string().default("user") }), counted, { ...ADA_AGAIN, role: "user" }],
  "a field named __proto__": [
    JSON.parse('{"logins":0,"__proto__":1}'),
    USER,
    counted,
    JSON.parse('{"logins":1,"__proto__":1}'),
  ],
  "elements that are filtered and copied": [
    { items: [{ id: 1 }, { id: 2, note: "b" }] },
    z.object({ items: ITEMS }),
    ({ items }: Items) => ({ items: items.slice(1).map((item) => ({ ...item, id: 3, junk: 1 })) }),
    { items: [{ id: 3, note: "b" }] },
  ],
  "an element that is moved": [
    { items: [{ id: 1, note: "a" }] },
    z.object({ items: ITEMS, done: ITEMS }),
    ({ items }: Items) => ({ items: [], done: items }),
    { items: [], done: [{ id: 1, note: "a" }] },
  ],
  "outputs with the same JSON": [
    { logins: 0, date: AT, instant: AT, id: 5 },
    USER.extend({ date: z.coerce.date(), instant: z.string().transform(Temporal.Instant.from), id: z.coerce.bigint() }),
    counted,
    { logins: 1, date: AT, instant: AT, id: 5 },
  ],
  "a list that the schema sorts": [
    ["b"],
    z.array(z.string()).transform((tags) => tags.toSorted()),
    () => ["b", "a"],
    ["a", "b"],
  ],
  "a transform of a new part": [{ price: 400 }, z.object({ price: CENTS }), () => ({ price: 5 }), { price: 500 }],
  "a transform of a kept part": [
    { logins: 0, price: 400 },
    USER.extend({ price: CENTS }),
    counted,
    /change value\.price of/,
  ],
  "a transform within a list": [[400], z.array(CENTS), (prices: number[]) => [5, ...prices], /change value\[1\] of/],
  "a list that the schema cuts": [
    [1, 2],
    z.array(z.number()).transform((all) => all.slice(1)),
    (all: number[]) => [...all, 3],
    /value\[0\]/,
  ],
  "an object that becomes a text": [
    ADA,
    USER.loose().transform((user) => JSON.stringify(user)),
    counted,
    /value\.address/,
  ],
  "a text that is trimmed": [" a", z.string().trim(), (text: string) => text, /change value of/],
};

const WAYS = {
  update: (bucket: Bucket, key: string, change: Change) => bucket.update(key, (value) => change(value as never)),
  transaction: (bucket: Bucket, key: string, change: Change) =>
    node.db.transaction(async (tx) => tx.put(bucket, key, change((await tx.get(bucket, key)).value as never))),
};

for (const [way, rewrite] of Object.entries(WAYS)) {
  test(`${way} keeps the stored parts, or is refused`, async (context) => {
    context.mock.method(process, "emitWarning", () => {});
    const plain = node.db.bucket("shop");
    for (const [name, [stored, schema, change, expected]] of Object.entries(TABLE)) {
      await plain.put(name, stored);
      const written = rewrite(node.db.bucket("shop", { schema }), name, change);
      const isRefused = expected instanceof RegExp;
      await (isRefused ? assert.rejects(written, { code: "bad-request", message: expected }, name) : written);
      assert.deepEqual((await plain.get(name)).value, isRefused ? stored : expected, name);
    }
  });
}

test("a put of a key that was not read strips and transforms, but not again after a read of its own write", async () => {
  const options = { schema: z.object({ price: CENTS }) };
  const products = node.db.bucket("shop", options);
  const tea = { price: 4, junk: 1 };
  await node.db.bucket("shop").put("tea", tea);
  await node.db.transaction((tx) => tx.put(products, "tea", tea));
  await products.put("pot", tea, options as object);
  for (const { value } of await products.getMany(["tea", "pot"])) assert.deepEqual(value, { price: 400 });

  const twice = node.db.transaction(async (tx) => {
    tx.put(products, "cup", tea);
    tx.put(products, "cup", (await tx.get(products, "cup")).value as typeof tea);
  });
  await assert.rejects(twice, /would change value\.price/);
});
