import assert from "node:assert/strict";
import { test } from "node:test";
import { PromMeter } from "../../../src/machine/system/meter.js";
import { BucketMetrics } from "../../../src/server/edge/bucket-metrics.js";
import { configOf } from "./harness.js";

test("a bucket that is created after a drop gets series of its own, and their number stays bounded", () => {
  const { defaults } = configOf({});
  const buckets = new Map([["first", defaults]]);
  const meter = new PromMeter();
  const metrics = new BucketMetrics(buckets, meter);
  for (let index = 0; index < 100; index++) {
    buckets.clear();
    buckets.set(`b${index}`, defaults);
    metrics.count(`b${index}`, "read", "ok", 1);
  }
  const counted = meter.readings("murmur_bucket_requests_total").filter(({ value }) => value > 0);
  assert.equal(counted.length, 50);
});
