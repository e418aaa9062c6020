/** Calls that are not about a single key: which nodes get them, after which failures, and their deadlines. */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { afterEach, beforeEach, test } from "node:test";
import type { MurmurClient } from "../../src/client/client.js";
import { Deadline, eventually } from "../eventually.js";
import { CONTEXT, FakeCluster, type FakeNode, problem, reply } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

let cluster: FakeCluster;
let world: SimWorld;
let db: MurmurClient;
let bad: FakeNode;

/** With the long `probeMs`, a node that is out stays out during a test. */
const limits = { unavailableRestMs: 0, backoffMs: 0, hedgeMsMin: 1, hedgeUnmeasuredMs: 1, probeMs: 60_000 };

beforeEach(async () => {
  cluster = await FakeCluster.start(3);
  for (const node of cluster.nodes) node.instead = answers;
  bad = cluster.node("n2");
  world = new SimWorld();
  db = world.client({ nodes: cluster.urls, limits });
});
afterEach(async () => {
  await db.close();
  await cluster.stop();
});

type Deed = FakeNode["instead"];

const answers: Deed = (_asked, response) =>
  reply(response, 200, { results: [{ status: 404, context: CONTEXT }], keys: [], cells: [] });
const silent: Deed = () => true;
/** Does not respond, and lets the client's time pass until the node seems lost, or else until the call's deadline. */
const lost: Deed = () => {
  world.passToNextTimer();
  return true;
};
/** Does not respond until the call's deadline has passed. */
const outlasts: Deed = () => {
  world.pass(TIMEOUT_MS);
  return true;
};
const breaks: Deed = (_asked, response) => response.destroy() !== undefined;
const leaves: Deed = (_asked, response) => problem(response, 503, "draining", {}, { Connection: "close" });

const TIMEOUT_MS = 2000;
const batch = (timeoutMs = TIMEOUT_MS) => db.batch({ reads: [{ bucket: "b", key: "k" }], timeoutMs });

/** Replaces `db` by a new client, which knows nothing about the nodes. */
async function fresh(): Promise<void> {
  await db.close();
  db = world.client({ nodes: cluster.urls, limits });
  bad.asked.length = 0;
}

test("a node that is silent, breaks connections or stops gets no more batches, pages and ranges", async () => {
  for (const [deed, times] of [
    [outlasts, 1],
    [breaks, 3],
    [leaves, 1],
  ] as const) {
    await fresh();
    bad.instead = deed;
    for (const deadline = new Deadline(); bad.asked.length < times; deadline.check()) await batch().catch(() => {});
    for (let count = 0; count < 6; count++) {
      await batch();
      await db.bucket("b").keys();
      await db.bucket("b").range("k");
    }
    assert.equal(bad.asked.length, times);
  }
});

test("a node that refuses connections gets no more batches; one that responds with errors does", async () => {
  bad.instead = (_asked, response) => problem(response, 504, "timeout");
  for (const deadline = new Deadline(); bad.asked.length < 5; deadline.check()) await batch();
  const nodes = cluster.urls.toReversed();
  cluster.isKnown = false;
  await bad.stop();
  await db.close();
  db = world.client({ nodes, limits });
  for (let count = 0; count < 10; count++) await batch();
  assert.equal(db.stats().retries, 1);
});

test("a call may wait for busy nodes many times without a warning of a memory leak", async () => {
  for (const node of cluster.nodes) {
    node.instead = (_asked, response) => problem(response, 503, "overloaded", {}, { "Retry-After": "1" });
  }
  let warnings = 0;
  const onWarning = () => warnings++;
  process.on("warning", onWarning);
  let isOver = false;
  const refused = assert.rejects(batch(15_500), { code: "overloaded" }).finally(() => (isOver = true));
  await eventually(() => {
    if (world.timers.includes(1000)) world.pass(1000);
    return isOver;
  });
  await refused;
  process.off("warning", onWarning);
  assert.equal(warnings, 0);
});

test("when a node seems lost, its request is sent to another node during the call, but only if it may be repeated", async () => {
  bad.instead = lost;
  const named = { bucket: "b", key: "k", value: 1, idempotencyKey: "once" };
  for (const call of [
    () => db.batch({ reads: [{ bucket: "b", key: "k" }] }),
    () => db.batch({ writes: [named] }),
    () => db.bucket("b").keys(),
    () => db.bucket("b").range("k"),
  ]) {
    await fresh();
    for (const deadline = new Deadline(); bad.asked.length === 0; deadline.check()) await call();
  }
  await fresh();
  bad.instead = outlasts;
  const { idempotencyKey: _, ...unnamed } = named;
  const write = async () => {
    for (const deadline = new Deadline(); bad.asked.length === 0; deadline.check())
      await db.batch({ writes: [unnamed] });
  };
  await assert.rejects(write, { name: "TimeoutError", mayHaveApplied: true });
  assert.equal(bad.asked.length, 1);
});

