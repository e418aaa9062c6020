/** Folders with more than one past: copies, clusters of one name and leftovers; and the cluster file of a restore. */
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { encodeFile, markRecord, pathOf, runsIn } from "../../../src/backup/archive/files.js";
import { forksIn, type History, relationOf } from "../../../src/backup/archive/histories.js";
import { lastFileBeforeStop } from "../../../src/backup/archive/stop-note.js";
import { backupsIn } from "../../../src/backup/backup-folder.js";
import { instantText, lastArrivedCutMs } from "../../../src/cli/stores/as-of.js";
import type { Leftover } from "../../../src/cli/stores/leftovers.js";
import { Writer } from "../../../src/util/bytes.js";
import { murmur, type Ran, temporaryFolder } from "../../cli/harness.js";
import { ArchivedCluster, ArchivedNode, timeAt } from "./archived-cluster.js";

async function started(context: TestContext, keep = "7d"): Promise<ArchivedCluster> {
  const cluster = new ArchivedCluster(keep);
  context.after(() => cluster.stop());
  await cluster.startWithOwnBackups();
  await cluster.put("a", "1");
  await cluster.runTo(30);
  return cluster;
}

async function assertRefused(running: Promise<Ran>, says: RegExp): Promise<void> {
  const { code, stderr } = await running;
  assert.match(stderr, says);
  assert.notEqual(code, 0);
}

async function listOf(
  cluster: ArchivedCluster,
  ...words: string[]
): Promise<{ leftovers: Leftover[]; forks: { later: { folders: string[] } }[] }> {
  return JSON.parse((await murmur(["backup", "--list", "--json", "--config", cluster.file, ...words])).stdout);
}

/** Restores second 30 into other stores, and starts these with the cluster's name and archive. */
async function startDrill(
  cluster: ArchivedCluster,
  ids: readonly string[] = ["n1", "n2", "n3"],
  backups: readonly string[] = [],
): Promise<ArchivedNode[]> {
  const data = temporaryFolder();
  const words = ["restore", ...backups, "--as-of", timeAt(30), "--data", data, "--config", cluster.file];
  const { code, stderr } = await murmur(words);
  assert.equal(code, 0, stderr);
  const drill = ids.map((id) => new ArchivedNode(cluster, id, data));
  cluster.copies = drill;
  for (const node of drill) node.start();
  for (const node of drill) await node.backUpItself();
  await cluster.put("drill", "1", drill);
  return drill;
}

test("two stores of a node are a fork if they overlap, and nothing else tells them apart", () => {
  const history = (from: number, to: number, more: Partial<History> = {}): History => {
    const span = { fromMs: 1000 * from, toMs: 1000 * to };
    return { ...span, spans: [span], runs: [], clusterId: "a", backups: "own", ...more };
  };
  const unknown = { clusterId: undefined, backups: "none" } as const;
  const cases = [
    [history(0, 100), history(90, 200), "one after the other"],
    [history(0, 100), history(40, 50), "one after the other"],
    [history(0, 100), history(89, 200), "fork"],
    [history(0, 100), history(40, 60, unknown), "fork"],
    [history(0, 100), history(40, 60, { clusterId: "b" }), "other clusters"],
    [history(0, 100, { backups: "named" }), history(40, 60), "fork"],
    [history(0, 100, { backups: "named" }), history(40, 60, unknown), "one is named"],
  ] as const;
  for (const [first, second, expected] of cases)
    assert.deepEqual([relationOf(first, second), relationOf(second, first)], [expected, expected]);
});

