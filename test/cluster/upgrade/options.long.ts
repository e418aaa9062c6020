/** Each option of the previous release's client is given to each call. What that client served, ours serves too. */
import assert from "node:assert/strict";
import { after, before, mock, test } from "node:test";
import { z } from "zod";
import type { Bucket, MurmurClient, MurmurError } from "../../../src/client/client.js";
import { eventually } from "../../eventually.js";
import { type OneNode, startOneNode } from "../../one-node.js";
import { moduleOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;

/** A value that a program may give to each option. */
const VALUES: Readonly<Record<string, unknown>> = {
  ...{ consistency: "QUORUM", r: "QUORUM", w: "QUORUM", timeoutMs: 30_000, signal: new AbortController().signal },
  ...{
    hedge: "p95",
    readRepair: "never",
    merge: "never",
    single: true,
    written: true,
    return: "minimal",
    partial: true,
  },
  ...{
    ttl: "1h",
    expiresAt: Date.now() + 3_600_000,
    contentType: "application/json",
    idempotencyKey: true,
    context: "",
  },
  ...{ stamp: Date.now() * 1000, version: undefined, ifVersion: "AQ", ifAbsent: true, fence: 1, waitMs: 0 },
  ...{ sort: "a", from: "a", to: "z", prefix: "a", after: null, limit: 5, reverse: true, equal: [1], pattern: true },
  ...{
    bucket: "plain",
    key: "a",
    value: 1,
    delete: true,
    op: { add: 1 },
    reads: [],
    writes: [],
    reset: true,
    follow: false,
  },
  ...{ onProgress() {}, onError() {}, onGap() {}, onReset() {}, onYielded() {}, headersFor: () => ({}) },
  ...{ coalesceMs: 0, schema: z.number(), remember: "all", nodes: [], cluster: "test", ca: "", datacenter: "dc1" },
  ...{ limits: {}, token: "secret", allowPlainToken: true, onlyGivenNodes: true, useBigInt: true, priority: "normal" },
};

const PUTS = ["put", "create", "compareAndSet", "update"];
/** The refusals that the changelog names as a step. */
const ANNOUNCED: Readonly<Record<string, readonly string[]>> = {
  key: ["keys", "entries", "deleteAll"],
  delete: [...PUTS, "batch"],
  op: [...PUTS, "batch"],
  schema: [...PUTS, "batch", "a write of a batch", "session"],
};

type Run = (bucket: Bucket, key: string, options: never, db: MurmurClient) => unknown;
const joined = (base: object, options: object) => ({ ...base, ...options }) as never;
const first = (items: AsyncGenerator<unknown>) => items.next().finally(() => items.return(undefined));

const CALLS: Readonly<Record<string, readonly [bucket: string, Run]>> = {
  get: ["plain", (bucket, key, options) => bucket.get(key, options)],
  getMany: ["plain", (bucket, key, options) => bucket.getMany([key], options)],
  exists: ["plain", (bucket, key, options) => bucket.exists(key, options)],
  put: ["plain", (bucket, key, options) => bucket.put(key, 1, options)],
  delete: ["plain", (bucket, key, options) => bucket.delete(key, options)],
  create: ["jobs", (bucket, key, options) => bucket.create(key, 1, options)],
  compareAndSet: [
    "jobs",
    (bucket, key, options) => bucket.compareAndSet(key, 1, joined({ version: undefined }, options)),
  ],
  update: ["jobs", (bucket, key, options) => bucket.update(key, () => 1, options)],
  lock: ["jobs", (bucket, key, options) => bucket.lead(key, joined({ ttl: "1h" }, options), () => 1)],
  add: ["visits", (bucket, key, options) => bucket.add(key, 1, options)],
  addMany: ["visits", (bucket, key, options) => bucket.addMany([[key, 1]], options)],
  touch: ["visits", (bucket, key, options) => bucket.touch(key, options)],
  editSet: ["tags", (bucket, key, options) => bucket.editSet(key, { add: ["a"], remove: ["b"] }, options)],
  editMap: ["profiles", (bucket, key, options) => bucket.editMap(key, { set: { a: 1 } }, options)],
  keys: ["quiet", (bucket, _key, options) => bucket.keys(options)],
  entries: ["quiet", (bucket, _key, options) => first(bucket.entries(options))],
  deleteAll: ["quiet", (bucket, key, options) => bucket.deleteAll(joined({ prefix: key }, options))],
  find: ["quiet", (bucket, _key, options) => bucket.index("byId").find(options)],
  changes: ["quiet", (bucket, _key, options) => first(bucket.changes(options))],
  watch: ["quiet", (bucket, key, options) => first(bucket.watch(key, options))],
  range: ["rows", (bucket, key, options) => bucket.range(key, options)],
  countCells: ["rows", (bucket, key, options) => bucket.countCells(key, options)],
  deleteCells: ["rows", (bucket, key, options) => bucket.deleteCells(key, options)],
  deleteAllCells: ["rows", (bucket, key, options) => bucket.deleteAllCells(key, options)],
  clearCells: ["rows", (bucket, key, options) => bucket.clearCells(key, options)],
  batch: ["plain", ({ name }, key, options, db) => db.batch({ writes: [{ bucket: name, key, value: 1 }] }, options)],
  "a read of a batch": [
    "plain",
    ({ name }, key, options, db) => db.batch({ reads: [joined({ bucket: name, key }, options)] }),
  ],
  "a write of a batch": [
    "plain",
    ({ name }, key, options, db) => db.batch({ writes: [joined({ bucket: name, key, value: 1 }, options)] }),
  ],
  transaction: ["jobs", ({ name }, key, options, db) => db.transaction((tx) => tx.put(name, key, 1), options)],
  "tx.get": ["jobs", ({ name }, key, options, db) => db.transaction((tx) => tx.get(name, key, options))],
  "tx.put": ["jobs", ({ name }, key, options, db) => db.transaction((tx) => tx.put(name, key, 1, options))],
  "tx.delete": ["jobs", ({ name }, key, options, db) => db.transaction((tx) => tx.delete(name, key, options))],
  transact: [
    "jobs",
    ({ name }, key, options, db) => db.transact({ writes: [{ bucket: name, key, value: 1 }] }, options),
  ],
  publish: ["plain", (_bucket, key, options, db) => db.publish(key, "a", options)],
  subscribe: ["plain", async (_bucket, key, options, db) => (await db.subscribe(key, () => {}, options)).unsubscribe()],
  bucket: ["plain", ({ name }, _key, options, db) => db.bucket(name, options)],
  session: ["plain", (_bucket, _key, options, db) => db.session(undefined, options)],
};

let node: OneNode;
before(async () => {
  mock.method(process, "emitWarning", () => {});
  node = await startOneNode(`buckets:
  jobs: { writes: agreed }
  visits: { type: counter, ttl: 1h }
  tags: { type: set }
  profiles: { type: map }
  rows: { type: row }
  quiet: { feed: true, indexes: { byId: [id] } }`);
  // A query is rejected until the node has built the index.
  const index = node.db.bucket("quiet").index("byId");
  await eventually(
    () => index.find({}).catch(() => undefined),
    (page) => page !== undefined,
  );
});
after(() => node.stop());

let keys = 0;

async function isServed(db: MurmurClient, call: string, options: object): Promise<boolean> {
  const [bucket, run] = CALLS[call] as (typeof CALLS)[string];
  try {
    await run(db.bucket(bucket), `key-${keys++}`, options as never, db);
    return true;
  } catch (error) {
    if ((error as MurmurError).name !== "BadRequestError") throw error;
    return false;
  }
}

test("no call refuses an option that it has served, unless the changelog says so", { skip }, async (context) => {
  const { MurmurClient: OldClient } = await moduleOf<{ MurmurClient: typeof MurmurClient }>(release, "client.js");
  const { OPTION_NAMES } = await moduleOf<{ OPTION_NAMES: Record<string, Set<string>> }>(release, "option-checks.js");
  const names = new Set(Object.values(OPTION_NAMES).flatMap((each) => [...each]));
  assert.deepEqual(names, new Set(Object.keys(VALUES)));
  assert.deepEqual(
    Object.keys(OPTION_NAMES).filter((call) => !(call in CALLS)),
    ["MurmurClient"],
  );
  const old = new OldClient({ nodes: [node.url], timeoutMs: 30_000 });
  context.after(() => old.close());

  const refused: Record<string, string[]> = {};
  for (const [name, value] of Object.entries(VALUES)) {
    for (const call of Object.keys(CALLS)) {
      const options = { [name]: value };
      if ((await isServed(node.db, call, options)) || !(await isServed(old, call, options))) continue;
      refused[name] = [...(refused[name] ?? []), call];
    }
  }
  assert.deepEqual(refused, ANNOUNCED);
});

test("one object of harmless options serves all calls", async () => {
  const shared = { consistency: "QUORUM", hedge: "p95", readRepair: "never", timeoutMs: 30_000, signal: VALUES.signal };
  for (const call of Object.keys(CALLS).filter((each) => !each.endsWith("of a batch")))
    assert.ok(await isServed(node.db, call, shared), call);
});
