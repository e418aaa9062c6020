/** What the types of the client accept and refuse. typed.long.ts compiles this program, and nothing runs it. */
import { type Bucket, type GetResult, MurmurClient, type Transaction } from "murmurdb/client";
import * as v from "valibot";
import { z } from "zod";

interface Product {
  price: number;
  state?: "new" | "sold";
}

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
/** Unlike `satisfies`, it does not let `any` pass. */
declare function exactly<Wanted>(): <Given>(given: Given, ...mistake: Same<Wanted, Given> extends true ? [] : [never]) => void;
const isNumber = exactly<number>();
const mayBeNumber = exactly<number | undefined>();

await using db = new MurmurClient({ nodes: [] });
const products = db.bucket<Product>("products");
products satisfies Bucket;
// @ts-expect-error
products satisfies Bucket<string>;

await products.put("tea", { price: 4 });
// @ts-expect-error
await products.put("tea", { prize: 4 });
// @ts-expect-error
await products.create("tea", { price: "4" });
// @ts-expect-error
await products.compareAndSet("tea", { price: 4, stat: "new" }, { version: undefined });
// @ts-expect-error
await products.update("tea", () => ({ prize: 4 }));
exactly<Product | undefined>()(await products.update("tea", (old) => old && { ...old, state: "sold" }, { ttl: "keep" }));
mayBeNumber(await db.bucket<number>("visits").update("home", (count = 0) => count + 1));
const swapped = await products.compareAndSet("tea", { price: 4, state: "new" }, { version: undefined });
if (!swapped.ok) exactly<Product | undefined>()(swapped.value);

const read = await products.get("tea");
// The key may have siblings.
if (read.found) mayBeNumber(read.value?.price);
exactly<Date | undefined>()(read.expiresAt);
// @ts-expect-error
await products.get<string>("tea");
const { found, value } = await products.get("tea", { single: true });
mayBeNumber(value?.price);
if (found) isNumber(value.price);
const single = await db.bucket("products").get<Product>("tea", { single: true });
single satisfies GetResult<Product>;
if (single.found) isNumber(single.value.price);

const [tea, pot] = await products.getMany(["tea", { key: "pot" }], { single: true });
if (tea.found && pot.found) isNumber(tea.value.price);
for (const each of await products.getMany("a b".split(" "))) mayBeNumber(each.value?.price);
(await db.bucket("products").getMany<Product>(["tea"])).map((each) => mayBeNumber(each.value?.price));
for await (const { value } of products.entries({ prefix: "t" })) mayBeNumber(value?.price);
for await (const { value } of products.entries({ single: true })) isNumber(value.price);
for await (const { value } of products.eachCell("tea", { single: true })) isNumber(value.price);
for (const { value } of (await products.range("tea", { single: true })).cells) isNumber(value.price);
for (const { value } of (await products.index("byPrice").find()).items) mayBeNumber(value?.price);
for await (const { value } of products.index("byPrice").each({ single: true })) isNumber(value.price);
for await (const { value } of products.changes()) mayBeNumber(value?.price);
for await (const { value } of products.watch("tea")) mayBeNumber(value?.price);
for (const each of (await db.batch<Product>({ reads: [], single: true })).reads) {
  if (each.ok && each.found) isNumber(each.value.price);
}

const ofZod = db.bucket("products", { schema: z.object({ price: z.number(), stock: z.number().default(0) }) });
const ofValibot = db.bucket("products", { schema: v.object({ price: v.number() }), consistency: "ALL" });
ofZod satisfies Bucket;
await ofZod.put("tea", { price: 4 });
await ofZod.update("tea", (old) => ({ price: old?.stock ?? 0 }));
for await (const { value } of ofZod.entries({ single: true })) isNumber(value.stock);
mayBeNumber((await ofValibot.get("tea")).value?.price);
// @ts-expect-error
await ofZod.put("tea", { stock: 4 });
// @ts-expect-error
await ofValibot.put("tea", { price: "4" });
// @ts-expect-error
db.bucket<Product>("products", { schema: z.string() });
// @ts-expect-error
db.bucket("products", { schema: { type: "object" } });

await db.transaction(async (tx) => {
  const one = await tx.get(products, "tea");
  mayBeNumber(one.value?.price);
  if (one.found) isNumber(one.value.price);
  const [first, second] = await tx.getMany<Product>("products", ["tea", "pot"]);
  if (first.found && second.found) isNumber(second.value.price);
  const [, , , , fifth] = await tx.getMany(ofZod, ["a", "b", "c", "d", "e"]);
  if (fifth.found) isNumber(fifth.value.stock);
  const [unsure] = await tx.getMany(products, "a b".split(" "));
  // @ts-expect-error
  unsure.found;
  tx.put(ofZod, "tea", { price: 4 }, { ttl: "keep" });
  tx.put("products", "tea", "anything");
  tx.delete(products, "tea");
  // @ts-expect-error
  tx.put(products, "tea", { price: 4, stat: "new" });
  // @ts-expect-error
  tx.put(products, "tea", {});
  // @ts-expect-error
  await tx.get<string>(products, "tea");
});

export async function generic<Value>(tx: Transaction, bucket: Bucket<Value>, value: Value): Promise<Value | undefined> {
  const read = await tx.get(bucket, "a");
  tx.put(bucket, "b", read.found ? read.value : value);
  await bucket.compareAndSet("a", value, { version: undefined });
  return await bucket.update("a", (old) => old ?? value);
}

const counts = db.bucket<number>("counts");
const batched = await db.batch({
  reads: [{ bucket: products, key: "tea" }, { bucket: counts, key: "tea" }, { bucket: "other", key: "tea" }],
  writes: [{ bucket: ofZod, key: "tea", value: { price: 4 } }, { bucket: counts, key: "old", delete: true }, { bucket: "other", key: "a", value: 1 }],
});
if (batched.reads[0].ok) exactly<Product | undefined>()(batched.reads[0].value);
if (batched.reads[1].ok) mayBeNumber(batched.reads[1].value);
await db.batch({ writes: [{ bucket: db.bucket("visits"), key: "a", op: { add: 1 } }, { bucket: db.bucket<number>("n"), key: "a", value: 1 }] });
const listed = await db.batch({ reads: ["a"].map((key) => ({ bucket: counts, key })) }, { single: true });
for (const each of listed.reads) if (each.ok && each.found) isNumber(each.value);
await db.transact({
  writes: [{ bucket: products, key: "tea", value: { price: 4, state: "new" }, expiresAt: new Date() }, { bucket: counts, key: "tea", value: 1 }],
  checks: [{ bucket: ofZod, key: "pot", ifAbsent: true }],
});
// @ts-expect-error
await db.transact({ writes: [{ bucket: products, key: "tea", value: 1 }, { bucket: counts, key: "tea", value: 1 }] });
// @ts-expect-error
await db.batch({ writes: [{ bucket: products, key: "tea", value: { price: 4, stat: "new" } }] });
// @ts-expect-error
await db.batch({ writes: ["a"].map((key) => ({ bucket: counts, key, value: "1" })) });
// @ts-expect-error
await db.transact({ writes: [{ bucket: db.session().bucket("products"), key: "tea", value: 1 }] });
await db.session().bucket("products").put("tea", 1, { expiresAt: new Date() });
export const inAny = <Value,>(bucket: Bucket<Value>, value: Value) => db.transact({ writes: [{ bucket, key: "a", value }] });
