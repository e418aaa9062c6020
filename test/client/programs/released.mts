/** Uses of the client's types that the last release accepts. typed.long.ts compiles this program, and nothing runs it. */
import { type Bucket, type BucketOptions, type GetOptions, type GetResult, type Index, MurmurClient } from "murmurdb/client";
import type { BatchOptions, BatchResult, TransactItems, Transaction, TransactionRead, TransactResult } from "murmurdb/client";
import { MurmurError, type NarrowedRead } from "murmurdb/client";

export interface CachedRead<Value> extends GetResult<Value> {
  readonly ageMs: number;
}
export interface NamedRead extends TransactionRead<string> {
  readonly key: string;
}

export class Prefixing extends MurmurClient {
  override bucket(name: string, options?: BucketOptions): Bucket {
    return super.bucket(`test-${name}`, options);
  }
}

declare const db: MurmurClient;
declare const options: GetOptions;
const users: ReturnType<MurmurClient["bucket"]> = db.bucket("users");
export const byContext: GetResult<string> = await users.get("ada", options);
export const result: Awaited<ReturnType<Bucket["get"]>> = byContext;
export const words: Parameters<Bucket["get"]> = ["ada"];
export const byArgument: number | undefined = await users.update<number>("ada", (count = 0) => count + 1);
export const byParameter = (await users.update("ada", (count: number | undefined) => (count ?? 0) + 1))?.toFixed();
const swapped = await users.compareAndSet("ada", { age: 36 }, { version: undefined });
if (swapped.ok === false) swapped.value?.age.toFixed();

export const wrapped: Pick<Bucket, "get" | "put" | "range"> = {
  get: <Value,>(key: string, given?: GetOptions): Promise<GetResult<Value>> => users.get<Value>(key, given),
  put: (key, value) => users.put(key, value),
  range: (key, given) => users.range(key, given),
};

export const wrappedClient: Pick<MurmurClient, "bucket"> = { bucket: (name) => db.bucket(name) };

declare const index: Index<string>;
export const wrappedIndex: Index<string> = { name: "", find: (given) => index.find(given), each: (given) => index.each(given) };

declare function stored<Value>(bucket: string, key: unknown): TransactionRead<Value>;
export class StandIn implements Transaction {
  async get<Value>(bucket: unknown, key: string): Promise<NarrowedRead<Value>> {
    return stored(String(bucket), key) as NarrowedRead<Value>;
  }
  async getMany<Value>(bucket: string, keys: readonly unknown[]): Promise<TransactionRead<Value>[]> {
    return keys.map((key) => stored(bucket, key));
  }
  put(_bucket: string, _key: string, _value: unknown): void {}
  delete(_bucket: string, _key: string): void {}
}

export function logging(tx: Transaction): Transaction {
  return {
    get: (bucket, key, given) => tx.get(bucket, key, given),
    getMany: (bucket, keys) => tx.getMany(bucket, keys),
    put: (bucket, key, value) => tx.put(bucket, key, value),
    delete: (bucket, key) => tx.delete(bucket, key),
  };
}

await db.transaction(async (tx) => {
  const reads: TransactionRead<number>[] = await tx.getMany<number>("accounts", ["ada", "eve"]);
  reads.push(await tx.get("accounts", "bob"));
  const one = await tx.get<{ age: number }>("users", "ada");
  return one.value?.age;
});

declare const setting: string;
await db.createBucket("users", { type: setting, cells: setting, writes: setting, consistency: setting });
export class OwnError extends MurmurError {
  override readonly code: string = "own";
}
export const isOwn = (error: MurmurError) => error.code === "own";

declare const batch: BatchOptions;
export const names: string[] = [...(batch.reads ?? []), ...(batch.writes ?? [])].map(({ bucket }) => bucket);
let { reads } = await db.batch({ reads: [{ bucket: "users", key: "ada" }] });
reads = (await db.batch(batch)).reads;
export const fifth = reads[4];
export const ofUsers: BatchResult<string> = await db.batch({ reads: [{ bucket: "users", key: "ada" }] });
export const named: BatchResult<string> = await db.batch<string>(batch, { single: true });
export const given: [BatchOptions, TransactItems] = [{} as Parameters<MurmurClient["batch"]>[0], {} as Parameters<MurmurClient["transact"]>[0]];
export const passing: Pick<MurmurClient, "batch" | "transact"> = {
  batch: (items: BatchOptions) => db.batch({ ...items, single: true }),
  transact: (items, more) => db.transact(items, more),
};
export const reading: Pick<MurmurClient, "batch" | "transact"> = {
  batch: async (items) => ({ reads: [], writes: (items.writes ?? []).map(({ bucket }) => ({ ok: true, context: bucket.trim() })) }),
  transact: async ({ checks = [] }) => ({ ok: false, versions: [], failed: checks }),
};
export class Counting extends MurmurClient {
  override transact(items: TransactItems): Promise<TransactResult> {
    return super.transact(items);
  }
}

declare function parsed<Value>(text: string): Value;
await db.batch(parsed("{}"), { single: true });
await db.transact(parsed("{}"));
export const inAny = <Name extends string>(bucket: Name) => db.transact({ writes: [{ bucket, key: "a", value: 1 }] });
