/**
 * `murmur bucket rewind` with an archive: `--until`, tables, and the check of the undo. Each step of an archive takes ten
 * seconds, so the tests share one mistake, and run side by side.
 */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { askJson, Cluster } from "../../src/cli/connection/cluster.js";
import { type Comparison, LiveBucket } from "../../src/cli/rewind/live-bucket.js";
import { instantText, restorablePeriods } from "../../src/cli/stores/as-of.js";
import { MurmurClient } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { BATCH_OF_WRITES, Gate } from "../cluster/torture/product/gate.js";
import { eventually } from "../eventually.js";
import { startCluster } from "../patient-cluster.js";
import { type Ran, murmur as run, temporaryFolder } from "./harness.js";

const text = (value: string) => ({ contentType: "text/plain", value });
/** For each bucket its settings, and a good, a bad and a later write. */
const TYPES = {
  users: [{}, text("good"), text("bad"), text("later")],
  accounts: [{ writes: "agreed" }, text("good"), text("bad"), text("later")],
  visits: [{ type: "counter" }, { op: { add: 3 } }, { op: { add: 7 } }, { op: { add: 100 } }],
  tags: [{ type: "set" }, { op: { add: ["a"] } }, { op: { add: ["b"], remove: ["a"] } }, { op: { add: ["c"] } }],
  profiles: [
    { type: "map" },
    { op: { counters: { n: 3 } } },
    { op: { counters: { n: 1 } } },
    { op: { set: { a: 1 } } },
  ],
} as const;
const TABLES = ["Whole", "Limited", "Dropped"];
/** The buckets that are written during their rewind, and the options that name a record of a key in them. */
const BUSY = { busyKeys: {}, busyCells: { sort: "cell" } };

// Each command that runs in this process listens for its signals.
process.setMaxListeners(100);

let cluster: TestCluster;
let db: MurmurClient;
const log: string[] = [];
const goodLines = new Map<string, string[]>();
let goodItems: string[];
/** The options for the time before the mistake, and for the mistake alone. */
let asOf: string;
let period: string;

before(async () => {
  const buckets = Object.fromEntries(Object.entries(TYPES).map(([name, [settings]]) => [name, settings]));
  const archive = { folder: join(temporaryFolder(), "archive") };
  cluster = await startCluster({ nodes: 1, partitions: 8, archive, buckets, log: (line) => log.push(line) });
  for (const [bucket, [, good]] of Object.entries(TYPES)) {
    await write(bucket, ["damaged", "deleted", "rewritten", "repaired", "untouched", "late"], good);
    goodLines.set(bucket, await exported(bucket));
  }
  for (const bucket of ["halves --type map", "gone", "goneLater", "sessions"]) await murmur(`bucket create ${bucket}`);
  await write("halves", ["k"], TYPES.profiles[1]);
  for (const bucket of ["gone", "goneLater", "sessions"]) await write(bucket, ["k"], text("good"));
  for (const bucket of ["busyKeys", "busyCells --type row"]) await murmur(`bucket create ${bucket} --feed`);
  await murmur("bucket create converted");
  await write("converted", ["damaged", "deleted", "late"], text("good"));
  await murmur("put converted untouched good --ttl 1h");
  db = new MurmurClient({ nodes: cluster.urls, timeoutMs: 60_000 });
  for (const [bucket, cell] of Object.entries(BUSY))
    await write(bucket, ["bad", "badPut", "badRemoved", "gone", "gonePut"], { ...cell, ...text("good") });
  for (const table of TABLES) await createTable(table);
  goodItems = await items("Whole");
  asOf = `--as-of ${await nextCut(cluster)}`;

  for (const [bucket, [, , bad]] of Object.entries(TYPES)) {
    await write(bucket, ["damaged", "rewritten", "added", "addedAndRemoved"], bad);
    await murmur(`delete ${bucket} deleted`);
  }
  await write("halves", ["k"], { op: { counters: { n: 1 }, set: { junk: 1 } } });
  for (const [bucket, cell] of Object.entries(BUSY)) {
    await write(bucket, ["bad", "badPut", "badRemoved", "added", "addedPut"], { ...cell, ...text("bad") });
    for (const key of ["gone", "gonePut"]) await remove(bucket, key);
  }
  await murmur("bucket drop gone --yes");
  await murmur("delete converted deleted");
  await db.alterBucket("converted", { writes: "agreed" });
  await write("converted", ["damaged", "added"], text("bad"));
  await murmur("bucket set sessions --ttl 2h");
  for (const TableName of ["Whole", "Limited"]) {
    for (const at of [1, 2, 9]) await dynamodb("PutItem", { TableName, Item: itemOf(at, 0) });
    await dynamodb("DeleteItem", { TableName, Key: { id: { S: "ada" }, at: { N: "3" } } });
  }
  await dynamodb("DeleteTable", { TableName: "Dropped" });
  // The end is rounded up to a cut that has not come yet.
  period = `${asOf} --until ${new Date().toISOString()}`;
  assert.match(
    (await murmur(`bucket rewind users ${period} --dry-run`)).stderr,
    /2 to update, 2 to delete, 0 to leave/,
  );

  for (const [bucket, [, , , later]] of Object.entries(TYPES)) {
    await write(bucket, ["rewritten", "late", "new"], later);
    await murmur(`delete ${bucket} addedAndRemoved`);
  }
});
after(async () => {
  await db.close();
  await cluster.stop();
});

