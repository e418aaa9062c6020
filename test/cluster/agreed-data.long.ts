/** The data of agreed buckets with real processes: import and export, backup and restore, old and lost disks. */
import assert from "node:assert/strict";
import { cpSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { SPACE } from "../../src/core/replica/storage-keys.js";
import { loadSqlite } from "../../src/machine/storage/sqlite-library.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES } from "../patience.js";
import { type Answer, eachOf, ProcessCluster } from "../process-cluster.js";

const KEYS = 24;
const lines = [
  "durability: os",
  // A node that has lost its promises waits until all clocks have passed the time of its loss.
  "limits: { clockSkewMsMax: 300, pageIdsMin: 1, requestDeadlineMsMax: 600000 }",
  "buckets:",
  "  jobs: { type: register, writes: agreed }",
  "  steps: { type: row, writes: agreed }",
];
const cluster: ProcessCluster = await ProcessCluster.create({
  nodes: 4,
  partitions: 16,
  lines,
  pace: DETECTS_FAILURES,
});
after(() => cluster.close());

const keys = Array.from({ length: KEYS }, (_, index) => `key-${index}`);
const wipe = (id: string) => rmSync(cluster.dataOf(id), { recursive: true });

async function done(argv: readonly string[]): Promise<string> {
  const { code, out, err } = await cluster.command(argv);
  assert.equal(code, 0, err);
  return out;
}

/** A change under a condition. Until an owner takes part in agreements again, it may be refused with 503. */
function change(id: string, key: string, value: string, headers: object, query = ""): Promise<Answer> {
  const send = () => cluster.call("PUT", id, `/v1/buckets/jobs/keys/${key}${query}`, Buffer.from(value), headers);
  return eventually(send, ({ status }) => status !== 503);
}

async function valuesOf(id: string): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  await eachOf(keys, 8, async (key) => {
    const { status, body } = await eventually(
      () => cluster.get(id, "jobs", key),
      (answer) => answer.status !== 503 && answer.status !== 504,
    );
    found[key] = status === 200 ? String(body) : String(status);
  });
  return found;
}

const all = (value: string) => Object.fromEntries(keys.map((key) => [key, value]));

test("records are imported into agreed buckets, and an export gives them back", async () => {
  await cluster.startAll();
  const file = join(cluster.folder, "records.ndjson");
  for (const [bucket, sort] of [
    ["jobs", ""],
    ["steps", ',"sort":"a"'],
  ]) {
    const written = keys
      .map((key) => `{"bucket":"${bucket}","key":"${key}"${sort},"contentType":"text/plain","value":"one"}`)
      .sort();
    writeFileSync(file, `${written.join("\n")}\n`);
    await done(["import", file, "--bucket", bucket as string]);
    // A change of an agreed bucket is listed only when its owners have heard that it is decided.
    const exported = await eventually(
      async () => (await done(["export", bucket as string])).trimEnd().split("\n"),
      (found) => found.length >= KEYS,
    );
    assert.deepEqual(exported.sort(), written);
  }
  assert.deepEqual(await valuesOf("n2"), all("one"));
  const refused = await cluster.command(["put", "jobs", "key-0", "x", "--if-absent"]);
  assert.deepEqual([refused.code, /has a value already\ncontext: /.test(refused.err)], [7, true]);
});

test("a restore of all nodes has what was acknowledged, knows no later version, and tokens rise on", async () => {
  const backups = join(cluster.folder, "backups");
  const kept = await cluster.get("n1", "jobs", "key-0");
  const putBusy = async (name: string) => (await change("n1", "busy", name, { "idempotency-key": name })).headers.etag;
  const first = await putBusy("a");
  for (const name of "bcdefg") await putBusy(name);
  await done(["backup", backups]);
  assert.equal((await change("n1", "only-accepted", "last", {})).status, 204);
  await done(["backup", backups]);
  assert.ok(unlearn(backups, "only-accepted") >= 2, "a majority has accepted it");
  const later = await change("n1", "key-0", "two", { "if-match": kept.headers.etag });
  assert.equal(later.status, 204);
  await cluster.killAll();
  await done(["restore", backups, "--replace"]);
  await cluster.startAll();
  assert.deepEqual(await valuesOf("n3"), all("one"));
  assert.ok(first !== undefined && (await putBusy("a")) === first, "the pages of ids are restored");
  assert.equal((await done(["export", "jobs"])).match(/"busy"/g)?.length, 1);
  // Nobody reads the key, so the nodes have to settle it by themselves.
  await eventually(
    () => cluster.call("GET", "n1", "/v1/buckets/jobs/keys?r=ALL"),
    ({ body }) => body.includes("only-accepted"),
  );
  assert.equal(String((await cluster.get("n2", "jobs", "only-accepted")).body), "last");
  assert.equal((await change("n2", "key-0", "x", { "if-match": later.headers.etag })).status, 412);
  const { status, headers } = await change("n2", "key-0", "two", { "if-match": kept.headers.etag });
  assert.equal(status, 204);
  assert.ok(Number(headers["murmur-fence"]) > Number(later.headers["murmur-fence"]));
});

