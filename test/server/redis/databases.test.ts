/** Databases 1 to 15, keys that are not text, and what a connection may do after its choice was refused. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { Readable } from "node:stream";
import { test } from "node:test";
import { MurmurClient } from "../../../src/client/client.js";
import { writeTokens } from "../../../src/testing/tokens.js";
import { murmur } from "../../cli/harness.js";
import { Deadline, eventually } from "../../eventually.js";
import { folderFor, nodeFor, type RawClient, scanned } from "./harness.js";

/** The second is what Spring sends for "greeting". The third and fourth look like stored keys of other databases. */
const NAMES = ["k", "\xac\xed\x00\x05t\x00\x08greeting", "\xff\x02k", "\xff\x00\xff\x02k", "\xff", "\xff".repeat(1024)];
const DATABASES = [0, 2, 15];

async function fill(client: RawClient): Promise<void> {
  for (const db of DATABASES) {
    await client.expect([`SELECT ${db}`, "+OK"], [["HSET", "hash\xfe", "db", `${db}`], 1]);
    for (const [index, name] of NAMES.entries()) {
      await client.expect([["SET", name, `${db}/${index}`, "EX", "1000"], "+OK"]);
    }
  }
}

async function assertFilled(client: RawClient): Promise<void> {
  for (const db of DATABASES) {
    await client.expect(
      [`SELECT ${db}`, "+OK"],
      [["MGET", ...NAMES], NAMES.map((_, index) => `${db}/${index}`)],
      [["HGET", "hash\xfe", "db"], `${db}`],
      ["TTL k", /^\d{3,4}$/],
    );
    assert.deepEqual(await scanned(client, "COUNT 5"), [...NAMES, "hash\xfe"].sort());
    assert.deepEqual(await scanned(client, "MATCH hash* TYPE hash"), ["hash\xfe"]);
  }
}

test("databases and keys of any bytes are apart, and listings, export and import carry them", async (context) => {
  const { open, url } = await nodeFor(context);
  const client = await open();
  await fill(client);
  await assertFilled(client);
  const count = DATABASES.length * (NAMES.length + 1);

  await context.test("a listing has each key once, and only text among its keys", async () => {
    const db = new MurmurClient({ nodes: [url] });
    context.after(() => db.close());
    const keys: string[] = [];
    const keys64: string[] = [];
    let after: string | undefined;
    const deadline = new Deadline();
    do {
      deadline.check();
      const page = await db.bucket("redis").keys({ limit: 2, after });
      keys.push(...page.keys);
      keys64.push(...(page.keys64 ?? []));
      after = page.next;
    } while (after !== undefined);
    assert.deepEqual([keys, new Set(keys64).size], [["k"], count - 1]);
    for (const key64 of keys64) assert.equal((await fetch(`${url}/v1/buckets/redis/keys64/${key64}`)).status, 200);
    assert.equal((await fetch(`${url}/v1/buckets/users/keys64/${keys64[0]}`)).status, 400);
    const listed = await murmur(["keys", "redis", "--node", url]);
    assert.deepEqual([listed.stdout, /not shown: (\d+) keys/.exec(listed.stderr)?.[1]], ["k\n", `${count - 1}`]);
    assert.equal((await murmur(["keys", "redis", "--json", "--node", url])).stdout.trim().split("\n").length, count);
  });

  await context.test("eachKey and entries throw rather than leave out the keys that are not text", async (context) => {
    const db = new MurmurClient({ nodes: [url] });
    context.after(() => db.close());
    const bucket = db.bucket("redis");
    const refusal = { code: "bad-request", message: /bucket redis .* not text.*keys\(\).*keys64/ };
    for (const all of [bucket.eachKey({ limit: 2 }), bucket.entries()])
      await assert.rejects(Readable.from(all).toArray(), refusal);
    assert.deepEqual(await Readable.from(bucket.eachKey({ prefix: "k" })).toArray(), ["k"]);
  });

  for (const format of ["ndjson", "csv"]) {
    await context.test(`an export as ${format} gives another cluster the same keys`, async (context) => {
      const file = join(folderFor(context), `redis.${format}`);
      const exported = await murmur(["export", "redis", "--output", file, "--node", url]);
      assert.equal(exported.code, 0, exported.stderr);
      const other = await nodeFor(context);
      const imported = await murmur(["import", file, "--bucket", "redis", "--node", other.url]);
      assert.match(imported.stdout, new RegExp(`^${count} records, 0 failed`), imported.stderr);
      await assertFilled(await other.open());
    });
  }

  await context.test("a rule is for its own database, whose bucket has the keys as they are", async () => {
    await client.expect(["SELECT 1", "+OK"], ["SET k ruled", "+OK"], ["SELECT 0", "+OK"]);
    assert.equal(await (await fetch(`${url}/v1/buckets/other/keys/k`)).text(), "ruled");
    await client.expect([["SETNX", "x:\xfe", "v"], 1], ["SELECT 2", "+OK"], ["SETNX x:k v", /^-UNSUPPORTED .*db: 2/]);
    const exported = (format: string) => murmur(["export", "exact", "--format", format, "--node", url]);
    await eventually(async () => (await exported("ndjson")).stdout.includes('"key64":"eDr-"'));
    assert.match((await exported("csv")).stderr, /keys that are not text.*--format ndjson/);
  });
});

