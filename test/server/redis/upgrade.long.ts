/** Databases 1 to 15 and keys that are not text, while a cluster of release 0.2.0 is upgraded node by node. */
import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import { test } from "node:test";
import type * as clusterFile from "../../../src/server/cluster-file/cluster-file.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { fileOf, moduleOf, RELEASES, type Release, reasonToSkip } from "../../cluster/upgrade/releases.js";
import { eventually } from "../../eventually.js";
import { DETECTS_FAILURES_SLOWLY } from "../../patience.js";
import { paced } from "../../patient-cluster.js";
import { createCluster } from "../../unstarted-cluster.js";
import { RawClient } from "./harness.js";

const release = RELEASES.find(({ hasLog }) => hasLog) as Release;

test("databases come when all members know them, and then stay", { skip: reasonToSkip(release) }, async (context) => {
  const { cluster, nodes } = await createCluster(paced({ redis: true }, DETECTS_FAILURES_SLOWLY));
  context.after(() => cluster.stop());
  const [n1, n2, n3] = nodes as [TestNode, TestNode, TestNode];
  const config = (await moduleOf<typeof clusterFile>(release, "cluster-file.js")).loadClusterFile(cluster.file);
  assert.ok(!Array.isArray(config));
  for (const node of nodes) node.launch = { processFile: fileOf(release, "node-process.js"), config };
  await cluster.start();
  const open = ({ url }: TestNode) => RawClient.to(Number(new URL(url).port));
  const upgrade = async (node: TestNode) => {
    await cluster.kill(node.id);
    node.launch = undefined;
    await cluster.start(node.id);
  };
  await (await open(n1)).expect(["SET k zero", "+OK"]);

  await upgrade(n1);
  await upgrade(n2);
  const early = await open(n1);
  // Some of these keys have the node of the earlier release as their first owner.
  for (const key of "abcdefgh") {
    await early.expect([`SET ${key} v`, "+OK"], [`GETEX ${key} EX 100`, "v"], [`ZADD z${key} CH 1 m`, 1]);
    await early.expect([`ZREMRANGEBYRANK z${key} 0 0`, 1]);
  }
  await early.expect(
    ["RENAME a i", "+OK"],
    ["DEL k", 1],
    ["DBSIZE", 8],
    ["FLUSHALL", "+OK"],
    ["KEYS *", []],
    ["SET k zero", "+OK"],
  );
  await early.expect(
    [["SET", "\xfe", "v"], /^-UNSUPPORTED .*start n3 with this release/],
    ["SELECT 1", /^-ERR DB index is out of range: .*start n3 with this release/],
    ["SET k one", /^-UNSUPPORTED/],
  );
  assert.equal((await fetch(`${n1.url}/v1/buckets/redis/keys64/_g`, { method: "PUT", body: "v" })).status, 503);

  await upgrade(n3);
  const late = await open(n1);
  await eventually(async () => (await late.ask("SELECT 1")) === "+OK");
  await late.expect(["MURMUR.WITH w=ALL SET k one", "+OK"]);
  // The client that was too early must connect again, and select its database then.
  await early.expect(["GET k", /^-UNSUPPORTED/]);
  await early.closed;

  await cluster.kill("n3");
  await cluster.kill("n2");
  await cluster.kill("n1");
  await cluster.start("n1");
  await (await open(n1)).expect(["READONLY", "+OK"], ["SELECT 1", "+OK"]);

  // A node with a new disk has never met n3, and learns from n1 what that one knows.
  rmSync(n2.folder, { recursive: true });
  await cluster.start("n2");
  const wiped = await open(n2);
  await eventually(async () => (await wiped.ask("SELECT 1")) === "+OK");
  await cluster.start("n3");
  await eventually(async () => (await wiped.ask("GET k")) === "one");
  await wiped.expect(["SELECT 0", "+OK"], ["GET k", "zero"]);
});

test("exact keys are refused while a node of 0.2.0 runs, which would look for them elsewhere", {
  skip: reasonToSkip(release),
}, async (context) => {
  const { cluster, nodes } = await createCluster(
    // A store that is killed in its first second waits out the clocks' skew before it takes part in agreements.
    paced({ nodes: 2, redis: { keys: "exact" }, limits: { clockSkewMsMax: 3000 } }, DETECTS_FAILURES_SLOWLY),
  );
  context.after(() => cluster.stop());
  const [n1, n2] = nodes as [TestNode, TestNode];
  const withoutLine = JSON.stringify({ ...JSON.parse(readFileSync(cluster.file, "utf8")), redis: undefined });
  const config = (await moduleOf<typeof clusterFile>(release, "cluster-file.js")).parseClusterFile(
    withoutLine,
    cluster.file,
  );
  assert.ok(!Array.isArray(config));
  n2.launch = { processFile: fileOf(release, "node-process.js"), config };
  await cluster.start();
  const client = await RawClient.to(Number(new URL(n1.url).port));
  await client.expect(["MSET a 1 b 2", /^-NOREPLICAS .* of n2 differ in the line/]);
  await cluster.kill("n2");
  n2.launch = undefined;
  await cluster.start("n2");
  await eventually(async () => (await client.ask("MSET a 1 b 2")) === "+OK");
});
