/** When the features of this release begin, and until when a cluster can go back to the last one. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import type { ClusterStatus } from "../../../src/api/reports/reports.js";
import { MurmurClient } from "../../../src/client/client.js";
import type * as clusterFile from "../../../src/cluster-file/cluster-file.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { PREVIOUS_VERSION, VERSION } from "../../../src/core/membership/cluster-version.js";
import { openStorage } from "../../../src/machine/storage/storage.js";
import { MemberVersions } from "../../../src/machine/transport/member-versions.js";
import type * as transport from "../../../src/machine/transport/transport.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { close, headerOf } from "../../machine/storage/storage-real.js";
import * as tcp from "../../machine/transport/tcp.js";
import { PATIENCE_MS } from "../../patience.js";
import { createCluster } from "../../unstarted-cluster.js";
import { fileOf, moduleOf, packageOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;
const ALL = { consistency: "ALL" } as const;

async function clusterOf(context: TestContext) {
  const { cluster, nodes } = await createCluster({
    buckets: { hits: { type: "counter" }, seats: { writes: "agreed" }, jobs: { type: "row", feed: true } },
    limits: { clockSkewMsMax: 1000, requestDeadlineMs: 20_000 },
    partitions: 4,
    deadlineMs: 120_000,
  });
  context.after(() => cluster.stop());
  const launchOf = async (earlier: Release) => {
    const { loadClusterFile } = await moduleOf<typeof clusterFile>(earlier, "cluster-file.js");
    return { processFile: fileOf(earlier, "node-process.js"), config: loadClusterFile(cluster.file) };
  };
  const restartAs = async (node: TestNode, launch: TestNode["launch"]) => {
    if (node.state !== "down") await cluster.drain(node.id);
    node.launch = launch;
    await cluster.start(node.id);
  };
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  return { cluster, nodes: nodes as [TestNode, TestNode, TestNode], db, launchOf, restartAs };
}

async function versionAt({ url }: TestNode): Promise<number | undefined> {
  return ((await (await fetch(`${url}/v1/cluster`)).json()) as ClusterStatus).clusterVersion;
}

function untilVersion(version: number, ...nodes: TestNode[]): Promise<unknown> {
  return Promise.all(nodes.map((node) => eventually(async () => (await versionAt(node)) === version)));
}

/** Repeats a call at ALL, which fails while a node that has just started counts as down. */
function untilDone(call: () => Promise<unknown>): Promise<unknown> {
  return eventually(
    () => call().catch((error) => error),
    (answer) => !(answer instanceof Error),
  );
}

async function usingOnly({ url }: TestNode, use: (db: MurmurClient) => Promise<void>): Promise<void> {
  const db = new MurmurClient({ nodes: [url], onlyGivenNodes: true, timeoutMs: PATIENCE_MS });
  await use(db).finally(() => db.close());
}

/** Beside a member of the last release, a node of either release refuses these calls, and drops no expiry. */
function expectNoExpiringChanges(node: TestNode): Promise<void> {
  return usingOnly(node, async (db) => {
    const hits = db.bucket("hits");
    const refusal = { message: /0\.11\.0.*upgrade all/, mayHaveApplied: false };
    for (const expiry of [{ ttl: "1h" }, { expiresAt: Date.now() + 3_600_000 }]) {
      const writes = [{ bucket: "hits", key: "k", op: { add: 1 }, ...expiry }];
      await assert.rejects(hits.add("k", 1, expiry), refusal);
      await assert.rejects(db.batch({ writes, partial: false }), refusal);
      await assert.rejects(db.bucket("hits", { coalesceMs: 1 }).add("k", 1, expiry), refusal);
      for (const bucket of [hits, db.bucket("seats")]) await assert.rejects(bucket.touch("k", expiry), refusal);
    }
    assert.equal(await hits.exists("k"), false);
  });
}

