/** The pages of `entries` over links of any width, on the client's virtual time. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { MurmurClientOptions } from "../../src/client/client.js";
import { startOneNode } from "../one-node.js";
import { FakeCluster, reply } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

const TIMEOUT_MS = 2000;

interface Scene {
  readonly count: number;
  readonly bytesOf: (index: number) => number;
  readonly bytesPerMs?: number;
  readonly roundTripMs?: number;
  readonly type?: string;
  /** The node hangs after so many requests. */
  readonly responses?: number;
  readonly limit?: number;
  readonly priority?: MurmurClientOptions["priority"];
}

async function walk(context: TestContext, scene: Scene) {
  const { count, bytesOf, bytesPerMs = 2000, roundTripMs = 80, type = "register", responses = Infinity } = scene;
  const cluster = await FakeCluster.start(1);
  cluster.buckets = [{ bucket: "b", type, ...(type === "row" && { cells: "register" }), replication: 3 }];
  const world = new SimWorld();
  const db = world.client({ nodes: cluster.urls, priority: scene.priority });
  context.after(() => db.close().then(() => cluster.stop()));
  await db.ready();

  const limits: number[] = [];
  cluster.node("n1").instead = ({ query }, response) => {
    const [first, limit] = [Number(query.get("after")), Number(query.get("limit") ?? 1000)];
    const entries = Array.from({ length: Math.min(limit, count - first) }, (_, at) => ({
      key: String(first + at),
      contentType: "text/plain",
      value: Buffer.alloc(bytesOf(first + at)).toString("base64"),
      context: "AQ",
    }));
    const page = { keys: [], entries, next: first + limit < count ? String(first + limit) : null };
    const tookMs = limits.push(limit) > responses ? Infinity : roundTripMs + JSON.stringify(page).length / bytesPerMs;
    world.pass(Math.min(tookMs, TIMEOUT_MS));
    if (tookMs < TIMEOUT_MS) reply(response.setHeader("Murmur-Took", 10), 200, page);
    return true;
  };

  let yielded = 0;
  const readAll = async () => {
    for await (const { key } of db.bucket("b").entries({ limit: scene.limit })) assert.equal(key, String(yielded++));
    return yielded;
  };
  return { outcome: await readAll().catch((error) => error.code), limits, asked: cluster.asked.slice(-limits.length) };
}

const WALKS: Record<string, Scene> = {
  "documents over 16 Mbit/s": { count: 1500, bytesOf: () => 4000 },
  "small values over 256 kbit/s": { count: 1500, bytesOf: () => 100, bytesPerMs: 32 },
  "large values behind small ones": { count: 1100, bytesOf: (index) => (index < 100 ? 1 : 4000) },
  "rows with one large cell each": { count: 100, bytesOf: () => 40_000, type: "row" },
};
for (const [name, scene] of Object.entries(WALKS))
  test(`a walk with the defaults yields all ${name}`, async (context) => {
    assert.equal((await walk(context, scene)).outcome, scene.count);
  });

test("small values keep their large pages at any distance, and so do documents on a wide link", async (context) => {
  for (const scene of [
    { bytesOf: () => 100, roundTripMs: 1200 },
    { bytesOf: () => 1000, roundTripMs: 1, bytesPerMs: 100_000 },
  ])
    assert.deepEqual((await walk(context, { ...scene, count: 2100 })).limits, [100, 1000, 1000]);
});

test("a hung node fails a walk after two timeouts at most, and a caller's limit is never changed", async (context) => {
  const cases: [Partial<Scene>, number[]][] = [
    [{ responses: 0 }, [100]],
    [{ responses: 1 }, [100, 1000, 1]],
    [{ responses: 1, limit: 500 }, [500, 500]],
  ];
  for (const [scene, expected] of cases) {
    const { outcome, limits } = await walk(context, { count: 2000, bytesOf: () => 1, ...scene });
    assert.deepEqual([outcome, limits], ["timeout", expected]);
  }
});

test("a background walk tells its round trip, without the node's own time", async (context) => {
  const { asked } = await walk(context, { count: 200, bytesOf: () => 1, bytesPerMs: Infinity, priority: "background" });
  assert.deepEqual(
    asked.map(({ headers }) => headers["murmur-round-trip"]),
    [undefined, "70"],
  );
});

test("a walk keeps to a low listKeysMax", async (context) => {
  const { db, stop } = await startOneNode("limits: { listKeysMax: 2 }");
  context.after(stop);
  for (const key of "abcde") await db.bucket("b").put(key, 1);
  const keys: string[] = [];
  for await (const { key } of db.bucket("b").entries()) keys.push(key);
  assert.equal(keys.sort().join(""), "abcde");
});
