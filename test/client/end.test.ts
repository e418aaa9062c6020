/** Closing a client: no work goes on, and no timer or connection keeps the process alive. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import { eventually } from "../eventually.js";
import { FakeCluster, problem } from "./fake-cluster.js";
import { LONGEST_WAITS, SimWorld } from "./sim-world.js";

let cluster: FakeCluster;
let world: SimWorld;

beforeEach(async () => {
  cluster = await FakeCluster.start(2);
  world = new SimWorld(LONGEST_WAITS);
});
afterEach(() => cluster.stop());

test("the wait between two attempts of a batch ends when the caller aborts it, or when the client is closed", async () => {
  for (const node of cluster.nodes) node.instead = (_asked, response) => problem(response, 503, "overloaded");
  const waitMs = 50_000;
  const limits = { backoffMs: waitMs, backoffMsMax: waitMs, timeoutMs: 2 * waitMs };
  const db = world.client({ nodes: cluster.urls, limits });
  const stop = new AbortController();
  const aborted = db.batch({ signal: stop.signal });
  await eventually(() => world.timers.includes(waitMs));
  stop.abort(new Error("no longer wanted"));
  assert.deepEqual(world.timers, []);
  await assert.rejects(aborted, /no longer wanted/);
  const closed = assert.rejects(db.batch({}), { name: "ClosedError" });
  await eventually(() => world.timers.includes(waitMs));
  await db.close();
  assert.deepEqual(world.timers, []);
  await closed;
});

test("a call that has its response keeps no timer, even if another node never responds to it", async () => {
  cluster.isKnown = false;
  const db = world.client({ nodes: cluster.urls });
  for (const node of cluster.nodes) node.instead = () => cluster.asked.length === 1;
  const read = db.bucket("b").get("k");
  await eventually(() => cluster.asked.length === 1);
  world.passToNextTimer();
  assert.equal((await read).found, false);
  assert.deepEqual([cluster.asked.length, ...world.timers], [2]);
  await db.close();
});

test("increments that wait to be sent together fail when the client is closed", async () => {
  const db = world.client({ nodes: cluster.urls, coalesceMs: 900 });
  const added = assert.rejects(db.bucket("hits").add("a", 1), { name: "ClosedError", mayHaveApplied: false });
  assert.ok(world.timers.includes(900));
  await db.close();
  await added;
  assert.deepEqual(world.timers, []);
});

test("a client that is closed while it learns the ring leaves no connection open, and asks no other node", async () => {
  const answer = cluster.answer.bind(cluster);
  // The nodes take part in the vote, and are silent afterwards.
  cluster.answer = (path, response) =>
    response.req.headers.connection === "close" ? answer(path, response) : cluster.lookedAt++;
  const db = world.client({ nodes: cluster.urls });
  await db.bucket("b").get("k");
  await eventually(() => cluster.lookedAt === 1);
  await db.close();
  await eventually(() => cluster.nodes.every(({ sockets }) => sockets.size === 0));
  assert.equal(cluster.lookedAt, 1);
});
