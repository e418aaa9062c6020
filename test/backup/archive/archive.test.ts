/** The archive from the commit to the export, with its gaps, its retention and the failures of its folder. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { gunzipSync } from "node:zlib";
import { fold } from "../../../src/backup/archive/fold.js";
import { ArchiveFolder } from "../../../src/backup/archive/folder.js";
import { includes, Reach } from "../../../src/backup/archive/reach.js";
import { BACKED_UP_SPACES, withBackup } from "../../../src/backup/backup-entries.js";
import { backupsIn, filesOf, type NodeBackup } from "../../../src/backup/backup-folder.js";
import { cutNamed, instantText } from "../../../src/cli/stores/as-of.js";
import { openPointInTime } from "../../../src/cli/stores/point-in-time.js";
import type { Storage } from "../../../src/core/ports.js";
import { storedTokens, tokensRecord } from "../../../src/core/replica/access-tokens/token-table.js";
import { ownRecord, SPACE } from "../../../src/core/replica/storage-keys.js";
import { noteOf } from "../../../src/core/replica/store-notes.js";
import { fileSystemOf } from "../../../src/machine/storage/disk-room.js";
import { SimRandom } from "../../../src/sim/random.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { ArchivedCluster, readiness, timeAt } from "./archived-cluster.js";

const MIB = 1024 * 1024;

async function started(context: TestContext, keep = "7d"): Promise<ArchivedCluster> {
  const cluster = new ArchivedCluster(keep);
  context.after(() => cluster.stop());
  await cluster.start();
  return cluster;
}

async function assertRefused(cluster: ArchivedCluster, seconds: number, nearest: number): Promise<string> {
  const { code, stdout, stderr } = await cluster.export(seconds);
  assert.deepEqual([code, stdout], [1, ""]);
  const advice = nearest < seconds ? "the last time before it that works is" : "may have the mistake already, is";
  assert.match(stderr, new RegExp(`${advice} --as-of ${timeAt(nearest)}`));
  return stderr;
}

test("at each cut, backup and archive equal the disk", async (context) => {
  const cluster = await started(context);
  const [node] = cluster.nodes;
  const random = new SimRandom("archive");
  const pick = <Item>(...items: Item[]) => items[random.u32() % items.length] as Item;
  const contentOf = (storage: Pick<Storage, "scan">) =>
    BACKED_UP_SPACES.flatMap((space) => storage.scan(Uint8Array.of(space), Uint8Array.of(space + 1), 1000)).map(
      ({ key, value }) => Buffer.concat([key, value.subarray(0, 16)]).toString("hex"),
    );

  for (let seconds = 30; seconds <= 120; seconds += 10) {
    for (let count = 0; count < 40; count++) {
      const key = Uint8Array.of(pick(...BACKED_UP_SPACES, SPACE.trees), 0xff, random.u32() % 4);
      const value = Buffer.alloc(pick(8, 8, 5000), String(random.u32()));
      await node.commit(pick(true, true, false) ? ownRecord(key, value) : { key, value: undefined });
      if (count === 10 && seconds % 30 === 0) cluster.backUp();
      if (count === 20 && seconds === 50)
        await node.commit(ownRecord(Uint8Array.of(SPACE.records), Buffer.alloc(5 * MIB)));
      if (count === 30 && seconds % 40 === 0) await node.stop().then(() => node.start());
    }
    node.storage.setFull(true);
    // The value grows, because the trial writes after a failure leave free pages for one of the same size.
    const tooLarge = ownRecord(Uint8Array.of(SPACE.hints), Buffer.alloc((seconds * MIB) / 32));
    assert.equal((await node.commit(tooLarge))?.kind, "full");
    node.storage.setFull(false);
    const onDisk = contentOf(node.storage);
    await cluster.runTo(seconds);

    const { dir } = cluster;
    const atMs = Date.parse(timeAt(seconds));
    const replay = new Reach([dirname(node.folder)], { dir, backups: backupsIn(dir) }).replays.findLast(
      (each) => each.node === "n1" && includes(each, atMs),
    );
    const increment = join(cluster.folder, `${seconds}.db`);
    const folded = replay && (await fold(replay, { atMs, increment, onProgress: async () => {} }));
    assert.ok(folded !== undefined && "backup" in folded);
    assert.deepEqual(withBackup(filesOf(dir, "n1", folded.backup.nodes.n1 as NodeBackup), contentOf), onDisk);
  }
});

test("a time has no later write, even if the timer is late, and other times are refused", async (context) => {
  const cluster = await started(context);
  await cluster.put("a", "good");
  await cluster.put("b", "good");
  for (const { clock } of cluster.nodes) clock.pause();
  await cluster.runTo(45);
  await cluster.put("a", "bad");
  for (const { clock } of cluster.nodes) clock.resume();
  await cluster.runTo(50);

  assert.equal(await cluster.values(49), "a=good b=good");
  assert.equal(await cluster.values(50, "--key", "a"), "a=bad");
  assert.match((await cluster.export(20, "--key", "a")).stderr, /users had no key a at that time/);
  await assertRefused(cluster, 10, 20);
  await assertRefused(cluster, 60, 50);
  const { stdout } = await murmur(["backup", cluster.dir, "--list"]);
  assert.match(stdout, new RegExp(`RESTORABLE FROM +TO\n${timeAt(20)} +${timeAt(50)}`));

  const moved = join(cluster.folder, "moved");
  renameSync(cluster.archive.folder, moved);
  assert.match((await cluster.export(30)).stderr, /name it with --archive/);
  assert.equal(await cluster.values(30, "--archive", moved), "a=good b=good");
});

test("a minority is refused until the next backup", async (context) => {
  const cluster = await started(context);
  const [n1, n2, n3] = cluster.nodes;
  await cluster.put("a", "1", [n2, n3]);
  await n3.kill().then(() => n3.start());
  await cluster.runTo(30);
  await cluster.put("b", "2", [n2, n3]);
  await n2.kill().then(() => n2.start());
  await cluster.runTo(60);
  assert.deepEqual([n1.recorder?.status().needsBackup, n2.recorder?.status().needsBackup], [false, true]);
  cluster.backUp();
  await cluster.runTo(80);

  assert.equal(cluster.periods(), "20-30 80-80");
  assert.equal(await cluster.values(30), "a=1");
  assert.match(await assertRefused(cluster, 40, 30), /n2: its files break off at/);
  assert.equal(await cluster.values(40, "--force"), "a=1 b=2");
  assert.equal(await cluster.values(80), "a=1 b=2");
});

test("a replica that was rebuilding does not stand in for a missing one", async (context) => {
  const cluster = await started(context);
  await cluster.nodes[1].commit(readiness(0xfe));
  await cluster.nodes[2].kill();
  await cluster.runTo(30);
  assert.match((await cluster.export(30)).stderr, /does not reach/);
});

test("a run outlasts a stop, but not a process without the archive", async (context) => {
  const cluster = await started(context);
  await cluster.put("a", "1");
  await cluster.stop();
  assert.equal(await cluster.values(30), "a=1");
  cluster.backUp();
  for (const node of cluster.nodes) node.start();
  assert.equal(cluster.periods(), "20-20");
  await cluster.stop();
  await cluster.runTo(55);
  for (const node of cluster.nodes) node.start();
  await cluster.stop();
  assert.equal(await cluster.values(40), "a=1");

  for (const node of cluster.nodes) node.start(false);
  await cluster.runTo(65);
  await cluster.put("a", "2");
  await cluster.stop();
  for (const node of cluster.nodes) node.start();
  await cluster.runTo(90);
  await assertRefused(cluster, 80, 60);
});

test("a damaged or deleted file ends what its node reaches", async (context) => {
  const cluster = await started(context);
  await cluster.put("a", "1");
  await cluster.runTo(60);
  const damaged = cluster.nodes[0].files()[3] as string;
  writeFileSync(
    damaged,
    readFileSync(damaged).map((byte, index) => (index === 40 ? byte ^ 1 : byte)),
  );
  assert.equal(await cluster.values(60), "a=1");

  rmSync(cluster.nodes[1].files()[4] as string);
  assert.match(await assertRefused(cluster, 60, 40), /n1: .*3-\d+\.gz cannot be read/);
});

test("the file with the first new data has a format that the previous release refuses", async (context) => {
  const cluster = await started(context);
  await cluster.runTo(20);
  const formats = () => cluster.nodes[0].files().map((file) => gunzipSync(readFileSync(file))[0]);
  assert.deepEqual([...new Set(formats())], [1]);
  await cluster.commit(noteOf("version-12"));
  await cluster.runTo(40);
  assert.deepEqual([...new Set(formats())], [1, 2]);
  assert.equal(await cluster.values(40), await cluster.values(20));
});

test("a wrong clock, a jump and a rebuild each end the run", async (context) => {
  const cluster = await started(context, "1h");
  const [n1, n2, n3] = cluster.nodes;
  n1.condition = { skewMs: 60_000, isWrong: true };
  n2.clock.jump(-60_000);
  await new Promise((resolve) => {
    n3.storage.rebuild(resolve);
    n3.storage.release();
  });
  await cluster.runTo(50);
  assert.deepEqual(
    cluster.nodes.map(({ recorder }) => recorder?.status().needsBackup),
    [true, true, true],
  );
  assert.match(n1.recorder?.status().failure ?? "", /clock is wrong/);
});

test("changes wait for a missing or full folder, and an emptied one needs a backup", {
  skip: process.platform !== "linux",
}, async (context) => {
  const cluster = await started(context);
  const [n1, , n3] = cluster.nodes;
  const { folder } = cluster.archive;
  await n3.kill();
  const draft = join(dirname(n1.files()[0] as string), "unfinished");
  symlinkSync("/dev/full", draft);
  await cluster.put("a", "1", [n1]);
  await cluster.runTo(30);
  assert.match(n1.recorder?.status().failure ?? "", /no space left/);
  rmSync(draft);

  renameSync(folder, `${folder}.away`);
  await cluster.runTo(50);
  assert.deepEqual(n1.recorder?.status(), { lagMs: 30_001, needsBackup: false, failure: "its folder is missing" });
  renameSync(`${folder}.away`, folder);
  await cluster.runTo(60);
  assert.equal(await cluster.values(30), "a=1");

  rmSync(n1.folder, { recursive: true });
  mkdirSync(n1.folder);
  await cluster.runTo(80);
  assert.deepEqual(n1.recorder?.status(), { lagMs: 1, needsBackup: true, failure: undefined });
});

test("a file is not written into the last free room of a disk", () => {
  const root = temporaryFolder();
  const folder = new ArchiveFolder({ root, nodeFolder: root, dataDir: root, diskReserveBytes: 0 });
  const header = { run: "1-00000000", number: 0, endMs: 1, skewMs: 0, revokedIds: [] };
  const changes = { length: (fileSystemOf(root)?.freeBytes ?? 0) - MIB } as Uint8Array;
  assert.match(folder.write({ header, changes }).error ?? "", /its disk has less than .* free/);
});

test("a hung folder costs bounded memory and the run, but no write", async (context) => {
  const cluster = await started(context);
  const [node] = cluster.nodes;
  node.isHung = true;
  const large = ownRecord(Uint8Array.of(SPACE.hints), Buffer.alloc(4 * MIB));
  for (let count = 0; count < 20; count++) assert.equal(await node.commit(large), undefined);
  await cluster.runTo(50);
  assert.match(node.recorder?.status().failure ?? "", /hung/);

  node.isHung = false;
  node.blocked.pop()?.();
  assert.equal(node.files().length, 2 + 16);
  await cluster.runTo(60);
  assert.deepEqual(node.recorder?.status(), { lagMs: 1, needsBackup: true, failure: undefined });
});

test("a file goes only when no time within keep needs it", async (context) => {
  const cluster = await started(context, "1m");
  const [n1, , n3] = cluster.nodes;
  await cluster.put("a", "1");
  await n3.kill().then(() => n3.start());
  await cluster.runTo(150);
  assert.equal(cluster.periods(), "20-150");
  assert.ok(n3.files().length <= 8, "neither an ended run nor one without a backup is kept for longer");

  cluster.backUp();
  await cluster.runTo(180);
  cluster.backUp(join(cluster.folder, "elsewhere"));
  await cluster.runTo(260);
  cluster.backUp();
  await cluster.runTo(320);
  assert.deepEqual([cluster.periods(), n1.files().length], ["170-320", 17]);
  assert.equal(await cluster.values(260), "a=1");
});

test("a restore says whether transactions are whole, and keeps later revocations", async (context) => {
  const cluster = await started(context);
  const [n1, , n3] = cluster.nodes;
  await cluster.commit(noteOf("transactions"));
  await cluster.runTo(30);
  n1.condition = { skewMs: 40, isWrong: false };
  await cluster.runTo(40);
  n1.condition = { skewMs: 0, isWrong: false };
  await n3.kill();
  await cluster.runTo(55);
  n3.start();
  await cluster.runTo(60);
  await cluster.commit(tokensRecord({ lines: [], revokedIds: ["leaked"] }));
  await cluster.stop();

  for (const [seconds, risk] of [[30], [40, /differed by 40 ms/], [50, /n3 wrote no archive/], [60]] as const) {
    rmSync(cluster.config.data, { recursive: true });
    const words = ["restore", cluster.dir, "--as-of", timeAt(seconds), "--json", "--config", cluster.file];
    if (seconds === 40) {
      const refused = await murmur(words);
      assert.deepEqual([refused.code, JSON.parse(refused.stdout).code], [1, "inconsistent"]);
      words.push("--allow-inconsistent");
    }
    const { code, stdout, stderr } = await murmur(words);
    assert.equal(code, 0, stderr);
    assert.equal(JSON.parse(stdout).wholeTransactions, risk === undefined, stderr);
    if (risk !== undefined) assert.match(stderr, risk);
    assert.deepEqual(withBackup([join(n1.dataDir, "store.db")], storedTokens).revokedIds, ["leaked"]);
  }
});

test("a time at which a member had never written an archive is refused, if there are transactions", async (context) => {
  const cluster = await started(context);
  await cluster.commit(noteOf("transactions"));
  await cluster.runTo(30);
  await cluster.stop();
  rmSync(cluster.nodes[2].folder, { recursive: true });
  const words = [cluster.dir, "--as-of", timeAt(30), "--replace", "--config", cluster.file];
  const { code, stderr } = await murmur(["restore", ...words]);
  assert.equal(code, 1);
  assert.match(stderr, /n3 had written no archive up to that time\n.*--allow-inconsistent/);
});

test("a time has a zone or is relative, and is rounded down", async () => {
  const nowMs = Date.parse("2026-12-20T14:17:05Z");
  const zones = [
    "2026-12-20T14:02Z",
    "2026-12-20 15:02:09.999+01:00",
    "2026-12-20T09:02-0500",
    "2026-12-20 14:02:07 UTC",
  ];
  const others = ["2026-12-20 14:02:07.123456+00", "2026-12-20 16:02+02", "2026-12-20T14-02-07Z"];
  const relative = [
    "15m ago",
    "15 minutes ago",
    "15 min ago",
    "0.25 hours ago",
    "14 minutes 60 seconds ago",
    "900000ms ago",
  ];
  for (const text of [...zones, ...others, ...relative])
    assert.equal(instantText(cutNamed(text, { nowMs }) as number), "2026-12-20T14:02:00Z", text);
  for (const text of ["2026-12-20T14:02:00.001Z", "2026-12-20T14:02:10Z"])
    assert.equal(instantText(cutNamed(text, { roundsUp: true }) as number), "2026-12-20T14:02:10Z");
  for (const text of [
    "2026-12-20T14:02",
    "2026-12-20",
    "2026-02-30T00:00Z",
    "2026-13-01T00:00Z",
    "15 ago",
    "2 months ago",
    "2026-12-20 14:02 CET",
    "99999w ago",
    "",
  ])
    assert.throws(() => cutNamed(text, { nowMs }), /--as-of: expected a time with its zone/);
  const backups = [{ format: 1, time: "", cluster: "shop", nodes: {} }] as const;
  await assert.rejects(openPointInTime({ dir: "dir", backups }, { asOf: "latest" }), /name no archive/);
});
