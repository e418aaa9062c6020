/**
 * Makes every call of the client on every type of bucket, and with wrong arguments. Each error names the call and the
 * bucket, gives its remedy in the words of the client, and shows no secret.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { after, before, test } from "node:test";
import { forgetWarnings, OPTION_NAMES } from "../../src/client/checks/option-checks.js";
import { type Bucket, MurmurClient, MurmurError } from "../../src/client/client.js";
import { CHECKED_AS } from "../../src/client/explanations/call-errors.js";
import { murmur } from "../cli/harness.js";
import { type OneNode, startOneNode } from "../one-node.js";

const BUCKETS = {
  users: "type: register",
  carts: "type: siblings",
  jobs: "writes: agreed",
  visits: "type: counter",
  tags: "type: set",
  profiles: "type: map",
  rows: "type: row",
  tallies: "type: row, cells: counter",
  ledgers: "type: row, writes: agreed",
  cache: "type: redis",
};
const LOCK = { ttl: "10s", waitMs: 0 };
const SECRET = "hunter2";
const FOREIGN_WORDS =
  /\b(GET|PUT|POST|DELETE|HEAD|ETag|header|the body)\b|murmur [a-z]|Murmur-|If-|-Key| --|\w=|\/v1\//;

type Valid = readonly [bucket: keyof typeof BUCKETS, ...given: unknown[]];

/** A bucket that suits each call, and valid arguments. The compiler asks for a new call here. */
const BUCKET_CALLS: Record<Exclude<keyof Bucket, "name">, Valid> = {
  put: ["jobs", "k", 1, {}],
  create: ["jobs", "k", 1, {}],
  compareAndSet: ["jobs", "k", 1, { version: undefined }],
  update: ["jobs", "k", () => 1, {}],
  lock: ["jobs", "lock", LOCK],
  lead: ["jobs", "leader", LOCK, () => 1],
  add: ["visits", "k", 1, {}],
  addMany: ["visits", [["k", 1]], {}],
  addTo: ["tags", "k", "x", {}],
  removeFrom: ["tags", "k", "y", {}],
  editSet: ["tags", "k", { add: ["x"] }, {}],
  editMap: ["profiles", "k", { set: { x: 1 } }, {}],
  touch: ["profiles", "k", {}],
  get: ["users", "k", {}],
  getMany: ["users", ["k"], {}],
  exists: ["users", "k", {}],
  count: ["visits", "k", {}],
  elements: ["tags", "k", {}],
  fields: ["profiles", "k", {}],
  has: ["tags", "k", "x", {}],
  size: ["tags", "k", {}],
  field: ["profiles", "k", "x", {}],
  keys: ["users", {}],
  eachKey: ["users", {}],
  entries: ["users", {}],
  deleteAll: ["users", { prefix: "nobody/" }],
  index: ["users", "byName"],
  range: ["rows", "k", {}],
  eachCell: ["rows", "k", {}],
  countCells: ["rows", "k", {}],
  deleteCells: ["rows", "k", {}],
  deleteAllCells: ["rows", "k", {}],
  clearCells: ["rows", "k", {}],
  changes: ["users", {}],
  watch: ["users", "k", {}],
  delete: ["jobs", "k", {}],
};

const CLIENT_CALLS: Record<Exclude<keyof MurmurClient & string, "stats" | "close">, unknown[]> = {
  ready: [{}],
  bucket: ["users", {}],
  session: [undefined, {}],
  describeBucket: ["users", {}],
  createBucket: ["users", { type: "counter" }],
  listBuckets: [{}],
  alterBucket: ["missing", { ttl: "1h" }],
  dropBucket: ["missing", {}],
  createIndex: ["visits", "byName", ["name"], {}],
  listIndexes: ["users", {}],
  dropIndex: ["users", "byName", {}],
  batch: [{ writes: [{ bucket: "visits", key: "k", value: 1 }] }, {}],
  transaction: [() => 1, {}],
  transact: [{ writes: [{ bucket: "users", key: "k", value: 1 }] }, {}],
  publish: ["news", "text", {}],
  subscribe: ["news", () => {}, {}],
};

