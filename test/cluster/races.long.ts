/** Races of two clients at real nodes, without any fault. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";

const cluster = await startCluster({ nodes: 3 });
const through = (index: number) =>
  new MurmurClient({ nodes: [cluster.urls[index] as string], onlyGivenNodes: true, timeoutMs: PATIENCE_MS });
const second = through(1);

after(async () => {
  await second.close();
  await cluster.stop();
});

const AT_ONE = { consistency: "ONE" } as const;

test("a put at ONE wins over an acknowledged one of a client that was busy while it read the clock", async (context) => {
  await cluster.slow("n1", { percent: 100, delayMs: 15 });
  context.after(() => cluster.heal());
  const keys: string[] = [];
  for (let busyMs = 0; busyMs < 8; busyMs++) {
    const first = through(0);
    const ready = first.ready();
    for (const untilMs = performance.now() + busyMs; performance.now() < untilMs;);
    await ready;
    for (let count = 0; count < 25; count++) {
      const key = `job-${busyMs}-${count}`;
      await first.bucket("jobs").put(key, "queued", AT_ONE);
      await second.bucket("jobs").put(key, "done", AT_ONE);
      keys.push(key);
    }
    await first.close();
  }
  const reads = await second.bucket("jobs").getMany(keys, { consistency: "ALL" });
  assert.deepEqual(new Set(reads.map(({ value }) => value)), new Set(["done"]));
});

test("a put that races with the creation of an agreed bucket succeeds, and is readable", async (context) => {
  const creator = through(0);
  context.after(() => creator.close());
  for (let index = 0; index < 30; index++) {
    const name = `tenant-${index}`;
    const creation = creator.createBucket(name, { writes: "agreed" }).catch((error: Error) => {
      assert.match(error.message, /has keys already/);
    });
    // Each read delays the put a little, so that the puts meet all phases of a creation.
    for (let count = 0; count < index; count++) await second.bucket("jobs").get("other", AT_ONE);
    await second.bucket(name).put("first", index);
    await creation;
    assert.equal((await creator.bucket(name).get("first")).value, index);
  }
});
