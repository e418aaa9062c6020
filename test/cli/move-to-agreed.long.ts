/** A condition in a plain bucket is refused with a link to the manual, and the commands there move the data. */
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
const REFUSAL = /the bucket "plain" is not agreed.*docs\/agreement\.md#move-data-into-an-agreed-bucket/;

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

test("the client's refusals name the call, the bucket, and the way to move its data", async () => {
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
    const message = new RegExp(`\\.${name}\\b.*db\\.createBucket\\(NAME, \\{ writes: 'agreed' \\}\\)`);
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

for (const [name, sort] of [["users"], ["rows", "a cell"]] as const) {
  test(`the manual's commands move the ${name}, and a running client can then update them`, async () => {
    const follow = async (lines: string) => {
      const typed = sort === undefined ? lines : lines.replace("--writes", "--type row --writes");
      for (const line of typed.replaceAll("users", name).split("\n")) {
        const { code, stderr } = await run(line);
        assert.equal(code, 0, stderr);
      }
    };
    if (sort !== undefined) await db.createBucket(name, { type: "row" });
    const values = { count: 1, json: { name: "Zoë" }, text: "a\nb", bytes: Buffer.of(0, 255) };
    for (const [key, value] of Object.entries(values))
      await db.bucket(name).put(key, value, { sort, ttl: key === "text" ? "5h" : undefined });
    const content = await contentOf(name);
    assert.equal(content.length, 4);

    for (const [lines, target] of [
      [TO_NEW_NAME, `${name}-agreed`],
      [TO_SAME_NAME, name],
    ] as const) {
      await follow(lines);
      assert.deepEqual(await contentOf(target), content);
      assert.equal(await db.bucket(target).update<number>("count", (count = 0) => count + 1, { sort }), 2);
    }
  });
}