test("one node with an old disk neither answers with old values nor agrees to a change of an old version", async () => {
  const old = `${cluster.dataOf("n1")}.old`;
  await cluster.kill("n1", "SIGTERM");
  cpSync(cluster.dataOf("n1"), old, { recursive: true });
  await cluster.start("n1");
  const versions = new Map<string, string>();
  await eachOf(keys, 8, async (key) => {
    versions.set(key, String((await cluster.get("n2", "jobs", key)).headers.etag));
    assert.equal((await change("n1", key, "three", { "if-match": "*" })).status, 204);
  });
  await cluster.kill("n1");
  wipe("n1");
  cpSync(old, cluster.dataOf("n1"), { recursive: true });
  await cluster.start("n1");
  await cluster.kill("n2");
  assert.deepEqual(await valuesOf("n1"), all("three"));
  await eachOf(keys, 8, async (key) => {
    assert.equal((await change("n1", key, "four", { "if-match": versions.get(key) })).status, 412);
  });
  await cluster.startAll();
});

test("when all owners of a key have lost their disks, only the operator can say that it has no value", async () => {
  await cluster.killAll();
  for (const id of ["n1", "n2", "n3"]) wipe(id);
  await cluster.startAll();
  const found = await eventually(
    async () => {
      const answers = new Map<string, Answer>();
      for (const key of keys) answers.set(key, await cluster.get("n4", "jobs", key));
      return answers;
    },
    (answers) => answers.values().every(({ status, body }) => status === 200 || codeOf(body) === "data-lost"),
  );
  const lost = keys.filter((key) => found.get(key)?.status === 503);
  assert.ok(lost.length > 1 && lost.length < KEYS, `${lost.length} are lost`);
  const [first, second] = lost as [string, string];
  for (const [headers, query] of [
    [{ "if-none-match": "*" }, ""],
    [{ "if-match": "*" }, ""],
    [{}, "?fence=1"],
  ] as const) {
    const answer = await cluster.call("PUT", "n4", `/v1/buckets/jobs/keys/${first}${query}`, Buffer.from("x"), headers);
    assert.deepEqual([answer.status, codeOf(answer.body)], [503, "data-lost"]);
  }
  // From a backup, for example.
  assert.equal((await cluster.put("n4", "jobs", first, "again")).status, 204);
  assert.equal((await change("n4", first, "x", { "if-none-match": "*" })).status, 412);
  await done(["accept-data-loss"]);
  assert.equal((await cluster.get("n1", "jobs", second)).status, 404);
  assert.equal((await change("n1", second, "new", { "if-none-match": "*" })).status, 204);
});

/** Makes the backups as if no owner had heard yet that the key's state is decided. Counts the records of agreement. */
function unlearn(backups: string, key: string): number {
  const files = readdirSync(backups, { recursive: true, encoding: "utf8" }).filter((name) => /n\d\.db$/.test(name));
  return files.reduce((sum, name) => {
    const file = new (loadSqlite())(join(backups, name));
    const where = "substr(key, 1, 1) = ? AND instr(key, ?)";
    file.prepare(`DELETE FROM rows WHERE ${where}`).run(Buffer.of(SPACE.records), Buffer.from(key));
    const records = file
      .prepare(`SELECT key FROM rows WHERE ${where}`)
      .all(Buffer.of(SPACE.agreements), Buffer.from(key));
    file.close();
    return sum + records.length;
  }, 0);
}

function codeOf(body: Buffer): unknown {
  return (JSON.parse(String(body)) as { code?: unknown }).code;
}
