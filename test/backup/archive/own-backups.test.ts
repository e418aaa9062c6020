/** The backups that nodes make of themselves: when they are due, what they restore, and when they are deleted. */

import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import fs, {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { reportBackupAge } from "../../../src/backup/archive/backup-notes.js";
import type { CopyListener } from "../../../src/backup/archive/copy-process.js";
import { backUp, type CopyOrder } from "../../../src/backup/archive/own-copy.js";
import { type Membership, SelfBackup } from "../../../src/backup/archive/self-backup.js";
import { backupsFolderOf, type OwnBackupsReport } from "../../../src/backup/archive/series.js";
import { backupsIn } from "../../../src/backup/backup-folder.js";
import { loadClusterFile } from "../../../src/cluster-file/cluster-file.js";
import { fileSystemOf } from "../../../src/machine/storage/disk-room.js";
import { lockDirectory } from "../../../src/machine/storage/open.js";
import { SimClock } from "../../../src/sim/clock.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { ArchivedCluster, type ArchivedNode, QUIET, timeAt } from "./archived-cluster.js";

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const MEMBERSHIP: Membership = { clusterId: "id", members: ["n1", "n2"] };

async function started(context: TestContext, keep = "7d"): Promise<ArchivedCluster> {
  const cluster = new ArchivedCluster(keep);
  context.after(() => cluster.stop());
  await cluster.startWithOwnBackups();
  return cluster;
}

/** Lets named imports see the mocks of Node's modules, until the test ends. */
function exportMocks(context: TestContext): void {
  syncBuiltinESMExports();
  context.after(() => {
    context.mock.restoreAll();
    syncBuiltinESMExports();
  });
}

const needsBackup = ({ recorder }: ArchivedNode) => recorder?.status().needsBackup;

/** The schedule of one node, with copies that end when the test says so. */
class Schedule {
  readonly clock = new SimClock();
  readonly dataDir = temporaryFolder();
  readonly recorder = {
    ownBackups: { base: undefined, bytes: 0 } as OwnBackupsReport,
    isFolderWorking: true,
    inspect() {},
  };
  membership: Membership | undefined = MEMBERSHIP;
  readonly disk = { walBytes: 0, roomBytes: 100, isNearlyFull: false, hasLostFiles: false };
  copies = 0;
  cancelled = 0;
  backup = this.start();
  listener!: CopyListener;

  private start(): SelfBackup {
    const { recorder, dataDir } = this;
    const deps = {
      ...QUIET,
      clock: this.clock.nodeClock(),
      recorder,
      order: { dataDir, node: "n2" } as CopyOrder,
      storeDisk: () => this.disk,
    };
    // The first tick comes before the fields of this class are complete, so the node is not ready then.
    return new SelfBackup({ ...deps, membership: () => this.backup && this.membership }, (_, listener) => {
      this.copies++;
      this.listener = listener;
      return () => this.cancelled++;
    });
  }

  run(ms: number): number {
    this.clock.runUntil(this.clock.nowMs() + ms);
    return this.copies;
  }

  finish(error?: string): void {
    if (error === undefined)
      this.recorder.ownBackups = { base: { atMs: this.clock.wallMs(), run: "", clusterId: "id" }, bytes: 1 };
    this.listener.onEnd(error === undefined ? { kind: "copied" } : { kind: "failed", reason: error });
  }

  crash(): void {
    this.backup.close();
    this.recorder.ownBackups = { base: undefined, bytes: 0 };
    this.backup = this.start();
  }
}

test("a copy waits for a ready node and a working folder", () => {
  const schedule = new Schedule();
  schedule.membership = undefined;
  assert.equal(schedule.run(MINUTE_MS), 0);
  schedule.membership = MEMBERSHIP;
  schedule.recorder.isFolderWorking = false;
  assert.equal(schedule.run(MINUTE_MS), 0);
  schedule.recorder.isFolderWorking = true;
  assert.equal(schedule.run(1000), 1);
  assert.equal(schedule.backup.status().problem, undefined);
});

test("a node copies no store that lies in the place of its own", () => {
  const schedule = new Schedule();
  schedule.disk.hasLostFiles = true;
  assert.equal(schedule.run(MINUTE_MS), 0);
  assert.match(schedule.backup.status().problem ?? "", /not in their place/);
  schedule.disk.hasLostFiles = false;
  assert.equal(schedule.run(1000), 1);
});

test("a node copies at its time of day, never twice at once, and ends the copy when it stops", () => {
  const schedule = new Schedule();
  for (let minute = 0; minute < 120; minute++) {
    assert.equal(schedule.run(MINUTE_MS), 1);
    schedule.listener.onProgress();
  }
  schedule.finish();
  const untilNoonMs = DAY_MS - ((schedule.clock.wallMs() + DAY_MS / 2) % DAY_MS);
  assert.equal(schedule.run(untilNoonMs - MINUTE_MS), 1);
  assert.equal(schedule.run(MINUTE_MS + 1000), 2);
  schedule.backup.close();
  assert.equal(schedule.cancelled, 1);
});

test("a stalled copy is given up once, and the next waits for the end of its process and for the backoff", () => {
  const schedule = new Schedule();
  assert.deepEqual([schedule.run(4 * MINUTE_MS), schedule.cancelled], [1, 0]);
  assert.deepEqual([schedule.run(20 * MINUTE_MS), schedule.cancelled], [1, 1]);
  schedule.finish("killed");
  assert.match(schedule.backup.status().problem ?? "", /given up, because it has made no progress for 5 minutes/);
  assert.deepEqual([schedule.run(1000), schedule.run(1000)], [1, 2]);
});

test("a refused copy is tried again within a minute, and a restart does not make it wait", () => {
  const schedule = new Schedule();
  schedule.disk.isNearlyFull = true;
  assert.equal(schedule.run(10 * MINUTE_MS), 0);
  assert.match(schedule.backup.status().problem ?? "", /nearly full/);
  schedule.disk.isNearlyFull = false;

  for (let minute = 1; minute <= 30; minute++) {
    assert.equal(schedule.run(MINUTE_MS), minute);
    schedule.listener.onEnd({ kind: "refused", reason: "no room" });
    assert.equal(schedule.backup.status().problem, "no room");
  }
  schedule.crash();
  assert.equal(schedule.run(500), 31);
  schedule.listener.onEnd({ kind: "refused", reason: "no room" });
  assert.equal(schedule.run(MINUTE_MS), 32);
  schedule.listener.onProgress();
  assert.equal(schedule.backup.status().problem, undefined);
});

test("a node that keeps crashing or failing stops copying, and a calm one copies at once again", () => {
  const schedule = new Schedule();
  for (let crashes = 0; crashes < 100; crashes++) {
    schedule.run(20_000);
    schedule.crash();
  }
  assert.equal(schedule.run(1000), 6);
  assert.match(schedule.backup.status().problem ?? "", /waits 32 s/);

  assert.equal(schedule.run(32_000), 7);
  schedule.finish("no room");
  assert.equal(schedule.run(MINUTE_MS), 7);
  assert.equal(schedule.backup.status().problem, "no room");
  assert.equal(schedule.run(10_000), 8);
  schedule.finish();
  schedule.run(11 * MINUTE_MS);
  schedule.crash();
  assert.equal(schedule.run(1000), 9);
});

test("own backups restore the times after two crashes, with no folder of backups named", async (context) => {
  const cluster = await started(context);
  const [n1, n2, n3] = cluster.nodes;
  await cluster.put("a", "1");
  for (const node of [n2, n3]) await node.kill().then(() => node.start());
  await cluster.put("b", "2");
  assert.deepEqual(cluster.nodes.map(needsBackup), [false, true, true]);
  for (const node of [n2, n3]) await node.backUpItself();
  assert.deepEqual(cluster.nodes.map(needsBackup), [false, false, false]);
  await cluster.runTo(50);

  assert.equal(cluster.periods(), "20-20 40-50");
  assert.equal(await cluster.values("latest"), "a=1 b=2");
  assert.deepEqual(
    backupsIn(n2.series()[0] as string).map(({ nodes }) => nodes.n2?.chain.length),
    [1, 2],
  );
  const { stdout, stderr } = await murmur(["backup", "--list", "n1", "--config", cluster.file]);
  assert.match(
    stdout,
    new RegExp(`own backups.*\nTIME.*\n\\S+ +n1 .*\n\nRESTORABLE FROM +TO\n.*\n${timeAt(40)} +${timeAt(50)}`),
  );
  assert.match(stderr, /damage shows only when a time is used/);

  await cluster.stop();
  rmSync(n1.dataDir, { recursive: true });
  const restored = await murmur(["restore", "n1", "--as-of", timeAt(50), "--config", cluster.file, "--json"]);
  assert.deepEqual(
    JSON.parse(restored.stdout).nodes.map(({ node, rows }: Record<string, unknown>) => [node, rows]),
    [["n1", 2]],
  );
  assert.match((await murmur(["restore", "--config", cluster.file])).stderr, /name the folder of the backups/);
  const elsewhere = await murmur(["export", "users", "--as-of", timeAt(50), "--archive", cluster.archive.folder]);
  assert.match(elsewhere.stderr, /2 records exported/);
});

test("a series goes only when a complete later one of its cluster covers all of keep", async (context) => {
  const cluster = await started(context, "1m");
  const [n1, n2, n3] = cluster.nodes;
  await cluster.put("a", "1");
  await cluster.runTo(70);
  await cluster.backUpThemselves();
  await cluster.runTo(150);
  assert.deepEqual(
    cluster.nodes.map((node) => node.series().length),
    [2, 2, 2],
  );
  assert.equal(await cluster.values(80), "a=1");

  const [first, second] = n2.series() as [string, string];
  rmSync(join(second, backupsIn(second)[0]?.time as string, "n2.db"));
  writeFileSync(join(n3.series()[0] as string, "notes.txt"), "an operator's file");
  await cluster.runTo(250);
  assert.deepEqual(
    cluster.nodes.map((node) => node.series().length),
    [1, 2, 2],
  );
  assert.deepEqual(readdirSync(n3.series()[0] as string).sort(), ["lock.db", "notes.txt"]);
  assert.deepEqual([existsSync(first), needsBackup(n2)], [true, false]);
  assert.equal(await cluster.values(190), "a=1");

  await cluster.stop();
  rmSync(cluster.config.data, { recursive: true });
  await cluster.found();
  await cluster.backUpThemselves();
  await cluster.runTo(450);
  assert.equal(n1.series().length, 2, "the series of the earlier cluster stays");
  assert.equal(await cluster.values(250), "a=1");
});

test("a single murmur backup keeps no files once the node's own backups cover keep", async (context) => {
  const cluster = await started(context, "1m");
  cluster.backUp();
  for (let seconds = 100; seconds <= 400; seconds += 100) {
    await cluster.runTo(seconds);
    await cluster.backUpThemselves();
  }
  assert.ok(cluster.nodes[0].files().length <= 20, `${cluster.nodes[0].files().length} files`);
  assert.equal(await cluster.values(340), "");
});

test("young own backups do not let go the files of a backup whose note is lost", async (context) => {
  const cluster = new ArchivedCluster("3m");
  context.after(() => cluster.stop());
  await cluster.start();
  await cluster.runTo(150);
  await cluster.backUpThemselves();
  for (const { dataDir } of cluster.nodes) rmSync(join(dataDir, "backups.json"));
  await cluster.runTo(300);
  assert.equal(cluster.periods(), "20-300");
});

test("a series from before the id of a new cluster had settled is replaced like any other", async (context) => {
  const cluster = await started(context, "1m");
  cluster.clusterId = "settled";
  await cluster.backUpThemselves();
  await cluster.runTo(200);
  assert.equal(cluster.nodes[0].series().length, 1);
});

test("a node notices that its base, or a file after it, was deleted", async (context) => {
  const cluster = await started(context);
  const [n1, n2] = cluster.nodes;
  const [series] = n1.series() as [string];
  rmSync(join(series, backupsIn(series)[0]?.time as string, "n1.db"));
  rmSync(n2.files()[0] as string);
  await cluster.runTo(70);
  assert.deepEqual(cluster.nodes.map(needsBackup), [true, true, false]);

  await cluster.backUpThemselves();
  await cluster.runTo(90);
  assert.deepEqual(
    [cluster.nodes.map(needsBackup), n1.series().length, cluster.periods()],
    [[false, false, false], 2, "90-90"],
  );
});

test("a node builds no increment on a corrupt backup", async (context) => {
  const cluster = await started(context);
  const [n1, n2, n3] = cluster.nodes;
  await cluster.put("a", "a value to damage");
  await cluster.backUpThemselves();
  const fileOf = (node: ArchivedNode, index: number) => {
    const [series] = node.series() as [string];
    return join(series, backupsIn(series)[index]?.time as string, `${node.id}.db`);
  };
  const bytes = readFileSync(fileOf(n1, 1));
  bytes.write("A", bytes.indexOf("a value to damage"));
  writeFileSync(fileOf(n1, 1), bytes);
  truncateSync(fileOf(n2, 0), 100);

  await cluster.runTo(30);
  assert.deepEqual(await backUp(n1.order), { corruptFile: fileOf(n1, 1) });
  for (const node of [n2, n3]) await node.backUpItself();
  assert.deepEqual(
    cluster.nodes.map((node) => node.series().length),
    [2, 2, 1],
  );
  await cluster.runTo(60);
  const { stdout, stderr } = await cluster.export(60);
  assert.match(stdout, /a value to damage/);
  assert.doesNotMatch(stderr, /left out|damaged/);
});

test("a copy needs room and the lock, writes nothing beneath a mount point, and leaves nothing unfinished", async (context) => {
  const cluster = await started(context);
  const [node] = cluster.nodes;
  const [series] = node.series() as [string];
  const before = readdirSync(series);

  const lock = lockDirectory(backupsFolderOf(node.folder));
  await assert.rejects(backUp(node.order), { code: "SQLITE_BUSY" });
  lock.close();

  const mountPoint = temporaryFolder();
  await assert.rejects(backUp({ ...node.order, nodeFolder: join(mountPoint, "shop", "n1") }), { code: "ENOENT" });
  assert.deepEqual(readdirSync(mountPoint), []);

  const interrupted = [series, join(backupsFolderOf(node.folder), "2000-01-01T00-00-00Z")];
  for (const folder of interrupted) mkdirSync(join(folder, "unfinished"), { recursive: true });
  await node.stop().then(() => node.start());
  assert.deepEqual([node.series(), readdirSync(series)], [[series], before]);
});

test("a copy whose volume goes away after its checks creates nothing in its place", async (context) => {
  const [{ order, folder }] = (await started(context)).nodes;
  const unmount = () => renameSync(folder, `${folder}.away`);
  await assert.rejects(backUp({ ...order, keepMs: 0 }, unmount), { code: "ENOENT" });
  assert.equal(existsSync(folder), false);
});

test("a copy does not begin unless a day of the archive still fits", {
  skip: process.platform !== "linux",
}, async (context) => {
  const cluster = await started(context);
  const [node] = cluster.nodes;
  const [file] = node.files() as [string];
  // A sparse file is as large as the disk, and takes no room.
  truncateSync(file, fileSystemOf(node.folder)?.bytes);
  await assert.rejects(backUp(node.order), /its disk has less than .* free/);
  await backUp({ ...node.order, nowMs: node.order.nowMs + DAY_MS });
});

test("an increment is made where a full copy has no room", async (context) => {
  const cluster = await started(context);
  const [node] = cluster.nodes;
  await cluster.put("large", "x".repeat(500_000));
  await node.backUpItself();
  context.mock.method(fs, "statfsSync", () => ({ bsize: 1, blocks: 1_000_000, bavail: 300_000, files: 0, ffree: 0 }));
  exportMocks(context);
  await assert.rejects(backUp({ ...node.order, keepMs: 0 }, assert.fail), /its disk has less than .* free/);
  await backUp(node.order);
  assert.equal(backupsIn(node.series()[0] as string).length, 3);
});

test("loading the cluster file, as each start and each command does, touches nothing in the archive", (context) => {
  const { file, archive } = new ArchivedCluster("7d");
  const names = ["existsSync", "statSync", "lstatSync", "accessSync", "realpathSync", "readdirSync"] as const;
  const spies = names.map((name) => context.mock.method(fs, name));
  exportMocks(context);
  loadClusterFile(file);
  const paths = spies.flatMap(({ mock }) => mock.calls.map((call) => String(call.arguments[0])));
  assert.ok(paths.length > 0 && !paths.some((path) => path.startsWith(archive.folder)), paths.join());
});

test("the process that copies ends with its node, also if it has only just been started", async (context) => {
  const [node] = (await started(context)).nodes;
  const file = new URL("../../../src/backup/archive/self-backup-process.js", import.meta.url);
  const child = fork(file, { execArgv: [], serialization: "advanced" });
  child.send(node.order, () => child.disconnect());
  await once(child, "exit");
  assert.equal(backupsIn(node.series()[0] as string).length, 1);
});

test("the age of backups is that of the timer's, if a node has had one", () => {
  const dataDir = temporaryFolder();
  const ageHours = () => {
    let seconds = 0;
    const gauge = (_: string, value: number) => {
      seconds = value;
    };
    reportBackupAge(dataDir, { ...QUIET.meter, gauge }, () => Date.now() - 3_600_000)();
    return Math.round(seconds / 3600);
  };
  assert.equal(ageHours(), 1);
  writeFileSync(join(dataDir, "backups.json"), JSON.stringify([{ folder: "", endedMs: Date.now() - 2 * DAY_MS }]));
  assert.equal(ageHours(), 48);
});
