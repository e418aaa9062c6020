/** A replication that only dropped buckets had, at real nodes: it alarms nobody, and holds up no removal. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { after, test } from "node:test";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES_SLOWLY } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";

const cluster = await ProcessCluster.create({
  nodes: 5,
  partitions: 16,
  pace: DETECTS_FAILURES_SLOWLY,
  lines: ["buckets: { users: {}, cache: { replication: 1 }, wide: { replication: 5 } }"],
});
after(() => cluster.close());

const KEYS = Array.from({ length: 40 }, (_, index) => `key-${index}`);

async function run(line: string): Promise<string> {
  const { code, out, err } = await cluster.command(line.split(" "));
  return `${code} ${out}${err}`;
}

async function until(line: string, expected: RegExp): Promise<void> {
  await eventually(
    () => run(line),
    (text) => expected.test(text),
  );
}

async function writeAll(bucket: string): Promise<void> {
  for (const key of KEYS) await eventually(async () => (await cluster.put("n1", bucket, key, key)).status === 204);
}

async function expectAll(bucket: string): Promise<void> {
  for (const key of KEYS) {
    const read = () => cluster.get("n2", bucket, key, "?consistency=ALL");
    assert.equal(String((await eventually(read, ({ status }) => status < 500)).body), key);
  }
}

test("a dropped bucket counts while a cluster file declares it, and no longer", async () => {
  await cluster.startAll();
  for (const bucket of ["users", "cache"]) await writeAll(bucket);
  for (const bucket of ["cache", "wide"]) await until(`bucket drop ${bucket} --yes`, /^0 /);
  assert.match(await run("ok-to-stop n1"), /^1 no: .*their replication is 1/);

  for (const id of cluster.ids) await cluster.kill(id, "SIGTERM");
  cluster.writeFile(cluster.file, { partitions: 16, lines: ["buckets: { users: {} }"] });
  await cluster.startAll();
  await until("ok-to-stop n1", /^0 QUORUM goes on/);
  await until("ok-to-stop n1 --disk", /^0 all data survive/);
});

test("a replaced disk is no loss of data", async () => {
  await cluster.kill("n4");
  rmSync(cluster.dataOf("n4"), { recursive: true });
  await cluster.startAll();
  await until("status", /^0 All is well/);
});

test("a bucket that joins the replication counts, until it is dropped while a node is dead", async () => {
  await until("bucket create locks --replication 1 --writes agreed", /^0 /);
  assert.match(await run("ok-to-stop n1"), /^1 no: .*their replication is 1/);
  for (const key of KEYS) {
    const read = () => cluster.get("n1", "locks", key);
    await eventually(read, ({ status }) => status === 404);
  }
  await cluster.kill("n5");
  await until("status", /n5 is down.*QUORUM fails/);
  await until("layout remove n5", /^0 /);
  assert.match(await run("layout commit"), /^1 .*too few replicas left to copy from/);

  await until("bucket drop locks --yes", /^0 /);
  await until("status", /n5 is down.*every key still answers at QUORUM/);
});

test("the removal of the dead node ends, and a bucket that joins meanwhile keeps its keys", async () => {
  await until("layout commit", /^0 .*replication from 5 to 3/s);
  await until("bucket create later --replication 1", /^0 /);
  await writeAll("later");
  await until("layout status --json", /"settled": ?true/);
  for (const bucket of ["users", "later"]) await expectAll(bucket);

  await until("bucket create locks --replication 1 --writes agreed", /^0 /);
  await writeAll("locks");
  await expectAll("locks");
});
