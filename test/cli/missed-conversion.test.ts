/** Backups of a simulated cluster, one of whose members has missed a conversion, and has writes that only it knows. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { copyChanges, withBackup } from "../../src/backup/backup-entries.js";
import { NewBackup } from "../../src/backup/backup-folder.js";
import { restoreNoteIn } from "../../src/backup/restore-note.js";
import { partsAt } from "../../src/cli/stores/backup-fit.js";
import { backupsInFolders } from "../../src/cli/stores/named-folders.js";
import { notesOfDatacenter } from "../../src/cli/stores/restore-checks.js";
import { misfitOf, restoredBackupIn } from "../../src/core/membership/restored-backup.js";
import { NEWEST_FORMAT } from "../../src/machine/storage/format.js";
import { writeStore } from "../../src/machine/storage/open.js";
import { areEqual } from "../../src/sim/invariants.js";
import { bytesToMapKey, NO_BYTES } from "../../src/util/bytes.js";
import { ConvertingCluster, DELETE, USERS } from "../core/cluster-log/converting-cluster.js";
import { FakeNode, murmur, temporaryFolder } from "./harness.js";

const ABSENT = "n3";
const KEYS = ["same", "changed", "deleted", "new"];
const END = Uint8Array.of(0xff);
const ENTRIES_MAX = 10_000;

function convertedWithoutAbsent(): ConvertingCluster {
  const cluster = new ConvertingCluster({ nodes: 3, partitions: 4 });
  for (const key of KEYS) if (key !== "new") cluster.put(key, "1", { level: "ALL" });
  cluster.loses = (from, to) => from === ABSENT || to === ABSENT;
  cluster.put("changed", "lone", { level: "ONE" }, ABSENT);
  cluster.put("new", "lone", { level: "ONE" }, ABSENT);
  cluster.put("deleted", "", { level: "ONE", ...DELETE }, ABSENT);
  // The member keeps hints of these writes.
  cluster.run(6000);
  cluster.crash(ABSENT);
  cluster.loses = () => false;
  cluster.begin([ABSENT]);
  cluster.reach("agreed");
  cluster.run(1000);
  return cluster;
}

/** Backs each node up into a folder of its own, and returns these folders. */
function backUp(cluster: ConvertingCluster): string[] {
  return cluster.ids.map((node) => {
    const store = join(temporaryFolder(), "store.db");
    writeStore(store, "DELETE", (to) => {
      for (const { key, value } of cluster.disk(node).scan(NO_BYTES, END, ENTRIES_MAX, Number.POSITIVE_INFINITY))
        to.prepare("INSERT INTO rows VALUES (?, ?)").run(key, value);
    });
    const dir = temporaryFolder();
    const backup = new NewBackup(dir, "shop", cluster.clock.wallMs());
    const { chain, target } = backup.plan(node);
    backup.add(node, { ...copyChanges(store, () => ({ files: [], target })), bytes: 0, chain });
    backup.finish(NEWEST_FORMAT, undefined, undefined);
    return dir;
  });
}

/** Returns the folder with the restored data directories. */
async function restore(...words: string[]): Promise<string> {
  const folder = temporaryFolder();
  const file = join(folder, "cluster.yaml");
  const nodes = fakes.map(
    ({ url }, n) => `{ id: n${n + 1}, host: 127.0.0.1, http: ${new URL(url).port}, peer: 1${n} }`,
  );
  writeFileSync(file, `cluster: shop\npartitions: 4\nnodes: [${nodes}]`);
  const { code, stderr } = await murmur(["restore", ...words, "--config", file, "--data", folder]);
  assert.equal(code, 0, stderr);
  return folder;
}

async function exported(dirs: readonly string[]): Promise<string[]> {
  const { code, stdout, stderr } = await murmur(["export", USERS, ...dirs.flatMap((dir) => ["--from-backup", dir])]);
  assert.equal(code, 0, stderr);
  const lines = String(stdout).trim().split("\n");
  return lines
    .map((line) => JSON.parse(line))
    .map(({ key, value64 }) => `${key}=${atob(value64)}`)
    .sort();
}

const cluster = convertedWithoutAbsent();
const dirs = backUp(cluster);
// A restore asks whether the other nodes run.
const fakes = await Promise.all(cluster.ids.map(() => FakeNode.start()));
for (const fake of fakes) fake.health = { status: 503, body: { ready: false } };
after(() => Promise.all(fakes.map((fake) => fake.stop())));

test("an export leaves out the writes and hints that only that member has", async () => {
  assert.deepEqual(await exported(dirs), ["changed=1", "deleted=1", "same=1"]);
});

test("a restore of all nodes puts these writes on the member's shelf", async () => {
  const store = join(await restore(...dirs, ABSENT), ABSENT, "store.db");
  const entries = withBackup([store], ({ scan }) => scan(NO_BYTES, END, ENTRIES_MAX));
  cluster.wipe(ABSENT);
  cluster.disk(ABSENT).write(new Map(entries.map((entry) => [bytesToMapKey(entry.key), entry])));
  for (const node of cluster.running) {
    cluster.crash(node);
    cluster.disk(node).copy();
    cluster.disk(node).restore("files");
  }
  for (const node of cluster.ids) cluster.start(node);
  cluster.runUntil(
    () => areEqual(cluster) && cluster.ids.every((node) => !cluster.member(node).describe().missesPromises),
  );
  cluster.run(3000);
  assert.deepEqual(
    KEYS.map((key) => cluster.get(key, ABSENT)),
    ["1", "1", "1", ""],
  );
  assert.equal(cluster.member(ABSENT).shelf.counts().get(USERS), 2);
});

test("that member and the others refuse each other if each was restored from its own folder alone", async () => {
  const noteOf = async (n: number) => restoreNoteIn(join(await restore(dirs[n - 1] as string, `n${n}`), `n${n}`));
  assert.match(misfitOf(await noteOf(3), await noteOf(1))?.ours ?? "", /without the conversion/);
});

test("they do so too if each datacenter was restored from its own archives, but the others accept each other", () => {
  const { dir, backups } = backupsInFolders(dirs) ?? assert.fail("the folders have backups");
  const notes = notesOfDatacenter(partsAt(dir, backups, cluster.ids));
  assert.match(misfitOf(notes.get(ABSENT), notes.get("n1"))?.ours ?? "", /without the conversion/);
  assert.equal(misfitOf(notes.get("n2"), notes.get("n1")), undefined);
});

test("they also refuse each other if that member has taken part in a later conversion", () => {
  const { dir, backups } = backupsInFolders(dirs) ?? assert.fail("the folders have backups");
  const later = { step: 1000, placement: 0, absent: ["n4"] };
  const before = partsAt(dir, backups, cluster.ids);
  // The member has learned of the first conversion by then, but has not yet compared that bucket.
  const record = before[0]?.record;
  const parts = before.map((part) => {
    return { ...part, record, passedSwitches: new Map(part.passedSwitches).set("later", later) };
  });
  const notes = notesOfDatacenter(parts);
  const misfit = misfitOf(restoredBackupIn(notes.get(ABSENT)), notes.get("n1"));
  assert.match(`${misfit?.ours} ${misfit?.theirs}`, /without the conversion.*with the conversion/);
  assert.equal(misfitOf(notes.get("n2"), notes.get("n1")), undefined);
});
