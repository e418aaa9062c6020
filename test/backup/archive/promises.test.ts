/** What the commands promise of an archive that has gaps, and what a node does while the archive's volume is away. */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { ArchiveFolder } from "../../../src/backup/archive/folder.js";
import { createRoot } from "../../../src/backup/archive/root.js";
import { backupsIn } from "../../../src/backup/backup-folder.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { ArchivedCluster, timeAt } from "./archived-cluster.js";

async function started(context: TestContext, keep = "7d"): Promise<ArchivedCluster> {
  const cluster = new ArchivedCluster(keep);
  context.after(() => cluster.stop());
  await cluster.start();
  return cluster;
}

async function refusal(cluster: ArchivedCluster, seconds: number | "latest", ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await cluster.export(seconds, ...words);
  assert.deepEqual([code, stdout], [1, ""], stderr);
  return stderr;
}

/** All nodes are killed at `fromSeconds`, and start again at `toSeconds`. */
async function crashAll(cluster: ArchivedCluster, fromSeconds: number, toSeconds: number, between = () => {}) {
  await cluster.runTo(fromSeconds);
  for (const node of cluster.nodes) await node.kill();
  between();
  await cluster.runTo(toSeconds);
  for (const node of cluster.nodes) node.start();
}

test("latest refuses to leave out more than a minute, and --force crosses the gaps of one store", async (context) => {
  const cluster = await started(context);
  await cluster.put("a", "1");
  await cluster.runTo(32);
  await cluster.put("lost", "1");
  await crashAll(cluster, 35, 45);
  // This run ends before it has a file.
  await crashAll(cluster, 46, 47);
  await cluster.put("b", "2");
  await cluster.runTo(90);
  assert.equal(await cluster.values("latest"), "a=1");

  await cluster.runTo(100);
  const text = await refusal(cluster, "latest");
  assert.match(text, new RegExp(`last complete time is ${timeAt(30)}, which would leave out 1 m 10 s`));
  assert.match(text, new RegExp(`n2: its files break off at ${timeAt(30)}[^]*\n${timeAt(20)} +${timeAt(30)}\n`));

  assert.equal(await cluster.values("latest", "--force"), "a=1 b=2");
  const { stderr } = await cluster.export(60, "--force");
  assert.match(
    stderr,
    new RegExp(`n1 from ${timeAt(30)} to \\S+:${timeAt(47).slice(-3, -1)}\\S+ may be missing, and deletes`),
  );
  assert.equal(await cluster.values(40, "--force"), "a=1");
});

test("--force crosses no restore and no new disk", async (context) => {
  const cluster = await started(context);
  await cluster.runTo(22);
  await cluster.put("a", "given up");
  await cluster.runTo(30);
  await cluster.stop();
  await cluster.runTo(45);
  const restored = await murmur(["restore", cluster.dir, "--as-of", timeAt(20), "--replace", "--config", cluster.file]);
  assert.equal(restored.code, 0, restored.stderr);
  const [n1] = cluster.nodes;
  rmSync(n1.dataDir, { recursive: true });
  for (const node of cluster.nodes) node.start();
  await cluster.put("b", "2");
  await cluster.runTo(70);
  assert.equal((await refusal(cluster, 70, "--force")).match(/not proved to be of the same store/g)?.length, 3);
});

test("--force leaves out what a store had lost when it went on", async (context) => {
  const cluster = await started(context);
  const copies = temporaryFolder();
  await cluster.put("a", "1");
  await crashAll(cluster, 32, 33, () => cpSync(cluster.config.data, copies, { recursive: true }));
  await cluster.put("b", "given up");
  await crashAll(cluster, 60, 65, () => {
    // The files keep their identity, as when a volume is set back to a snapshot.
    for (const { id, dataDir } of cluster.nodes)
      writeFileSync(join(dataDir, "store.db"), readFileSync(join(copies, id, "store.db")));
  });
  await cluster.put("c", "3");
  await cluster.runTo(80);
  assert.equal(await cluster.values(80, "--force"), "a=1 c=3");
});

test("--force skips a damaged file, and says so", async (context) => {
  const cluster = await started(context);
  await cluster.put("a", "1");
  await cluster.runTo(40);
  await cluster.put("b", "2");
  await cluster.runTo(60);
  for (const node of cluster.nodes) writeFileSync(node.files()[3] as string, "damaged");
  await refusal(cluster, 60);
  assert.equal(await cluster.values(60, "--force"), "a=1 b=2");
  assert.match(
    (await cluster.export(60, "--force")).stderr,
    new RegExp(`n3 from ${timeAt(30)} to ${timeAt(50)} may be`),
  );
});

test("a refusal names the time before the wanted one first, although a later one is nearer", async (context) => {
  const cluster = await started(context);
  await crashAll(cluster, 30, 35);
  await cluster.runTo(80);
  cluster.backUp();
  await cluster.runTo(110);
  const advice = `before it that works is --as-of ${timeAt(30)}\n.*may have the mistake already, is --as-of ${timeAt(100)}`;
  assert.match(await refusal(cluster, 90), new RegExp(advice));
});

test("latest does not choose among clusters of one name, and a named time finds its own", async (context) => {
  const cluster = await started(context);
  await cluster.put("a", "1");
  await cluster.runTo(30);
  await cluster.stop();
  await cluster.runTo(45);
  rmSync(cluster.config.data, { recursive: true });
  const { clusterId } = cluster;
  await cluster.found();
  await cluster.put("b", "2");
  await cluster.backUpThemselves();
  await cluster.runTo(70);

  for (const words of [[], ["--force"]])
    assert.match(await refusal(cluster, "latest", ...words), new RegExp(`${clusterId}\n.*${cluster.clusterId}\n`));
  assert.deepEqual([await cluster.values(40), await cluster.values(70)], ["a=1", "b=2"]);
});

