/** How sums of increments are sent, from `addMany` and with `coalesceMs`: the number of requests, and their retries. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import type { AddResult, MurmurClient, MurmurError } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { CONTEXT, FakeCluster, problem, reply } from "./fake-cluster.js";
import { LONGEST_WAITS, SimWorld } from "./sim-world.js";

interface Item {
  readonly key: string;
  readonly op: { readonly add: number };
  readonly context?: string;
}

interface Batch {
  readonly node: string;
  readonly writes: readonly Item[];
  readonly answer: () => void;
}

const LIMITS = { backoffMs: 0, sumRequestsMax: 2 };

let cluster: FakeCluster;
let world: SimWorld;
let db: MurmurClient;
let batches: Batch[];
let totals: Map<string, number>;
/** The nodes refuse batches with more items. */
let itemsMax: number;
/** True: the test responds to each batch itself. */
let isHeld: boolean;
/** The error for an item in this batch; undefined: it succeeds. */
let refusalOf: (item: Item, batch: number) => object | undefined;

const clockSkew = { status: 503, code: "clock-skew", detail: "as told", mayHaveApplied: false };
const unavailable = { ...clockSkew, code: "unavailable" };

beforeEach(async () => {
  batches = [];
  totals = new Map();
  itemsMax = 1000;
  isHeld = false;
  refusalOf = () => undefined;
  cluster = await FakeCluster.start(2);
  cluster.buckets = [{ bucket: "hits", type: "counter", replication: 3 }];
  for (const node of cluster.nodes) {
    node.instead = ({ body, node: id }, response) => {
      const { writes } = JSON.parse(String(body)) as { writes: Item[] };
      if (writes.length > itemsMax) {
        return problem(response, 413, "too-large", { limits: { batchItemsMax: itemsMax } });
      }
      const number = batches.length;
      const answer = () => void reply(response, 200, { results: writes.map((item) => resultOf(item, number)) });
      batches.push({ node: id, writes, answer });
      if (!isHeld) answer();
      return true;
    };
  }
  world = new SimWorld();
  db = world.client({ nodes: cluster.urls, limits: LIMITS });
});
afterEach(async () => {
  await db.close();
  await cluster.stop();
});

function resultOf(item: Item, batch: number): object {
  const refusal = refusalOf(item, batch);
  if (refusal !== undefined) return refusal;
  totals.set(item.key, (totals.get(item.key) ?? 0) + item.op.add);
  const value = Buffer.from(JSON.stringify({ value: totals.get(item.key) })).toString("base64");
  return { status: 200, value, contentType: "application/json", context: CONTEXT };
}

type Way = (keys: readonly string[], timeoutMs?: number) => Promise<AddResult[]>;

const many: Way = (keys, timeoutMs = 30_000) =>
  db.bucket("hits").addMany(
    keys.map((key) => [key, 1]),
    { timeoutMs },
  );
const summed: Way = (keys, timeoutMs = 30_000) => {
  const hits = db.bucket("hits", { coalesceMs: 1 });
  const told = (key: string) =>
    hits.add(key, 1, { timeoutMs }).then(
      (result): AddResult => ({ ok: true, ...result }),
      (error: MurmurError): AddResult => ({ ok: false, error }),
    );
  return world.passing(1, Promise.all(keys.map(told)));
};
const WAYS = { many, summed };

/** Waits until the client has learned the cluster: then it sends the contexts of registers. */
async function untilLearned(): Promise<void> {
  const write = { bucket: "texts", key: "k", op: { add: 1 } };
  await eventually(async () => {
    await db.batch({ writes: [write] });
    return batches.at(-1)?.writes[0]?.context !== undefined;
  });
}

const keysTo = (count: number) => Array.from({ length: count }, (_, index) => `page ${index}`);
const errorsOf = (results: readonly AddResult[]) =>
  results.map((each) => (each.ok ? undefined : [each.error.code, each.error.mayHaveApplied]));

