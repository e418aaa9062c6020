/** The client's connections to a real HTTP server: they begin with HTTP, and change to frames. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { Agent, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { after, before, type TestContext, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { Endpoint, HEALTH } from "../../src/client/connection/endpoint.js";
import type { HttpOutcome, HttpRequest, Sent } from "../../src/client/connection/messages.js";
import { PendingRequest, Pool } from "../../src/client/connection/pool.js";
import { CLIENT_LIMITS, type ClientLimits } from "../../src/client/limits.js";
import { REAL_WORLD } from "../../src/client/time/world.js";
import { eventually } from "../eventually.js";
import { startEdge, type TestEdge } from "../server/http/harness.js";

const GET: HttpRequest = { method: "GET", path: "/v1/buckets/b/keys/k", headers: [], body: undefined };
const ROUNDS_MAX = 100;

let edge: TestEdge;
before(async () => {
  edge = await startEdge();
});
after(() => edge.stop());

/** A pool whose further requests go in frames. */
async function framedPool(limits: Partial<ClientLimits> = {}, onUnexpectedData = () => {}): Promise<Pool> {
  const url = `http://127.0.0.1:${edge.server.port}`;
  const pool = new Pool(url, { ...CLIENT_LIMITS, framesAfter: 1, ...limits }, onUnexpectedData, () => []);
  for (let round = 0; round < ROUNDS_MAX; round++) if (await isFramed(pool)) return pool;
  throw new Error("no request went in a frame");
}

async function isFramed(pool: Pool): Promise<boolean> {
  let sent: Sent | undefined;
  const outcome = await new Promise<HttpOutcome>((resolve) => {
    sent = pool.send(GET, resolve);
  });
  assert.equal(outcome.kind, "response");
  return !(sent instanceof PendingRequest);
}

function ask(pool: Pool, question: Partial<HttpRequest>): Promise<HttpOutcome> {
  return new Promise((resolve) => pool.send({ ...GET, ...question }, resolve));
}

test("a connection that had requests over HTTP before stays open with frames", async () => {
  let unexpected = 0;
  const pool = await framedPool({}, () => unexpected++);
  for (let round = 0; round < 5; round++) assert.ok(await isFramed(pool));
  assert.equal(unexpected, 0);
  pool.destroy();
});

/** Sends a burst through a new pool, and returns how many of its requests have gone over HTTP. */
async function httpRequestsOfBurst(context: TestContext, port: number): Promise<number> {
  const pool = new Pool(`http://127.0.0.1:${port}`, { ...CLIENT_LIMITS, framesAfter: 16 }, assert.fail, () => []);
  context.after(() => pool.destroy());
  const outcomes = await Promise.all(Array.from({ length: 64 }, () => ask(pool, {})));
  assert.deepEqual(new Set(outcomes.map(({ kind }) => kind)), new Set(["response"]));
  return outcomes.filter((outcome) => outcome.kind === "response" && "connection" in outcome.headers).length;
}

test("the burst of a new client waits for frames, and opens no connection for each request", async (context) => {
  assert.equal(await httpRequestsOfBurst(context, edge.server.port), 16);
});

