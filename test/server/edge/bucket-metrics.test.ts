/** Which bucket is slow, and which one fails: metrics by bucket, of a bounded number. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { BucketConfig } from "../../../src/core/config/cluster.js";
import { PromMeter } from "../../../src/machine/system/meter.js";
import { BucketMetrics } from "../../../src/server/edge/bucket-metrics.js";
import { configOf, startEdge } from "../http/harness.js";

/** The series of a metric that are not 0, without the bounds of a histogram. */
function shown(text: string, name: string): string[] {
  return [...text.matchAll(new RegExp(`^${name}\\{(.*)\\} ([1-9]\\d*)$`, "gm"))].map(
    ([, labels, value]) => `${labels?.replaceAll('"', "")} ${value}`,
  );
}

test("requests are counted and timed by the buckets of the file, and all others together", async () => {
  const edge = await startEdge();
  await edge.ask("PUT", "/v1/buckets/short/keys/a", { body: "1" });
  await edge.ask("GET", "/v1/buckets/short/keys/missing");
  await edge.ask("GET", "/v1/buckets/unnamed/keys/a");
  await edge.ask("GET", "/v1/buckets/unnamed/keys");
  const reads = ["short", "unnamed", "unheard", "short"].map((bucket, index) => ({ bucket, key: `k${index}` }));
  const headers = { "content-type": "application/json" };
  assert.equal((await edge.ask("POST", "/v1/batch", { headers, body: JSON.stringify({ reads }) })).status, 200);
  const failure = {
    kind: "timeout",
    detail: "",
    level: "ONE",
    required: 1,
    received: 0,
    alive: 1,
    replicas: [],
  } as const;
  edge.store.readOutcome = { ok: false, failure: { ...failure, mayHaveApplied: false } };
  await edge.ask("GET", "/v1/buckets/short/keys/a");
  const text = (await edge.ask("GET", "/metrics")).body.toString();
  await edge.stop();
  assert.deepEqual(shown(text, "murmur_bucket_requests_total"), [
    "bucket=short,operation=read,result=ok 3",
    "bucket=short,operation=write,result=ok 1",
    "bucket=short,operation=read,result=failed 1",
    "bucket=other,operation=read,result=ok 3",
  ]);
  assert.deepEqual(shown(text, "murmur_bucket_request_seconds_count"), [
    "bucket=short,operation=write 1",
    "bucket=short,operation=read 2",
    "bucket=other,operation=read 1",
    "bucket=other,operation=list 1",
    "bucket=short,operation=batch 1",
    "bucket=other,operation=batch 1",
  ]);
});

test("a file with a thousand buckets makes series for fifty", async () => {
  const meter = new PromMeter();
  const { defaults } = configOf({});
  const buckets = new Map<string, BucketConfig>(Array.from({ length: 1000 }, (_, index) => [`b${index}`, defaults]));
  const metrics = new BucketMetrics(buckets, meter);
  for (const bucket of [...buckets.keys(), "unnamed"]) metrics.count(bucket, "read", "ok", 1);
  const counted = shown(await meter.text(), "murmur_bucket_requests_total");
  assert.equal(counted.length, 51);
  assert.equal(counted.at(-1), "bucket=other,operation=read,result=ok 951");
});

test("a bucket that is created while the node runs gets series of its own", async () => {
  const meter = new PromMeter();
  const buckets = new Map<string, BucketConfig>();
  const metrics = new BucketMetrics(buckets, meter);
  buckets.set("orders", configOf({}).defaults);
  metrics.count("orders", "write", "ok", 1);
  assert.deepEqual(shown(await meter.text(), "murmur_bucket_requests_total"), [
    "bucket=orders,operation=write,result=ok 1",
  ]);
});
