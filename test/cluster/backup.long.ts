/** Backup and restore with real processes: keys of all types are read at ALL as they were when the backup was made. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import type { NodeBackup } from "../../src/backup/backup-folder.js";
import { murmur } from "../cli/harness.js";
import { eachOf, ProcessCluster, TYPED_BUCKETS } from "../process-cluster.js";

const KEYS = 30;
const lines = ["durability: os", ...TYPED_BUCKETS];
const cluster: ProcessCluster = await ProcessCluster.create({ nodes: 3, lines });
const other: ProcessCluster = await ProcessCluster.create({ nodes: 3, lines });
other.writeFile(other.file, { cluster: "other", lines });
after(() => Promise.all([cluster.close(), other.close()]));

const backups = join(cluster.folder, "backups");
const keys = Array.from({ length: KEYS }, (_, index) => `key-${index}`);
const QUORUM = "?w=QUORUM";
const JSON_TYPE = { "content-type": "application/json" };

async function accepted(method: string, id: string, path: string, body?: object | string): Promise<void> {
  const bytes = body === undefined ? undefined : Buffer.from(typeof body === "string" ? body : JSON.stringify(body));
  const { status, body: answer } = await cluster.call(method, id, `/v1/buckets/${path}`, bytes, JSON_TYPE);
  assert.ok(status < 300, `${method} ${path}: ${status} ${answer}`);
}

/** Writes a key of each type. `round` makes the values differ. */
async function write(key: string, round: string): Promise<void> {
  await accepted("PUT", "n1", `users/keys/${key}${QUORUM}`, round);
  await accepted("PUT", "n2", `carts/keys/${key}${QUORUM}`, `book ${round}`);
  await accepted("PUT", "n3", `carts/keys/${key}${QUORUM}`, `pen ${round}`);
  await accepted("POST", "n1", `visits/keys/${key}${QUORUM}`, { add: 5 });
  await accepted("POST", "n2", `tags/keys/${key}${QUORUM}`, { add: [round, "red"] });
  await accepted("POST", "n3", `profiles/keys/${key}${QUORUM}`, { set: { name: round }, counters: { logins: 2 } });
  await accepted("PUT", "n1", `timelines/keys/${key}${QUORUM}&sort=${round}`, `cell ${round}`);
}

/** What each node answers at ALL for every key, without the contexts. */
async function readAll(from: ProcessCluster): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  await eachOf(keys, 8, async (key, index) => {
    const id = from.ids[index % 3] as string;
    for (const bucket of ["users", "carts", "visits", "tags", "profiles", "timelines"]) {
      const place = bucket === "timelines" ? "partitions" : "keys";
      const path = `/v1/buckets/${bucket}/${place}/${key}?r=ALL`;
      const { status, body } = await from.call("GET", id, path, undefined, { accept: "application/json" });
      found[`${bucket}/${key}`] = `${status} ${String(body).replace(/"context":"[^"]*"/g, "")}`;
    }
  });
  return found;
}

/** Writes other keys all the time while `work` runs. */
async function underWrites<Result>(work: () => Promise<Result>): Promise<Result> {
  let isOver = false;
  const writeOn = async () => {
    for (let count = 0; !isOver; count++) await cluster.put("n1", "noise", `${count % 500}`, `${count}`, QUORUM);
  };
  const writing = writeOn();
  try {
    return await work();
  } finally {
    isOver = true;
    await writing;
  }
}

interface NodeFigures {
  readonly rows: number;
  readonly written: number;
}

async function backUp(): Promise<{ readonly time: string; readonly nodes: Record<string, NodeFigures> }> {
  const { code, out, err } = await cluster.command(["backup", backups, "--json"]);
  assert.equal(code, 0, err);
  return JSON.parse(out);
}

async function restore(into: ProcessCluster, ...more: string[]): Promise<void> {
  const { code, err } = await into.command(["restore", backups, ...more]);
  assert.equal(code, 0, err);
}

async function command(line: string): Promise<string> {
  const { code, stdout, stderr } = await murmur([...line.split(" "), "--config", cluster.file]);
  assert.equal(code, 0, stderr);
  return stdout;
}

let settings: string;
let first: Record<string, string>;
let second: Record<string, string>;
let firstTime: string;

test("running nodes are backed up under writes, and the second backup has only what changed", async () => {
  await cluster.startAll();
  await eachOf(keys, 8, (key) => write(key, "first"));
  await command("bucket create orders --ttl 30d --feed");
  await command("bucket set orders --read ALL");
  await command("index create orders byTag tags[] --no-wait");
  await accepted("PUT", "n1", `orders/keys/a${QUORUM}`, { tags: ["red"] });
  settings = await command("bucket list orders");
  first = await readAll(cluster);
  assert.ok(
    Object.values(first).every((answer) => /^(200|300) /.test(answer)),
    Object.values(first).join("\n"),
  );
  firstTime = (await underWrites(backUp)).time;
  await write("key-0", "second");
  await accepted("DELETE", "n1", `users/keys/key-1${QUORUM}`);
  second = await readAll(cluster);
  assert.notDeepEqual(second, first);
  const { nodes } = await underWrites(backUp);
  for (const { rows, written } of Object.values(nodes)) assert.ok(written < rows, `${written} of ${rows}`);
});

test("keys that were deleted since are back after a restore into the same cluster, which must be stopped", async () => {
  await eachOf(keys, 8, async (key) => {
    for (const bucket of ["users", "carts", "visits", "tags", "profiles"]) {
      await accepted("DELETE", "n2", `${bucket}/keys/${key}${QUORUM}`);
    }
  });
  await command("bucket drop orders --yes");
  assert.match((await cluster.command(["restore", backups])).err, /is in use by another process: stop that one/);
  await cluster.killAll();
  assert.match((await cluster.command(["restore", backups])).err, /--replace moves them aside/);
  await restore(cluster, "--replace");
  await cluster.startAll();
  assert.deepEqual(await readAll(cluster), second);
  assert.equal(await command("bucket list orders"), settings);
  await command("index create orders byTag tags[]");
  assert.match(await command("find orders byTag red"), /"red"/);
  assert.match(await command("changes orders"), /"red"/);
  await cluster.killAll();
});

test("an empty cluster of another name takes the older backup, and counts on from there", async () => {
  await restore(other, "--at", firstTime);
  await other.startAll();
  assert.deepEqual(await readAll(other), first);
  assert.equal((await other.command(["add", "visits", "key-2", "1"])).out, "6\n");
  assert.doesNotMatch((await other.command(["status"])).out, /lost/);
});

test("one node can be restored beside the others, and catches up", async () => {
  await other.kill("n2", "SIGTERM");
  await other.command(["add", "visits", "key-3", "1"]);
  await other.command(["delete", "users", "key-4"]);
  rmSync(other.dataOf("n2"), { recursive: true });
  await restore(other, "n2");
  const later = await other.command(["backup", join(other.folder, "backups"), "--json"]);
  const copies = Object.values<NodeBackup>(JSON.parse(later.out).nodes).map(({ incarnation }) => incarnation?.isCopy);
  assert.deepEqual(copies, [false, true, false]);
  await other.startAll();
  const answer = async (path: string) => other.call("GET", "n2", `/v1/buckets/${path}?r=ALL`);
  assert.equal(String((await answer("visits/keys/key-3")).body), '{"value":6}');
  assert.equal((await answer("users/keys/key-4")).status, 404);
});
