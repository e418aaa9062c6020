/** The messages on the diagnostics channels, and the spans that OpenTelemetry's own SDK makes of them. */
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { type TestContext, test } from "node:test";
import { inspect } from "node:util";
import { context as contexts, type MeterProvider, metrics, SpanKind, SpanStatusCode, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { InMemorySpanExporter, type ReadableSpan, SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
import { isTraced } from "../../src/client/tracing/channels.js";
import { type TracedCall, type TracingOptions, traceCalls } from "../../src/client/tracing/opentelemetry.js";
import { eventually } from "../eventually.js";
import { FakeCluster, problem, reply } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

async function traced(context: TestContext, options?: TracingOptions) {
  const cluster = await FakeCluster.start(3);
  const declared = { bucket: "users", type: "register", replication: 3, consistency: { read: "ONE", write: 2 } };
  cluster.buckets = [declared];
  const world = new SimWorld();
  const db = world.client({ nodes: cluster.urls });
  await db.describeBucket("users");
  const stop = traceCalls(options);
  const exporter = new InMemorySpanExporter();
  contexts.setGlobalContextManager(new AsyncLocalStorageContextManager());
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));
  context.after(async () => {
    await db.close();
    stop();
    trace.disable();
    contexts.disable();
    await cluster.stop();
  });
  const spans = () => exporter.getFinishedSpans();
  const respondWith = (instead: (typeof cluster.nodes)[number]["instead"]) => {
    for (const node of cluster.nodes) node.instead = instead;
  };
  const last = () => spans().at(-1) as ReadableSpan;
  return { cluster, world, db, users: db.bucket("users"), stop, spans, last, respondWith };
}

function listen(context: TestContext, event: string, onCall: (call: TracedCall) => void): void {
  const listener = (call: unknown) => onCall(call as TracedCall);
  subscribe(`murmurdb:call:${event}`, listener);
  context.after(() => void unsubscribe(`murmurdb:call:${event}`, listener));
}

/** Runs `work` in a new span, and returns the id of that span. */
function inSpan(work: () => Promise<unknown>): Promise<string> {
  return trace.getTracer("test").startActiveSpan("caller", (span) => work().then(() => span.spanContext().spanId));
}

test("each call is a span of its own caller, with its level and its node", async (context) => {
  const { cluster, users, spans } = await traced(context);
  const callers = await Promise.all([inSpan(() => users.put("ada", 1, { w: "ALL" })), inSpan(() => users.get("eve"))]);
  const [put, get] = ["put users", "get users"].map((name) => spans().find((span) => span.name === name));
  assert.deepEqual([put?.parentSpanContext?.spanId, get?.parentSpanContext?.spanId], callers);
  assert.equal(put?.kind, SpanKind.CLIENT);
  assert.deepEqual(put.attributes, {
    "db.system.name": "murmurdb",
    "db.operation.name": "put",
    "db.collection.name": "users",
    "db.response.status_code": "204",
    "murmurdb.consistency.level": "ALL",
    "murmurdb.retries": 0,
    "murmurdb.hedges": 0,
    "server.address": "127.0.0.1",
    "server.port": cluster.nodes.find(({ asked }) => asked.some(({ method }) => method === "PUT"))?.port,
  });
  assert.deepEqual([get?.attributes["db.response.status_code"], get?.status.code], ["404", SpanStatusCode.UNSET]);
});

test("a request has the ids of its span and of a subscriber, in characters that a header can have", async (context) => {
  const { cluster, users, last } = await traced(context);
  listen(context, "start", (call) => {
    call.requestId = "order\r\n17";
  });
  await users.put("ada", 1);
  const headers = cluster.asked.findLast(({ method }) => method === "PUT")?.headers;
  const { traceId, spanId } = last().spanContext();
  assert.deepEqual([headers?.traceparent, headers?.["x-request-id"]], [`00-${traceId}-${spanId}-01`, "order??17"]);
});

