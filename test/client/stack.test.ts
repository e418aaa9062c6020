/** The stack of an error names the function that called the client. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Bucket, MurmurClient, MurmurError } from "../../src/client/client.js";
import { FakeCluster, problem } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

let cluster: FakeCluster;
let db: MurmurClient;
before(async () => {
  cluster = await FakeCluster.start(1);
  for (const node of cluster.nodes) node.instead = (_asked, response) => problem(response, 400, "bad-request");
  db = new SimWorld().client({ nodes: cluster.urls });
});
after(async () => {
  await db.close();
  await cluster.stop();
});

const calls: Record<string, (bucket: Bucket) => Promise<unknown>> = {
  get: (bucket) => bucket.get("k"),
  count: (bucket) => bucket.count("k"),
  put: (bucket) => bucket.put("k", 1),
  "put of what cannot be stored": (bucket) => bucket.put("k", Number.NaN),
  delete: (bucket) => bucket.delete("k"),
  add: (bucket) => bucket.add("k", 1),
  editMap: (bucket) => bucket.editMap("k", {}),
  keys: (bucket) => bucket.keys(),
  eachKey: (bucket) => bucket.eachKey().next(),
  eachCell: (bucket) => bucket.eachCell("k").next(),
  deleteCells: (bucket) => bucket.deleteCells("k"),
  batch: () => db.batch({ reads: [{ bucket: "b", key: "k" }] }),
};

test("the stack of an error names the function that awaited the call", async () => {
  for (const [name, call] of Object.entries(calls)) {
    const saveOrder = async () => {
      await call(db.bucket("b"));
    };
    const { stack } = (await saveOrder().catch((error: MurmurError) => error)) as MurmurError;
    assert.match(stack ?? "", /^BadRequestError: bad-request: .*\n(.*\n)*.*at async saveOrder/, name);
  }
});

test("without an await, the stack of refused arguments names the function that called", async () => {
  function saveOrder(): Promise<unknown> {
    return db.bucket("b").put("", 1);
  }
  const stack = await new Promise((resolve) => saveOrder().catch((error: MurmurError) => resolve(error.stack)));
  assert.match(`${stack}`, /at saveOrder/);
});

test("of the calls beyond requestsPendingMax, one in each second pays for a stack trace", async (context) => {
  const world = new SimWorld();
  const full = world.client({ nodes: cluster.urls, limits: { requestsPendingMax: 1 } });
  context.after(() => full.close());
  const { stackTraceLimit } = Error;
  const saveOrder = async () => {
    await full.bucket("b").put("k", 1);
  };
  const failure = async () => (await saveOrder().catch((error) => error)) as MurmurError;

  void failure();
  const [first, second] = [await failure(), await failure()];
  world.pass(1000);
  const later = await failure();

  for (const { stack } of [first, later]) assert.match(stack ?? "", /at async saveOrder/);
  assert.match(second.message, /^overloaded: bucket\("b"\)\.put: .*requestsPendingMax/);
  assert.equal(second.stack, `OverloadedError: ${second.message}`);
  assert.equal(Error.stackTraceLimit, stackTraceLimit);
});