const WRONG_ARGUMENTS = [17.5, null, undefined, { password: SECRET }];
const WRONG_OPTIONS = Object.entries({
  ...{ consistency: "QOURUM", timeoutMs: -17, sort: 17, hedge: "soon", ttl: "soon", expiresAt: "soon" },
  ...{ context: "a?b", version: "a?b", fence: "high", stamp: -17, idempotencyKey: 17, ifAbsent: "yes" },
  ...{ limit: -17, after: 17, prefix: 17, from: 17, merge: "often", readRepair: "often", return: "little" },
});
/** These options are valid, but only in some buckets. */
const SPECIAL_OPTIONS = [
  {},
  { sort: "s" },
  { ifAbsent: true },
  { fence: 1 },
  { stamp: 1 },
  { ttl: "keep" },
  { version: "AAAA" },
  { context: "AAAA" },
];

let node: OneNode;
before(async () => {
  const lines = Object.entries(BUCKETS).map(([name, settings]) => `  ${name}: { ${settings} }`);
  node = await startOneNode(`buckets:\n${lines.join("\n")}`);
  await node.db.ready();
});
after(async () => {
  forgetWarnings();
  await node.stop();
});

/** The error that a call throws, rejects with, yields, or returns for its first item. */
async function errorOf(receiver: object, call: string, given: readonly unknown[]): Promise<Error | undefined> {
  try {
    const result = await Object(receiver)[call](...given);
    if (Symbol.asyncIterator in Object(result)) for await (const _ of result) break;
    await result?.release?.();
    result?.unsubscribe?.();
    return (result?.writes ?? result)?.[0]?.error;
  } catch (error) {
    return error as Error;
  }
}

/** Collects what is wrong with the errors of many calls, so that one run shows it all. */
class Sweep {
  private readonly faults = new Set<string>();
  private errors = 0;

  check(error: Error | undefined, ...named: string[]): void {
    if (error === undefined) return;
    this.errors++;
    const { message, stack = "" } = error;
    const lacking = named.filter((word) => !message.includes(word));
    if (lacking.length > 0) this.faults.add(`lacks ${lacking.join(" and ")}: ${message}`);
    if (FOREIGN_WORDS.test(message)) this.faults.add(`has words of HTTP or the CLI: ${message}`);
    if (message.includes(SECRET)) this.faults.add(`shows a secret: ${message}`);
    if (!stack.includes(message)) this.faults.add(`has another message in its stack: ${message}`);
  }

  end(errorsMin: number): void {
    assert.deepEqual([...this.faults], []);
    assert.ok(this.errors >= errorsMin, `only ${this.errors} calls have failed`);
  }
}

function withOptions(given: readonly unknown[], options: object): readonly unknown[] {
  const at = given.findLastIndex((each) => typeof each === "object");
  return at < 0 ? given : given.with(at, { ...Object(given[at]), ...options });
}

/** Options that a call does not take may be ignored. */
function takes(call: string, options: object): boolean {
  const names: ReadonlySet<string> | undefined = Object(OPTION_NAMES)[CHECKED_AS[call] ?? call];
  return Object.keys(options).every((name) => names?.has(name) ?? name === "timeoutMs");
}

/** Makes each argument and each option wrong in turn. If that changes the error, the error must show the value. */
async function spoil(sweep: Sweep, receiver: object, call: string, given: unknown[], place: string): Promise<void> {
  const usual = await errorOf(receiver, call, given);
  sweep.check(usual, place);
  const attempt = async (spoiled: readonly unknown[], value: unknown) => {
    const error = await errorOf(receiver, call, spoiled);
    const mustShow = error?.message !== usual?.message && value !== undefined && Object(value) !== value;
    sweep.check(error, place, mustShow ? String(value) : "");
  };
  for (const at of given.keys()) for (const wrong of WRONG_ARGUMENTS) await attempt(given.with(at, wrong), wrong);
  for (const [name, wrong] of WRONG_OPTIONS)
    if (takes(call, { [name]: wrong })) await attempt(withOptions(given, { [name]: wrong }), wrong);
}

test("every call on every type of bucket", async () => {
  const sweep = new Sweep();
  for (const name of Object.keys(BUCKETS)) {
    const bucket = node.db.bucket(name);
    for (const [call, [, ...given]] of Object.entries(BUCKET_CALLS)) {
      for (const options of SPECIAL_OPTIONS.filter((each) => takes(call, each)))
        sweep.check(await errorOf(bucket, call, withOptions(given, options)), `bucket("${name}").${call}`);
    }
    for (const call of ["find", "each"])
      sweep.check(await errorOf(bucket.index("byName"), call, []), `bucket("${name}").index("byName").${call}`);
    for (const action of [{ value: 1 }, { op: { add: 1 } }, { delete: true }, { value: 1, ifAbsent: true }]) {
      const writes = [{ bucket, key: "k", ...action }];
      for (const partial of [false, true])
        sweep.check(await errorOf(node.db, "batch", [{ writes, partial }]), `db.batch (bucket "${name}")`);
      sweep.check(await errorOf(node.db, "transact", [{ writes }]), `db.transact (bucket "${name}")`);
    }
    for (const call of ["get", "put", "delete"]) {
      for (const key of ["k", 17]) {
        const work = (tx: object) => Object(tx)[call](name, key, {});
        sweep.check(await errorOf(node.db, "transaction", [work]), "db.transaction", `"${name}"`);
      }
    }
  }
  sweep.end(500);
});