test("a token has the databases whose buckets its roles name", async (context) => {
  const { file, tokens } = writeTokens(folderFor(context), {
    shared: ["read:redis", "write:redis"],
    own: ["read:part", "write:part"],
  });
  const { open } = await nodeFor(context, `security: { tokensFile: ${JSON.stringify(file)} }`);
  const shared = await open();
  const own = await open();
  await shared.expect(
    ["SELECT 4", /^-NOAUTH/],
    [`AUTH ${tokens.shared}`, "+OK"],
    ["SET b v", /^-UNSUPPORTED .* SELECT/],
    ["SELECT 4", "+OK"],
    ["SET b v", "+OK"],
    ["GET a:k", /^-NOPERM/],
  );
  await own.expect([`AUTH ${tokens.own}`, "+OK"], ["SELECT 4", "+OK"], ["SET a:k v", "+OK"], ["GET b", /^-NOPERM/]);
  assert.deepEqual(await scanned(own, "COUNT 10"), ["a:k"]);
  await own.expect(["SELECT 2", "+OK"], ["SCAN 0", /^-NOPERM/]);
});

test("after a refused choice a connection touches no key", async (context) => {
  const { open } = await nodeFor(context);
  const client = await open();
  const refused = /^-UNSUPPORTED this connection uses no key until/;
  const cases = [
    ["SELECT 16", "SELECT 0"],
    ["SELECT one", "SELECT 0"],
    ["SELECT 1 2", "RESET"],
    ["MURMUR.LEVEL w=AL", "MURMUR.LEVEL w=ALL"],
    ["MURMUR.LEVEL ALL", "MURMUR.LEVEL w=default"],
  ] as const;
  for (const [choice, remedy] of cases) {
    const [refusal, write] = await client.pipeline([choice, "SET k v"]);
    assert.match(String(refusal), /^-ERR /);
    assert.match(String(write), refused);
    await client.expect(["MURMUR.LEVEL", /^r,/], ["GET k", refused], ["SCAN 0", refused], ["PING", "+PONG"]);
    await client.expect(["MULTI", "+OK"], ["INCR k", refused], ["EXEC", refused], [remedy, /^\+/], ["EXISTS k", 0]);
  }

  await context.test("SELECT in a transaction holds for the commands after it, or none runs", async () => {
    const exec = async (...commands: string[]) => (await client.pipeline(["MULTI", ...commands, "EXEC"])).at(-1);
    assert.deepEqual(await exec("SELECT 3", "INCR n"), ["+OK", 1]);
    await client.expect(["GET n", "1"], ["SELECT 0", "+OK"], ["GET n", null]);
    assert.match(String(await exec("INCR n", "SELECT 3", "INCR n")), /^-CROSSSLOT/);
    await client.expect(["GET n", refused], ["SELECT 3", "+OK"], ["GET n", "1"]);
  });
});
