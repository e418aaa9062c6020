/** All disks are lost, and each host has only its own directory of backups, which an earlier release has written. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { backupsIn } from "../../../src/backup/backup-folder.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { PATIENCE_MS } from "../../patience.js";
import { startOldCluster } from "./old-cluster.js";
import { RELEASES, type Release, reasonToSkip } from "./releases.js";

const [older, last] = RELEASES.slice(-2) as [Release, Release];
const ALL = { consistency: "ALL" } as const;

async function startHosts(context: TestContext, release: Release) {
  const settings = { partitions: 8, limits: { clockSkewMsMax: 500, backupHoldMsMax: PATIENCE_MS } };
  const old = await startOldCluster(context, release, {
    nodes: 3,
    buckets: { bank: { writes: "agreed" } },
    ...settings,
  });
  const { cluster, nodes, oldCommand } = old;
  const root = temporaryFolder();
  const own = ({ id }: TestNode) => join(root, id);
  const run = async (...words: string[]) => {
    const { code, stdout, stderr } = await murmur([...words, "--config", cluster.file]);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  return {
    ...old,
    own,
    run,
    fromAll: nodes.flatMap((node) => ["--from-backup", own(node)]),
    backUp: (...words: string[]) =>
      Promise.all(nodes.map((node) => oldCommand("backup", own(node), node.id, "--config", cluster.file, ...words))),
    restore: (node: TestNode, ...words: string[]) => run("restore", own(node), node.id, "--replace", ...words),
    loseAllDisks: async () => {
      for (const node of nodes) await node.kill();
      for (const node of nodes) node.wipe();
    },
  };
}

test("backups of a timer without --together are restored host by host, and rewind a bucket together", {
  skip: reasonToSkip(older) ?? false,
}, async (context) => {
  const hosts = await startHosts(context, older);
  await hosts.oldClient().bucket("users").put("ada", 1, ALL);
  await hosts.backUp();
  await hosts.loseAllDisks();
  for (const node of hosts.nodes) await hosts.restore(node);
  await hosts.startAs("ours", hosts.nodes);
  const users = hosts.ourClient().bucket("users");
  assert.equal((await users.get("ada", ALL)).value, 1);

  await users.put("ada", 2, ALL);
  for (const node of hosts.nodes) await hosts.run("backup", hosts.own(node), node.id);
  const times = hosts.nodes.map((node) => backupsIn(hosts.own(node))[0]?.time as string);
  const at = times.sort().at(-1) as string;
  const words = ["bucket", "rewind", "users", ...hosts.fromAll, "--at", at, "--yes", "--json"];
  const { undo } = JSON.parse(await hosts.run(...words));
  assert.equal((await users.get("ada", ALL)).value, 1);
  assert.ok(undo.includes(hosts.fromAll.join(" ")), undo);
});

test("hosts that have restored different nights refuse each other, and run once they have restored the same", {
  skip: reasonToSkip(last) ?? false,
}, async (context) => {
  const hosts = await startHosts(context, last);
  const [n1, n2, n3] = hosts.nodes as [TestNode, TestNode, TestNode];
  const db = hosts.oldClient();
  for (const night of [1, 2]) {
    await db.transaction(async (tx) => {
      tx.put("bank", "from", -night);
      tx.put("bank", "to", night);
    });
    await hosts.backUp("--together");
  }
  await hosts.loseAllDisks();
  const exported = (await hosts.run("export", "bank", ...hosts.fromAll)).trim().split("\n");
  assert.deepEqual(exported.map((line) => Number(JSON.parse(line).value)).sort(), [-2, 2]);

  for (const node of hosts.nodes) node.launch = undefined;
  await Promise.all([n1, n2].map((node) => hosts.restore(node)));
  // These two are ready only when they have met the third.
  const starting = Promise.all([n1.start(), n2.start()]);
  starting.catch(() => {});
  const isLive = ({ url }: TestNode) =>
    fetch(`${url}/health/live`).then(
      ({ ok }) => ok,
      () => false,
    );
  for (const node of [n1, n2]) await eventually(() => isLive(node));
  await hosts.restore(n3, "--at", backupsIn(hosts.own(n3))[0]?.time as string);
  await assert.rejects(n3.start(), /the restored backup is .* here and .* there; these backups do not fit together/);

  await hosts.run("restore", ...hosts.nodes.map(hosts.own), n3.id, "--replace");
  await Promise.all([starting, n3.start()]);
  await eventually(() => hosts.nodes.every(({ folder }) => !existsSync(join(folder, "restored.json"))));
  assert.equal((await hosts.ourClient().bucket("bank").get("to")).value, 2);
});