test("every call with wrong arguments", async () => {
  const sweep = new Sweep();
  for (const [call, [name, ...given]] of Object.entries(BUCKET_CALLS))
    await spoil(sweep, node.db.bucket(name), call, given, `bucket("${name}").${call}`);
  for (const call of ["find", "each"])
    await spoil(sweep, node.db.bucket("users").index("byName"), call, [{}], `.index("byName").${call}`);
  for (const [call, given] of Object.entries(CLIENT_CALLS)) await spoil(sweep, node.db, call, given, `db.${call}`);
  sweep.end(400);
});

test("every call of a closed client, also with a schema, a session or coalesced increments", async () => {
  const db = new MurmurClient(node.url);
  await db.close();
  const schema = { "~standard": { version: 1, vendor: "test", validate: (value: unknown) => ({ value }) } } as const;
  const sweep = new Sweep();
  const ofSession = db.session(undefined, { remember: "writes" }).bucket("b");
  for (const bucket of [db.bucket("b"), db.bucket("b", { schema }), db.bucket("b", { coalesceMs: 1 }), ofSession]) {
    for (const [call, [, ...given]] of Object.entries(BUCKET_CALLS))
      if (call in bucket) sweep.check(await errorOf(bucket, call, given), `bucket("b").${call}`);
  }
  sweep.end(100);
});

test("the first call of a client, which knows no bucket yet, is told the call that fits", async () => {
  const cases: [string, string, unknown[], RegExp][] = [
    ["visits", "put", ["a", 0], /^type-mismatch: .* add\(\)/],
    ["visits", "addTo", ["a", "x"], / add\(\)/],
    ["tags", "add", ["a", "x"], /addTo\(\)/],
    ["tags", "add", ["a", 1], /addTo\(\)/],
    ["profiles", "add", ["a", 1], /editMap\(\)/],
    ["users", "has", ["ada"], /exists\(key\)/],
    ["cache", "add", ["k", 1], /through the Redis protocol/],
    ["tallies", "addMany", [[["k", 1]]], /addMany addresses no cells; use db\.batch/],
    ["tallies", "addMany", [[["k", 1]], { sort: "a" }], /addMany addresses no cells; use db\.batch/],
    ["rows", "delete", ["k"], /deleteAllCells\(\)/],
    ["rows", "range", ["k", { gt: "m5" }], /unknown option "gt"; it takes from, to, /],
    ["rows", "deleteCells", ["k", { after: "m5" }], /not "m5"/],
    ["jobs", "put", ["k", 1, { "If-Match": "x" }], /unknown option "If-Match"; it takes .* version/],
  ];
  for (const [name, call, given, remedy] of cases) {
    const db = new MurmurClient(node.url, { timeoutMs: 30_000 });
    const error = await errorOf(db.bucket(name), call, given);
    await db.close();
    assert.match(String(error?.message), remedy);
  }
});

test("an error from the function of update keeps its own call, and the application's stays as it is", async () => {
  const jobs = node.db.bucket("jobs");
  const inner = jobs.update("outer", () => node.db.bucket("visits").put("k", 1));
  await assert.rejects(inner, { message: /^type-mismatch: bucket\("visits"\)\.put: this bucket/ });
  await assert.rejects(
    jobs.update("outer", () => Promise.reject(new TypeError("mine"))),
    { message: "mine" },
  );
});

test("a remedy with settings is a call that works", async () => {
  const wanted = { consistency: { read: "ONE" }, hedge: { after: "min(p99,50ms)", budgetPercent: 7 }, ttl: "1h" };
  await node.db.createBucket("altered");
  const error = await errorOf(node.db, "createBucket", ["altered", wanted]);
  const [, remedy] = /`(db\.alterBucket.*)`/.exec(String(error?.message)) ?? assert.fail(error);
  await new Function("db", `return ${remedy}`)(node.db);
  assert.deepEqual(await node.db.createBucket("altered", wanted), { changed: false });
});