describe("rewinds of one mistake", { concurrency: true }, () => {
  for (const [bucket, [, , , later]] of Object.entries(TYPES)) {
    test(`--until and its undo spare the later writes to ${bucket}`, async () => {
      const damaged = await exported(bucket);
      const stopped = bucket === "users" || bucket === "accounts" ? "" : " --writers-stopped";
      if (stopped !== "") await refused(`bucket rewind ${bucket} ${period} --yes`, /add --writers-stopped/);
      assert.deepEqual(await exported(bucket), damaged);
      const rewind = await attempt(`bucket rewind ${bucket} ${period} --yes --json${stopped}`);
      const { undo, ...report } = JSON.parse(rewind.stdout);
      const left = [{ bucket, key: "rewritten" }];
      assert.deepEqual(
        report,
        { ok: false, create: 1, update: 1, delete: 1, equal: 4, failed: 0, left },
        rewind.stderr,
      );
      assert.equal(rewind.code, 1);
      assert.match(rewind.stderr, /rewritten: left.*the good ones too.*transaction may be split/s);
      const risk = { users: /writes that come meanwhile stay/, accounts: /writers lose nothing/ }[bucket];
      assert.match(rewind.stderr, risk ?? /a write in the moment .* may be lost/);
      const corrected = /"(damaged|deleted|added)"/;
      const rewound = [...matching(goodLines.get(bucket) ?? [], corrected), ...others(damaged, corrected)].sort();
      assert.deepEqual(await exported(bucket), rewound);

      await write(bucket, ["damaged", "untouched"], later);
      await murmur(`delete ${bucket} new`);
      const written = await exported(bucket);
      const [, again] = /after an interruption: murmur (.*)/.exec(rewind.stderr) ?? [];
      assert.equal(JSON.parse((await attempt(`${again} --yes --json`)).stdout).left.length, 2);
      assert.deepEqual(await exported(bucket), written);

      assert.doesNotMatch(undo, /--writers-stopped/);
      const undone = await attempt(`${undo.replace("murmur ", "")} --yes --json${stopped}`);
      assert.deepEqual(JSON.parse(undone.stdout).left, [{ bucket, key: "damaged" }], undone.stderr);
      const reverted = /"(deleted|added)"/;
      assert.deepEqual(await exported(bucket), [...matching(damaged, reverted), ...others(written, reverted)].sort());
    });
  }

  test("a half corrected map is finished by a resumed run, and only by that", async () => {
    await write("halves", ["k"], { op: { remove: ["junk"] } });
    assert.match((await murmur(`bucket rewind halves ${period} --dry-run`)).stdout, /^leave k: /);
    await murmur(`bucket rewind halves ${period} --resume --no-undo --yes --writers-stopped`);
    assert.deepEqual(JSON.parse((await murmur("get halves k")).stdout), { value: { n: 3 } });
  });

  test("a correction is not tried again over another's write", async () => {
    await write("raced", ["k"], text("bad"));
    class Raced extends LiveBucket {
      protected override async write(records: readonly Comparison[], round: number) {
        const refusals = await super.write(records, round);
        await write("raced", ["k"], text("later"));
        return refusals;
      }
    }
    const nodes = new Cluster(cluster.urls, 60_000);
    const live = new Raced(nodes, await askJson(nodes, "/v1/cluster"), "raced", {});
    const address = { bucket: "raced", key: "k" };
    const contents = (value: string) => [{ contentType: "text/plain", value: Buffer.from(value) }];
    const uncorrected = await live.correct([{ address, past: contents("good"), damaged: contents("bad") }]);
    live.close();
    assert.deepEqual(
      uncorrected.map(({ record, reason, wasWritten }) => [record.address, reason, wasWritten]),
      [[address, undefined, true]],
    );
    assert.match((await murmur("get raced k")).stdout, /later/);
  });

  test("the mistake may be a drop, which the log names, but a later drop is not undone", async () => {
    assert.ok(log.some((line) => /bucket was dropped.*gone/.test(line)));
    await murmur(`bucket rewind gone ${period} --yes`);
    assert.match((await murmur("get gone k")).stdout, /good/);
    await murmur("bucket drop goneLater --yes");
    await refused(`bucket rewind goneLater ${period} --yes`, /goneLater was dropped after the end of the mistake/);
  });

  test("the period may contain a conversion to agreed writes, which changes no record", async () => {
    await write("converted", ["late"], text("later"));
    const damaged = await exported("converted");
    const { undo, ...report } = JSON.parse((await murmur(`bucket rewind converted ${period} --yes --json`)).stdout);
    assert.deepEqual([report.create, report.update, report.delete, report.equal], [1, 1, 1, 2]);
    const values = (await exported("converted")).map((line) => JSON.parse(line)).map(({ key, value }) => [key, value]);
    const expected = { damaged: "good", deleted: "good", late: "later", untouched: "good" };
    assert.deepEqual(Object.fromEntries(values), expected);
    await murmur(`${undo.replace("murmur ", "")} --yes --no-undo`);
    assert.deepEqual(await exported("converted"), damaged);
  });

  test("a setting that was added since is named", async () => {
    const { stdout, stderr } = await murmur(`bucket rewind sessions ${asOf} --yes --json`);
    assert.match(stderr, /ttl is 2h, and was none/);
    assert.deepEqual(JSON.parse(stdout).changedSettings, [{ setting: "ttl", present: "2h", past: "none" }]);
  });

  test("an end that makes no sense is refused", async () => {
    await refused(`bucket rewind users ${asOf} ${asOf.replace("as-of", "until")}`, /must be later than/);
    await refused(`bucket rewind users ${asOf} --until 2999-01-01T00:00Z`, /lies in the future/);
    await refused(`bucket rewind users ${period} --into copy`, /leave out one of them/);
    await refused(`bucket rewind users ${asOf} --resume`, /--resume goes with --until/);
    await refused("bucket rewind users", /--as-of TIME, or a folder/);
  });

  test("a table is rewound in place and into a new one, and the undo does not inherit --force", async () => {
    const damaged = await items("Whole");
    await murmur(`bucket rewind Whole ${asOf} --into Copy --yes`);
    assert.deepEqual(await items("Copy"), goodItems);
    await dynamodb("UpdateTimeToLive", {
      TableName: "Whole",
      TimeToLiveSpecification: { Enabled: false, AttributeName: "ends" },
    });

    const { stdout, stderr } = await murmur(`bucket rewind Whole ${asOf} --force --yes --json`);
    assert.deepEqual(await items("Whole"), goodItems);
    assert.match(stderr, /time to live is none, and was ends/);
    assert.match(stderr, /after an interruption: .* --force/);
    const { undo } = JSON.parse(stdout);
    assert.doesNotMatch(undo, /--force/);
    await murmur(`${undo.replace("murmur ", "")} --yes`);
    assert.deepEqual(await items("Whole"), damaged);

    await refused(`bucket rewind Whole ${asOf} --into users --yes`, /users is an ordinary bucket/);
    const KeySchema = [{ AttributeName: "id", KeyType: "HASH" }];
    const AttributeDefinitions = [{ AttributeName: "id", AttributeType: "S" }];
    await dynamodb("CreateTable", {
      TableName: "Other",
      KeySchema,
      AttributeDefinitions,
      BillingMode: "PAY_PER_REQUEST",
    });
    await refused(`bucket rewind Whole ${asOf} --into Other --yes`, /Other has the key id \(S\), but the backup has/);
  });

  test("--until leaves an item that was written since", async () => {
    await dynamodb("PutItem", { TableName: "Limited", Item: itemOf(2, 55) });
    const damaged = await items("Limited");
    await refused(`bucket rewind Limited ${period} --yes`, /attribute .* may be lost.*add --writers-stopped/);
    const { code, stdout, stderr } = await attempt(`bucket rewind Limited ${period} --yes --json --writers-stopped`);
    assert.equal(code, 1, stderr);
    assert.match(stderr, /^ada 2: left/m);
    assert.deepEqual(JSON.parse(stdout).left, [{ table: "Limited", key: { id: { S: "ada" }, at: { N: "2" } } }]);
    assert.deepEqual(await items("Limited"), goodItems.with(1, JSON.stringify(itemOf(2, 55))));
    await murmur(`${JSON.parse(stdout).undo.replace("murmur ", "")} --yes --writers-stopped`);
    assert.deepEqual(await items("Limited"), damaged);
  });

  test("a dropped table comes back with its index and its time to live", async () => {
    assert.ok(log.some((line) => /table was dropped.*Dropped/.test(line)));
    await murmur(`bucket rewind Dropped ${period} --yes --writers-stopped`);
    assert.deepEqual(await items("Dropped"), goodItems);
    const { stderr } = await murmur(`bucket rewind Dropped ${asOf} --dry-run`);
    assert.doesNotMatch(stderr, /differ/);
    assert.match(stderr, /0 to create, 0 to update, 0 to delete, 3 equal/);
  });

  test("the files of a namesake cluster need --into, and the undo does not name them", async (context) => {
    const archive = { folder: join(temporaryFolder(), "archive") };
    const staging = await startCluster({ nodes: 1, partitions: 8, archive });
    context.after(() => staging.stop());
    const backups = join(temporaryFolder(), "staging");
    await murmur("put orders test 1", staging);
    await nextCut(staging);
    for (const _ of [1, 2]) await murmur(`backup ${backups}`, staging);
    await murmur("put orders real 1");

    const rewind = `bucket rewind orders --from-backup ${backups} --yes --json`;
    await refused(rewind, /another cluster with the name .*add --into orders/);
    const { undo } = JSON.parse((await murmur(`${rewind} --into orders`)).stdout);
    assert.equal((await murmur("keys orders")).stdout, "test\n");
    assert.doesNotMatch(undo, /staging/);
    await murmur(`${undo.replace("murmur ", "")} --yes`);
    assert.equal((await murmur("keys orders")).stdout, "real\n");
  });

  test("the undo of a restored copy, which has its original's id, comes from the copy's own archive", async (context) => {
    const start = () =>
      startCluster({ nodes: 1, partitions: 8, archive: { folder: join(temporaryFolder(), "archive") } });
    const [original, copy] = await Promise.all([start(), start()]);
    context.after(() => Promise.all([original.stop(), copy.stop()]));
    const backups = join(temporaryFolder(), "original");
    await murmur("put orders shared 1", original);
    await murmur(`backup ${backups}`, original);
    await copy.kill("n1");
    await murmur(`restore ${backups} --replace`, copy);
    await copy.start();
    await murmur("put orders own 1", copy);
    await nextCut(copy);

    const { undo } = JSON.parse(
      (await murmur(`bucket rewind orders --from-backup ${backups} --yes --json`, copy)).stdout,
    );
    assert.equal((await murmur("keys orders", copy)).stdout, "shared\n");
    await murmur(`${undo.replace("murmur ", "")} --yes --no-undo`, copy);
    assert.match((await murmur("keys orders", copy)).stdout, /own/);
  });
});

