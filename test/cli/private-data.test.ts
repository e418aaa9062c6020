/** Under the usual umask, other users of the machine can read no store, backup or export. */
import assert from "node:assert/strict";
import { chmodSync, closeSync, mkdirSync, openSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import { backupsIn } from "../../src/backup/backup-folder.js";
import { OutputFile, Stdout } from "../../src/cli/export/output.js";
import { RejectedFile } from "../../src/cli/import/rejected-file.js";
import { within } from "../../src/cli/invocation.js";
import { loadClusterFile } from "../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../src/core/config/cluster.js";
import { type StartOutcome, startNode } from "../../src/server/start.js";
import { freePorts } from "../../src/testing/processes.js";
import { POSIX } from "../posix.js";
import { Machine } from "./backup-machine.js";
import { temporaryFolder } from "./harness.js";

process.umask(0o022);

const modeOf = (path: string) => (statSync(path).mode & 0o7777).toString(8);

/** Starts and stops a node, and returns its warnings about other users. */
async function warningsOfStart(dataDir: string): Promise<string[]> {
  const file = join(temporaryFolder(), "cluster.yaml");
  const [http, peer] = await freePorts(2);
  const nodes = `nodes: [{ id: n1, host: 127.0.0.1, http: ${http}, peer: ${peer} }]`;
  writeFileSync(file, `cluster: shop\npartitions: 4\ndurability: os\n${nodes}\n`);
  const warnings: string[] = [];
  const log = { info: () => {}, warn: (message: string) => void warnings.push(message) };
  const options = { config: loadClusterFile(file) as ClusterConfig, id: "n1", dataDir, newCluster: true, log };
  const outcome = await new Promise<StartOutcome>((resolve) => startNode(options, resolve));
  assert.ok(outcome.ok, JSON.stringify(outcome));
  await new Promise<void>((resolve) => outcome.running.stop(resolve));
  return warnings.filter((warning) => warning.includes("other users"));
}

test("a node creates a private data directory, and closes an existing one to others", POSIX, async () => {
  const dataDir = join(temporaryFolder(), "data", "n1");
  assert.deepEqual([await warningsOfStart(dataDir), modeOf(dataDir), modeOf(dirname(dataDir))], [[], "700", "755"]);

  chmodSync(dataDir, 0o775);
  assert.deepEqual([await warningsOfStart(dataDir), modeOf(dataDir)], [[], "770"]);
});

test("a node in a shared directory leaves it open, warns, and starts", POSIX, async () => {
  const shared = temporaryFolder();
  chmodSync(shared, 0o1777);
  assert.match((await warningsOfStart(shared)).join(), /other users of this machine can read the data in .*shared/);
  assert.equal(modeOf(shared), "1777");
});

test("a backup is private, also in an open directory, whose mode stays", POSIX, async () => {
  for (const isExisting of [false, true]) {
    const machine = new Machine();
    if (isExisting) mkdirSync(machine.backups);
    machine.store("n1", []);
    await machine.run("backup", "n1");
    const modes = backupsIn(machine.backups).map(({ time }) => modeOf(join(machine.backups, time)));
    assert.deepEqual([modeOf(machine.backups), modes], [isExisting ? "755" : "700", ["700"]]);
  }
});

test("a restored store is closed to others, in a replaced, a new and an empty directory", POSIX, async () => {
  const machine = new Machine();
  const dataDir = dirname(machine.storeOf("n1"));
  machine.store("n1", []);
  await machine.run("backup", "n1");
  await machine.run("restore", "n1", "--replace");
  assert.equal(modeOf(dataDir), "750");

  rmSync(dataDir, { recursive: true });
  await machine.run("restore", "n1");
  assert.equal(modeOf(dataDir), "700");

  rmSync(dataDir, { recursive: true });
  mkdirSync(dataDir);
  await machine.run("restore", "n1");
  assert.equal(modeOf(dataDir), "750");
});

test("an export and its progress are private, also over the files of an earlier one", POSIX, async () => {
  const path = join(temporaryFolder(), "users.jsonl");
  for (const earlier of [path, `${path}.unfinished`]) writeFileSync(earlier, "earlier");
  const output = new OutputFile(path, { cluster: "shop", bucket: "users", format: "jsonl" }, false);
  await output.write("{}\n", { after: "ada", records: 1 });
  assert.equal(modeOf(`${path}.murmur-export`), "600");
  output.finish();
  assert.equal(modeOf(path), "600");
});

test("an export that is redirected into a new file is private", POSIX, async () => {
  const path = join(temporaryFolder(), "users.jsonl");
  const fd = openSync(path, "w");
  const stdout = Object.assign(new PassThrough(), { fd });
  const invocation = { stdin: new PassThrough(), stdout, stderr: new PassThrough(), env: {} };
  await within(invocation, async () => new Stdout({ after: undefined, records: 0 }));
  closeSync(fd);
  assert.equal(modeOf(path), "600");
});

test("the records that an import has rejected are private", POSIX, () => {
  const path = join(temporaryFolder(), "rejected.jsonl");
  new RejectedFile(path).close();
  assert.equal(modeOf(path), "600");
});