test("a web server is said to be no node", async (context) => {
  for (const [status, body] of [
    [200, "<html>"],
    [200, "{}"],
    [404, "<html>"],
  ] as const) {
    const server = createServer((_request, response) => response.writeHead(status).end(body)).listen(0, "127.0.0.1");
    await once(server, "listening");
    const db = new MurmurClient(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, { timeoutMs: 30_000 });
    context.after(() => db.close().then(() => server.close()));
    await assert.rejects(db.bucket("b").get("k"), { code: `status-${status}`, message: /not a MurmurDB node/ });
    await assert.rejects(db.bucket("b").put("k", 1), /not a MurmurDB node/);
    await assert.rejects(db.bucket("b").keys(), /not a MurmurDB node/);
  }
});

test("the client takes URLs, and shows no secret of a wrong one", async (context) => {
  for (const urls of [node.url, `${node.url}, ${node.url}/,`, new URL(node.url)]) {
    const db = new MurmurClient(urls, { w: "QOURUM" as string, timeoutMs: 30_000 });
    context.after(() => db.close());
    assert.equal(await db.bucket("users").exists("nobody"), false);
    await assert.rejects(db.bucket("users").put("nobody", 1), /QOURUM/);
  }
  for (const url of ["", SECRET, `redis://:${SECRET}@127.0.0.1`, `http://ada:${SECRET},${SECRET}@127.0.0.1`]) {
    const isDiscreet = (error: unknown) => error instanceof MurmurError && !error.message.includes(SECRET);
    assert.throws(() => new MurmurClient(url), isDiscreet);
  }
  assert.throws(() => new MurmurClient(undefined), /takes a URL .* not undefined/);
  assert.throws(() => new MurmurClient(node.url, { nodes: [node.url] } as object), /not both/);
});

test("ttl: Infinity overrules the ttl of a bucket", async () => {
  await node.db.createBucket("expiring", { ttl: "1h" });
  await node.db.bucket("expiring").put("k", 1, { ttl: Number.POSITIVE_INFINITY });
  const { value, expiresAt } = await node.db.bucket("expiring").get("k");
  assert.deepEqual([value, expiresAt], [1, undefined]);
});

test("the errors of a held lock name its bucket", async () => {
  await node.db.createBucket("leases", { writes: "agreed" });
  const lock = await node.db.bucket("leases").lock("k", { ttl: "1h" });
  await node.db.dropBucket("leases");
  await assert.rejects(lock.renew(), /bucket\("leases"\)\.lock\(\)\.renew/);
  await assert.rejects(lock.release(), /bucket\("leases"\)\.lock\(\)\.release/);
});

test("the constructor and close name themselves", async () => {
  assert.throws(() => new MurmurClient({ nodes: [node.url] }, { token: SECRET } as never), /options in one object/);
  await assert.rejects(node.db.close({ drain: true, timeoutMs: -1 }), /close: timeoutMs .* not -1/);
});

test("pageSize is the size of a loop's pages", async () => {
  const rows = node.db.bucket("rows");
  for (const sort of "abc") await rows.put("paged", 1, { sort });
  const sorts: string[] = [];
  for await (const { sort } of rows.eachCell("paged", { pageSize: 1 })) {
    sorts.push(sort);
    await rows.delete("paged", { sort: "b" });
  }
  assert.deepEqual(sorts, ["a", "c"]);
  const empty = { pageSize: 0 };
  for (const loop of [rows.eachKey(empty), rows.entries(empty), rows.index("byName").each(empty)])
    await assert.rejects(loop.next(), /from 1 on, not 0/);
});

test("the CLI gives its remedies as commands and flags", async () => {
  const cases = [
    ["set users a b", /murmur put/],
    [`get users a --url ${node.url}`, /Did you mean --node/],
    [`get users a --token=${SECRET}`, /'--token'\n\(Did you mean --token-file/],
    [`put visits a 0 --node ${node.url}`, /takes murmur add and murmur delete; a put would/],
    [`add users a --node ${node.url}`, /takes murmur put and murmur delete\. .* as with `murmur bucket create/],
  ] as const;
  for (const [line, remedy] of cases) assert.match((await murmur(line.split(" "))).stderr, remedy);
  assert.match(String((await murmur(["-v"])).stdout), /^\d+\.\d+\.\d+/);
});