test("if a node that seemed lost still responds, its response counts, even after other nodes have refused", async () => {
  const refuses: Deed = (_asked, response) => problem(response, 504, "timeout");
  let respondToFirst = () => false;
  for (const node of cluster.nodes) {
    node.instead = (asked, response) => {
      if (cluster.asked.length > 1) return refuses(asked, response);
      respondToFirst = () => answers(asked, response);
      return true;
    };
  }
  const answered = batch();
  for (const count of [1, 2]) {
    await eventually(() => cluster.asked.length === count);
    world.passToNextTimer();
  }
  await eventually(() => cluster.asked.length === 3);
  respondToFirst();
  const { reads } = await answered;
  assert.equal(reads.length, 1);
});

test("after the first response, no more nodes get the request", async () => {
  await fresh();
  const held: ServerResponse[] = [];
  for (const node of cluster.nodes) {
    node.instead = (asked, response) => {
      held.push(response);
      return held.length === 2 ? answers(asked, held[0] as ServerResponse) : lost(asked, response);
    };
  }
  await batch();
  await world.passing(TIMEOUT_MS, once(held[1] as ServerResponse, "close"));
  assert.equal(cluster.asked.length, 2);
});

test("if two nodes are silent, a third one gets the request during the same call", async () => {
  for (const id of ["n1", "n2"]) cluster.node(id).instead = lost;
  await fresh();
  const { reads } = await batch();
  assert.equal(reads.length, 1);
});

test("a silent node delays only one of several callers, not all of them one after the other", async () => {
  bad.instead = silent;
  let answered = 0;
  const work = async (): Promise<void> => {
    for (const deadline = new Deadline(); ; deadline.check()) {
      await batch(60_000);
      answered++;
    }
  };
  const workers = [work(), work()].map((worker) => assert.rejects(worker, { name: "ClosedError" }));
  await eventually(() => answered >= 30);
  assert.equal(bad.asked.length, 1);
  await db.close();
  await Promise.all(workers);
});

test("after a partition, each owner gets a request for cells once, and each node one for keys; this costs no retry tokens", async () => {
  await db.close();
  db = world.client({ nodes: cluster.urls, limits: { ...limits, retryTokensMax: 0, retryPercent: 0 } });
  const rows = db.bucket("b");
  // Once the client has learned the ring, it sends requests to the first owner.
  await db.describeBucket("b");
  const refuses: Deed = (_asked, response) => problem(response, 503, "unavailable");
  for (const id of ["n1", "n2"]) cluster.node(id).instead = refuses;
  for (let count = 0; count < 6; count++) {
    await rows.range("k");
    await rows.keys();
  }
  cluster.node("n3").instead = refuses;
  for (const node of cluster.nodes) node.asked.length = 0;
  await assert.rejects(rows.deleteCells("k"), { name: "UnavailableError", mayHaveApplied: false });
  assert.equal(cluster.asked.length, 3);
});

/** Sends one byte in each 5 ms of the client's time, so that the connection is never silent for long. */
function drips(response: ServerResponse): true {
  response.writeHead(200, { "Content-Length": 1_000_000 });
  const dripping = setInterval(() => {
    response.write(" ");
    world.pass(5);
  }, 5);
  response.once("close", () => clearInterval(dripping));
  return true;
}

test("a call ends at its deadline, even if a response has begun", async () => {
  for (const node of cluster.nodes) node.instead = (_asked, response) => drips(response);
  const late = db.batch({ writes: [{ bucket: "b", key: "k", value: 1 }], timeoutMs: 50 });
  await assert.rejects(late, { name: "TimeoutError", mayHaveApplied: true, message: /no answer within 50 ms/ });
  await assert.rejects(db.bucket("b").keys({ timeoutMs: 50 }), { name: "TimeoutError", mayHaveApplied: false });
});

test("if a node sends the cluster too slowly, the client asks another one", async () => {
  await db.close();
  const { answer } = cluster;
  let isCut = false;
  cluster.answer = (_path, response) => {
    cluster.answer = answer;
    // The time stops at the timeout, or the next node would have none either.
    response.writeHead(200, { "Content-Length": 1_000_000 });
    for (let passedMs = 0; passedMs < 20; passedMs += 5) {
      response.write(" ");
      world.pass(5);
    }
    response.once("close", () => (isCut = true));
  };
  db = world.client({ nodes: cluster.urls, limits: { refreshTimeoutMs: 20 } });
  await batch();
  await eventually(() => cluster.lookedAt === 2 && isCut);
});
