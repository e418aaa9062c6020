/**
 * Each call with each option of the other calls, and with the usual names of DynamoDB, Redis and Cassandra.
 *
 * A foreign name is always refused. Where a call's result depends on what one of our options asks for, the option changes
 * the request or is refused. Elsewhere the call is served. This file has its own tables of both, so that it does not just repeat those of the client.
 */

import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { after, before, test } from "node:test";
import { forgetWarnings, OPTION_NAMES } from "../../src/client/checks/option-checks.js";
import { BadRequestError, type Bucket, MurmurClient } from "../../src/client/client.js";
import { type Asked, CONTEXT, FakeCluster, problem, reply } from "./fake-cluster.js";

/** What options ask for. `harmless`: no result depends on it, in a call that does not take it. */
const OPTIONS = {
  level: { consistency: "ALL", consistencyLevel: "ALL", consistancy: "ALL", level: "ALL" },
  readLevel: { r: "ALL", ConsistentRead: true },
  writeLevel: { w: "ALL", writeConcern: "majority" },
  version: { version: "Ag", ifVersion: "Ag", ifVerison: "Ag", ifMatch: "Ag", expectedVersion: "Ag", IFEQ: "a" },
  condition: { ConditionExpression: "a = b", Expected: {}, XX: true, ifExists: true, if_exists: true, if: () => true },
  absence: { ifAbsent: true, ifNotExists: true, if_not_exists: true, NX: true, nx: true, overwrite: false },
  fence: { fence: 7 },
  expiry: { ttl: "77s", TTL: 1, EX: 1, PX: 1, EXAT: 1, KEEPTTL: true, expiresAt: 1, expiration: {}, TimeToLive: 1 },
  stamp: { stamp: 1_700_000_000_000_000, timestamp: 1 },
  context: { context: "Ag", contxt: "Ag" },
  name: { idempotencyKey: "once", ClientRequestToken: "once" },
  contentType: { contentType: "text/html" },
  cell: { sort: "a", sortKey: "a" },
  order: { reverse: true, REV: true, ScanIndexForward: false, order: "desc", orderBy: "name", descending: true },
  prefix: { prefix: "a", begins_with: "a", startsWith: "a" },
  filter: {
    equal: ["a"],
    pattern: true,
    MATCH: "a*",
    FilterExpression: "a",
    KeyConditionExpression: "a",
    filter: () => true,
  },
  start: { from: "a", after: "a", ExclusiveStartKey: {}, pageState: "a", offset: 5, gte: "a" },
  end: { to: "z", until: "z", lt: "z" },
  limit: { limit: 5, Limit: 5, COUNT: 5 },
  wait: { waitMs: 60_000 },
  datacenter: { datacenter: "dc1", localDataCenter: "dc1" },
  harmless: {
    timeoutMs: 60_000,
    signal: new AbortController().signal,
    hedge: "never",
    readRepair: "never",
    partial: true,
    runsMax: 5,
    return: "representation",
    priority: "background",
    coalesceMs: 0,
    limits: {},
    allowPlainToken: true,
    onlyGivenNodes: true,
    useBigInt: true,
    token: "secret",
    onGap: () => {},
    onReset: () => {},
    onProgress: () => {},
    remember: "writes",
    onError: () => {},
  },
};
type Wish = keyof typeof OPTIONS;

/** These are no options, or need a response to show their effect: options-on-node.test.ts has `single`. */
const LEFT_OUT =
  "bucket key value delete op reads writes nodes cluster ca headersFor onYielded single merge written reset follow schema".split(
    " ",
  );

const READ: Wish[] = ["level", "readLevel"];
const CONDITIONS: Wish[] = ["version", "condition", "absence", "fence"];
const WRITE: Wish[] = ["level", "writeLevel", ...CONDITIONS, "name", "cell"];
const PUT: Wish[] = [...WRITE, "expiry", "stamp", "context", "contentType"];
const CONDITIONAL_PUT: Wish[] = PUT.filter((wish) => wish !== "context");
const EDIT: Wish[] = [...WRITE, "expiry", "stamp"];
const SELECT: Wish[] = ["prefix", "filter", "start", "end"];
const REMOVE: Wish[] = [...WRITE, "stamp", "context", ...SELECT];
const LIST: Wish[] = [...READ, ...SELECT, "order", "limit"];
const DEFAULTS: Wish[] = [...READ, "writeLevel", "absence", "expiry", "contentType", "prefix"];

