/**
 * A program under OpenTelemetry's HTTP instrumentation, which changes node:http for its whole process. It uses each way
 * in which the client and the command reach a node. Its arguments are the URL of the node and a token.
 */

import assert from "node:assert/strict";
import { createRequire, syncBuiltinESMExports } from "node:module";
import { context, propagation, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import { HttpInstrumentation } from "@opentelemetry/instrumentation-http";
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
import { FRAMES_PATH } from "../../src/api/wire/request-frames.js";
import { MurmurClient } from "../../src/client/client.js";
import { traceCalls } from "../../src/client/tracing/opentelemetry.js";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";

const [url, token] = process.argv.slice(2) as [string, string];
const wrappedPaths = new Set<string>();
let hasFrames = false;

const exporter = new InMemorySpanExporter();
context.setGlobalContextManager(new AsyncLocalStorageContextManager());
// With a propagator, the instrumentation adds a header to each request.
propagation.setGlobalPropagator(new W3CTraceContextPropagator());
trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));
new HttpInstrumentation({
  requestHook(_span, request) {
    if (!("path" in request)) return;
    wrappedPaths.add(request.path.replace(/\?.*/, ""));
    request.on("upgrade", () => (hasFrames = true));
  },
}).enable();
// The instrumentation wraps the module when CommonJS loads it, and ES modules see that only after a sync.
createRequire(import.meta.url)("node:http");
syncBuiltinESMExports();

const options = { nodes: [url], token, timeoutMs: 30_000 };
const db = new MurmurClient({ ...options, limits: { framesAfter: 1_000_000 } });
await db.createBucket("seats", { writes: "agreed", feed: true });
const seats = db.bucket("seats");
assert.deepEqual([await seats.create("a1", { by: "ada" }), await seats.create("a1", { by: "eve" })], [true, false]);
assert.deepEqual((await seats.get("a1")).value, { by: "ada" });
assert.deepEqual((await seats.getMany(["a1"]))[0]?.value, { by: "ada" });
for await (const change of seats.changes()) if ("key" in change) break;
await db.subscribe("news", () => {});
assert.equal((await db.publish("news", "hello")).receivers, 1);
await db.close();

const framed = new MurmurClient({ ...options, limits: { framesAfter: 0 } });
await eventually(() =>
  framed
    .bucket("seats")
    .exists("a1")
    .then(() => hasFrames),
);
assert.equal(await framed.bucket("seats").create("a1", { by: "eve" }), false);
await framed.close();

const put = await murmur(["put", "seats", "a2", "1", "--node", url], "", { MURMUR_TOKEN: token });
assert.equal(put.code, 0, put.stderr);
for (const path of [
  "/v1/batch",
  "/v1/buckets/seats/changes",
  "/v1/subscribe",
  FRAMES_PATH,
  "/v1/buckets/seats/keys/a2",
])
  assert.ok(wrappedPaths.has(path), `the instrumentation has not seen ${path}`);

// A caller's trace has its get, with the HTTP span inside. It has nothing of its feed, or of the client's own requests.
traceCalls();
const traced = new MurmurClient({ ...options, limits: { framesAfter: 1_000_000 } });
const { traceId } = await trace.getTracer("test").startActiveSpan("request", async (span) => {
  await traced.bucket("seats").get("a1", { hedge: "never" });
  await traced.subscribe("news", () => {});
  for await (const change of traced.bucket("seats").changes()) if ("key" in change) break;
  return span.spanContext();
});
await traced.close();
await eventually(() => exporter.getFinishedSpans().some(({ name }) => name === "changes seats"));
const spans = exporter.getFinishedSpans().filter((span) => span.spanContext().traceId === traceId);
assert.deepEqual(spans.map(({ name }) => name).sort(), ["GET", "get seats"]);
const named = (wanted: string) => spans.find(({ name }) => name === wanted);
assert.equal(named("GET")?.parentSpanContext?.spanId, named("get seats")?.spanContext().spanId);