for (const [name, way] of Object.entries(WAYS)) {
  test(`${name}: exactly sumRequestsMax requests are under way, also after a batch was refused as too large`, async () => {
    for (const most of [1000, 3]) {
      itemsMax = most;
      isHeld = true;
      batches = [];
      const parts = most === 1000 ? 3 : 5;
      const all = way(keysTo(most * parts));
      for (let answered = 0; answered < parts; answered++) {
        await eventually(() => batches.length === Math.min(parts, answered + LIMITS.sumRequestsMax));
        // Any other batch that was sent arrives before these responses.
        await Promise.all(cluster.urls.map((url) => fetch(`${url}/health/ready`)));
        assert.equal(batches.length, Math.min(parts, answered + LIMITS.sumRequestsMax));
        batches[answered]?.answer();
      }
      assert.ok((await all).every(({ ok }) => ok));
      assert.deepEqual(
        batches.map(({ writes }) => writes.length),
        Array(parts).fill(most),
      );
    }
  });

  test(`${name}: only sums that a node refused before any work are sent to another node`, async () => {
    const unknown = { status: 504, code: "timeout", detail: "1 of 2", mayHaveApplied: true };
    const refusals: Record<string, object> = {
      a: unavailable,
      b: unknown,
      c: { ...clockSkew, status: 409, code: "type-mismatch" },
    };
    refusalOf = ({ key }, batch) => (batch === 0 || key === "b" ? refusals[key] : undefined);
    const results = await way(["a", "b", "c", "d"]);
    assert.deepEqual(errorsOf(results), [undefined, ["timeout", true], ["type-mismatch", false], undefined]);
    assert.deepEqual(
      batches.map(({ writes }) => writes.map(({ key }) => key)),
      [["a", "b", "c", "d"], ["a"]],
    );
    assert.notEqual(batches[0]?.node, batches[1]?.node);
    assert.deepEqual(
      [...totals],
      [
        ["d", 1],
        ["a", 1],
      ],
    );
  });

  test(`${name}: after a partition, sums are sent to the other owners, which costs no retry tokens`, async () => {
    await db.close();
    db = world.client({ nodes: cluster.urls, limits: { ...LIMITS, retryTokensMax: 0, retryPercent: 0 } });
    await untilLearned();
    refusalOf = (_item, batch) => (batches[batch]?.node === "n1" ? unavailable : undefined);
    for (let count = 0; count < 4; count++) assert.deepEqual(errorsOf(await way(["a", "b"])), [undefined, undefined]);
    refusalOf = () => unavailable;
    batches = [];
    assert.deepEqual(errorsOf(await way(["a"])), [["unavailable", false]]);
    assert.equal(batches.length, 2);
  });

  test(`${name}: sums fail when the attempts, the retry tokens or the time are used up`, async () => {
    refusalOf = () => ({ ...unavailable, code: "overloaded" });
    for (const [limits, timeoutMs, asked] of [
      [{ attemptsMax: 3 }, 2000, 3],
      [{ retryTokensMax: 1 }, 2000, 2],
      [{ backoffMs: 1000, backoffMsMax: 1000 }, 900, 1],
    ] as const) {
      await db.close();
      batches = [];
      world = new SimWorld(LONGEST_WAITS);
      db = world.client({ nodes: cluster.urls, limits: { ...LIMITS, ...limits } });
      assert.deepEqual(errorsOf(await way(["a", "b"], timeoutMs)), Array(2).fill(["overloaded", false]));
      assert.equal(batches.length, asked, JSON.stringify(limits));
    }
  });

  test(`${name}: sums that wait for a retry fail when the client is closed`, async () => {
    await db.close();
    const waitMs = 400;
    world = new SimWorld(LONGEST_WAITS);
    const limits = { ...LIMITS, backoffMs: waitMs, backoffMsMax: waitMs };
    db = world.client({ nodes: cluster.urls, limits });
    refusalOf = () => unavailable;
    const results = way(["a"]);
    await eventually(() => world.timers.includes(waitMs));
    await db.close();
    assert.deepEqual(errorsOf(await results), [["closed", false]]);
  });
}

test("the caller of addMany may abort it while increments wait for a retry", async () => {
  await db.close();
  const waitMs = 50_000;
  const stop = new AbortController();
  world = new SimWorld(LONGEST_WAITS);
  db = world.client({ nodes: cluster.urls, limits: { backoffMs: waitMs, backoffMsMax: waitMs } });
  refusalOf = () => unavailable;
  const given = db.bucket("hits").addMany([["a", 1]], { timeoutMs: 2 * waitMs, signal: stop.signal });
  await eventually(() => world.timers.includes(waitMs));
  stop.abort(new Error("no longer wanted"));
  await assert.rejects(given, /no longer wanted/);
  assert.deepEqual(world.timers, []);
});

test("after a batch was refused for clock skew, other nodes are preferred for a while", async () => {
  await db.close();
  db = world.client({ nodes: cluster.urls, limits: { ...LIMITS, unavailableRestMs: 60_000 } });
  const write = { bucket: "hits", key: "a", op: { add: 1 } };
  refusalOf = (_item, batch) => (batch === 0 ? clockSkew : undefined);
  const { writes } = await db.batch({ writes: [write, write] });
  assert.deepEqual(errorsOf(writes as AddResult[]), Array(2).fill(["clock-skew", false]));
  for (let count = 0; count < 4; count++) await db.batch({ writes: [write] });
  assert.deepEqual(new Set(batches.slice(1).map(({ node }) => node)).size, 1);
  assert.notEqual(batches[1]?.node, batches[0]?.node);
});