for (const [name, cell] of Object.entries(BUSY)) {
  test(`writes to ${name} between the read and the correction stay, and the feed has the corrections`, async (context) => {
    const bucket = db.bucket(name);
    let cursor = "now";
    for await (const change of bucket.changes({ after: cursor, follow: false })) cursor = change.cursor;
    const gate = await Gate.before(cluster.urls[0] as string, "body", BATCH_OF_WRITES);
    context.after(() => gate.close());
    const file = `${cluster.file}.${name}.yaml`;
    const port = new RegExp(`\\b${new URL(cluster.urls[0] as string).port}\\b`);
    writeFileSync(file, readFileSync(cluster.file, "utf8").replace(port, new URL(gate.url).port));

    const rewind = attempt(`bucket rewind ${name} ${period} --no-undo --yes --json --config ${file}`);
    assert.equal(await Promise.race([gate.caught, rewind]), undefined);
    const puts = ["addedPut", "badPut", "gonePut"].map((key) => bucket.put(key, "later", cell));
    await Promise.all([...puts, remove(name, "badRemoved")]);
    await gate.release();

    const { stdout, stderr } = await rewind;
    assert.equal(JSON.parse(stdout).failed, 0, stderr);
    const expected = { addedPut: "later", badPut: "later", gonePut: "later", bad: "good", gone: "good" };
    const stored = (await exported(name)).map((line) => JSON.parse(line));
    assert.deepEqual(Object.fromEntries(stored.map(({ key, value }) => [key, value])), expected);

    const mirror = new Map<unknown, unknown>();
    for await (const change of bucket.changes({ after: cursor, follow: false }))
      if (change.kind === "put") mirror.set(change.key, change.value);
    assert.deepEqual(Object.fromEntries(mirror), expected);
  });
}

