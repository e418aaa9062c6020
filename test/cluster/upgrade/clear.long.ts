/** The first clear of a cluster that comes from 0.2.0: when it may be made, what it bars, and that backups and exports keep it. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { MurmurClient } from "../../../src/client/client.js";
import type * as clusterFile from "../../../src/server/cluster-file/cluster-file.js";
import type * as backupFolder from "../../../src/server/storage/backup-folder.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { createCluster } from "../../unstarted-cluster.js";
import { fileOf, moduleOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.find(({ hasLog }) => hasLog) as Release;
const skip = reasonToSkip(release) ?? false;

/** Repeats a call at ALL, which fails while a busy machine makes a node look down. */
const untilDone = (call: () => Promise<unknown>) =>
  eventually(() =>
    call().then(
      () => true,
      () => false,
    ),
  );

test("a clear waits for the last upgrade, bars 0.2.0, and outlasts a restore and an export", {
  skip,
}, async (context) => {
  const buckets = { jobs: { type: "row" }, copy: { type: "row" } } as const;
  const { cluster, nodes } = await createCluster({ buckets, partitions: 4, deadlineMs: 120_000 });
  context.after(() => cluster.stop());
  const { loadClusterFile } = await moduleOf<typeof clusterFile>(release, "cluster-file.js");
  const old = { processFile: fileOf(release, "node-process.js"), config: loadClusterFile(cluster.file) };
  const n3 = nodes[2] as TestNode;
  n3.launch = old;
  await cluster.start();
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: 30_000 });
  context.after(() => db.close());
  const jobs = db.bucket("jobs");
  const run = async (...words: string[]) => {
    const { code, stderr } = await murmur([...words, "--config", cluster.file]);
    assert.equal(code, 0, stderr);
  };
  const sortsOf = async (bucket: string) => {
    const read = () =>
      db
        .bucket(bucket)
        .range("mail", { consistency: "ALL" })
        .catch(() => undefined);
    const page = await eventually(read, (answer) => answer !== undefined);
    return page?.cells.map(({ sort }) => sort).join("");
  };
  for (const sort of "abcd") await untilDone(() => jobs.put("mail", 1, { sort, consistency: "ALL" }));
  await assert.rejects(jobs.clearCells("mail", { to: "c" }), { code: "unavailable", message: /0\.3\.0 or later/ });

  await cluster.drain("n3");
  n3.launch = undefined;
  await cluster.start("n3");
  await untilDone(() => jobs.clearCells("mail", { to: "c", consistency: "ALL" }));
  await untilDone(() => jobs.put("mail", 2, { sort: "a", consistency: "ALL" }));
  const folder = temporaryFolder();
  const backups = join(folder, "backups");
  await run("backup", backups);
  const { backupsIn } = await moduleOf<typeof backupFolder>(release, "backup-folder.js");
  assert.throws(() => backupsIn(backups), /written by a newer version/);

  await cluster.drain("n3");
  n3.launch = old;
  await assert.rejects(cluster.start("n3"), /has format 4/);
  await cluster.wipe("n3");
  await assert.rejects(cluster.start("n3"), /refuses this node: release is an earlier one here and 0\.3\.0 or later/);

  for (const node of ["n1", "n2"]) await cluster.kill(node);
  for (const { id } of nodes) await cluster.wipe(id);
  await run("restore", backups);
  await assert.rejects(cluster.start("n3"), /has format 4/);
  n3.launch = undefined;
  await cluster.start();
  assert.equal(await sortsOf("jobs"), "acd");
  await run("export", "jobs", "--output", join(folder, "jobs.ndjson"));
  await run("import", join(folder, "jobs.ndjson"), "--bucket", "copy");
  assert.equal(await sortsOf("copy"), "acd");
});