test("restores, new disks and wrong clocks are no forks", () => {
  // A run is its store, its start, and the ends of its files in seconds. `~` adds a skew, and `?` an unknown one.
  const cases: [name: string, forks: number, ...runs: string[]][] = [
    ["a restore within the step of the stop", 0, "A 100 110 120 130", "B 120.1 130 140 150"],
    ["the same, with a clock that was a little ahead", 0, "A 100 110 120 130~0.8", "B 119.5 120 130 140"],
    ["a new disk after a clock far ahead", 0, "A 100 110 120 180? 190~60", "B 135 140 150 160 170"],
    ["a new disk with a clock far behind", 0, "A 100 110 120 190", "B 125 130? 140?", "B 195 200 210"],
    ["the same, in a run that goes on", 0, "A 100 110 120 190", "B 125 130? 200 210"],
    ["one store whose clock was set back", 0, "A 100 110 150 190", "A 125 130 140 150"],
    ["a copy during an orderly stop", 1, "A 100 110 190", "B 125 130? 140"],
    ["a copy while a member is away", 1, "A 100 110? 120? 130? 170? 180? 190?", "B 125 130 140"],
    ["two copies", 2, "A 100 110 190", "B 125 130 140", "C 155 160 170"],
  ];
  for (const [name, expected, ...runs] of cases) {
    const folder = temporaryFolder();
    for (const [store = "", start, ...files] of runs.map((run) => run.split(" "))) {
      const run = `${Math.round(1000 * Number(start))}-00000000`;
      mkdirSync(join(folder, run));
      for (const [number, text] of files.entries()) {
        const skewMs = text.endsWith("?") ? null : 1000 * Number(text.split("~")[1] ?? 0);
        const header = { run, number, endMs: 1000 * Number.parseInt(text, 10), skewMs, revokedIds: [] };
        const { key, value } = markRecord(header, store);
        writeFileSync(
          pathOf(folder, header),
          encodeFile(
            header,
            new Writer()
              .long(key)
              .long(value as Uint8Array)
              .finish(),
          ),
        );
      }
    }
    assert.equal(forksIn(folder, runsIn(folder), []).length, expected, name);
  }
});

test("the times of a drill under the same name are refused until its folders have gone", async (context) => {
  const cluster = await started(context);
  await cluster.put("b", "2");
  await cluster.stop();
  await cluster.runTo(45);
  await startDrill(cluster);
  await cluster.runTo(65);
  await cluster.stop();
  for (const node of cluster.nodes) node.start();
  await cluster.runTo(90);

  assert.equal(cluster.periods(), "20-40 80-90");
  const says = new RegExp(`two histories[^]*later +${timeAt(50)} +${timeAt(70)}[^]*works is --as-of ${timeAt(40)}`);
  for (const words of [[], ["--force"]]) await assertRefused(cluster.export(60, ...words), says);
  await assertRefused(murmur(["restore", "--as-of", timeAt(70), "--config", cluster.file]), says);
  assert.equal(await cluster.values("latest"), "a=1 b=2");

  // These increments build on the backups of the drill.
  await cluster.backUpThemselves();
  await cluster.runTo(110);
  const { forks } = await listOf(cluster);
  for (const folder of forks.flatMap(({ later }) => later.folders)) rmSync(folder, { recursive: true });
  assert.equal(cluster.periods(), "20-110");
  for (const seconds of [60, 110]) assert.equal(await cluster.values(seconds), "a=1 b=2");
});

test("a drill that outlives production does not become latest, even in a later run", async (context) => {
  const cluster = await started(context);
  const drill = await startDrill(cluster);
  await cluster.runTo(60);
  for (const node of cluster.running) await node.kill();
  for (const node of drill) node.start();
  await cluster.backUpThemselves();
  await cluster.runTo(90);
  for (const time of ["latest", 90] as const) await assertRefused(cluster.export(time, "--force"), /two histories/);
  assert.equal(cluster.periods(), "20-30");
});

/** From second 45 on, a second store of each of these nodes writes beside the first, and each has a value of its own. */
async function forked(context: TestContext, ids: readonly string[]): Promise<ArchivedCluster> {
  const cluster = new ArchivedCluster("7d");
  context.after(() => cluster.stop());
  await cluster.start();
  await cluster.put("a", "1");
  await cluster.runTo(45);
  await startDrill(cluster, ids, [cluster.dir]);
  await cluster.put(
    "first",
    "1",
    cluster.nodes.filter(({ id }) => ids.includes(id)),
  );
  await cluster.put("b", "2");
  await cluster.runTo(80);
  return cluster;
}