test("after a growth, a rewind changes nothing until its undo works", async (context) => {
  const growing = await startCluster({
    nodes: 1,
    partitions: 8,
    archive: { folder: join(temporaryFolder(), "archive") },
  });
  context.after(() => growing.stop());
  await murmur("put orders old 1", growing);
  const past = await nextCut(growing);
  await growing.add();
  await growing.add();
  await murmur("layout set --replication 3", growing);
  await murmur("layout commit --wait", growing);
  await murmur("put orders new 1", growing);
  const keys = async () => (await murmur("keys orders", growing)).stdout.trim().split("\n").sort();

  const rewind = async () => {
    assert.deepEqual(await keys(), ["new", "old"]);
    return attempt(`bucket rewind orders --as-of ${past} --yes --json`, growing);
  };
  const { stdout } = await eventually(rewind, ({ code }) => code === 0);
  assert.deepEqual(await keys(), ["old"]);
  await murmur(`${JSON.parse(stdout).undo.replace("murmur ", "")} --yes`, growing);
  assert.deepEqual(await keys(), ["new", "old"]);
});

function attempt(line: string, { file }: TestCluster = cluster, input = ""): Promise<Ran> {
  return run(line.split(" "), input, { MURMUR_CONFIG: file });
}

async function murmur(line: string, at: TestCluster = cluster, input = ""): Promise<Ran> {
  const ran = await attempt(line, at, input);
  assert.equal(ran.code, 0, `${line}: ${ran.stderr}`);
  return ran;
}

