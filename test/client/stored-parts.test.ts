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

const ADMIN = { id: 1, admin: true };
const RANKED = z.array(z.object({ rank: z.number() }));
const byRank = <Item extends { rank: number }>(all: Item[]) => all.toSorted((a, b) => a.rank - b.rank);
const NOTES = [
  { rank: 1, note: "a" },
  { rank: 2, note: "b" },
];
const reranked = (all: typeof NOTES) => all.map((each) => ({ ...each, rank: 20 / each.rank }));
const RENAMING = USER.extend({ old: z.unknown().optional() }).transform(({ logins, old }) => ({ logins, name: old }));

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
  "a field that the function changes": [ADA, USER, () => ({ logins: 0, address: null }), /strip value\.address of/],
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
  "a changed field that the schema catches": [
    { age: 3 },
    z.object({ age: z.number().optional().catch(undefined) }),
    () => ({ age: "abc" }),
    /strip value\.age of/,
  ],
  "a changed field that equals another": [
    { logins: 0, role: "user", boss: { role: "admin" } },
    USER,
    (user: object) => ({ ...user, role: "admin" }),
    /strip value\.role of/,
  ],
  "a changed field of an element": [[ADMIN], ITEMS, () => [{ id: 1, admin: 0 }], /strip value\[0\]\.admin of/],
  "a changed field of a moved element": [
    { items: [ADMIN] },
    z.object({ done: ITEMS }),
    () => ({ done: [{ id: 1, admin: 0 }] }),
    /strip value\.done\[0\]\.admin of/,
  ],
  "new elements": [
    [ADMIN],
    ITEMS,
    () => [{ id: 2, admin: 0 }, ADMIN, { ...ADMIN, id: 3 }],
    [{ id: 2 }, ADMIN, { id: 3 }],
  ],
  "a new element beside a changed one": [
    [{ ...ADMIN, rank: 1 }],
    z.array(z.object({ id: z.number(), rank: z.number() })),
    () => [
      { ...ADMIN, rank: 2 },
      { ...ADMIN, id: 2, rank: 3 },
    ],
    [
      { ...ADMIN, rank: 2 },
      { id: 2, rank: 3 },
    ],
  ],
  "an output that is a Map": [
    { a: 1 },
    z.record(z.string(), z.number()).transform((all) => new Map(Object.entries(all))),
    () => ({ a: 1, b: 2 }),
    /value is a Map/,
  ],
  "records that the schema sorts": [NOTES, RANKED.transform(byRank), reranked, reranked(NOTES).toReversed()],
  "records that the schema sorts and transforms": [
    NOTES,
    z.array(z.object({ rank: CENTS })).transform(byRank),
    reranked,
    /element gets value\[0\]\.note of/,
  ],
  "records that the schema sorts and fills": [
    [{ rank: 1 }],
    z.array(z.object({ rank: z.number(), n: z.number().default(0) })).transform(byRank),
    (all: object[]) => [...all, { rank: 0 }],
    [
      { rank: 0, n: 0 },
      { rank: 1, n: 0 },
    ],
  ],
  "records that differ only in stripped fields": [
    NOTES,
    RANKED,
    (all: object[]) => all.map((each) => ({ ...each, rank: 0 })),
    NOTES.map((each) => ({ ...each, rank: 0 })),
  ],
  "records with ids and transformed new parts": [
    NOTES,
    z.array(z.object({ rank: z.number(), price: CENTS })),
    (all: object[]) => all.map((each) => ({ ...each, price: 1 })),
    NOTES.map((each) => ({ ...each, price: 100 })),
  ],
  "keys that the schema changes": [
    { logins: 0, tags: { Foo: 1 } },
    USER.extend({ tags: z.record(z.string().toLowerCase(), z.number()) }),
    counted,
    /change value\.tags\.Foo of/,
  ],
  "a field that the schema renames": [{ logins: 0, old: "Ada" }, RENAMING, counted, /change value\.old of/],
  "an asynchronous rename": [{ logins: 0, old: 0 }, RENAMING.refine(async () => true), counted, /change value\.old of/],
  "a default that equals a stripped field": [
    { logins: 0, kind: "user" },
    USER.extend({ role: z.string().default("user") }),
    counted,
    { logins: 1, kind: "user", role: "user" },
  ],
  "a BigInt that becomes a number with the same digits": [
    { logins: 0, id: 1726275868403174100n },
    USER.extend({ id: z.coerce.number() }),
    counted,
    /change value\.id of/,
  ],
  "large integers that the schema lacks": [
    { logins: 0, id: 10n ** 18n, size: 1e18 },
    USER,
    counted,
    { logins: 1, id: 10n ** 18n, size: 1e18 },
  ],
  "an instant without a fraction": [
    { logins: 0, at: "2027-01-08T10:00:00Z" },
    USER.extend({ at: z.string().transform(Temporal.Instant.from) }),
    counted,
    { logins: 1, at: AT },
  ],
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
