/** A condition in a plain bucket is refused with a link to the manual, whose commands move the data. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { pageText } from "../pages.js";
import { PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { murmur, temporaryFolder } from "./harness.js";

const [, SECTION = ""] = /^## Move data into an agreed bucket\n(.*?)^## /ms.exec(pageText("docs/agreement.md")) ?? [];
const [TO_NEW_NAME = "", TO_SAME_NAME = ""] = [...SECTION.matchAll(/```sh\n(.*?)\n```/gs)].map(([, lines]) => lines);
const REFUSAL = /the bucket "plain" is not agreed.*docs\/agreement\.md#make-an-existing-bucket-agreed/;

const folder = temporaryFolder();
let cluster: TestCluster;
let db: MurmurClient;
before(async () => {
  cluster = await startCluster({ nodes: 3 });
  db = new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
});
after(async () => {
  await db?.close();
  await cluster?.stop();
});

function run(line: string) {
  const words = line.split(" ").map((word) => (word.endsWith(".ndjson") ? join(folder, word) : word));
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  return murmur([...words.slice(1, end), "--config", cluster.file, ...words.slice(end)]);
}

test("the client's refusals name the call, the bucket, and the way to convert it", async () => {
  const plain = db.bucket("plain");
  const writes = [{ bucket: "plain", key: "k", value: 1, ifAbsent: true }];
  const calls: [string, () => Promise<unknown>][] = [
    ["create", () => plain.create("k", 1)],
    ["update", () => plain.update("k", () => 1)],
    ["compareAndSet", () => plain.compareAndSet("k", 1, { version: "AQ" })],
    ["put", () => plain.put("k", 1, { ifAbsent: true })],
    ["put", () => plain.put("k", 1, { fence: 1 })],
    ["put", () => plain.put("k", 1, { ttl: "keep" })],
    ["delete", () => plain.delete("k", { version: "AQ" })],
    ["lock", () => plain.lock("k", { ttl: "10s" })],
    ["lead", () => plain.lead("k", { ttl: "10s" }, () => {})],
    ["batch", () => db.batch({ writes })],
    ["batch", () => db.batch({ writes: [{ bucket: "plain", key: "k", value: 1, fence: 1 }] })],
    ["transact", () => db.transact({ writes })],
    ["transaction", () => db.transaction((tx) => tx.get("plain", "k"))],
  ];
  for (const [name, call] of calls) {
    const message = new RegExp(`\\.${name}\\b.*db\\.alterBucket\\('plain', \\{ writes: 'agreed' \\}\\)`);
    await assert.rejects(call, { code: "type-mismatch", detail: REFUSAL, message });
  }
});

test("so do those of HTTP and the CLI", async () => {
  const headers = { "If-Match": "*" };
  const response = await fetch(`${cluster.urls[0]}/v1/buckets/plain/keys/k`, { method: "PUT", headers });
  assert.match(((await response.json()) as { detail: string }).detail, new RegExp(`^If-Match .*${REFUSAL.source}`));

  const commands = {
    "--if-absent": "murmur put plain k v --if-absent",
    "--if-version": "murmur delete plain k --if-version AQ",
    "--fence": "murmur put plain k v --fence 1",
    "murmur lock": "murmur lock plain k -- true",
  };
  for (const [name, line] of Object.entries(commands))
    assert.match((await run(line)).stderr, new RegExp(`${name} is for .*${REFUSAL.source}`));
});

async function contentOf(bucket: string): Promise<object[]> {
  const content: object[] = [];
  for await (const { key, sort, value, contentType, expiresAt } of db.bucket(bucket).entries()) {
    const hoursLeft = expiresAt && Math.round((expiresAt.getTime() - Date.now()) / 3_600_000);
    content.push({ key, sort, value, contentType, hoursLeft });
  }
  return content;
}

const SETTINGS = { ttl: "30d", feed: true, indexes: { byName: ["name"] } };

/** Runs commands that must succeed, and returns what the last one has said. */
async function follow(lines: string): Promise<string> {
  let said = "";
  for (const line of lines.split("\n")) {
    const { code, stderr } = await run(line);
    assert.equal(code, 0, stderr);
    said = stderr;
  }
  return said;
}

async function fill(bucket: string, sort?: string): Promise<object[]> {
  const values = { count: 1, json: { name: "Zoë" }, text: "a\nb", bytes: Buffer.of(0, 255) };
  const ttls: Record<string, string> = { text: "5h", bytes: "none" };
  for (const [key, value] of Object.entries(values)) await db.bucket(bucket).put(key, value, { sort, ttl: ttls[key] });
  const content = await contentOf(bucket);
  assert.equal(content.length, 4);
  return content;
}

/** Asserts that a bucket is agreed, has this content, and behaves as `SETTINGS` say. */
async function assertMoved(name: string, content: object[], sort?: string): Promise<void> {
  const bucket = db.bucket(name);
  assert.deepEqual(await contentOf(name), content);
  assert.equal(await bucket.update<number>("count", (count = 0) => count + 1, { sort }), 2);

  const { expiresAt } = await bucket.get("count", { sort });
  assert.equal(Math.round((Number(expiresAt) - Date.now()) / 86_400_000), 30);
  const { items } = await bucket.index("byName").find({ equal: ["Zoë"] });
  assert.deepEqual(
    items.map(({ key }) => key),
    ["json"],
  );
  const listed = (await db.listBuckets()).find((each) => each.name === name);
  assert.ok(listed?.settings.feed, "the bucket has a feed");
}

test("the manual's commands, as printed, move a bucket with its ttl, its index and its feed", async () => {
  await db.createBucket("users", SETTINGS);
  const content = await fill("users");
  await follow(TO_NEW_NAME);
  await assertMoved("users-agreed", content);
  await follow(TO_SAME_NAME);
  await assertMoved("users", content);

  const users = db.bucket("users");
  await assert.rejects(async () => db.session().bucket("users").get("count"), /needs no session/);
  for (const consistency of ["ALL", "ANY"]) await assert.rejects(users.put("count", 3, { consistency }), /agreed/);
  await assert.rejects(db.createBucket("users", SETTINGS), /agreed/);
  assert.deepEqual(await db.createBucket("users", { ...SETTINGS, writes: "agreed" }), { changed: false });
});

test("the export's commands, changed as the manual says, move a bucket of rows with other settings", async () => {
  await db.createBucket("rows", { ...SETTINGS, type: "row", ttl: "1d", consistency: "ALL" });
  await db.alterBucket("rows", { ttl: SETTINGS.ttl });
  const content = await fill("rows", "a cell");
  const [exporting = "", , , importing = ""] = TO_NEW_NAME.replaceAll("users", "rows").split("\n");
  const printed = (await follow(exporting)).match(/murmur (bucket|index) .*/g) ?? [];
  const changed = printed
    .join("\n")
    .replaceAll(" rows ", " rows-agreed ")
    .replace("bucket create", "bucket create --writes agreed")
    .replace(/ --(read|write|config) \S+/g, "");
  await follow(`${changed}\n${importing}`);
  await assertMoved("rows-agreed", content, "a cell");

  const rows = db.bucket("rows-agreed");
  await assert.rejects(rows.clearCells("count"), { code: "type-mismatch" });
  await rows.deleteAllCells("count");
  assert.equal(await rows.exists("count", { sort: "a cell" }), false);
});
