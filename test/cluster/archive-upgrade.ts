/** The backups and archives of earlier releases still restore, also with the files that are added after an upgrade. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { MurmurClient } from "../../src/client/client.js";
import type * as clusterFile from "../../src/cluster-file/cluster-file.js";
import { nextCutMs } from "../../src/core/config/archive.js";
import type { TestNode } from "../../src/testing/test-node.js";
import { murmur } from "../cli/harness.js";
import { eventually, thinkTime } from "../eventually.js";
import { COMMAND_MS_MAX, PATIENCE_MS } from "../patience.js";
import { createCluster } from "../unstarted-cluster.js";
import { fileOf, moduleOf, packageOf, RELEASES, type Release, reasonToSkip } from "./upgrade/releases.js";

export const ARCHIVING = [
  { version: "0.6.0", commit: "ba4bcde2", hasOwnBackups: false },
  { version: "0.7.0", commit: "ec7d7813", hasOwnBackups: true },
  { version: "0.8.0", commit: "71799e79", hasOwnBackups: true },
  { version: "0.9.0", commit: "0204d292", hasOwnBackups: true },
  { version: "0.10.0", commit: "323300c2", hasOwnBackups: true },
  { version: "0.11.0", commit: "de1328bc", hasOwnBackups: true },
  { version: "0.12.0", commit: "f10ffc67", hasOwnBackups: true },
];

/** The tests mostly wait for cuts, so they run side by side. More than four clusters would overload two cores. */
export function testArchivesOf(releases: typeof ARCHIVING): void {
  describe("archived times are exported, rewound and restored", { concurrency: true }, () => {
    for (const { version, commit, hasOwnBackups } of releases) {
      const release = RELEASES.find((each) => each.commit === commit) as Release;
      const skip = reasonToSkip(release) ?? false;
      // Compiling a release blocks this process, so it must be over before any node starts.
      if (!skip) packageOf(release);
      test(`those of ${version}`, { skip }, (context) => upgradeAndGoBack(context, release, hasOwnBackups));
    }
  });
}

async function upgradeAndGoBack(context: TestContext, release: Release, hasOwnBackups: boolean): Promise<void> {
  const { cluster, nodes } = await createCluster({
    archive: { folder: "./archive" },
    // With one replica, each key shows whether the files of its own node are read.
    buckets: { orders: { replication: 1 } },
    limits: { clockSkewMsMax: 5000 },
    partitions: 8,
    deadlineMs: COMMAND_MS_MAX,
  });
  context.after(() => cluster.stop());
  // The earlier release creates the archive itself, and this one must go on without `murmur archive init`.
  rmSync(join(dirname(cluster.file), "archive"), { recursive: true });
  // A client and a node work together only if they are at most one release apart.
  const { MurmurClient: OldClient } = await moduleOf<{ MurmurClient: typeof MurmurClient }>(release, "client.js");
  const clientOf = (Client: typeof MurmurClient) => {
    const client = new Client({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
    context.after(() => client.close());
    return client;
  };
  let db = clientOf(OldClient);
  const backups = join(dirname(cluster.file), "backups");
  const fromBackup = ["--from-backup", backups];
  const keys = Array.from({ length: 30 }, (_, index) => `k${index}`);

  const run = async (...words: string[]) => {
    const { code, stdout, stderr } = await murmur([...words, "--config", cluster.file]);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  const expectValues = async (value: string, ...source: string[]) => {
    const lines = (await run("export", "orders", ...source)).trim().split("\n");
    const values = lines.map((line) => JSON.parse(line).value);
    assert.deepEqual(values, Array(keys.length).fill(value), source.join(" "));
  };
  // An old client gives up when a busy node sheds its write.
  const write = (key: string, value: string) =>
    eventually(() =>
      db
        .bucket("orders")
        .put(key, value)
        .then(
          () => true,
          () => false,
        ),
    );
  const writeAll = (value: string) => Promise.all(keys.map((key) => write(key, value)));
  /** Waits until the list shows a cut that is still to come, and returns it. */
  const nextTime = async (...folder: string[]): Promise<string> => {
    const cutMs = nextCutMs(Date.now() + 100);
    const lastTime = async () => {
      await thinkTime();
      const { stdout } = await murmur(["backup", ...folder, "--list", "--json", "--config", cluster.file]);
      return JSON.parse(stdout).periods?.at(-1)?.to;
    };
    return eventually(lastTime, (time) => Date.parse(time) >= cutMs);
  };
  const upgrade = async (some: readonly TestNode[]) => {
    await Promise.all(some.map(({ id }) => cluster.drain(id)));
    for (const node of some) node.launch = undefined;
    await cluster.start();
  };
  const { loadClusterFile } = await moduleOf<typeof clusterFile>(release, "cluster-file.js");
  const config = loadClusterFile(cluster.file);
  assert.ok(!Array.isArray(config));
  const hasCopied = ({ id }: TestNode) =>
    existsSync(join(dirname(cluster.file), "archive", config.cluster, id, "backups"));

  for (const node of nodes) node.launch = { processFile: fileOf(release, "node-process.js"), config };
  await cluster.start();
  await writeAll("backed up");
  const oldCli = join(packageOf(release), "dist", "src", "cli", "main.js");
  await promisify(execFile)(process.execPath, [oldCli, "backup", backups, "--config", cluster.file]);
  await writeAll("archived");
  const oldFolder = hasOwnBackups ? [] : [backups];
  const oldTime = await nextTime(...oldFolder);
  await expectValues("backed up", ...fromBackup);
  await expectValues("archived", ...fromBackup, "--as-of", oldTime);

  // Only the last release runs beside this one.
  const isRolling = release === RELEASES.at(-1);
  await upgrade(isRolling ? nodes.slice(0, 2) : nodes);
  if (!isRolling) db = clientOf(MurmurClient);
  await writeAll("mixed");
  const mixedTime = await nextTime(backups);
  await run("bucket", "rewind", "orders", ...fromBackup, "--as-of", oldTime, "--yes");
  await expectValues("archived");

  if (isRolling) await upgrade(nodes.slice(2));
  await eventually(() => nodes.every(hasCopied));
  await writeAll("upgraded");
  const newTime = await nextTime();
  await expectValues("upgraded", "--as-of", newTime);
  await expectValues("upgraded", ...fromBackup, "--as-of", newTime);
  await expectValues("mixed", ...fromBackup, "--as-of", mixedTime);

  await Promise.all(nodes.map(({ id }) => cluster.kill(id)));
  for (const { folder } of nodes) rmSync(folder, { recursive: true });
  await run("restore", ...oldFolder, "--as-of", oldTime);
  await cluster.start();
  await expectValues("archived");

  await Promise.all(nodes.map(({ id }) => cluster.kill(id)));
  await run("restore", backups, "--replace");
  await cluster.start();
  await expectValues("backed up");
}