const ITEM = { bucket: "b", key: "k" };
const LOCK = { ttl: "60s" };

async function drain(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items);
}

async function readAndWrite(bucket: Bucket): Promise<void> {
  await bucket.get("k");
  await bucket.put("k", 1);
}

/** `options` is `never`, so that it fits each call, as in a program without types. */
type Run = (bucket: Bucket, options: never, db: MurmurClient) => Promise<unknown>;
const spread = (base: object, options: object) => ({ ...base, ...options }) as never;

const CALLS: Readonly<Record<string, readonly [matters: readonly Wish[], run: Run]>> = {
  get: [[...READ, "cell"], (bucket, options) => bucket.get("k", options)],
  getMany: [[...READ, "cell"], (bucket, options) => bucket.getMany(["k"], options)],
  exists: [[...READ, "cell"], (bucket, options) => bucket.exists("k", options)],
  count: [[...READ, "cell"], (bucket, options) => bucket.count("k", options)],
  elements: [[...READ, "cell"], (bucket, options) => bucket.elements("k", options)],
  fields: [[...READ, "cell"], (bucket, options) => bucket.fields("k", options)],
  has: [[...READ, "cell"], (bucket, options) => bucket.has("k", "a", options)],
  size: [[...READ, "cell"], (bucket, options) => bucket.size("k", options)],
  field: [[...READ, "cell"], (bucket, options) => bucket.field("k", "a", options)],
  put: [PUT, (bucket, options) => bucket.put("k", 1, options)],
  create: [CONDITIONAL_PUT.filter((wish) => wish !== "absence"), (bucket, options) => bucket.create("k", 1, options)],
  compareAndSet: [
    CONDITIONAL_PUT,
    (bucket, options) => bucket.compareAndSet("k", 1, spread({ version: "Aw" }, options)),
  ],
  update: [[...CONDITIONAL_PUT, "readLevel"], (bucket, options) => bucket.update("k", () => 1, options)],
  delete: [REMOVE, (bucket, options) => bucket.delete("k", options)],
  add: [EDIT, (bucket, options) => bucket.add("k", 1, options)],
  "a coalesced add": [EDIT, (_, options, db) => db.bucket("b", { coalesceMs: 1 }).add("k", 1, options)],
  addMany: [[...WRITE, "expiry"], (bucket, options) => bucket.addMany([["k", 1]], options)],
  addTo: [EDIT, (bucket, options) => bucket.addTo("k", "a", options)],
  removeFrom: [[...REMOVE, "expiry"], (bucket, options) => bucket.removeFrom("k", "a", options)],
  editSet: [[...REMOVE, "expiry"], (bucket, options) => bucket.editSet("k", { add: ["a"], remove: ["b"] }, options)],
  editMap: [EDIT, (bucket, options) => bucket.editMap("k", { set: { a: 1 } }, options)],
  touch: [EDIT, (bucket, options) => bucket.touch("k", options)],
  keys: [LIST, (bucket, options) => bucket.keys(options)],
  eachKey: [LIST, (bucket, options) => drain(bucket.eachKey(options))],
  entries: [[...LIST, "cell"], (bucket, options) => drain(bucket.entries(options))],
  range: [[...LIST, "cell"], (bucket, options) => bucket.range("k", options)],
  eachCell: [[...LIST, "cell"], (bucket, options) => drain(bucket.eachCell("k", options))],
  countCells: [[...READ, ...SELECT, "cell"], (bucket, options) => bucket.countCells("k", options)],
  deleteCells: [[...REMOVE, "order", "limit"], (bucket, options) => bucket.deleteCells("k", options)],
  deleteAllCells: [[...REMOVE, "order", "limit"], (bucket, options) => bucket.deleteAllCells("k", options)],
  clearCells: [[...REMOVE, "order", "limit"], (bucket, options) => bucket.clearCells("k", options)],
  changes: [[...LIST, "cell"], (bucket, options) => drain(bucket.changes(spread({ follow: false }, options)))],
  lock: [
    ["version", "condition", "fence", "cell"],
    async (bucket, options) => (await bucket.lock("k", spread(LOCK, options))).release(),
  ],
  lead: [
    ["version", "condition", "fence", "cell"],
    (bucket, options) => bucket.lead("k", spread(LOCK, options), () => 1),
  ],
  "a batch of reads": [[...READ, "cell"], (_, options, db) => db.batch({ reads: [ITEM] }, options)],
  "a batch of puts": [PUT, (_, options, db) => db.batch(spread({ writes: [{ ...ITEM, value: 1 }] }, options))],
  "a batch of deletes": [REMOVE, (_, options, db) => db.batch({ writes: [{ ...ITEM, delete: true }] }, options)],
  "a read of a batch": [[...READ, "cell"], (_, options, db) => db.batch({ reads: [spread(ITEM, options)] })],
  "a put of a batch": [PUT, (_, options, db) => db.batch({ writes: [spread({ ...ITEM, value: 1 }, options)] })],
  "an op of a batch": [
    EDIT,
    (_, options, db) => db.batch({ writes: [spread({ ...ITEM, op: { add: ["a"] } }, options)] }),
  ],
  publish: [[...CONDITIONS, "name"], (_, options, db) => db.publish("news", "a", options)],
  bucket: [DEFAULTS, async (_, options, db) => readAndWrite(db.bucket("b", options))],
};