test("a missing base backup is named, and fails the list until a later one is whole", async (context) => {
  const cluster = await started(context);
  cluster.backUp();
  await cluster.runTo(40);
  const time = backupsIn(cluster.dir)[0]?.time as string;
  rmSync(join(cluster.dir, time), { recursive: true });
  const missing = new RegExp(`needs \\S+${time}.n1\\.db, which is missing`);
  assert.match(await refusal(cluster, 40), missing);
  assert.match(await refusal(cluster, "latest"), missing);

  for (const expected of [1, 0]) {
    const { code, stderr } = await murmur(["backup", cluster.dir, "--list"]);
    assert.match(stderr, missing);
    assert.equal(code, expected);
    cluster.backUp();
  }
});

test("the periods follow the layout and the readiness since the last backup", async (context) => {
  const cluster = await started(context);
  const [n1, , n3] = cluster.nodes;
  await n3.kill();
  await cluster.runTo(30);
  n1.isReady = false;
  await cluster.runTo(60);
  assert.equal(cluster.periods(), "20-30");

  n1.isReady = true;
  const { layout } = cluster;
  cluster.layout = { ...layout, version: 2 };
  await cluster.runTo(90);
  const owners = layout.owners.map((lists) => lists.with(0, ["n1", "n4", "n5"]));
  cluster.layout = { ...layout, version: 3, owners };
  await cluster.runTo(200);
  assert.equal(cluster.periods(), "20-30 70-90");
});

test("an empty mount point and an unreadable volume make changes wait, also after a restart", async (context) => {
  const cluster = await started(context);
  const { folder } = cluster.archive;
  const failures = () => new Set(cluster.nodes.map(({ recorder }) => recorder?.status().failure));
  await cluster.stop();
  renameSync(folder, `${folder}.away`);
  mkdirSync(folder);
  for (const node of cluster.nodes) node.start();
  await cluster.put("a", "1");
  await cluster.runTo(50);
  assert.deepEqual([failures(), readdirSync(folder)], [new Set(["its folder is missing"]), []]);

  // ELOOP stands for EIO, ESTALE and EACCES, which a test cannot cause on every system.
  rmSync(folder, { recursive: true });
  symlinkSync(folder, folder);
  await cluster.runTo(70);
  assert.match([...failures()].join(), /ELOOP/);

  rmSync(folder);
  renameSync(`${folder}.away`, folder);
  await cluster.runTo(80);
  assert.deepEqual([failures(), cluster.periods(), await cluster.values(40)], [new Set([undefined]), "20-80", "a=1"]);
});

test("a node creates neither the root nor its marker, and its own folder only beside the marker", () => {
  const top = temporaryFolder();
  const root = join(top, "volume", "archive");
  const options = { root, nodeFolder: join(root, "shop", "n1"), dataDir: temporaryFolder(), diskReserveBytes: 0 };
  const folder = new ArchiveFolder(options);
  const error = () => folder.write({ inspect: { run: undefined, isFirst: true, keepMs: 1000 } }).error;
  assert.deepEqual([error(), readdirSync(top)], ["its folder is missing", []]);
  mkdirSync(root, { recursive: true });
  assert.deepEqual([error(), readdirSync(root)], ["its folder is missing", []]);
  createRoot(root);
  assert.deepEqual([error(), readdirSync(join(root, "shop"))], [undefined, ["n1"]]);

  rmSync(join(root, ".murmur-archive"));
  assert.deepEqual([error(), readdirSync(root)], [undefined, ["shop"]], "an earlier release may have left no marker");
});

test("a replaced volume is used after murmur archive init, without a restart", async (context) => {
  const cluster = await started(context);
  const failures = () => new Set(cluster.nodes.map(({ recorder }) => recorder?.status().failure));
  rmSync(cluster.archive.folder, { recursive: true });
  await cluster.runTo(50);
  assert.deepEqual(failures(), new Set(["its folder is missing"]));

  assert.equal((await murmur(["archive", "init", "--config", cluster.file])).code, 0);
  await cluster.runTo(80);
  assert.deepEqual(failures(), new Set([undefined]));
  assert.ok(cluster.nodes.every((node) => node.files().length > 0));
});

test("a new disk in an old cluster writes nothing beneath a mount point, and begins when the volume is back", async (context) => {
  const cluster = await started(context, "1d");
  const [node] = cluster.nodes;
  const { folder } = cluster.archive;
  await node.stop();
  for (const path of [node.dataDir, node.folder]) rmSync(path, { recursive: true });
  renameSync(folder, `${folder}.away`);
  mkdirSync(folder);

  node.start();
  await cluster.runTo(30);
  await node.stop();
  node.start();
  await cluster.runTo(40);
  assert.deepEqual([node.recorder?.status().failure, readdirSync(folder)], ["its folder is missing", []]);

  rmSync(folder, { recursive: true });
  renameSync(`${folder}.away`, folder);
  await cluster.runTo(60);
  assert.equal(node.recorder?.status().failure, undefined);
  assert.ok(node.files().length > 0);
});

test("a node that has lost the notes of its backups deletes no file", async (context) => {
  const cluster = await started(context, "1m");
  await cluster.put("a", "1");
  for (const { dataDir } of cluster.nodes) rmSync(join(dataDir, "backups.json"));
  await cluster.runTo(200);
  assert.equal(await cluster.values(190), "a=1");
});