test("both histories of one node are left out, with a warning, where the other nodes suffice", async (context) => {
  const cluster = await forked(context, ["n3"]);
  assert.equal(cluster.periods(), "20-80");
  assert.doesNotMatch((await cluster.export(40)).stderr, /warning/);
  for (const time of [60, "latest"] as const) assert.equal(await cluster.values(time), "a=1 b=2");
  assert.equal(await cluster.values(60, "--force"), "a=1 b=2");
  const place = ["--data", temporaryFolder(), "--config", cluster.file];
  const restored = await murmur(["restore", cluster.dir, "--as-of", "latest", ...place]);
  assert.match(restored.stderr, /warning: the archive of n3 is left out: it has two histories/);
  assert.equal(restored.code, 0);

  // The last file of a store that stops ends at the next cut, for which a rewind must wait for the others.
  await cluster.copies[0]?.stop();
  assert.equal(await cluster.values("latest"), "a=1 b=2");
  assert.equal(instantText(lastArrivedCutMs([cluster.dir], "users", { config: cluster.file })), timeAt(80));
});

test("a fork is refused beside a second one, a gap or a damaged file, also with --force", async (context) => {
  const twoForks = await forked(context, ["n2", "n3"]);
  const gap = await forked(context, ["n3"]);
  await gap.nodes[1].kill();
  await gap.runTo(160);
  const damaged = await forked(context, ["n3"]);
  writeFileSync(damaged.nodes[1].files().at(-2) as string, "damaged");
  assert.deepEqual([twoForks.periods(), gap.periods()], ["20-40", "20-80"]);

  for (const [cluster, seconds] of [
    [twoForks, 60],
    [gap, 90],
    [damaged, 80],
  ] as const)
    for (const time of [seconds, "latest"] as const)
      for (const words of [[], ["--force"]])
        await assertRefused(cluster.export(time, ...words), /archive has two histories/);
});

test("--archive needs --source beside a copy, but not beside an unrelated cluster", async (context) => {
  const cluster = await started(context);
  const root = cluster.archive.folder;
  const unrelated = new ArchivedCluster("7d");
  await unrelated.runTo(1);
  await unrelated.startWithOwnBackups();
  await unrelated.stop();
  cpSync(join(unrelated.archive.folder, "shop"), join(root, "blog"), { recursive: true });
  assert.equal(await cluster.values("latest", "--archive", root), "a=1");

  cpSync(join(root, "shop"), join(root, "shop-test"), { recursive: true });
  await cluster.put("b", "2");
  await cluster.runTo(40);
  const file = join(temporaryFolder(), "cluster.yaml");
  writeFileSync(file, readFileSync(cluster.file, "utf8").replace("shop", "shop-test"));
  for (const command of ["restore --as-of latest", "export users --as-of latest", "backup --list"]) {
    const words = [...command.split(" "), "--archive", root, "--config", file];
    await assertRefused(murmur(words), /clusters shop, shop-test, .* --source/);
    assert.equal((await murmur([...words, "--source", "shop"])).code, 0);
  }
  assert.equal(await cluster.values("latest"), "a=1 b=2");
  assert.equal(await cluster.values("latest", "--source", "shop-test"), "a=1");

  await assertRefused(cluster.export(30, "--source", ".."), /it has blog, shop, shop-test/);
  await assertRefused(cluster.export(30, "--source", "shop/1"), new RegExp(`it has ${cluster.clusterId}`));
  await assertRefused(cluster.export(30, "--source", ""), /expected the name of a cluster/);
  for (const command of ["restore ./b", "export users", "backup ./b", "bucket rewind users --from-backup ./b"])
    await assertRefused(murmur([...command.split(" "), "--source", "shop", "--config", file]), /--source goes with/);
});

test("a start with empty disks blocks latest only for keep, and the list says when it may go", async (context) => {
  const cluster = await started(context, "1m");
  const { clusterId } = cluster;
  const loseDisks = async () => {
    for (const node of cluster.nodes) await node.kill();
    rmSync(cluster.config.data, { recursive: true });
  };
  await loseDisks();
  await cluster.found();
  await cluster.backUpThemselves();
  await cluster.runTo(60);
  await loseDisks();
  const source = ["--source", `shop/${clusterId}`];
  assert.deepEqual((await listOf(cluster, ...source)).leftovers, []);
  assert.equal((await murmur(["restore", "--as-of", "latest", ...source, "--config", cluster.file])).code, 0);

  cluster.clusterId = clusterId;
  for (const node of cluster.nodes) node.start();
  await cluster.backUpThemselves();
  await cluster.runTo(120);
  await assertRefused(cluster.export("latest"), /several clusters.*--source shop\/ID/);
  assert.match((await listOf(cluster)).leftovers[0]?.mayGo ?? "", new RegExp(`^after ${timeAt(120)}`));

  await cluster.runTo(130);
  assert.equal(await cluster.values("latest"), "a=1");
  const { leftovers } = await listOf(cluster);
  assert.deepEqual(
    leftovers.map(({ mayGo }) => mayGo.startsWith("now")),
    [true, true, true],
  );
  for (const { path } of leftovers) rmSync(path, { recursive: true });
  assert.deepEqual([await cluster.values(80), (await listOf(cluster)).leftovers], ["a=1", []]);
});

