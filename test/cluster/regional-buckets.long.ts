/** Buckets that lie in one datacenter, on real nodes in eu and us whose default levels are local. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { parse, stringify } from "yaml";
import { MurmurClient } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/test-cluster.js";
import type { TestNode } from "../../src/testing/test-node.js";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { MAIN_FILE } from "../process-cluster.js";

const NODES = ["eu1", "eu2", "eu3", "us1", "us2"].map((id) => ({ id, datacenter: id.slice(0, 2) }));
const IN_EU = { replication: { eu: 3 } };
/** All keys and values of the buckets in eu have this text. */
const PERSONAL = "PERSONAL";

let cluster: TestCluster;
const clients: MurmurClient[] = [];
const logLines: string[] = [];

before(async () => {
  const consistency = { read: "LOCAL_QUORUM", write: "LOCAL_QUORUM" } as const;
  const options = { nodes: NODES, replication: { eu: 3, us: 2 }, consistency, partitions: 4 };
  const limits = { siblingsWarn: 2 };
  cluster = await startCluster({ ...options, limits, log: (line) => logLines.push(line) }, DETECTS_FAILURES);
});

after(async () => {
  await Promise.all(clients.map((db) => db.close()));
  await cluster.stop();
});

function clientIn(datacenter: string | undefined, options: { readonly consistency?: "LOCAL_QUORUM" } = {}) {
  const nodes = cluster.nodes.filter((node) => node.datacenter === (datacenter ?? "us")).map(({ url }) => url);
  const db = new MurmurClient({ nodes, timeoutMs: PATIENCE_MS, ...(datacenter && { datacenter }), ...options });
  clients.push(db);
  return db;
}

/** Repeats a call, which fails while a busy machine makes a node seem down. */
async function patiently<Result>(call: () => Promise<Result>): Promise<Result> {
  const outcome = await eventually(
    () => call().catch((error: Error) => error),
    (each) => !(each instanceof Error),
  );
  return outcome as Result;
}

async function run(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await murmur([...words, "--node", cluster.node("us1").url]);
  if (code !== 0) throw new Error(stderr);
  return stdout;
}

function hasPersonalData(id: string): boolean {
  const files = readdirSync(cluster.node(id).folder, { withFileTypes: true, recursive: true });
  return files.some((file) => file.isFile() && readFileSync(join(file.parentPath, file.name)).includes(PERSONAL));
}

test("an agreed bucket is created for eu alone, and works while eu is cut off", async () => {
  const db = clientIn("eu");
  await patiently(() => db.createBucket("wallets", { writes: "agreed", ...IN_EU }));
  await cluster.isolate("eu");
  assert.equal(await db.bucket("wallets").create(`${PERSONAL}-ada`, 100), true);
  await cluster.heal();
});

test("all calls work from us, and leave no key or value there, although a replica is down", async () => {
  await patiently(() => run("bucket", "create", "people", "--replication", "eu:3", "--feed"));
  const admin = clientIn("us");
  for (const type of ["counter", "row", "siblings"] as const)
    await patiently(() => admin.createBucket(type, { type, ...IN_EU }));
  await patiently(() => admin.createIndex("people", "byName", ["name"]));
  await run("log-level", "debug", "us1");
  await cluster.kill("eu2");

  for (const [index, db] of [admin, clientIn("us", { consistency: "LOCAL_QUORUM" }), clientIn(undefined)].entries()) {
    const key = `${PERSONAL}-${index}`;
    await patiently(() => db.bucket("people").put(key, { name: key }));
    assert.deepEqual((await db.bucket("people").get(key)).value, { name: key });
    assert.ok((await Array.fromAsync(db.bucket("people").eachKey())).includes(key));
    const { items } = await db
      .bucket("people")
      .index("byName")
      .find({ equal: [key] });
    assert.equal(items.length, 1);
    assert.equal((await db.bucket("counter").add(key, 2, { idempotencyKey: key })).value, 2);
    await db.bucket("row").put(key, key, { sort: key });
    assert.equal((await db.bucket("row").range(key)).cells.length, 1);
    await db.bucket("row").clearCells(key);
    await db.transaction(async (tx) => {
      for (const suffix of "ab") tx.put("wallets", key + suffix, key);
    });
    assert.equal(await db.bucket<string>("wallets").update(`${key}a`, (value) => `${value}!`), `${key}!`);
  }
  const path = `${cluster.node("us1").url}/v1/buckets/siblings/keys/${PERSONAL}`;
  for (const body of "abc") assert.ok((await fetch(path, { method: "PUT", body: PERSONAL + body })).ok);
  await (await fetch(path)).arrayBuffer();

  const logOfUs = () => logLines.filter((line) => / us\d: /.test(line)).join("\n");
  await eventually(logOfUs, (text) => /siblings; more are refused/.test(text) && /in the bucket siblings/.test(text));
  assert.doesNotMatch(logOfUs(), new RegExp(PERSONAL));
  assert.deepEqual(["eu1", "us1", "us2"].map(hasPersonalData), [true, false, false]);
  await run("log-level", "info", "us1");
});

test("a bucket that writes at LOCAL_QUORUM is converted beside the dead node, which serves it afterwards", async () => {
  const db = clientIn("eu");
  await patiently(() => db.createBucket("logins"));
  await patiently(() => db.bucket("logins").put("ada", 1));
  await patiently(() => run("bucket", "set", "logins", "--writes", "agreed", "--yes"));
  assert.match(await run("log"), /logins: its conversion to agreed writes begins without eu2/);
  assert.equal(await patiently(() => db.bucket("logins").create("ada", 2)), false);

  await cluster.start();
  const atReturned = new MurmurClient({ nodes: [cluster.node("eu2").url], onlyGivenNodes: true });
  clients.push(atReturned);
  assert.equal((await patiently(() => atReturned.bucket("logins").get("ada"))).value, 1);
});

test("a datacenter that is added later gets buckets, by a command and by the cluster file", async () => {
  await cluster.start();
  await cluster.add({ id: "sa1", datacenter: "sa" });
  const db = clientIn("sa");
  await patiently(() => db.createBucket("locks", { writes: "agreed", replication: { sa: 1 } }));
  assert.equal(await patiently(() => db.bucket("locks").update("door", () => "ada")), "ada");
  await patiently(() => db.bucket("users").put("ada", "of the whole world"));

  const file = parse(readFileSync(cluster.file, "utf8"));
  writeFileSync(cluster.file, stringify({ ...file, buckets: { shops: { replication: { sa: 1, us: 1 } } } }));
  const checked = await murmur(["config", "check", "--config", cluster.file]);
  assert.equal(checked.code, 0, checked.stdout + checked.stderr);
  for (const node of cluster.nodes as TestNode[]) {
    await cluster.drain(node.id);
    node.launch = { processFile: MAIN_FILE, argv: ["node", node.id, "--config", cluster.file] };
    await node.start();
  }
  await patiently(() => db.bucket("shops").put("lima", "open", { consistency: "ALL" }));
  const owners = JSON.parse(await run("owners", "shops", "lima", "--json")).owners as { datacenter: string }[];
  assert.deepEqual(owners.map(({ datacenter }) => datacenter).sort(), ["sa", "us"]);
  assert.doesNotMatch(await patiently(() => run("status")), /differ|refuses|no replicas/);
  assert.equal(hasPersonalData("sa1"), false);
});
