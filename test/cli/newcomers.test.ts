/** What people who know Cassandra or Riak try with the CLI and the client, and where the messages lead them. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { looksLikeSeconds } from "../../src/client/admin/buckets.js";
import { MurmurClient } from "../../src/client/client.js";
import { meantHedgePolicy } from "../../src/core/config/hedge-policy.js";
import { startCluster } from "../../src/testing/start.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { murmur } from "./harness.js";

let node: OneNode;
before(async () => {
  node = await startOneNode("buckets: { parcels: { clientStamps: true }, trips: { type: row } }");
});
after(() => node.stop());

async function outputOf(line: string): Promise<string> {
  const { stdout, stderr } = await murmur([...line.split(" "), "--node", node.url]);
  return stdout + stderr;
}

test("an unknown option or command points to ours", async () => {
  const cases = [
    ["get users ada -r 2", /Did you mean --consistency <level>\?/],
    ["put users ada 1 --w 3", /Did you mean --consistency <level>\?/],
    ["get users ada --pr=2", /Did you mean --consistency <level>\?/],
    ["export users -o users.csv", /Did you mean --output <\w+>\?/],
    ["range trips t -r", /Did you mean --consistency <level> or --reverse\?/],
    ["get users ada --ttl 1s", /unknown option '--ttl'/],
    ["init --nodes 5", /Did you mean --hosts/],
    ["keys users -n 5", /Did you mean --limit/],
    ["get users ada --speculative-retry 99p", /Did you mean --hedge/],
    ["put users ada 1 --timestamp 1", /Did you mean --stamp/],
    ["bucket create b --n-val 3", /Did you mean --replication/],
    ["bucket create b -w 2", /Did you mean --write <level>\?/],
    ["bucket create b --consistency ONE", /Did you mean --read <level> or --write <level>\?/],
    ["bucket create b --allow_mult", /Did you mean --type <\w+>\? docs\/comparison\.md/],
    ["bucket create b --last-write-wins=false", /Did you mean --type <\w+>\?/],
    ["bucket create b --gc-grace-seconds 1", /no such setting, because/],
    ["bucket set b --replication 2", /murmur layout set --replication/],
    ["up --vnodes 8", /cluster.yaml has it as partitions/],
    ["export users --xyzzy", /unknown option '--xyzzy'\n\(murmur export --help/],
    ["decommission n1", /Did you mean murmur layout remove\?/],
  ] as const;
  for (const [line, remedy] of cases) {
    const { code, stderr } = await murmur(line.split(" "));
    assert.equal(code, 2, line);
    assert.match(stderr, remedy, line);
    assert.doesNotMatch(stderr, /begins with a dash/, line);
  }
  assert.match(await outputOf("put users ada -xyz"), /begins with a dash/);
});

test("the client points to our names", async () => {
  const { db } = node;
  const cases = [
    [{ n_val: 1 }, /did you mean replication\?/],
    [{ w: 1 }, /did you mean consistency\.write\? docs\/comparison\.md/],
    [{ allow_mult: true }, /did you mean type\?/],
    [{ consistent: false }, /did you mean writes\?/],
    [{ default_time_to_live: 60 }, /did you mean ttl\? It takes a duration/],
  ] as const;
  for (const [options, remedy] of cases) await assert.rejects(db.createBucket("b", options as object), remedy);

  const users = db.bucket("users");
  await assert.rejects(users.get("ada", { speculativeRetry: "99p" } as object), /did you mean hedge\?/);
  await assert.rejects(users.put("ada", 1, { writeConsistencyLevel: "ONE" } as object), /did you mean consistency\?/);
  assert.throws(() => new MurmurClient([node.url] as never), /as an option: \{ nodes:/);
  assert.throws(() => new MurmurClient(node.url, { keyspace: "shop" } as object), /each call names its bucket/);
});

test("a surplus argument is not printed, because it may be a token", async () => {
  const output = await outputOf("status mur_secret");
  assert.match(output, /too many arguments.* but got 1\./);
  assert.doesNotMatch(output, /mur_secret/);
});

test("the options of a test cluster point to ours", async () => {
  await assert.rejects(startCluster({ replicationFactor: 1 } as object), /did you mean replication\?/);
  await assert.rejects(startCluster({ vnodes: 8 } as object), /did you mean partitions\?/);
});

test("a bucket's ttl that looks like seconds is refused", async () => {
  assert.deepEqual(
    [60, 3600, 86_400, 604_800, 2_592_000, 31_536_000].filter((ttl) => !looksLikeSeconds(ttl)),
    [],
  );
  assert.deepEqual([5000, 30_000, 60_000, 3_600_000, 86_400_000, 0, Infinity].filter(looksLikeSeconds), []);
  const { db } = node;
  await assert.rejects(db.createBucket("day", { ttl: 86_400 }), /after 86.4 s; write '86400s'/);
  await db.createBucket("day", { ttl: "86400ms" });
  await assert.rejects(db.alterBucket("day", { ttl: 3600 }), /alterBucket .*ttl counts/);
  assert.equal((await db.describeBucket("day")).ttlMs, 86_400);
});

test("a Date or a number in the place of a sort key is called what it is", async () => {
  const trips = node.db.bucket("trips");
  const range = async (options: object) => await trips.range("t", options);
  await assert.rejects(range({ from: new Date() }), /from is a string, not this Date; .*toISOString/);
  await assert.rejects(range({ to: 10 }), /to is a string, not 10; .*padStart/);
  await assert.rejects(trips.put("t", 1, { sort: new Date() } as object), /not this Date; .*toISOString/);
});

test("a stamp in the future is told the limit", async () => {
  const stamp = (Date.now() + 3 * 3_600_000) * 1000;
  await assert.rejects(
    node.db.bucket("parcels").put("p", 1, { stamp }),
    /it is 3 h ahead of the node's clock, and the limit is \w+ \(clockSkewMsMax\)/,
  );
});

test("another spelling of a hedging policy or a level points to ours", async () => {
  const meant = { false: "never", NONE: "never", ALWAYS: "always", P99: "p99", "99p": "p99", "90p": "p90" };
  const percentiles = { "99.0PERCENTILE": "p99", "99.9p": "p99.9", "MAX(95p,2MS)": "max(p95,2ms)", "5p": undefined };
  for (const [text, ours] of Object.entries({ ...meant, ...percentiles })) assert.equal(meantHedgePolicy(text), ours);

  const users = node.db.bucket("users");
  await assert.rejects(users.get("ada", { hedge: false } as object), /did you mean never\?/);
  const batch = { reads: [{ bucket: "users", key: "ada" }], hedge: false as never };
  await assert.rejects(node.db.batch(batch), /did you mean never\?/);
  await assert.rejects(users.get("ada", { hedge: "99p" }), /did you mean p99\?/);
  await assert.rejects(node.db.createBucket("b", { hedge: false } as object), /did you mean never\?/);
  assert.match(await outputOf("get users ada --hedge P99"), /did you mean p99\?/);
  assert.match(await outputOf("get users ada --consistency SERIAL"), /`writes: agreed` is linearizable/);
});

test("people see a ttl of days in days, and programs as before", async () => {
  const { db } = node;
  await db.createBucket("season", { ttl: "120d" });
  for (const line of ["bucket list", "bucket list season", "status"])
    assert.match(await outputOf(line), /\b120d\b/, line);
  await assert.rejects(db.createBucket("season", { ttl: "90d" }), /\{ ttl: '90d' \}/);
  assert.match(await outputOf("bucket set season --ttl 30d"), /ttl 30d now .*instead of 120d/);
  assert.match(await outputOf("log"), /set to ttl 30d/);
  assert.equal((await db.listBuckets()).find(({ name }) => name === "season")?.settings.ttl?.value, "720h");
});
