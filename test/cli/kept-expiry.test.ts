/** Commands that write a stored value anew keep its expiry, or its lack of one, in buckets that have a ttl. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { type OneNode, startOneNode } from "../one-node.js";
import { RawClient } from "../server/redis/harness.js";
import { MAIN, murmur, temporaryFolder } from "./harness.js";

const TYPES = {
  users: "register",
  carts: "siblings",
  timelines: "row",
  drafts: "row, cells: siblings",
  accounts: "register, writes: agreed",
  seats: "row, writes: agreed",
  exact: "register, writes: agreed",
};
const folder = temporaryFolder();
let node: OneNode;

before(async () => {
  const buckets = Object.entries(TYPES).map(([name, type]) => `  ${name}: { type: ${type}, ttl: 5h }`);
  node = await startOneNode(['redis: { rules: [{ keys: "*", bucket: exact }] }', "buckets:", ...buckets].join("\n"));
});
after(() => node.stop());

async function run(words: string, input?: string): Promise<string> {
  const { code, stdout, stderr } = await murmur([...words.split(" "), "--node", node.url], input);
  assert.equal(code, 0, `${words}: ${stderr}`);
  return stdout;
}

async function hoursLeft(bucket: string, key: string, sort?: string): Promise<number | "never" | "missing"> {
  const { found, expiresAt } = await node.db.bucket(bucket).get(key, { sort });
  if (!found) return "missing";
  return expiresAt === undefined ? "never" : Math.round((expiresAt.getTime() - Date.now()) / 3_600_000);
}

for (const format of ["ndjson", "csv"]) {
  test(`the values of an export come back with their expiry, or without one: ${format}`, async () => {
    for (const [bucket, type] of Object.entries(TYPES)) {
      const sort = type.startsWith("row") ? "s" : undefined;
      const cell = sort === undefined ? "" : ` --sort ${sort}`;
      const file = join(folder, `${bucket}.${format}`);
      await run(`put ${bucket} gold 1 --ttl none${cell}`);
      await run(`put ${bucket} trial 1 --ttl 2h${cell}`);
      await run(`export ${bucket} --output ${file}`);
      for (const key of ["gold", "trial"]) await node.db.bucket(bucket).delete(key, { sort });
      await run(`import ${file} --bucket ${bucket}`);
      const hours = [await hoursLeft(bucket, "gold", sort), await hoursLeft(bucket, "trial", sort)];
      assert.deepEqual(hours, ["never", 2], bucket);
    }
  });
}

test("an import keeps the instant of an expiry, also on a machine whose clock is wrong", async () => {
  const expiresAt = new Date(Date.now() + 3_600_000).toISOString();
  const lineOf = (key: string, time: string) =>
    `${JSON.stringify({ bucket: "b", key, contentType: "text/plain", expiresAt: time, value: "v" })}\n`;
  const lines = lineOf("dated", expiresAt) + lineOf("past", "2020-01-01T00:00:00Z");
  for (const offMs of [-7_200_000, 7_200_000]) {
    await run("put users past 1");
    const clock = encodeURIComponent(`const { now } = Date; Date.now = () => now() + ${offMs};`);
    const words = [`--import=data:text/javascript,${clock}`, MAIN, "import", "-", "--bucket", "users"];
    const importing = promisify(execFile)(process.execPath, [...words, "--node", node.url]);
    importing.child.stdin?.end(lines);
    await importing;
    assert.equal((await node.db.bucket("users").get("dated")).expiresAt?.toISOString(), expiresAt);
    assert.equal(await hoursLeft("users", "past"), "missing");
  }
});

test("a batch refuses an expiresAt that is no time in milliseconds, too late, or beside a ttl", async () => {
  const nowMs = Date.now();
  const mistakes = [{ expiresAt: "soon" }, { expiresAt: 1_800_000_000 }, { expiresAt: 1000 * nowMs }];
  for (const fields of [...mistakes, { expiresAt: nowMs, ttl: "1h" }]) {
    const body = JSON.stringify({ writes: [{ bucket: "users", key: "k", json: 1, ...fields }] });
    const headers = { "content-type": "application/json" };
    const response = await fetch(`${node.url}/v1/batch`, { method: "POST", headers, body });
    assert.match(await response.text(), /"status":400.*expiresAt/);
  }
});

test("Redis' keys come back with their expiry, also with a later one than the bucket's", async (context) => {
  const redis = await RawClient.to(node.port);
  context.after(() => redis.socket.destroy());
  await redis.expect(["HSET \xfe a 1", 1], ["PERSIST \xfe", 1], ["SET late 1 EX 90000", "+OK"]);
  const lines = await run("export exact");
  await redis.expect(["DEL \xfe late", 2]);
  await run("import - --bucket exact", lines);
  await redis.expect(["TTL \xfe", -1], ["TTL late", /^(89\d{3}|90000)$/]);
});

test("the records of other files, and the lines of get --json, get the ttl of the bucket", async () => {
  for (const key of ["one", "two", "three"]) await run(`put accounts ${key} 1 --ttl none`);
  await run(
    "import - --bucket users",
    (await run("get accounts one --json")) + (await run("get accounts two three --json")),
  );
  await run("import - --bucket users --key id", '{"id":"json"}\n');
  await run("import - --bucket users --key id", "id,name\ncsv,Ada\n");
  for (const key of ["one", "two", "json", "csv"]) assert.equal(await hoursLeft("users", key), 5, key);
});

test("a picked sibling keeps its expiry, and another value lasts as long as the longest", async () => {
  const cases = [
    { ttls: ["none", "2h"], pick: "none", hours: "never" },
    { ttls: ["none", "2h"], pick: "2h", hours: 2 },
    { ttls: ["2h", "none", "1h"], hours: "never" },
    { ttls: ["2h", "9h", "1h"], hours: 9 },
  ];
  const carts = node.db.bucket("carts");
  for (const [index, { ttls, pick, hours }] of cases.entries()) {
    const key = `resolved-${index}`;
    for (const ttl of ttls) await run(`put carts ${key} ${ttl} --ttl ${ttl}`);
    const { values } = await carts.get(key);
    await run(`resolve carts ${key} ${pick === undefined ? "--value x" : `--pick ${values.indexOf(pick) + 1}`}`);
    assert.deepEqual([(await carts.get(key)).values, await hoursLeft("carts", key)], [[pick ?? "x"], hours], key);
  }
});
