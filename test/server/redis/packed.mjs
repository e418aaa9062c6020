// Runs in a project that has the packed package without its optional peers: see .ci/peers.
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { setTimeout } from "node:timers/promises";
import { Redis } from "ioredis";
import { startCluster } from "murmurdb/testing";

const cluster = await startCluster({ nodes: 1, redis: "exact", limits: { requestDeadlineMs: 20_000 } });
const redis = new Redis(cluster.redisUrl);
const run = () => redis.eval("return redis.call('INCR', KEYS[1])", 1, "n").catch(({ message }) => message);
try {
  const [refusal, count] = await Promise.all([run(), redis.incr("n")]);
  assert.match(refusal, /^UNSUPPORTED .* lua-redis-wasm, and it is not installed/);
  assert.equal(count, 1);
  // The command that the refusal names is enough, without a restart.
  const [install] = /npm install \S+/.exec(refusal);
  execSync(`${install} --loglevel=error --ignore-scripts --no-audit --no-fund`, { stdio: "inherit" });
  while ((await run()) === refusal) await setTimeout(100);
  assert.equal(await run(), 3);
} finally {
  redis.disconnect();
  await cluster.stop();
}
