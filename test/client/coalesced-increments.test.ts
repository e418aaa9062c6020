/** Increments that the client adds up before it sends them (`coalesceMs`): few requests, exact sums, a result for each caller. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import { ClosedError, MurmurClient, type MurmurError, OverloadedError, TimeoutError } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { CONTEXT, FakeCluster, reply } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

interface Item {
  readonly key: string;
  readonly sort?: string;
  readonly op: { readonly add: number };
  readonly idempotencyKey?: string;
}

const WINDOW_MS = 5;

let cluster: FakeCluster;
let world: SimWorld;
let db: MurmurClient;
/** The writes of each batch, in the order of arrival. */
let batches: Item[][];
let totals: Map<string, number>;
/** Responses that a test sends later; undefined: nodes respond at once. */
let held: (() => void)[] | undefined;

beforeEach(async () => {
  batches = [];
  totals = new Map();
  held = undefined;
  cluster = await FakeCluster.start(2);
  cluster.buckets = [{ bucket: "hits", type: "counter", replication: 3 }];
  for (const node of cluster.nodes) {
    node.instead = ({ path, body }, response) => {
      assert.equal(path, "/v1/batch");
      const { writes } = JSON.parse(String(body)) as { writes: Item[] };
      batches.push(writes);
      const results = writes.map(({ key, op }) => {
        if (key === "bad") return { status: 504, code: "timeout", detail: "1 of 2", mayHaveApplied: true };
        totals.set(key, (totals.get(key) ?? 0) + op.add);
        const value = Buffer.from(JSON.stringify({ value: totals.get(key) })).toString("base64");
        return { status: 200, value, contentType: "application/json", context: CONTEXT };
      });
      const answer = () => reply(response, 200, { results });
      if (held === undefined) answer();
      else held.push(answer);
      return true;
    };
  }
  world = new SimWorld();
  db = world.client({ nodes: cluster.urls, coalesceMs: WINDOW_MS, limits: { sumRequestsMax: 1, sumCallsMax: 1000 } });
});
afterEach(async () => {
  await db.close();
  await cluster.stop();
});

test("increments within the window are sent as one request, and each caller gets the result of its sum", async () => {
  const hits = db.bucket("hits");
  const all = Array.from({ length: 300 }, (_, index) => hits.add(`page ${index % 3}`, index));
  const results = await world.passing(WINDOW_MS, Promise.all(all));
  assert.equal(batches.length, 1);
  assert.deepEqual(
    batches[0]?.map(({ key, op }) => [key, op.add]),
    [0, 1, 2].map((rest) => [`page ${rest}`, 14_850 + 100 * rest]),
  );
  for (const [index, result] of results.entries()) {
    assert.deepEqual(result, { value: totals.get(`page ${index % 3}`), context: CONTEXT });
  }
});

test("a sum that fails, fails only for its own callers; an amount that is not valid is refused before it is added", async () => {
  const hits = db.bucket("hits");
  const settled = await world.passing(
    WINDOW_MS,
    Promise.allSettled([hits.add("bad", 1), hits.add("good", 1), hits.add("good", 0.5)]),
  );
  assert.deepEqual(
    settled.map(({ status }) => status),
    ["rejected", "fulfilled", "rejected"],
  );
  const [bad] = settled as PromiseRejectedResult[];
  assert.ok(bad?.reason instanceof TimeoutError && bad.reason.mayHaveApplied);
  assert.equal(totals.get("good"), 1);
});

test("each cell has its own sum, and no request has both cells and whole keys", async () => {
  const hits = db.bucket("hits");
  const all = [
    hits.add("a", 1, { sort: "x" }),
    hits.add("ax", 2),
    hits.add("a", 4),
    hits.add("a", 8, { sort: "y" }),
    hits.add("a", 16, { sort: "x" }),
  ];
  await world.passing(WINDOW_MS, Promise.all(all));
  assert.equal(batches.length, 2);
  const rowsOf = (hasCells: boolean) =>
    batches
      .filter((batch) => batch.every(({ sort }) => (sort !== undefined) === hasCells))
      .flatMap((batch) => batch.map(({ key, sort = "", op }) => [key, sort, op.add]));
  const cells = [
    ["a", "x", 17],
    ["a", "y", 8],
  ];
  const keys = [
    ["ax", "", 2],
    ["a", "", 4],
  ];
  assert.deepEqual([rowsOf(true), rowsOf(false)], [cells, keys]);
  const wrong = hits.add("a", 1, { sort: "" });
  await assert.rejects(wrong, { name: "BadRequestError", message: /a sort key is a string that is not empty/ });
});

