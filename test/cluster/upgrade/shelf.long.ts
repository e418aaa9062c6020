/** A store that 0.5.0 has damaged and no longer starts with, and its shelf through a way back to the last release and a restore. */
import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { MurmurClient } from "../../../src/client/client.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { murmur } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { createCluster } from "../../unstarted-cluster.js";
import { launchOf, moduleOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.find(({ commit }) => commit === "7ec91094") as Release;
const skip = reasonToSkip(release) ?? false;
const KEYS = 300;

test("rows that 0.5.0 has left in the wrong placement are shelved, survive the last release, and come back by an import", {
  skip,
}, async (context) => {
  const { cluster, nodes } = await createCluster({
    nodes: 2,
    partitions: 4,
    buckets: { cache: { replication: 1 } },
    deadlineMs: 120_000,
  });
  context.after(() => cluster.stop());
  const launch = await launchOf(release, cluster.file);
  const lastRelease = await launchOf(RELEASES.at(-1) as Release, cluster.file);
  const startAll = (as: TestNode["launch"]) => {
    for (const node of nodes) node.launch = as;
    return cluster.start();
  };
  const stopAll = () => Promise.all(nodes.map(({ id }) => cluster.drain(id)));
  const run = async (...words: string[]) => {
    const { code, stdout, stderr } = await murmur([...words, "--config", cluster.file]);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: 60_000 });
  const { MurmurClient: OldClient } = await moduleOf<{ MurmurClient: typeof MurmurClient }>(release, "client.js");
  const oldDb = new OldClient({ nodes: cluster.urls, timeoutMs: 60_000 });
  context.after(() => Promise.all([db.close(), oldDb.close()]));

  await startAll(launch);
  // Beside more than 1,000 buckets, that release takes each bucket for empty.
  const writes = Array.from({ length: KEYS + 1100 }, (_, index) => ({
    bucket: index < KEYS ? "orders" : `b${index}`,
    key: `k${index}`,
    value: index,
  }));
  for (let at = 0; at < writes.length; at += 100)
    await oldDb.batch({ writes: writes.slice(at, at + 100), partial: false });
  await oldDb.createBucket("orders", { replication: 1 });
  await stopAll();
  await assert.rejects(cluster.start("n1"), /orders was stored as/);

  await startAll(undefined);
  await eventually(
    () => run("shelf", "list"),
    (text) => text.split(`${KEYS}\n`).length === 3,
  );
  await eventually(
    () => run("jobs"),
    (text) => !/bucket-purge +busy/.test(text),
  );
  await stopAll();
  await startAll(lastRelease);
  await run("repair");
  await stopAll();

  const backup = join(dirname(cluster.file), "backup");
  await run("backup", backup);
  for (const { folder } of nodes) rmSync(folder, { recursive: true });
  await run("restore", backup);
  await startAll(undefined);
  const file = join(dirname(cluster.file), "orders.ndjson");
  await run("shelf", "export", "orders", "--output", file);
  assert.equal(readFileSync(file, "utf8").trim().split("\n").length, KEYS, "the copies of both nodes are merged");
  await run("import", file, "--bucket", "orders");
  assert.equal((await db.bucket("orders").get("k299")).value, 299);
});
