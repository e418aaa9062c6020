/** `murmur restore` on files: it loses no data that it replaces, and a restore that fails changes nothing. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { test } from "node:test";
import { backupsIn, filesOf, type NodeBackup } from "../../src/backup/backup-folder.js";
import { encodeStorageKey } from "../../src/core/replica/storage-keys.js";
import { connect, lockDirectory } from "../../src/machine/storage/open.js";
import { Table } from "../../src/machine/storage/table.js";
import { Machine } from "./backup-machine.js";

const NODES = ["n1", "n2"];

/** Its nodes had the token `old` at the time of the backup, and have the token `new` now. */
async function backedUp(): Promise<Machine> {
  const machine = new Machine();
  for (const node of NODES) machine.store(node, ["old"]);
  await machine.run("backup", ...NODES);
  for (const node of NODES) machine.store(node, ["new"]);
  return machine;
}

async function assertRefused(machine: Machine, says: RegExp, ...more: string[]): Promise<void> {
  const { code, stderr } = await machine.attempt("restore", ...NODES, ...more);
  assert.match(stderr, says);
  assert.equal(code, 1);
  for (const node of NODES) {
    const files = readdirSync(dirname(machine.storeOf(node))).filter((name) => !/^lock\.db|-(wal|shm)$/.test(name));
    assert.deepEqual([machine.tokensOf(node)[0], files], [["new"], ["store.db"]]);
  }
}

function backupFileOf(machine: Machine, node: string): string {
  const [backup] = backupsIn(machine.backups);
  return filesOf(machine.backups, node, backup?.nodes[node] as NodeBackup)[0] as string;
}

test("data are replaced only with --replace, and are then kept aside", async () => {
  const machine = await backedUp();
  await assertRefused(machine, /--replace moves them aside/);
  await machine.run("restore", ...NODES, "--replace");
  const aside = readdirSync(dirname(dirname(machine.storeOf("n1")))).find((name) => name.startsWith("n1.replaced-"));
  assert.deepEqual([machine.tokensOf("n1")[0], machine.tokensOf(aside as string)[0]], [["old"], ["new"]]);
});

test("if one node runs, no node is restored, and none stays locked", async () => {
  const machine = await backedUp();
  const lock = lockDirectory(dirname(machine.storeOf("n2")));
  await assertRefused(machine, /is in use by another process/, "--replace").finally(() => lock.close());
  await machine.run("restore", ...NODES, "--replace");
});

test("if a file of one node's backup is missing, no node is restored", async () => {
  const machine = await backedUp();
  rmSync(backupFileOf(machine, "n2"));
  await assertRefused(machine, /of n2 needs .*, which is missing/, "--replace");
});

test("a log that was left without its store does not come into the restored one", async () => {
  const machine = await backedUp();
  const store = machine.storeOf("n1");
  rmSync(store);
  for (const suffix of ["-wal", "-name"]) writeFileSync(store + suffix, "of the store that is gone");
  await machine.run("restore", "n1");
  assert.deepEqual([existsSync(`${store}-wal`), existsSync(`${store}-name`)], [false, false]);
});

test("a restore of a backup with a damaged row says so, and fails", async () => {
  const machine = await backedUp();
  const backup = connect(backupFileOf(machine, "n1"));
  const row = encodeStorageKey({ placement: 0, token: 1n, bucket: "b", key: Buffer.from("k"), sort: new Uint8Array() });
  new Table(backup).put(row, Buffer.from("a value without its checksum"));
  backup.close();
  const { code, stdout } = await machine.attempt("restore", "n1", "--replace", "--json");
  const { ok, nodes } = JSON.parse(stdout);
  assert.deepEqual([code, ok, nodes[0].damaged], [1, false, 1]);
});