async function refused(line: string, reason: RegExp): Promise<void> {
  const { code, stdout, stderr } = await attempt(line);
  assert.match(stdout + stderr, reason);
  assert.notEqual(code, 0);
}

/** Waits until a time can be restored that has all writes so far. */
async function nextCut({ file }: TestCluster): Promise<string> {
  const writtenMs = Date.now();
  const latestMs = () => restorablePeriods(undefined, { config: file }).at(-1)?.toMs ?? 0;
  return instantText(await eventually(latestMs, (cutMs) => cutMs > writtenMs));
}

async function write(bucket: string, keys: readonly string[], content: object): Promise<void> {
  const lines = keys.map((key) => JSON.stringify({ bucket, key, ...content }));
  await murmur(`import - --bucket ${bucket} --add`, cluster, lines.join("\n"));
}

function remove(name: string, key: string): Promise<unknown> {
  return name === "busyCells" ? db.bucket(name).clearCells(key) : db.bucket(name).delete(key);
}

async function exported(bucket: string): Promise<string[]> {
  return (await murmur(`export ${bucket}`)).stdout.trim().split("\n").sort();
}

function matching(lines: readonly string[], pattern: RegExp): string[] {
  return lines.filter((line) => pattern.test(line));
}

function others(lines: readonly string[], pattern: RegExp): string[] {
  return lines.filter((line) => !pattern.test(line));
}

async function dynamodb(operation: string, request: object): Promise<{ Items?: object[] }> {
  const headers = { "X-Amz-Target": `DynamoDB_20120810.${operation}`, "Content-Type": "application/x-amz-json-1.0" };
  const response = await fetch(cluster.urls[0] as string, { method: "POST", headers, body: JSON.stringify(request) });
  const body = await response.text();
  assert.equal(response.status, 200, body);
  return JSON.parse(body);
}

function itemOf(at: number, total: number): object {
  const more = total === 0 ? { junk: { NULL: true } } : { tags: { SS: ["a", "b"] }, raw: { B: "/wE=" } };
  return { id: { S: "ada" }, at: { N: String(at) }, total: { N: String(total) }, ...more };
}

async function createTable(TableName: string): Promise<void> {
  const types = Object.entries({ id: "S", at: "N", total: "N" });
  const hash = (AttributeName: string) => ({ AttributeName, KeyType: "HASH" });
  await dynamodb("CreateTable", {
    TableName,
    AttributeDefinitions: types.map(([AttributeName, AttributeType]) => ({ AttributeName, AttributeType })),
    KeySchema: [hash("id"), { AttributeName: "at", KeyType: "RANGE" }],
    GlobalSecondaryIndexes: [
      { IndexName: "byTotal", KeySchema: [hash("total")], Projection: { ProjectionType: "ALL" } },
    ],
    BillingMode: "PAY_PER_REQUEST",
  });
  await dynamodb("UpdateTimeToLive", { TableName, TimeToLiveSpecification: { Enabled: true, AttributeName: "ends" } });
  for (const at of [1, 2, 3]) await dynamodb("PutItem", { TableName, Item: itemOf(at, 10 * at) });
}

async function items(TableName: string): Promise<string[]> {
  const { Items = [] } = await dynamodb("Scan", { TableName, ConsistentRead: true });
  return Items.map((item) => JSON.stringify(item)).sort();
}