test("the version follows the members through restarts, and an upgrade alone leaves the way back open", {
  skip,
}, async (context) => {
  const { cluster, nodes, db, launchOf, restartAs } = await clusterOf(context);
  const [n1, n2, n3] = nodes;
  const old = await launchOf(release);
  for (const node of nodes) node.launch = old;
  await cluster.start();
  await db.bucket("users").put("ada", "old", ALL);
  for (const node of [n1, n2]) await restartAs(node, undefined);
  assert.deepEqual([await versionAt(n1), await versionAt(n2)], [PREVIOUS_VERSION, PREVIOUS_VERSION]);
  for (const node of [n1, n3]) await expectNoExpiringChanges(node);
  const ofCounters = { type: "counter", ttl: "1h" } as const;
  await usingOnly(n1, async (only) => {
    await assert.rejects(only.createBucket("minutes", ofCounters), /upgrade all nodes/);
    await assert.rejects(only.alterBucket("hits", { ttl: "1h" }), /upgrade all nodes/);
  });
  await restartAs(n3, undefined);
  await untilVersion(VERSION, ...nodes);
  await untilDone(() => db.bucket("users").put("bob", "new", ALL));
  await db.transaction(async (tx) => {
    for (const key of ["a", "b"]) tx.put("seats", key, 1, { ttl: "1h" });
  });
  assert.equal(await db.bucket("seats").touch("a", { ttl: "2h" }), true);
  for (const sort of "abc") await db.bucket("jobs").put("mail", 1, { sort });
  await db.bucket("jobs").clearCells("mail", { to: "c" });

  // A member that is down changes nothing, not even for a node that has lost its disk.
  for (const { id } of nodes) await cluster.kill(id);
  await cluster.start("n1");
  assert.equal(await versionAt(n1), VERSION);
  await cluster.start("n3");
  await cluster.kill("n1");
  await cluster.start("n2");
  await untilVersion(VERSION, n2, n3);

  // n1 is down while n3 goes back, and then n3 is down too, so only n2 can tell.
  await restartAs(n3, old);
  await untilVersion(PREVIOUS_VERSION, n2);
  await cluster.drain("n3");
  await restartAs(n2, undefined);
  assert.equal(await versionAt(n2), PREVIOUS_VERSION);
  await cluster.start("n1");
  await untilVersion(PREVIOUS_VERSION, n1);

  for (const node of [n3, n2, n1]) await restartAs(node, old);
  await untilDone(() => db.bucket("users").put("eve", "back", ALL));
  const values = ["ada", "bob", "eve"].map(async (key) => (await db.bucket("users").get(key, ALL)).value);
  assert.deepEqual(await Promise.all(values), ["old", "new", "back"]);
  assert.equal(await db.bucket<number>("seats").update("a", (value = 0) => value + 1, { ttl: "keep" }), 2);
  assert.deepEqual(
    (await db.bucket("jobs").range("mail", ALL)).cells.map(({ sort }) => sort),
    ["c"],
  );
});

