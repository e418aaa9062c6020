/** The release before the last one is refused with the remedy, and a mistaken upgrade beside it can be taken back. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { PREVIOUS_RELEASE } from "../../../src/core/previous-release.js";
import { USUAL_FORMAT } from "../../../src/machine/storage/format.js";
import type * as transport from "../../../src/machine/transport/transport.js";
import { freePorts, releasePorts } from "../../../src/testing/processes.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { headerOf } from "../../machine/storage/storage-real.js";
import * as tcp from "../../machine/transport/tcp.js";
import { paced } from "../../patient-cluster.js";
import { startOldCluster } from "./old-cluster.js";
import { moduleOf, packageOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const [older, last] = RELEASES.slice(-2) as [Release, Release];
const skip = reasonToSkip(older) ?? reasonToSkip(last) ?? false;
const REMEDY = `upgrade all nodes to ${PREVIOUS_RELEASE} first, or stop them all`;
const ALL = { consistency: "ALL" } as const;

test("the remedy names the last release", { skip }, () => {
  assert.equal(PREVIOUS_RELEASE, JSON.parse(readFileSync(join(packageOf(last), "package.json"), "utf8")).version);
});

for (const dialler of ["the older node", "our node"]) {
  test(`both nodes log the remedy when only ${dialler} dials`, { skip }, async (context) => {
    const node = await tcp.listen("n1");
    const { TcpTransport } = await moduleOf<typeof transport>(older, "transport.js");
    const warnings: string[] = [];
    const log = { info() {}, warn: (line: string) => warnings.push(line) };
    // Each node knows the other as a member, but one has an address for it at which nothing listens.
    const [closedPort] = (await freePorts(1)) as [number];
    context.after(() => releasePorts([closedPort]));
    const portOf = (peer: { port: number }, isDialled: boolean) => (isDialled ? peer.port : closedPort);
    const peers = [{ id: "n1", host: tcp.HOST, port: portOf(node, dialler !== "our node") }];
    const old = await new Promise<transport.TcpTransport>((resolve) => {
      const listening = TcpTransport.listen(tcp.options("n2", { peers, log }), () => resolve(listening));
    });
    context.after(() => Promise.all([tcp.closeAll(), new Promise<void>((resolve) => old.close(resolve))]));
    node.transport.setPeers([{ id: "n2", host: tcp.HOST, port: portOf(old, dialler === "our node") }]);

    await eventually(
      () => [node.warnings.map(({ sentence }) => sentence), warnings],
      (logs) => logs.every((lines) => lines.some((line) => line.includes(REMEDY))),
    );
    assert.deepEqual([node.transport.isConnected("n2"), old.statistics().peersConnected.get("n1")], [false, false]);
  });
}

test("a node that was upgraded by mistake can go back, until a peer has accepted it", { skip }, async (context) => {
  const old = await startOldCluster(context, older, paced({ partitions: 4 }));
  const { cluster, nodes, startAs } = old;
  const [n1, , n3] = nodes as [TestNode, TestNode, TestNode];
  await old.oldClient().bucket("users").put("ada", 1, ALL);
  const tooOld = new RegExp(`needs ${PREVIOUS_RELEASE} or later: upgrade the nodes before their clients`);
  await assert.rejects(old.ourClient().bucket("users").get("ada"), tooOld);
  const file = join(temporaryFolder(), "users.ndjson");
  writeFileSync(file, '{"id":"eve"}\n');
  assert.match((await murmur(["import", file, "--bucket", "users", "--key", "id", "--node", n1.url])).stderr, tooOld);

  await cluster.drain("n3");
  n3.launch = undefined;
  await n3.start();
  for (const node of [n1, n3]) await eventually(() => node.lastLines.includes(REMEDY));
  await cluster.drain("n3");
  await startAs(older, [n3]);
  assert.equal((await old.oldClient([n3.url]).bucket("users").get("ada", ALL)).value, 1);

  const stopAll = () => Promise.all(nodes.map(({ id }) => cluster.drain(id)));
  await stopAll();
  await startAs("ours", nodes);
  await old.ourClient().bucket("users").put("bob", 2, ALL);
  await stopAll();
  assert.deepEqual(
    nodes.map(({ folder }) => headerOf(folder).format),
    nodes.map(() => USUAL_FORMAT),
  );
  await assert.rejects(startAs(older, [n3]), new RegExp(`has format ${USUAL_FORMAT}`));

  const backups = [join(temporaryFolder(), "backups"), "--config", cluster.file];
  assert.equal((await murmur(["backup", ...backups])).code, 0);
  for (const node of nodes) node.wipe();
  await assert.rejects(old.oldCommand("restore", ...backups), /newer version/);
  assert.equal((await murmur(["restore", ...backups])).code, 0);
  await assert.rejects(startAs(older, [n3]), new RegExp(`has format ${USUAL_FORMAT}`));
});