let cluster: FakeCluster;
let db: MurmurClient;
const { emitWarning } = process;

before(async () => {
  process.emitWarning = () => {};
  cluster = await FakeCluster.start(1);
  // Of siblings the client remembers no contexts, so that equal calls send equal requests.
  cluster.buckets = [{ bucket: "b", type: "siblings", replication: 3 }];
  cluster.node("n1").instead = answer;
  db = new MurmurClient({ nodes: cluster.urls, timeoutMs: 60_000, limits: { framesAfter: Number.MAX_SAFE_INTEGER } });
  await db.describeBucket("b");
});
after(async () => {
  process.emitWarning = emitWarning;
  forgetWarnings();
  await db.close();
  await cluster.stop();
});

/** Each key is absent, and each write is done. */
function answer({ method, path, body }: Asked, response: ServerResponse): true {
  const headers = { "Murmur-Context": CONTEXT, "Murmur-Fence": "1" };
  if (path === "/v1/batch") {
    const { reads, writes } = JSON.parse(String(body));
    const result = { status: 200, value: btoa('{"value":1}'), contentType: "application/json", context: CONTEXT };
    return reply(response, 200, { results: [...reads, ...writes].map(() => result) });
  }
  if (path.endsWith("/changes")) {
    // A limit shows only when the pages have grown.
    const hasMore = cluster.node("n1").asked.length < 6;
    return reply(response, 200, { changes: [{ kind: "reset" }], next: "cursor", hasMore });
  }
  if (method === "GET" && path.endsWith("/k") && !path.includes("partitions")) {
    return problem(response, 404, "not-found", {}, headers);
  }
  return reply(
    response,
    200,
    { value: 1, keys: [], entries: [], cells: [], deleted: 0, cleared: true, count: 0, receivers: 0, next: null },
    headers,
  );
}