test("a store of format 9 keeps the last release out, also as a joining node and after a restore", {
  skip,
}, async (context) => {
  const { cluster, nodes, db, launchOf, restartAs } = await clusterOf(context);
  const [n1, n2, n3] = nodes;
  const old = await launchOf(release);
  const backups = join(temporaryFolder(), "backups");
  const words = (command: string) => [command, backups, "--config", cluster.file];
  await cluster.start();
  await db.bucket("users").put("ada", 1, ALL);

  // A node with a new disk has never met n3, and learns of it from n1.
  for (const id of ["n3", "n2"]) await cluster.kill(id);
  await cluster.wipe("n2");
  const starting = cluster.start("n2");
  await eventually(async () => (await versionAt(n2).catch(() => undefined)) === VERSION);
  await Promise.all([starting, cluster.start("n3")]);

  const formats = () => nodes.map(({ folder }) => headerOf(folder).format);
  await untilDone(() => db.bucket("hits").add("permanent", 1, ALL));
  for (const { id } of nodes) await cluster.drain(id);
  assert.deepEqual(formats(), [8, 8, 8]);

  // The first counter with an expiry is new data, for the replica that changes it and the one that merges it.
  await Promise.all([cluster.start("n1"), cluster.start("n2")]);
  const expiresAt = Date.now() + 3_600_000;
  await untilDone(() => db.bucket("hits").add("window", 5, { expiresAt, idempotencyKey: "first" }));
  for (const id of ["n1", "n2"]) await cluster.drain(id);
  assert.deepEqual(formats(), [9, 9, 8]);
  await assert.rejects(restartAs(n1, old), /has format 9/);
  for (const node of [n1, n2]) await restartAs(node, undefined);
  const refusal =
    /refuses this node: .* has stored data that 0\.11\.0 cannot read: upgrade the node that runs 0\.11\.0/;
  await assert.rejects(restartAs(n3, old), refusal);
  await cluster.wipe("n3");
  await assert.rejects(restartAs(n3, old), refusal);
  assert.match(n1.lastLines, /no connection with n3: its release is too old/);
  assert.equal(await versionAt(n1), VERSION);
  await restartAs(n3, undefined);

  assert.equal((await murmur(words("backup"))).code, 0);
  for (const { id } of nodes) await cluster.kill(id);
  for (const { id } of nodes) await cluster.wipe(id);
  const oldCli = join(packageOf(release), "dist/src/cli/main.js");
  await assert.rejects(promisify(execFile)(process.execPath, [oldCli, ...words("restore")]), /newer version/);
  assert.equal((await murmur(words("restore"))).code, 0);
  await assert.rejects(restartAs(n1, old), /has format 9/);
  for (const node of nodes) node.launch = undefined;
  await cluster.start();
  assert.equal((await db.bucket("users").get("ada")).value, 1);
  const restored = await db.bucket("hits").count("window");
  assert.deepEqual([restored.value, Number(restored.expiresAt)], [5, expiresAt]);
});

test("new data ends an open connection with the last release at once", { skip }, async (context) => {
  const storage = openStorage({ dir: temporaryFolder(), durability: "os", limits: DEFAULT_LIMITS });
  const node = await tcp.listen("n1", { versions: new MemberVersions(storage, storage.format) });
  const { TcpTransport } = await moduleOf<typeof transport>(release, "transport.js");
  const peers = [{ id: "n1", host: tcp.HOST, port: node.port }];
  const old = await new Promise<transport.TcpTransport>((resolve) => {
    const listening = TcpTransport.listen(tcp.options("n2", { peers }), () => resolve(listening));
  });
  context.after(async () => {
    await Promise.all([tcp.closeAll(), new Promise<void>((resolve) => old.close(resolve))]);
    await close(storage);
  });
  node.transport.setPeers([{ id: "n2", host: tcp.HOST, port: old.port }]);
  await eventually(() => tcp.isConnected(node, "n2") && old.statistics().peersConnected.get("n1") === true);
  assert.equal(node.transport.versionOf("n2"), PREVIOUS_VERSION);

  node.transport.refusePreviousRelease();
  assert.equal(node.transport.isConnected("n2"), false);
  await eventually(() => node.warnedOf("release") !== undefined && !old.statistics().peersConnected.get("n1"));
  assert.deepEqual([node.transport.isConnected("n2"), node.verdicts], [false, []]);
});

test("a node that was upgraded by mistake, beside an older release, can go back", { skip }, async (context) => {
  const { cluster, nodes, db, launchOf, restartAs } = await clusterOf(context);
  const [n1, , n3] = nodes;
  const older = await launchOf(RELEASES.at(-2) as Release);
  for (const node of nodes) node.launch = older;
  await cluster.start();
  await cluster.drain("n3");
  n3.launch = undefined;
  await n3.start();
  for (const node of [n1, n3]) await eventually(() => /upgrade all nodes to 0\.11\.0 first/.test(node.lastLines));
  await restartAs(n3, older);
  for (const { id } of nodes) await cluster.drain(id);
  for (const node of nodes) node.launch = undefined;
  await cluster.start();
  await untilDone(() => db.bucket("users").put("ada", 1, ALL));
  await cluster.drain("n3");
  await assert.rejects(restartAs(n3, older), /has format 8/);
});