test("the folder of a removed member may go after keep, and that of a dead one stays", async (context) => {
  const cluster = await started(context, "1m");
  await cluster.nodes[2].kill();
  await cluster.runTo(50);
  assert.deepEqual((await listOf(cluster)).leftovers, []);

  const { layout } = cluster;
  cluster.layout = { ...layout, version: 2, owners: layout.owners.map((lists) => lists.map(() => ["n1", "n2"])) };
  await cluster.runTo(70);
  const { stdout } = await murmur(["backup", "--list", "--config", cluster.file]);
  assert.match(stdout, new RegExp(`Leftovers.*\n.*n3\n.*it may go after ${timeAt(90)}.*\n\nRESTORABLE`));
});

test("a backup without a readable manifest hides no other, and stops no copy", async (context) => {
  const cluster = await started(context);
  await cluster.backUpThemselves();
  await cluster.runTo(50);
  const [first, second, third] = cluster.nodes.flatMap((node) => node.series()) as [string, string, string];
  const empty = join(first, "2099-01-01T00-00-00Z");
  const base = join(second, backupsIn(second)[0]?.time as string);
  mkdirSync(empty);
  rmSync(join(base, "backup.json"));
  writeFileSync(join(third, backupsIn(third)[1]?.time as string, "backup.json"), "{");

  assert.equal(cluster.periods(), "20-50");
  assert.doesNotMatch((await cluster.export(50)).stderr, /left out/);
  const { leftovers } = await listOf(cluster);
  assert.deepEqual(
    leftovers.map(({ path, mayGo }) => [path, mayGo.startsWith("now")]),
    [
      [empty, true],
      [base, false],
    ],
  );
  await cluster.backUpThemselves();
  await cluster.runTo(70);
  assert.equal(await cluster.values(70), "a=1");
});

test("a restore that would give no member any data is refused, with or without --as-of", async (context) => {
  const cluster = await started(context);
  cluster.backUp();
  const data = join(temporaryFolder(), "data");
  const text = readFileSync(cluster.file, "utf8");
  const restore = (...words: string[]) => murmur(["restore", ...words, "--data", data, "--config", cluster.file]);

  writeFileSync(cluster.file, text.replaceAll("id: n", "id: db"));
  for (const words of [[cluster.dir], ["--as-of", "latest", "--force"]])
    await assertRefused(restore(...words), /members were n1, n2, n3.*db3 was no member/s);
  writeFileSync(cluster.file, text.replace("nodes: [", "nodes: [{ id: n4, host: 127.0.0.1, http: 4, peer: 14 },"));
  await assertRefused(restore("n4", "--as-of", "latest"), /no member would get any data/);
  assert.equal(existsSync(data), false);

  await cluster.nodes[2].kill();
  await cluster.runTo(50);
  const { stdout, stderr } = await restore(cluster.dir, "n3", "--as-of", "latest", "--json");
  assert.match(stderr, /n3 gets an empty store/);
  assert.deepEqual(JSON.parse(stdout).differences, ["n4 was no member"]);
});

test("a store that appears in a running node's directory does not continue that node's run", {
  skip: process.platform === "win32",
}, async (context) => {
  const cluster = await started(context);
  const [n1, n2] = cluster.nodes;
  renameSync(n1.dataDir, `${n1.dataDir}.beneath`);
  cpSync(`${n1.dataDir}.beneath`, n1.dataDir, { recursive: true });
  await cluster.stop();
  assert.equal(lastFileBeforeStop(n1.dataDir), undefined);
  assert.notEqual(lastFileBeforeStop(n2.dataDir), undefined);
});
