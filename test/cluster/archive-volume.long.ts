/** A real node whose archive lies on a small file system of its own, which is frozen, and then filled. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { cpSync, mkdirSync, readdirSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import type { ArchiveStatus } from "../../src/api/reports/reports.js";
import { restorablePeriods } from "../../src/cli/stores/as-of.js";
import { fileSystemOf } from "../../src/machine/storage/disk-room.js";
import { murmur, temporaryFolder } from "../cli/harness.js";
import { eventually, thinkTime } from "../eventually.js";
import { ProcessCluster } from "../process-cluster.js";

const MIB = 1024 * 1024;
const env = { NODE_OPTIONS: `--import=${new URL("./freeze-at-copy.js", import.meta.url)}`, MURMUR_TEST_VOLUME: "" };
const lines = ["durability: os", "archive: { folder: ./volume/archive }", "limits: { clockSkewMsMax: 10000 }"];
const cluster = await ProcessCluster.create({ nodes: 1, partitions: 16, lines, env });
const volume = join(cluster.folder, "volume");
const data = cluster.dataOf("n1");
env.MURMUR_TEST_VOLUME = volume;

const succeeds = (command: string, ...words: string[]): boolean => spawnSync(command, words).status === 0;

function mountBoth(): boolean {
  const image = join(cluster.folder, "image");
  for (const folder of [volume, data]) mkdirSync(folder, { recursive: true });
  writeFileSync(image, "");
  truncateSync(image, 256 * MIB);
  return (
    succeeds("mkfs.ext4", "-q", image) &&
    succeeds("mount", "-o", "loop", image, volume) &&
    succeeds("mount", "-t", "tmpfs", "-o", "size=64m", "tmpfs", data)
  );
}

const skip = !mountBoth() && "a volume of its own needs root, a loop device and the tools of ext4";
after(async () => {
  if (!skip) succeeds("fsfreeze", "--unfreeze", volume);
  await cluster.killAll();
  for (const folder of [volume, data]) succeeds("umount", "--lazy", folder);
  await cluster.close();
  assert.ok(!skip || process.env.MURMUR_REQUIRE_ALL !== "1", String(skip));
});

const textAt = async (path: string): Promise<string> => String((await cluster.call("GET", "n1", path)).body);
const archive = async (): Promise<ArchiveStatus> => JSON.parse(await textAt("/v1/cluster")).archive;
const status = async (): Promise<string> => (await cluster.command(["status"])).out.replace(/\s+/g, " ");
const backedUp = () =>
  eventually(archive, ({ needsBackup, failure, ownBackups }) => !needsBackup && !failure && !ownBackups?.problem);

async function write(keys: number): Promise<void> {
  for (let key = 0; key < keys; key++) {
    const response = await cluster.put("n1", "orders", String(key), randomBytes(100_000));
    assert.equal(response.status, 204, String(response.body));
  }
  await thinkTime();
}

test("a node starts and serves while the volume is frozen", { skip }, async () => {
  await cluster.initArchive();
  execFileSync("fsfreeze", ["--freeze", volume]);
  await cluster.start("n1");
  await write(1);
  assert.match(await status(), /The archive of n1/);
  execFileSync("fsfreeze", ["--unfreeze", volume]);
  await backedUp();
});

test("a frozen copy is given up and releases the store, and no write is refused", { skip }, async () => {
  await write(50);
  await cluster.kill("n1");
  writeFileSync(join(volume, "freeze"), "");
  await cluster.start("n1");
  await eventually(() => !readdirSync(volume).includes("freeze"));

  await eventually(async () => {
    await write(10);
    return (await archive()).ownBackups?.problem !== undefined;
  });
  assert.match(await status(), /copy was given up, because the write-ahead log has taken half/);
  assert.match(await textAt("/metrics"), /^murmur_archive_backup_failing\S* 1$/m);
  await eventually(() => write(1).then(() => statSync(join(data, "store.db-wal")).size < 10 * MIB));

  execFileSync("fsfreeze", ["--unfreeze", volume]);
  await backedUp();
});

test("the step that the status names for a full volume frees it, and keeps what was restorable", { skip }, async () => {
  const nowMs = Date.now();
  await eventually(() => restorablePeriods(undefined, { config: cluster.file }).some(({ toMs }) => toMs > nowMs));
  await cluster.kill("n1", "SIGTERM");
  const nodeFolder = join(volume, "archive/test/n1");
  const ballast = join(nodeFolder, "ballast");
  execFileSync("fallocate", ["--length", String((fileSystemOf(volume)?.freeBytes ?? 0) - 20 * MIB), ballast]);
  await cluster.start("n1");
  await eventually(archive, ({ failure }) => /less than/.test(failure ?? ""));
  assert.match(await status(), /outgrows its volume: add about .* MiB; .* copy the archive's folder .* empty test\/n1/);

  const copy = temporaryFolder();
  cpSync(join(volume, "archive"), copy, { recursive: true, filter: (path) => path !== ballast });
  for (const name of readdirSync(nodeFolder).sort()) rmSync(join(nodeFolder, name), { recursive: true });
  await backedUp();
  await eventually(status, (text) => !text.includes("The archive"));
  const output = join(temporaryFolder(), "orders.ndjson");
  const { stderr } = await murmur(["export", "orders", "--as-of", "latest", "--archive", copy, "--output", output]);
  assert.match(stderr, /50 records exported/);
});