test("while a request is under way, the next sum grows; increments with other options have their own sum", async () => {
  held = [];
  const hits = db.bucket("hits");
  const first = hits.add("a", 1);
  world.pass(WINDOW_MS);
  await eventually(() => batches.length === 1);
  const others = [hits.add("a", 2), hits.add("a", 3), hits.add("a", 4, { idempotencyKey: true })];
  const most = Number.MAX_SAFE_INTEGER;
  others.push(hits.add("b", most), hits.add("b", -most));
  const answers = held;
  held = undefined;
  for (const answer of answers) answer();
  await world.passing(WINDOW_MS, Promise.all([first, ...others]));
  const sums = batches.slice(1).flat();
  assert.deepEqual(
    sums
      .filter(({ key }) => key === "a")
      .map(({ op }) => op.add)
      .sort(),
    [4, 5],
  );
  assert.ok(
    sums.find(({ op }) => op.add === 4)?.idempotencyKey !== undefined,
    "a sum that counts once has an idempotency key",
  );
  assert.equal(totals.get("b"), 0);
});

test("waiting increments are limited in number and time, and fail when the client is closed", async () => {
  held = [];
  const hits = db.bucket("hits");
  const first = hits.add("a", 1);
  world.pass(WINDOW_MS);
  await eventually(() => batches.length === 1);
  const late = hits.add("a", 1, { timeoutMs: 20 });
  world.pass(WINDOW_MS);
  await assert.rejects(
    world.passing(20 - WINDOW_MS, late),
    (error: MurmurError) => error instanceof TimeoutError && !error.mayHaveApplied,
  );
  const waiting = Array.from({ length: 999 }, () => hits.add("a", 1));
  await assert.rejects(hits.add("a", 1), OverloadedError);
  const ended = Promise.allSettled([first, ...waiting]);
  await db.close();
  const reasons = (await ended).map((each) => (each as PromiseRejectedResult).reason);
  assert.ok(reasons.every((reason) => reason instanceof ClosedError));
  assert.deepEqual([reasons[0]?.mayHaveApplied, reasons[1]?.mayHaveApplied], [true, false]);
  assert.throws(() => db.bucket("hits", { coalesceMs: -1 }), /coalesceMs is a number/);
});

test("after half of its timeout, a window takes no more increments, so that each has at least half of its own timeout", async () => {
  await db.close();
  // The clock moves apart from the timers, as that of a process whose timers are late.
  let nowMs = 0;
  db = new MurmurClient(
    { nodes: cluster.urls, coalesceMs: 1, limits: { sumRequestsMax: 1 } },
    { ...world, nowMs: () => nowMs },
  );
  const given: number[] = [];
  for (const node of cluster.nodes) {
    const { instead } = node;
    node.instead = (asked, response) =>
      given.push(JSON.parse(String(asked.body)).timeoutMs) > 0 && instead(asked, response);
  }
  held = [];
  const hits = db.bucket("hits");
  const all = [hits.add("a", 1, { timeoutMs: 8000 })];
  world.pass(WINDOW_MS);
  await eventually(() => batches.length === 1);
  all.push(hits.add("a", 2, { timeoutMs: 8000 }));
  nowMs = 3900;
  all.push(hits.add("a", 3, { timeoutMs: 8000 }));
  nowMs = 4100;
  all.push(hits.add("a", 4, { timeoutMs: 8000 }), hits.add("a", 5, { timeoutMs: 8000 }));
  const answers = held;
  held = undefined;
  for (const answer of answers) answer();
  await world.passing(WINDOW_MS, Promise.all(all));
  const sums = batches.map((batch) => batch.map(({ op }) => op.add));
  assert.deepEqual(
    [sums, given],
    [
      [[1], [5], [9]],
      [7980, 3880, 7980],
    ],
  );
});