for (const isSilent of [false, true]) {
  test(`a burst goes over HTTP if a proxy ${isSilent ? "ignores" : "refuses"} the upgrade`, async (context) => {
    const proxy = createServer(({ headers }, response) => {
      if (!isSilent || headers.upgrade === undefined) response.end();
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    context.after(() => proxy.close().closeAllConnections());
    assert.equal(await httpRequestsOfBurst(context, (proxy.address() as AddressInfo).port), 64);
  });
}

test("a connection with frames gets no request after a pause of the process", async (context) => {
  const pool = await framedPool();
  const { now } = Date;
  context.mock.method(Date, "now", () => now() + 3000);
  assert.equal(await isFramed(pool), false);
  pool.destroy();
});

test("responses name the step once the cluster has changed, over HTTP and in frames", async () => {
  const pool = await framedPool();
  const stepOf = (outcome: HttpOutcome) => outcome.kind === "response" && outcome.headers["murmur-step"];
  assert.equal(stepOf(await ask(pool, {})), undefined);
  edge.store.topologyVersion = 8;
  assert.equal(stepOf(await ask(pool, {})), "8");
  assert.equal(stepOf(await new Promise((resolve) => pool.sendBulk(GET, resolve))), "8");
  edge.store.topologyVersion = 1;
  pool.destroy();
});

test("small pages of cells and of queries go in frames, and large ones over HTTP", async (context) => {
  const db = new MurmurClient({ nodes: [`http://127.0.0.1:${edge.server.port}`], limits: { framesAfter: 0 } });
  context.after(() => db.close());
  const { mock } = context.mock.method(Pool.prototype, "sendBulk");
  // The node refuses these requests, since the bucket has neither cells nor an index. Only their way matters here.
  const goesInFrame = async (page: Promise<unknown>) => {
    await assert.rejects(page);
    const sent = mock.calls.findLast(({ arguments: [{ path }] }) => path.startsWith("/v1/buckets/b/"));
    return !(sent?.result instanceof PendingRequest);
  };
  const bucket = db.bucket("b");
  await eventually(() => goesInFrame(bucket.range("k", { limit: 20 })));
  await eventually(() => goesInFrame(bucket.index("i").find()));
  await eventually(() => goesInFrame(bucket.range("k", { limit: 256 })));
  assert.equal(await goesInFrame(bucket.range("k", { limit: 257 })), false);
  assert.equal(await goesInFrame(bucket.index("i").find({ limit: 101 })), false);
});

const PAGE: HttpRequest = { ...GET, isSmall: true };

/** Sends a burst of pages, and returns how each was sent, and a promise of how many have gone over HTTP. */
function burstOfPages(pool: Pool): { sent: Sent[]; overHttp: Promise<number> } {
  const sent: Sent[] = [];
  const outcomes = Array.from(
    { length: 200 },
    () => new Promise<HttpOutcome>((done) => sent.push(pool.sendBulk(PAGE, done))),
  );
  const isOverHttp = (outcome: HttpOutcome) => outcome.kind !== "response" || "connection" in outcome.headers;
  return { sent, overHttp: Promise.all(outcomes).then((all) => all.filter(isOverHttp).length) };
}

test("a burst of pages takes the open connection with frames, and small calls get another one", async (context) => {
  const pool = await framedPool({ framesAfter: 16 });
  context.after(() => pool.destroy());
  const { sent, overHttp } = burstOfPages(pool);
  assert.equal(sent.filter(({ isFramed }) => isFramed).length, 196);
  assert.equal(await isFramed(pool), false, "a get does not wait behind the pages");
  assert.equal(await overHttp, 4);
  await eventually(() => isFramed(pool));
  assert.equal(await burstOfPages(pool).overHttp, 0);
  assert.ok(await isFramed(pool));
});

test("a burst of pages of a new client waits for frames", async (context) => {
  const pool = new Pool(
    `http://127.0.0.1:${edge.server.port}`,
    { ...CLIENT_LIMITS, framesAfter: 16 },
    assert.fail,
    () => [],
  );
  context.after(() => pool.destroy());
  assert.equal(await burstOfPages(pool).overHttp, 16);
});

test("a node is found to be back while its connection with frames is open", async () => {
  const limits = { ...CLIENT_LIMITS, framesAfter: 0, probeMs: 1 };
  const endpoint = new Endpoint(`http://127.0.0.1:${edge.server.port}`, REAL_WORLD, limits, () => []);
  for (let round = 0; round < 5; round++) await new Promise((resolve) => endpoint.send(GET, resolve));
  const health = () => endpoint.health(REAL_WORLD.nowMs());
  endpoint.recordEnding({ kind: "broken", wasSent: false });
  assert.equal(health(), HEALTH.out);
  await eventually(() => {
    endpoint.probe(REAL_WORLD.nowMs());
    return health() !== HEALTH.out;
  });
  endpoint.destroy();
});

test("when a connection breaks, the requests that were kept back count as not sent", async () => {
  const pool = await framedPool();
  edge.store.held = [];
  const outcomes = Array.from({ length: 200 }, () => ask(pool, { method: "PUT", body: new Uint8Array(1) }));
  await eventually(() => edge.store.held?.length === 128);
  pool.destroy();
  const sent = (await Promise.all(outcomes)).map((outcome) => outcome.kind === "broken" && outcome.wasSent);
  assert.deepEqual([sent.indexOf(false), sent.lastIndexOf(true)], [128, 127]);
  for (const step of edge.store.held) step();
  edge.store.held = undefined;
});

test("a response that is too large, or a request, does not end those beside it", async () => {
  const pool = await framedPool({ answerBytesMax: 1000 });
  const path = "/v1/buckets/b/keys/large";
  await ask(pool, { method: "PUT", path, body: new Uint8Array(2000) });
  const headers = ["Murmur-Context", "x".repeat(70_000)];
  const [large, refused, other] = await Promise.all([
    ask(pool, { path }),
    ask(pool, { method: "PUT", path, headers, body: new Uint8Array(1) }),
    ask(pool, { path: "/v1/buckets/b/keys/none" }),
  ]);
  const reason = "the answer has more than 1000 bytes (answerBytesMax)";
  assert.deepEqual(large, { kind: "broken", wasSent: true, reason });
  assert.equal(refused.kind === "response" && refused.status, 431);
  assert.equal(other.kind === "response" && other.status, 404);
  pool.destroy();
});

test("requests go on over HTTP where the connection for frames cannot even be opened", async (context) => {
  const { createConnection } = Agent.prototype;
  let refused = 0;
  context.mock.method(
    Agent.prototype,
    "createConnection",
    function (this: Agent, ...given: Parameters<typeof createConnection>) {
      if (!("onread" in given[0])) return createConnection.apply(this, given);
      refused++;
      throw new TypeError("this runtime lacks an option");
    },
  );
  const url = `http://127.0.0.1:${edge.server.port}`;
  const pool = new Pool(url, { ...CLIENT_LIMITS, framesAfter: 1 }, assert.fail, () => []);
  context.after(() => pool.destroy());
  for (let round = 0; round < 5; round++) assert.equal(await isFramed(pool), false);
  assert.ok(refused > 0);
});
