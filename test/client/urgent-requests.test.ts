/** The requests of a background client that others wait for. The node's queue stands still, so any other would hang. */
import assert from "node:assert/strict";
import { AsyncResource } from "node:async_hooks";
import { type TestContext, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import type { BeginPiece } from "../../src/core/coordinator/slicing.js";
import { ClientActivity } from "../../src/core/jobs/client-activity.js";
import { BackgroundQueue } from "../../src/core/queue/background-queue.js";
import { eventually } from "../eventually.js";
import { startOneNode } from "../one-node.js";

async function started(context: TestContext) {
  const node = await startOneNode("buckets: { stock: { writes: agreed } }");
  const limits = { socketsMax: 1, framesAfter: 1_000_000 };
  const job = new MurmurClient({ nodes: [node.url], priority: "background", limits });
  context.after(() => job.close().then(node.stop));
  await job.ready();
  await node.db.bucket("stock").put("tea", 0);
  context.mock.getter(ClientActivity.prototype, "isBusy", () => true);
  const slicing = context.mock.method(BackgroundQueue.prototype, "slicingFor").mock;
  const normal = context.mock.method(ClientActivity.prototype, "onNormalRequest").mock;

  const held: BeginPiece[] = [];
  let waiting: Promise<unknown> | undefined;
  const halt = () => {
    slicing.mockImplementation(() => ({
      clientRoundTripMs: 0,
      mustYield: () => true,
      add: (_, begin) => void held.push(begin),
    }));
    normal.resetCalls();
  };
  // These requests are bound to this context, so that they belong to no call whose function makes them.
  const fillConnections = AsyncResource.bind(async () => {
    waiting = Promise.all([job.bucket("b").get("k"), job.batch({ reads: [{ bucket: "b", key: "k" }] })]);
    await eventually(() => held.length === 2);
  });
  const assertNoneHasWaited = async () => {
    const counts = { waiting: held.length, normal: normal.callCount() };
    // The pieces begin within a turn of the node, which a further request provides.
    slicing.mockImplementation(() => {
      for (const begin of held.splice(0)) begin(() => {});
      return undefined;
    });
    await fetch(`${node.url}/v1/buckets/b/keys/k`, { headers: { "Murmur-Priority": "background" } });
    await waiting;
    assert.deepEqual(counts, { waiting: 2, normal: 0 });
  };
  return { node, job, halt, fillConnections, assertNoneHasWaited };
}

type Change = (count: number | undefined) => Promise<number>;
const CALLS = {
  update: (job: MurmurClient, change: Change) => job.bucket<number>("stock").update("tea", change),
  transaction: (job: MurmurClient, change: Change) =>
    job.transaction(async (tx) => tx.put("stock", "tea", await change((await tx.get<number>("stock", "tea")).value))),
};

for (const [name, call] of Object.entries(CALLS))
  test(`a background ${name} that has lost runs again without waiting, and makes no node busy`, async (context) => {
    const { node, job, halt, fillConnections, assertNoneHasWaited } = await started(context);
    await call(job, async (count = 0) => {
      if (count === 10) await fillConnections();
      await job.bucket("prices").get("tea");
      if (count === 0) await node.db.bucket("stock").put("tea", 10).then(halt);
      return count + 1;
    });
    await assertNoneHasWaited();
    assert.equal((await node.db.bucket("stock").get("tea")).value, 11);
  });

test("a background client takes, renews and releases a lock without waiting", async (context) => {
  const { job, halt, fillConnections, assertNoneHasWaited } = await started(context);
  halt();
  await fillConnections();
  const lock = await job.bucket("stock").lock("leader", { ttl: "1m" });
  await lock.renew();
  await lock.release();
  await assertNoneHasWaited();
});

test("a wrong value in a header of background requests is refused", async (context) => {
  const { node } = await started(context);
  for (const name of ["Murmur-Urgent", "Murmur-Round-Trip"]) {
    const headers = { "Murmur-Priority": "background", [name]: "-1" };
    const response = await fetch(`${node.url}/v1/buckets/b/keys`, { headers });
    assert.equal(response.status, 400);
    assert.match(await response.text(), new RegExp(`${name} takes`));
  }
});
