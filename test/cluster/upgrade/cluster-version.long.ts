/** When the features of this release begin, and until when a cluster can go back to the last one. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { ClusterStatus } from "../../../src/api/reports/reports.js";
import { MurmurClient } from "../../../src/client/client.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { PREVIOUS_VERSION, VERSION } from "../../../src/core/membership/cluster-version.js";
import { openStorage } from "../../../src/machine/storage/storage.js";
import { MemberVersions } from "../../../src/machine/transport/member-versions.js";
import type * as transport from "../../../src/machine/transport/transport.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { temporaryFolder } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { close } from "../../machine/storage/storage-real.js";
import * as tcp from "../../machine/transport/tcp.js";
import { PATIENCE_MS } from "../../patience.js";
import { createCluster } from "../../unstarted-cluster.js";
import { launchOf, moduleOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;
const ALL = { consistency: "ALL" } as const;

async function clusterOf(context: TestContext) {
  const { cluster, nodes } = await createCluster({
    buckets: { seats: { writes: "agreed" }, jobs: { type: "row", feed: true } },
    limits: { clockSkewMsMax: 1000, requestDeadlineMs: 20_000 },
    partitions: 4,
    deadlineMs: 120_000,
  });
  context.after(() => cluster.stop());
  const restartAs = async (node: TestNode, launch: TestNode["launch"]) => {
    if (node.state !== "down") await cluster.drain(node.id);
    node.launch = launch;
    await cluster.start(node.id);
  };
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  return { cluster, nodes: nodes as [TestNode, TestNode, TestNode], db, restartAs };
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

test("the version follows the members through restarts, and an upgrade alone leaves the way back open", {
  skip,
}, async (context) => {
  const { cluster, nodes, db, restartAs } = await clusterOf(context);
  const [n1, n2, n3] = nodes;
  const old = await launchOf(release, cluster.file);
  for (const node of nodes) node.launch = old;
  await cluster.start();
  await db.bucket("users").put("ada", "old", ALL);
  for (const node of [n1, n2]) await restartAs(node, undefined);
  assert.deepEqual([await versionAt(n1), await versionAt(n2)], [PREVIOUS_VERSION, PREVIOUS_VERSION]);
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

test("a node with a new disk learns the version of a member that it has never met", async (context) => {
  const { cluster, nodes } = await clusterOf(context);
  await cluster.start();
  for (const id of ["n3", "n2"]) await cluster.kill(id);
  await cluster.wipe("n2");
  const starting = cluster.start("n2");
  await eventually(async () => (await versionAt(nodes[1]).catch(() => undefined)) === VERSION);
  await Promise.all([starting, cluster.start("n3")]);
});

test("a node of the last release with a new disk learns from this one that no member is older", {
  skip,
}, async (context) => {
  const { cluster, nodes } = await clusterOf(context);
  const [, n2, n3] = nodes;
  for (const node of [n2, n3]) node.launch = await launchOf(release, cluster.file);
  await cluster.start();
  for (const id of ["n3", "n2"]) await cluster.kill(id);
  await cluster.wipe("n2");
  const starting = cluster.start("n2");
  await eventually(async () => (await versionAt(n2).catch(() => undefined)) === PREVIOUS_VERSION);
  await Promise.all([starting, cluster.start("n3")]);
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

  node.transport.refusePreviousRelease();
  assert.equal(node.transport.isConnected("n2"), false);
  await eventually(() => node.warnedOf("release") !== undefined && !old.statistics().peersConnected.get("n1"));
  assert.deepEqual([node.transport.isConnected("n2"), node.verdicts], [false, []]);
});
