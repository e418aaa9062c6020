/** `keys`, `range` and `find` before a node whose pages are short or empty, as among many expired values. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { FakeCluster, reply } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

/** The names on a page, or the code with which the node refuses it. */
type Answer = readonly string[] | string;

/** The position of a page is its index in `answers`, and a NUL, in which the `next` of a real range ends. */
async function setUp(context: TestContext, answers: readonly Answer[], { value = "", pageMs = 0 } = {}) {
  const cluster = await FakeCluster.start(1);
  const world = new SimWorld();
  const db = world.client({ nodes: cluster.urls });
  context.after(() => db.close().then(() => cluster.stop()));
  const limits: (string | null)[] = [];
  cluster.node("n1").instead = ({ query }, response) => {
    const index = Number.parseInt(query.get("after") ?? query.get(query.has("reverse") ? "to" : "from") ?? "0", 10);
    const keys = answers[index] as Answer;
    limits.push(query.get("limit"));
    world.pass(pageMs);
    if (typeof keys === "string") return reply(response, 400, { code: keys, detail: "refused" });
    const items = keys.map((key) => ({ key, sort: key, context: "", contentType: "text/plain", value }));
    const next = index + 1 < answers.length ? `${index + 1}\0` : null;
    return reply(response, 200, { keys, items, cells: items, type: "register", next });
  };
  return { bucket: db.bucket("offers"), limits };
}

test("keys, range and find go on past empty and short pages until they have their limit", async (context) => {
  const { bucket, limits } = await setUp(context, [[], ["a"], [], ["b", "c"], ["d"]]);
  const expected = { keys: ["a", "b", "c"], next: "4\0" };
  assert.deepEqual(await bucket.keys({ limit: 3 }), expected);
  const found = await bucket.index("byEnd").find({ limit: 3 });
  assert.deepEqual({ keys: found.items.map(({ key }) => key), next: found.next }, expected);
  for (const reverse of [false, true]) {
    const { cells, next } = await bucket.range("k", { limit: 3, reverse });
    assert.deepEqual({ keys: cells.map(({ sort }) => sort), next }, expected);
  }
  assert.equal(limits.join(""), "3322".repeat(4));
  assert.deepEqual(await bucket.keys(), { keys: ["a", "b", "c", "d"], next: undefined });
});

test("a key that moves to a later page of the node comes once in the page of find", async (context) => {
  const { bucket } = await setUp(context, [["a"], ["b", "a"]]);
  assert.deepEqual(
    (await bucket.index("byEnd").find()).items.map(({ key }) => key),
    ["a", "b"],
  );
});

test("a page that is short because of large values is not filled", async (context) => {
  const { bucket } = await setUp(context, [["a"], ["b"]], { value: "A".repeat(2 ** 20) });
  assert.equal((await bucket.range("k")).next, "1\0");
});

test("a call whose time is nearly over says how far it has come", async (context) => {
  const { bucket } = await setUp(context, Array(50).fill([]), { pageMs: 50 });
  assert.deepEqual(await bucket.keys({ timeoutMs: 1000 }), { keys: [], next: "18\0" });
});

test("the refusal of a further request ends a page that has items, and fails an empty one", async (context) => {
  const { bucket } = await setUp(context, [["a"], [], "bad-request"]);
  assert.deepEqual(await bucket.keys(), { keys: ["a"], next: "2\0" });
  await assert.rejects(bucket.keys({ after: "1\0" }), { code: "bad-request" });
});
