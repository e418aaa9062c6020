/** What `murmur export` writes, `murmur import` stores again: all types, in both formats, through real nodes. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import type { BucketsReport } from "../../src/api/reports/bucket-reports.js";
import { MurmurClient } from "../../src/client/client.js";
import { VALUE_JSON } from "../../src/core/crdt/redis/redis-value.js";
import { COMMAND_MS_MAX } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";
import { type Ran, murmur as run } from "./harness.js";
import { callsIn } from "./shell-calls.js";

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
  const lines = (ttl: string) => [
    "defaults: { hedge: { after: p90 } }",
    "redis: { keys: exact }",
    "buckets:",
    ...buckets,
    `  declared: { ttl: ${ttl}, consistency: { read: ONE }, feed: true, indexes: { byName: [name] } }`,
    "  merged: { type: siblings, merge: ./merge.mjs }",
  ];
  cluster = await ProcessCluster.create({ nodes: 1, lines: lines("1h") });
  writeFileSync(join(cluster.folder, "merge.mjs"), "export default (values) => values[0];\n");
  await cluster.startAll();
  // The cluster log keeps the settings that a declared bucket had when the log was founded.
  await murmur("bucket", "create", "first");
  await cluster.kill("n1", "SIGTERM");
  cluster.writeFile(cluster.file, { lines: lines("2h") });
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

test("the commands of the manual bring a dropped bucket back as it was", async (context) => {
  const db = new MurmurClient({ nodes: [cluster.url("n1")], timeoutMs: COMMAND_MS_MAX });
  context.after(() => db.close());
  const indexes = { byCustomer: ["customer.id", "-createdAt"], byTag: ["tags[]"] };
  const create = () => db.createBucket("orders", { writes: "agreed", ttl: "30d", feed: true, indexes });
  await create();
  await db.alterBucket("orders", { hedge: "p99" });
  const order = { customer: { id: "ada" }, createdAt: 1, tags: ["red"] };
  await db.bucket("orders").put("lasting", order, { ttl: "none" });
  await db.bucket("orders").put("brief", order, { ttl: TOMORROW - Date.now() });
  const state = async () => ({
    values: await exported("orders"),
    settings: await settingsOf("orders"),
    found: (await murmur("find", "orders", "byTag", "red")).stdout,
  });
  const original = await state();
  const backups = join(cluster.folder, "for-the-manual");
  const { time } = JSON.parse((await murmur("backup", backups, "--json")).stdout);
  await db.dropBucket("orders");

  const file = join(cluster.folder, "orders.ndjson");
  const page = readFileSync(new URL("../../../docs/backup.md", import.meta.url), "utf8");
  const section = (/^## Export a bucket from a backup$.*?^#/ms.exec(page)?.[0] ?? "")
    .replaceAll("/backup/shop", backups)
    .replaceAll("2026-12-20T14:00", time)
    .replaceAll("orders.ndjson", file);
  const [exporting = "", creating = "", importing = ""] = [...section.matchAll(/^```sh\n(.*?)^```/gms)].map(
    ([, commands]) => commands,
  );
  assert.equal(commandsIn(await runAll(exporting)), creating);
  // No register takes this record, so a check by the default type would hide the reason.
  const refused = await run(["import", "-", "--bucket", "orders"], '{"bucket":"b","key":"a","op":{"add":1}}', env());
  assert.match(refused.stderr, /orders was dropped: first run the commands that `murmur export orders` has printed/);
  assert.doesNotMatch(refused.stderr, /bucket create/);
  await runAll(creating + importing);
  assert.deepEqual(await state(), original);
  assert.deepEqual(await create(), { changed: false });
  const { stdout: changes } = await murmur("changes", "orders");
  for (const key of ["lasting", "brief"]) assert.match(changes, new RegExp(key));
});

test("the printed commands give each kind of bucket its settings after a drop", async () => {
  await runAll(`
    murmur bucket create --read ONE --write ALL --hedge 'max(p99,5ms)' --hedge-budget 2.5 --client-stamps -- -own
    murmur bucket set --ttl 90s --read ALL -- -own
    murmur index create -- -own odd "-it's \\$HOME,items[].a b"
    murmur bucket create hits --type counter --coalesce 5ms
    murmur bucket set declared --ttl none --write ONE
    murmur index create declared byAge age
    murmur put undeclared a 1
    murmur bucket set undeclared --hedge never --feed on
  `);
  const backups = join(cluster.folder, "of-settings");
  await murmur("backup", backups);
  for (const bucket of [
    "-own",
    "hits",
    "declared",
    "undeclared",
    "merged",
    "seats",
    "scores",
    "cache",
    "redis-exact",
  ]) {
    const original = await settingsOf(bucket);
    const { stderr } = await murmur("export", "--from-backup", backups, "--", bucket);
    assert.equal(commandsIn(stderr), commandsIn((await murmur("export", "--", bucket)).stderr));
    assert.equal(/merge: ".*merge\.mjs"/.test(stderr), bucket === "merged", stderr);
    await murmur("bucket", "drop", "--yes", "--", bucket);
    await runAll(commandsIn(stderr));
    assert.deepEqual(await settingsOf(bucket), original, stderr);
  }
});

const env = (): Record<string, string> => ({ MURMUR_CONFIG: cluster.file });

async function murmur(...words: string[]): Promise<Ran> {
  const ran = await run(words, "", env());
  assert.equal(ran.code, 0, `${words.join(" ")}: ${ran.stderr}`);
  return ran;
}

function commandsIn(said: string): string {
  return said.match(/^murmur .*\n/gm)?.join("") ?? "";
}

/** Runs the commands of a script in this process, and returns what they have said. */
async function runAll(script: string): Promise<string> {
  let said = "";
  for (const words of callsIn(script, "murmur")) said += (await murmur(...words)).stderr;
  return said;
}

/** The settings of a bucket, each with the value that its override hides. */
async function settingsOf(bucket: string): Promise<Record<string, unknown>> {
  const { buckets }: BucketsReport = JSON.parse((await murmur("bucket", "list", "--json", "--", bucket)).stdout);
  const settings = Object.entries(buckets[0]?.settings ?? {});
  return Object.fromEntries(settings.map(([name, { value, insteadOf }]) => [name, [value, insteadOf]]));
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