/** What a call sends, without times and random names; or its refusal. */
async function outcomeOf(run: () => Promise<unknown>): Promise<string | BadRequestError> {
  const { asked } = cluster.node("n1");
  asked.length = 0;
  try {
    await run();
  } catch (error) {
    if (!(error instanceof BadRequestError)) throw error;
    assert.deepEqual(asked, [], `something was sent before: ${error.message}`);
    return error;
  }
  const sent = asked.map(({ method, path, query, headers, body }) => {
    return `${method} ${path}?${query} ${JSON.stringify({ ...headers, "content-length": 0 })} ${body}`;
  });
  return sent.join("\n").replace(/timeout(=|Ms":)\d+|[0-9a-f]{32}|"(holder|murmur-call|murmur-sent)":"[^"]*"/g, "");
}

function eachOption(): { wish: Wish; name: string; value: unknown }[] {
  return Object.entries(OPTIONS).flatMap(([wish, options]) =>
    Object.entries(options).map(([name, value]) => ({ wish: wish as Wish, name, value })),
  );
}

const OUR_NAMES = new Set(Object.values(OPTION_NAMES).flatMap((names) => [...names]));

/** What is wrong with how a call treats the options. */
async function mistakesOf(matters: readonly Wish[], run: (options: never) => Promise<unknown>): Promise<string[]> {
  const plain = await outcomeOf(() => run({} as never));
  assert.equal(typeof plain, "string", String(plain));
  assert.equal(await outcomeOf(() => run({} as never)), plain, "equal calls must send equal requests");
  const mistakes: string[] = [];
  for (const { wish, name, value } of eachOption()) {
    const outcome = await outcomeOf(() => run({ [name]: value } as never));
    if (!OUR_NAMES.has(name)) {
      if (typeof outcome === "string" || !outcome.message.includes(name)) mistakes.push(`${name} is not refused`);
    } else if (!matters.includes(wish)) {
      if (typeof outcome !== "string") mistakes.push(`${name} is refused without need: ${outcome.message}`);
    } else if (outcome === plain) mistakes.push(`${name} is ignored`);
    else if (typeof outcome !== "string" && !outcome.message.includes(name)) mistakes.push(`${name} is not named`);
  }
  return mistakes;
}

test("the tables have each option and each call of the client", () => {
  const tried = new Set([...eachOption().map(({ name }) => name), ...LEFT_OUT]);
  assert.deepEqual(
    [...OUR_NAMES].filter((name) => !tried.has(name)),
    [],
  );
  const methods = Object.getOwnPropertyNames(Object.getPrototypeOf(db.bucket("b")));
  const inner =
    "constructor lockKeys putIfVersion putValue change read readerOf asOneCall write learnFirst start send sendAtKnownLevel remember rethrow edit readAs".split(
      " ",
    );
  // A query of an index refuses every option that it does not take: see indexes.test.ts.
  assert.deepEqual(
    methods.filter((name) => !(name in CALLS) && name !== "index" && !inner.includes(name)),
    ["deleteAll", "watch"],
  );
});

for (const [call, [matters, run]] of Object.entries(CALLS)) {
  test(`each option of ${call} works, is harmless, or is refused`, async () => {
    assert.deepEqual(await mistakesOf(matters, (options) => run(db.bucket("b"), options, db)), []);
  });
}

test("each option of the constructor works, is harmless, or is refused", async () => {
  const run = async (options: never) => {
    const other = new MurmurClient(spread({ nodes: cluster.urls, timeoutMs: 60_000 }, options));
    try {
      await other.describeBucket("b");
      await readAndWrite(other.bucket("b"));
    } finally {
      await other.close();
    }
  };
  // The only datacenter is the one that `datacenter` names, so the requests stay the same.
  assert.deepEqual(await mistakesOf([...DEFAULTS, "datacenter"], run), ["datacenter is ignored"]);
});

test("each option of deleteAll works, is harmless, or is refused", async () => {
  const run = (options: never) => db.bucket("b").deleteAll(spread({ prefix: "p" }, options));
  // This cluster lists no keys, so nothing is written.
  assert.deepEqual(await mistakesOf([...REMOVE, "readLevel", "limit"], run), ["w is ignored"]);
});

test("subscribe refuses filters that it does not have, and a position to replay from", async () => {
  const closed = new MurmurClient({ nodes: cluster.urls });
  await closed.close();
  for (const { wish, name, value } of eachOption()) {
    const isRefused = !OUR_NAMES.has(name) || (["prefix", "filter", "start"].includes(wish) && name !== "pattern");
    const subscribed = closed.subscribe("news", () => {}, { [name]: value });
    await assert.rejects(subscribed, { code: isRefused ? "bad-request" : "closed" }, name);
  }
});

test("watch refuses selections and levels that it does not have", async () => {
  const closed = new MurmurClient({ nodes: cluster.urls });
  await closed.close();
  for (const { wish, name, value } of eachOption()) {
    const isRefused = !OUR_NAMES.has(name) || [...READ, ...SELECT].includes(wish);
    const first = closed
      .bucket("b")
      .watch("k", { [name]: value })
      .next();
    await assert.rejects(first, { code: isRefused ? "bad-request" : "closed" }, name);
  }
});

test("options without a value, and values that ask for nothing, are not refused", async () => {
  const bucket = db.bucket("b");
  // An undefined version is a condition.
  const names = eachOption().flatMap(({ name }) => (name === "version" ? [] : name));
  const unset = Object.fromEntries(names.map((name) => [name, undefined])) as never;
  await bucket.put("k", 1, unset);
  await bucket.add("k", 1, unset);
  await bucket.delete("k", unset);
  await bucket.range("k", unset);
  await bucket.put("k", 1, { merge: false, reverse: false, hedge: "p95" } as never);
  await bucket.range("k", { pattern: false } as never);
  const shared = { consistency: "ALL", ttl: "1h" };
  await db.batch({ reads: [spread(ITEM, shared)], writes: [spread({ ...ITEM, value: 1 }, shared)] }, shared);
});

test("a field of a result is refused where it may be meant as a selection or a condition", async () => {
  const bucket = db.bucket("b");
  const calls: ((options: never) => Promise<unknown>)[] = [
    (options) => bucket.delete("k", options),
    (options) => bucket.deleteAll(spread({ prefix: "p" }, options)),
    (options) => bucket.deleteCells("k", options),
    (options) => bucket.deleteAllCells("k", options),
    (options) => bucket.clearCells("k", options),
    (options) => bucket.removeFrom("k", "a", options),
    (options) => db.batch({ writes: [spread({ ...ITEM, delete: true }, options)] }),
    (options) => bucket.index("i").find(options),
  ];
  for (const name of "failed deleted ok error changed found values versions keys items kind replicas".split(" ")) {
    const refusal = { message: new RegExp(`unknown option "${name}"`) };
    for (const call of calls)
      for (const value of [true, false, null, ["a"]]) await assert.rejects(call({ [name]: value } as never), refusal);
  }
  await assert.rejects(bucket.put("k", 1, { versions: ["a"] } as never), /"versions"; did you mean version\?/);
  for (const options of [{ merge: "never" }, { op: "a" }, { written: true }])
    await assert.rejects(bucket.index("i").find(options as never), /unknown option/);
});

test("a refusal names the option to use, and rejects the promise", async () => {
  const bucket = db.bucket("b");
  const table: [Promise<unknown>, RegExp][] = [
    [bucket.put("k", 1, { ifNotExists: true } as never), /"ifNotExists"; it takes .* ifAbsent/],
    [bucket.put("k", 1, { EX: 60 } as never), /did you mean ttl\? It takes a duration/],
    [bucket.put("k", 1, 60 as never), /put takes its options as an object, not 60/],
    [bucket.put("k", 1, { ifAbsent: "true" } as never), /ifAbsent takes true or false/],
    [bucket.put("k", 1, { consistency: "ALL", w: "ONE" }), /consistency is ALL, and w is ONE/],
    [bucket.put("k", 1, { version: "AQ", ifVersion: "Ag" }), /two names of one condition/],
    [bucket.add("k", 1, { EX: 60 } as never), /did you mean ttl\?/],
    [bucket.keys("tmp:" as never), /keys takes its options as an object/],
    [bucket.keys({ sort: "asc" } as never), /one order/],
    [bucket.range("k", { cursor: "a", reverse: true } as never), /did you mean after\? It takes the next of a page/],
    [bucket.keys({ pageSize: 5 } as never), /did you mean limit\?/],
    [bucket.keys({ key: "a" } as never), /did you mean prefix\?/],
    [bucket.deleteCells("k", { after: "a" }), /after takes the next of a page, unchanged/],
    [bucket.deleteAllCells("k", { prefix: "" }), /prefix is empty, and all cells would be deleted/],
    [bucket.deleteAllCells("k", { after: undefined } as never), /did you mean from\?/],
    [bucket.lock("k", { ...LOCK, wait: 5 } as never), /did you mean waitMs\?/],
    [db.batch({ writes: [{ ...ITEM, value: 1 }] }, { ttl: "1s" } as never), /give ttl to each item/],
    [db.batch({ reads: [spread(ITEM, { r: "ALL" })] }), /reads\[0\]: .* the whole batch has one consistency/],
  ];
  await Promise.all(table.map(([call, message]) => assert.rejects(call, { name: "BadRequestError", message })));
  assert.throws(() => db.bucket("b", { type: "counter" } as never), /made in cluster.yaml/);
});
