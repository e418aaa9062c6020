/** Agreed values with a ttl outlast a restore, a new member and an export. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/test-cluster.js";
import { murmur, temporaryFolder } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { RawClient } from "../server/redis/harness.js";
import { createCluster } from "../unstarted-cluster.js";

/** The hours that each key has left after `writeInAllWays`. */
const HOURS = { batch: 1, command: 1, compared: 2, created: 1, first: 1, second: 2, token: 3, updated: 1 };

/** Repeats a command until it succeeds: a node that has just started takes no part in consensus yet. */
async function run(cluster: TestCluster, ...words: string[]): Promise<string> {
  const command = () => murmur([...words, "--config", cluster.file]);
  return (await eventually(command, ({ code }) => code === 0)).stdout;
}

async function hoursLeft(cluster: TestCluster, bucket: string): Promise<Record<string, number>> {
  const lines = (await run(cluster, "export", bucket)).trim().split("\n");
  const hoursUntil = (time: string) => Math.round((Date.parse(time) - Date.now()) / 3_600_000);
  return Object.fromEntries(
    lines.map((line) => JSON.parse(line)).map((each) => [each.key, hoursUntil(each.expiresAt)]),
  );
}

async function writeInAllWays(db: MurmurClient): Promise<void> {
  const seats = db.bucket("seats");
  assert.ok(await seats.create("created", 1, { ttl: "1h" }));
  const { context: version } = await seats.put("compared", 1, { ttl: "1h" });
  assert.ok((await seats.compareAndSet("compared", 2, { version, ttl: "2h" })).ok);
  await seats.update("updated", () => 1, { ttl: "1h" });
  await db.batch({ writes: [{ bucket: "seats", key: "batch", value: 1, ttl: "1h", ifAbsent: true }] });
  await seats.put("token", 1, { ttl: 50 });
  await eventually(async () => !(await seats.get("token")).found);
  await db.transaction(async (tx) => {
    assert.ok(!(await tx.get("seats", "token")).found);
    for (const key of ["first", "second", "token"] as const) tx.put("seats", key, 1, { ttl: `${HOURS[key]}h` });
  });
}

test("a ttl that was given in any way is kept", async (context) => {
  const { cluster, nodes } = await createCluster({
    buckets: { seats: { writes: "agreed" } },
    redis: { rules: [{ keys: "*", bucket: "copy" }] },
    // A node that has lost its promises waits until all clocks have passed the time of its loss.
    limits: { clockSkewMsMax: 1000, requestDeadlineMs: 20_000 },
    partitions: 4,
    deadlineMs: 120_000,
  });
  context.after(() => cluster.stop());
  await cluster.start();
  const first = cluster.urls[0] as string;
  await run(cluster, "put", "seats", "command", "1", "--ttl", "1h");
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: 30_000 });
  context.after(() => db.close());
  await writeInAllWays(db);
  await db.bucket("seats").put("brief", 1, { ttl: "1s" });
  const folder = temporaryFolder();
  await run(cluster, "backup", join(folder, "backups"));

  for (const { id } of nodes) await cluster.kill(id);
  for (const { id } of nodes) await cluster.wipe(id);
  await run(cluster, "restore", join(folder, "backups"));
  await cluster.start();
  await cluster.add();
  await eventually(async () => !("brief" in (await hoursLeft(cluster, "seats"))));
  assert.deepEqual(await hoursLeft(cluster, "seats"), HOURS);

  await run(cluster, "bucket", "create", "copy", "--writes", "agreed", "--ttl", "5h");
  await run(cluster, "put", "copy", "default", "1");
  await run(cluster, "export", "seats", "--output", join(folder, "seats.ndjson"));
  await run(cluster, "import", join(folder, "seats.ndjson"), "--bucket", "copy");
  assert.deepEqual(await hoursLeft(cluster, "copy"), { ...HOURS, default: 5 });
  const redis = await RawClient.to(Number(new URL(first).port));
  context.after(() => redis.socket.destroy());
  await redis.expect(["SET fresh 1 NX", "+OK"], ["TTL fresh", /^1[78]\d{3}$/]);
});