test("a retry and a hedge are events of one span, which names the node that has responded", async (context) => {
  const { cluster, world, users, spans, last, respondWith } = await traced(context);
  let respondLate: (() => void) | undefined;
  respondWith((_asked, response) => {
    if (cluster.asked.length === 1) return problem(response, 503, "overloaded");
    respondLate ??= () => reply(response, 200, {}, { "Murmur-Context": "AQ" });
    return true;
  });
  const reading = users.get("ada");
  await eventually(() => cluster.asked.length === 2);
  world.passToNextTimer();
  await eventually(() => cluster.asked.length === 3);
  respondLate?.();
  await reading;
  const { attributes, events } = last();
  assert.deepEqual([spans().length, attributes["murmurdb.retries"], attributes["murmurdb.hedges"]], [1, 1, 1]);
  assert.deepEqual(
    events.map(({ name }) => name),
    ["murmurdb.retry", "murmurdb.hedge"],
  );
  assert.equal(attributes["server.port"], events[0]?.attributes?.["server.port"]);
});

test("each kind of call has its name and level, and shows no key or value", async (context) => {
  const { db, users, last, respondWith } = await traced(context);
  let started = "";
  listen(context, "start", (call) => {
    started = inspect(call, { depth: null });
  });
  respondWith((_asked, response) => problem(response, 400, "bad-request", { detail: "secret is wrong" }));
  const item = { bucket: "users", key: "secret" };
  const calls: [name: string, level: string | undefined, call: () => Promise<unknown>][] = [
    ["get users", "ONE", () => users.get("secret", { sort: "secret" })],
    ["put users", "2", () => users.put("secret/?", "secret")],
    ["delete users", "2", () => users.delete("secret")],
    ["change users", "2", () => users.addTo("secret", "secret")],
    ["keys users", "ALL", () => users.keys({ prefix: "secret", r: "ALL" })],
    ["range users", "ONE", () => users.range("secret")],
    ["countCells users", "ONE", () => users.countCells("secret")],
    ["deleteCells users", "2", () => users.deleteCells("secret")],
    ["clearCells users", "2", () => users.clearCells("secret")],
    ["find users", "ONE", () => users.index("name").find({ prefix: "secret" })],
    ["changes users", undefined, () => users.changes({ follow: false }).next()],
    ["batch users", "2", () => db.batch({ reads: [item], writes: [{ ...item, value: "secret" }] })],
    ["batch", "ALL", () => db.batch({ reads: [item, { ...item, bucket: "teams" }], r: "ALL" })],
    ["transaction", undefined, () => db.transaction((tx) => tx.get("users", "secret"))],
    ["commit users", undefined, () => db.transact({ writes: [{ ...item, value: "secret" }] })],
    ["publish", undefined, () => db.publish("secret", "secret")],
    ["createBucket orders", undefined, () => db.createBucket("orders")],
    ["listBuckets", undefined, () => db.listBuckets()],
    ["alterBucket users", undefined, () => db.alterBucket("users", { ttl: "1h" })],
    ["dropBucket users", undefined, () => db.dropBucket("users")],
    ["createIndex users", undefined, () => db.createIndex("users", "byAge", ["age"])],
    ["listIndexes users", undefined, () => db.listIndexes("users")],
    ["dropIndex users", undefined, () => db.dropIndex("users", "byAge")],
  ];
  for (const [expected, level, call] of calls) {
    const caller = await inSpan(() => assert.rejects(call(), /secret is wrong/));
    const { name, attributes, events, status, parentSpanContext } = last();
    assert.deepEqual(
      [name, attributes["murmurdb.consistency.level"], parentSpanContext?.spanId],
      [expected, level, caller],
    );
    assert.deepEqual([status.code, attributes["error.type"]], [SpanStatusCode.ERROR, "bad-request"]);
    assert.doesNotMatch(JSON.stringify([started, attributes, events, status]), /secret|c2VjcmV0/);
  }
});

test("a transaction has a span around the calls of all its runs", async (context) => {
  const { db, spans, last, respondWith } = await traced(context);
  let commits = 0;
  respondWith(({ body }, response) => {
    if (String(body).includes('"reads"')) return reply(response, 200, { results: [{ status: 404 }] });
    if (commits++ === 0) return problem(response, 412, "precondition-failed", { failed: [] });
    return reply(response, 200, { results: [{ status: 204, context: "AQ" }] });
  });
  const caller = await inSpan(() =>
    db.transaction(async (tx) => tx.put("teams", "red", (await tx.get("users", "ada")).found)),
  );
  const whole = last();
  assert.deepEqual(
    [whole.name, whole.parentSpanContext?.spanId, whole.attributes["murmurdb.runs"], whole.status.code],
    ["transaction", caller, 2, SpanStatusCode.UNSET],
  );
  const inner = spans().slice(0, -1);
  assert.deepEqual([...new Set(inner.map(({ name }) => name))], ["readTogether users", "cluster", "commit"]);
  assert.ok(inner.every(({ parentSpanContext }) => parentSpanContext?.spanId === whole.spanContext().spanId));
  assert.deepEqual(inner.at(-1)?.attributes["murmurdb.buckets"], ["teams", "users"]);
});

