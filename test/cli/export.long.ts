/** What `murmur export` writes, `murmur import` stores again: all types, in both formats, through real nodes. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { VALUE_JSON } from "../../src/core/crdt/redis-value.js";
import { ProcessCluster } from "../process-cluster.js";
import { murmur as run } from "./harness.js";

const TYPES = {
  users: "register",
  carts: "siblings",
  visits: "counter",
  tags: "set",
  profiles: "map",
  timelines: "row",
  scores: "row, cells: counter",
  accounts: "register, writes: agreed",
  seats: "row, writes: agreed",
  cache: "redis",
};
let cluster: ProcessCluster;
before(async () => {
  const buckets = Object.entries(TYPES).flatMap(([name, type]) =>
    ["", "-csv", "-ndjson"].map((copy) => `  ${name}${copy}: { type: ${type} }`),
  );
  cluster = await ProcessCluster.create({ nodes: 1, lines: ["buckets:", ...buckets] });
  await cluster.startAll();
});
after(() => cluster.close());

const TOMORROW = 3_600_000 * Math.floor(Date.now() / 3_600_000 + 24);
const KEYS = ["ada", "tab\there", "line\r\nbreak", '"quoted",', "..", "\u0000", "ä😀"];

/** Lines of an export, in which each key of each type has what is hard to keep. */
function linesOf(bucket: string): object[] {
  const json = { contentType: "application/json", value: { name: "Ada", n: 1 } };
  const bytes = { contentType: "image/png", value64: Buffer.from([0, 255, 13, 10]).toString("base64") };
  const text = { contentType: "text/plain", expiresAt: new Date(TOMORROW).toISOString(), value: "a\r\n,b" };
  const hash = { contentType: VALUE_JSON, value64: btoa('{"type":"hash","entries":[["name","Ada"]]}') };
  const edit = {
    set: { a: [1], b: 2 },
    counters: { n: 3 },
    sets: { t: { add: ["x"] } },
    maps: { m: { counters: { n: 1 } } },
  };
  return KEYS.flatMap((key, index): object[] => {
    const one = { bucket, key };
    switch (bucket) {
      case "cache":
        return [
          { bucket, key64: Buffer.from([0xfe, index]).toString("base64url"), ...(index % 2 === 0 ? hash : text) },
        ];
      case "users":
      case "accounts":
        return [{ ...one, ...[json, bytes, text][index % 3] }];
      case "carts":
        return [json, bytes, text].map((value) => ({ ...one, ...value }));
      case "visits":
        return [{ ...one, op: { add: index - 3 } }];
      case "tags":
        return [{ ...one, op: { add: KEYS } }];
      case "profiles":
        return [{ ...one, op: edit }];
      default:
        return KEYS.map((sort) => ({ ...one, sort, ...(bucket === "scores" ? { op: { add: index } } : json) }));
    }
  });
}

test("the copy of a bucket is equal to it", async () => {
  for (const bucket of Object.keys(TYPES)) {
    const file = join(cluster.folder, `${bucket}.ndjson`);
    writeFileSync(
      file,
      linesOf(bucket)
        .map((line) => `${JSON.stringify(line)}\n`)
        .join(""),
    );
    await murmur("import", file, "--bucket", bucket);
    const original = await exported(bucket);
    assert.equal(original.length, linesOf(bucket).length, bucket);
    for (const format of ["csv", "ndjson"]) {
      const copy = join(cluster.folder, `copy.${format}`);
      await murmur("export", bucket, "--output", copy);
      await murmur("import", copy, "--bucket", `${bucket}-${format}`);
      assert.deepEqual(await exported(`${bucket}-${format}`), original, `${bucket} ${format}`);
    }
  }
});

test("a bucket that was cleared comes back from a backup", async () => {
  const backups = join(cluster.folder, "backups");
  const file = join(cluster.folder, "saved.ndjson");
  await murmur("backup", backups);
  for (const bucket of Object.keys(TYPES)) {
    const original = await exported(bucket);
    await murmur("bucket", "clear", bucket, "--yes");
    await murmur("export", bucket, "--from-backup", backups, "--output", file);
    await murmur("import", file, "--bucket", bucket);
    assert.deepEqual(await exported(bucket), original, bucket);
  }
});

async function murmur(...words: string[]): Promise<void> {
  const { code, stderr } = await run([...words, "--config", cluster.file]);
  assert.equal(code, 0, `${words.join(" ")}: ${stderr}`);
}

/** The lines of an export without the name of the bucket; of expiry times only the hour. */
async function exported(bucket: string): Promise<unknown[]> {
  const file = join(cluster.folder, "exported.ndjson");
  await murmur("export", bucket, "--output", file);
  const lines = readFileSync(file, "utf8").trim().split("\n");
  return lines.map((line) => {
    const { bucket: _, expiresAt, ...rest } = JSON.parse(line);
    return { ...rest, hour: expiresAt === undefined ? undefined : Math.round(Date.parse(expiresAt) / 3_600_000) };
  });
}
