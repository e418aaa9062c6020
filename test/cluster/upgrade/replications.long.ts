/** A new replication waits for the upgrade of all members, and then closes the way back to the last release. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { backupsIn } from "../../../src/backup/backup-folder.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { paced } from "../../patient-cluster.js";
import { startOldCluster } from "./old-cluster.js";
import { RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;

test("a new replication is refused beside the last release, and later gives all stores format 10", {
  skip,
}, async (context) => {
  const { cluster, nodes, startAs, oldClient, ourClient, oldCommand } = await startOldCluster(
    context,
    release,
    paced({ partitions: 4 }),
  );
  const [n1, n2, n3] = nodes as [TestNode, TestNode, TestNode];
  const upgrade = async (node: TestNode) => {
    await cluster.drain(node.id);
    await startAs("ours", [node]);
  };
  const folder = join(temporaryFolder(), "backups");
  const formatOfBackup = async () => {
    const { code, stderr } = await murmur(["backup", folder, "--config", cluster.file]);
    assert.equal(code, 0, stderr);
    return backupsIn(folder).at(-1)?.format;
  };
  const [old, ours] = [oldClient(), ourClient([n1.url])];
  const create = () => ours.createBucket("pairs", { replication: 2 }).catch((error: Error) => error);
  await old.bucket("users").put("ada", "old", { consistency: "ALL" });

  for (const node of [n1, n2]) await upgrade(node);
  const atOurs = () => fetch(`${n1.url}/v1/buckets?name=pairs&replication=2`, { method: "POST" });
  const refusal = await eventually(atOurs, ({ status }) => status !== 503);
  assert.match(await refusal.text(), /a member of 0\.12\.0 cannot follow: upgrade all members/);
  assert.equal(refusal.status, 409);

  await upgrade(n3);
  assert.equal(await formatOfBackup(), 9);
  await eventually(create, (outcome) => !(outcome instanceof Error));
  await eventually(
    () =>
      old
        .bucket("pairs")
        .put("bob", "new", { consistency: "ALL" })
        .catch((error: Error) => error),
    (outcome) => !(outcome instanceof Error),
  );
  assert.equal(await formatOfBackup(), 10);

  // A new disk gets the format with the state of the cluster.
  await cluster.kill(n3.id);
  n3.wipe();
  await startAs("ours", [n3]);
  for (const node of [n2, n3]) {
    await cluster.drain(node.id);
    await assert.rejects(startAs(release, [node]), /format 10/);
    await startAs("ours", [node]);
  }

  for (const { id } of nodes) await cluster.drain(id);
  const restore = ["restore", folder, "--replace", "--config", cluster.file];
  await assert.rejects(oldCommand(...restore), /newer version of MurmurDB/);
  const { code, stderr } = await murmur(restore);
  assert.equal(code, 0, stderr);
  await assert.rejects(startAs(release, [n1]), /format 10/);
  await startAs("ours", nodes);
  const valuesOf = async () => [
    (await ours.bucket("users").get("ada")).value,
    (await ours.bucket("pairs").get("bob")).value,
  ];
  assert.deepEqual(await eventually(() => valuesOf().catch(() => undefined), Boolean), ["old", "new"]);
});
