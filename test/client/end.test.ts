/** Closing a client: no work goes on, and no timer or connection keeps the process alive. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { type ClientWorld, REAL_WORLD } from "../../src/client/world.js";
import { eventually } from "../eventually.js";
import { FakeCluster, problem } from "./fake-cluster.js";

let cluster: FakeCluster;
/** The delays of all timers that keep the process alive. */
let waiting: Set<number>;
let world: ClientWorld;

beforeEach(async () => {
  cluster = await FakeCluster.start(2);
  waiting = new Set();
  world = {
    ...REAL_WORLD,
    random: { u32: () => 2 ** 32 - 1 },
    after(delayMs, fn) {
      const delay = Math.round(delayMs);
      const forget = () => waiting.delete(delay);
      const cancel = REAL_WORLD.after(delayMs, () => {
        forget();
        fn();
      });
      waiting.add(delay);
      return () => {
        forget();
        cancel();
      };
    },
  };
});
afterEach(() => cluster.stop());

test("the wait between two attempts of a batch ends when the caller aborts it, or when the client is closed", async () => {
  for (const node of cluster.nodes) node.instead = (_asked, response) => problem(response, 503, "overloaded");
  const waitMs = 50_000;
  const limits = { backoffMs: waitMs, backoffMsMax: waitMs, timeoutMs: 2 * waitMs };
  const db = new MurmurClient({ nodes: cluster.urls, limits }, world);
  const stop = new AbortController();
  const aborted = db.batch({ signal: stop.signal });
  await eventually(() => waiting.has(waitMs));
  stop.abort(new Error("no longer wanted"));
  assert.deepEqual([...waiting], []);
  await assert.rejects(aborted, /no longer wanted/);
  const closed = assert.rejects(db.batch({}), { name: "ClosedError" });
  await eventually(() => waiting.has(waitMs));
  await db.close();
  assert.deepEqual([...waiting], []);
  await closed;
});

test("a call that is answered keeps no timer, even if another node never answers it", async () => {
  cluster.isKnown = false;
  const limits = { hedgeMsMin: 1, hedgeUnmeasuredMs: 1, timeoutMs: 60_000 };
  const db = new MurmurClient({ nodes: cluster.urls, limits }, world);
  for (const node of cluster.nodes) node.instead = () => cluster.asked.length === 1;
  assert.equal((await db.bucket("b").get("k")).found, false);
  assert.deepEqual([cluster.asked.length, ...waiting], [2]);
  await db.close();
});

test("increments that wait to be sent together fail when the client is closed", async () => {
  const db = new MurmurClient({ nodes: cluster.urls, coalesceMs: 900 }, world);
  const added = assert.rejects(db.bucket("hits").add("a", 1), { name: "ClosedError", mayHaveApplied: false });
  assert.ok(waiting.has(900));
  await db.close();
  await added;
  assert.deepEqual([...waiting], []);
});

test("a client that is closed while it learns the ring leaves no connection open, and asks no other node", async () => {
  cluster.answer = () => cluster.lookedAt++;
  const db = new MurmurClient({ nodes: cluster.urls }, world);
  await db.bucket("b").get("k");
  await eventually(() => cluster.lookedAt === 1);
  await db.close();
  await eventually(() => cluster.nodes.every(({ sockets }) => sockets.size === 0));
  assert.equal(cluster.lookedAt, 1);
});