test("durations go to a provider of metrics that is registered later, without keys", async (context) => {
  const { users, last, respondWith } = await traced(context, { keys: true });
  await users.get("ada");
  const records: { name: string; unit: string; seconds: number; attributes: object }[] = [];
  const createHistogram = (name: string, { unit }: { unit: string }) => ({
    record: (seconds: number, attributes: object) => records.push({ name, unit, seconds, attributes }),
  });
  metrics.setGlobalMeterProvider({ getMeter: () => ({ createHistogram }) } as unknown as MeterProvider);
  context.after(() => metrics.disable());
  respondWith((_asked, response) => problem(response, 400, "bad-request"));
  await assert.rejects(users.put("ada", 1));
  const attributes = {
    "db.system.name": "murmurdb",
    "db.operation.name": "put",
    "db.collection.name": "users",
    "db.response.status_code": "400",
    "error.type": "bad-request",
    "server.address": "127.0.0.1",
    "server.port": last().attributes["server.port"],
  };
  assert.deepEqual(
    records.map((record) => ({ ...record, seconds: record.seconds > 0 })),
    [{ name: "db.client.operation.duration", unit: "s", seconds: true, attributes }],
  );
});

test("keys and values are recorded if asked for, up to a bound", async (context) => {
  const { users, last } = await traced(context, { keys: true, queryText: true });
  await users.put("ä/b", "x".repeat(5000));
  assert.deepEqual(last().attributes["murmurdb.keys"], ["ä/b"]);
  assert.match(String(last().attributes["db.query.text"]), /^(?=.{1024}$)PUT \/v1\/buckets\/users\/.*xxx$/);
  assert.throws(() => traceCalls({ key: true } as never), /did you mean keys/);
  assert.throws(() => traceCalls({ keys: "false" } as never), /keys takes true or false/);
});

test("timeouts, aborts and failed items are errors, and an unmet condition is none", async (context) => {
  const { world, db, users, spans, last, respondWith } = await traced(context);
  respondWith((_asked, response) => problem(response, 412, "precondition-failed"));
  assert.equal(await users.create("ada", 1), false);
  respondWith((_asked, response) => reply(response, 200, { results: [{ status: 404 }, { status: 503 }] }));
  await db.batch({ reads: ["a", "b"].map((key) => ({ bucket: "users", key })) });
  assert.deepEqual([last().attributes["db.operation.batch.size"], last().attributes["murmurdb.failed_items"]], [2, 1]);
  respondWith(() => true);
  await assert.rejects(world.passing(100, users.get("ada", { timeoutMs: 100 })));
  const stopping = new AbortController();
  listen(context, "start", () => stopping.abort(null));
  await assert.rejects(users.get("ada", { signal: stopping.signal }));
  const types = spans().map(({ attributes }) => attributes["error.type"]);
  assert.deepEqual(types, [undefined, "failed-items", "timeout", "_OTHER"]);
});

test("followed feeds and coalesced increments do not grow the trace of their first caller", async (context) => {
  const { cluster, world, db, users, spans, respondWith } = await traced(context);
  respondWith(({ method }, response) => method === "GET" || problem(response, 400, "bad-request"));
  await inSpan(async () => {
    await assert.rejects(world.passing(5, db.bucket("views", { coalesceMs: 5 }).add("home", 1)));
    const changes = users.changes();
    const next = changes.next();
    await eventually(() => cluster.asked.length === 2);
    await Promise.all([changes.return(), next]);
  });
  assert.deepEqual(
    spans().map(({ name, parentSpanContext, status }) => [name, parentSpanContext, status.code]),
    [
      ["batch views", undefined, SpanStatusCode.ERROR],
      ["changes users", undefined, SpanStatusCode.UNSET],
    ],
  );
});

test("when tracing stops, open spans still end, and then nobody subscribes", async (context) => {
  const { users, stop, spans } = await traced(context);
  const writing = users.put("ada", 1);
  stop();
  await Promise.all([writing, users.get("ada")]);
  assert.deepEqual([spans().map(({ name }) => name), isTraced()], [["put users"], false]);
});
