/** A deployment removes the directory in which a node was started, with the links that led to its data and archive. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { createRoot } from "../../src/backup/archive/root.js";
import { start, temporaryFolder } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { statusAt } from "../failing-disks.js";
import { ProcessCluster } from "../process-cluster.js";

test("writes, the archive and the node's own backups go on", {
  skip: process.platform === "win32",
}, async (context) => {
  const cluster = await ProcessCluster.create({ nodes: 1 });
  const [release, shared] = [join(cluster.folder, "release"), join(cluster.folder, "shared")];
  mkdirSync(release);
  for (const name of ["data", "archive"]) {
    mkdirSync(join(shared, name), { recursive: true });
    symlinkSync(join(shared, name), join(release, name));
  }
  cluster.writeFile(join(release, "cluster.yaml"), { lines: ["archive: { folder: archive }"] });
  createRoot(join(shared, "archive"));
  // With this note the node waits four seconds before its first backup.
  mkdirSync(join(shared, "data/n1"));
  writeFileSync(join(shared, "data/n1/backup-attempts.txt"), "3");
  const node = start(["node", "n1", "--data", "data"], {}, release);
  context.after(async () => {
    node.process.kill("SIGTERM");
    await node.ended;
    await cluster.close();
  });
  const status = () => statusAt(cluster.url("n1")).catch(() => undefined);
  await eventually(async () => (await status())?.archive?.room !== undefined);
  rmSync(release, { recursive: true });

  const archived = () => readdirSync(join(shared, "archive"), { recursive: true }).map(String);
  await eventually(() => archived().some((name) => name.endsWith("backup.json")));
  const { failingDisk, archive } = (await eventually(status, (each) => each?.archive?.needsBackup === false)) ?? {};
  assert.deepEqual([failingDisk, archive?.failure, archive?.ownBackups?.problem], [undefined, undefined, undefined]);
  assert.equal((await cluster.put("n1", "users", "ada", "1")).status, 204);
});

test("a thread still starts, such as that of a rebuild", { skip: process.platform === "win32" }, () => {
  const urlOf = (path: string) => JSON.stringify(new URL(`../../src/${path}.js`, import.meta.url));
  const script = join(temporaryFolder(), "rebuild.mjs");
  writeFileSync(
    script,
    `import { rmdirSync } from "node:fs";
    import { DEFAULT_LIMITS as limits } from ${urlOf("core/config/limits")};
    import { openStorage } from ${urlOf("machine/storage/storage")};
    const storage = openStorage({ dir: process.argv[2], durability: "os", limits });
    rmdirSync(process.cwd());
    storage.rebuild((entries) => storage.close(() => process.stdout.write(String(entries))));
    storage.release();`,
  );
  const options = { cwd: temporaryFolder(), encoding: "utf8" } as const;
  assert.equal(execFileSync(process.execPath, [script, temporaryFolder()], options), "0");
});
