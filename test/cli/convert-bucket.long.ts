/** `murmur bucket set --writes agreed` on real nodes. The tests share one cluster, and build on one another. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, test } from "node:test";
import { instantText, restorablePeriods } from "../../src/cli/stores/as-of.js";
import { MurmurClient } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES_SLOWLY, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { murmur, type Ran, temporaryFolder } from "./harness.js";

const SETTINGS = { ttl: "24h", consistency: "ONE", feed: true, indexes: { byCity: ["city"] } } as const;

const folder = temporaryFolder();
const buckets = { declared: { ttl: "2h" }, rows: { type: "row" }, stamped: { clientStamps: true }, cache: {} };
const cluster = await startCluster(
  {
    nodes: 3,
    partitions: 8,
    buckets,
    redis: { rules: [{ keys: "cache:*", bucket: "cache" }] },
    archive: { folder: join(folder, "archive"), backups: false },
    // A restored node waits for a multiple of `clockSkewMsMax`.
    limits: { clockSkewMsMax: 500 },
  },
  DETECTS_FAILURES_SLOWLY,
);
const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
const users = db.bucket("users");
after(async () => {
  await db.close();
  await cluster.stop();
});

const attempt = (line: string, input = "") => murmur([...line.split(" "), "--config", cluster.file], input);

async function run(line: string): Promise<Ran> {
  const ran = await attempt(line);
  assert.equal(ran.code, 0, `${line}: ${ran.stderr}`);
  return ran;
}

async function refused(line: string, reason: RegExp, input?: string): Promise<void> {
  const { code, stderr } = await attempt(line, input);
  assert.match(stderr, reason);
  assert.notEqual(code, 0);
}

async function exported(line: string): Promise<Record<string, unknown>> {
  const records = (await run(`export ${line}`)).stdout
    .trim()
    .split("\n")
    .map((each) => JSON.parse(each));
  return Object.fromEntries(records.map(({ key, value }) => [key, value]));
}

test("a bucket that cannot be converted is refused with the reason, and so is a wrong call", async () => {
  await refused("bucket set rows --writes agreed --yes", /has rows.*#move-data-into-an-agreed-bucket/);
  await refused("bucket set stamped --writes agreed --yes", /has clientStamps/);
  await refused("bucket set cache --writes agreed --yes", /Redis' clients/);
  await refused("bucket set declared --writes plain", /takes only agreed/);
  await refused("bucket set declared --writes agreed --ttl 1h", /--writes alone/);
  await assert.rejects(db.alterBucket("missing", { writes: "agreed" }), /there is no bucket missing/);
  await assert.rejects(db.alterBucket("declared", { writes: "agreed", ttl: "1h" }), /writes alone/);
  await assert.rejects(db.alterBucket("declared", { writes: "plain" }), /cannot become plain/);
  const both = await fetch(`${cluster.urls[0]}/v1/settings/declared?writes=agreed&ttl=1h`, { method: "PUT" });
  assert.equal(both.status, 400);
  await assert.rejects(db.bucket("declared").create("k", 1), /db\.alterBucket\('declared', \{ writes: 'agreed' \}\)/);
  await assert.rejects(db.createBucket("declared", { writes: "agreed" }), /db\.alterBucket\('declared'/);
});

test("the command says what will stop working, and changes nothing without a yes", async () => {
  const warning = /sessions are rejected.*at ALL.*can fail meanwhile.*no way back.*\[y\/N\].*nothing was changed/s;
  await refused("bucket set declared --writes agreed", warning, "n\n");
  await refused("bucket set declared --writes agreed", /give --yes/);
  await assert.rejects(db.bucket("declared").create("k", 1), { code: "type-mismatch" });
});

test("a bucket is converted while it is written, and keeps its values, settings, index and cursors", async () => {
  await db.createBucket("users", SETTINGS);
  await users.put("old", { city: "Oslo", visits: 1 }, { consistency: "ALL" });
  await users.put("once", "first", { idempotencyKey: "order-1", consistency: "ALL" });
  await users.put("once", "second", { consistency: "ALL" });
  await db.bucket("declared").put("k", "plain");
  const { expiresAt } = await users.get("old");
  let cursor: string | undefined;
  for await (const change of users.changes({ follow: false })) cursor = change.cursor;
  await run(`backup ${join(folder, "before")}`);

  // No write may fail, since the client retries those that the pause refuses.
  let isOver = false;
  const written: string[] = [];
  const writers = ["put", "batch"].map(async (way) => {
    for (let count = 0; !isOver; count++) {
      const key = `${way} ${count}`;
      await (way === "put"
        ? users.put(key, count)
        : db
            .batch({ writes: [{ bucket: "users", key, value: count }] })
            .then(({ writes }) => assert.ok(writes[0]?.ok)));
      written.push(key);
    }
  });
  const { stderr } = await run("bucket set users --writes agreed --yes").finally(() => {
    isOver = true;
  });
  await Promise.all(writers);
  assert.match(stderr, /no way back.*users has agreed writes now/s);

  const keys = Object.keys(await exported("users"));
  assert.deepEqual(keys.sort(), [...written, "old", "once"].sort());
  assert.deepEqual((await users.get("old")).expiresAt, expiresAt);
  assert.equal(await users.create("old", 0), false);
  await users.put("once", "first", { idempotencyKey: "order-1" });
  assert.equal((await users.get("once")).value, "second");
  await users.update<{ visits: number }>("old", (user) => user && { ...user, visits: user.visits + 1 });
  const { items } = await users.index("byCity").find({ equal: ["Oslo"] });
  assert.deepEqual(
    items.map(({ value }) => value),
    [{ city: "Oslo", visits: 2 }],
  );
  for await (const change of users.changes({ after: cursor, reset: false }))
    if ("key" in change && change.key === "old") break;

  for (const writes of [undefined, "agreed"])
    assert.deepEqual(
      await db.createBucket("users", { ...SETTINGS, ...(writes && { writes, consistency: "QUORUM" }) }),
      { changed: false },
    );
  assert.deepEqual(await db.alterBucket("users", { writes: "agreed" }), { changed: false });
});

/** Sends the head of a request. The result sends its body, and resolves to the status and the body of the response. */
async function withHeldBody(method: string, path: string, body: string): Promise<() => Promise<string>> {
  const headers = { "Content-Type": "application/json", "Content-Length": body.length, Expect: "100-continue" };
  const held = request(cluster.urls[0] + path, { method, headers });
  await once(held, "continue");
  return async () => {
    const [response] = await once(held.end(body), "response");
    return `${response.statusCode} ${await text(response)}`;
  };
}

test("a write that began before the switch is refused after it", async () => {
  const batch = JSON.stringify({ writes: [{ bucket: "declared", key: "k", value: "late" }] });
  const sentUs = String(Date.now() * 1000);
  const held = [
    await withHeldBody("PUT", "/v1/buckets/declared/keys/k", "0"),
    await withHeldBody("POST", "/v1/batch", batch),
  ];
  assert.deepEqual(await db.alterBucket("declared", { writes: "agreed" }), { changed: true });

  const refusal = /may have become agreed after this write was sent.*"mayHaveApplied":false/;
  for (const finish of held) assert.match(await finish(), refusal);
  const headers = { "Content-Type": "application/json", "Murmur-Sent": sentUs };
  assert.match(
    await (await fetch(`${cluster.urls[0]}/v1/batch`, { method: "POST", headers, body: batch })).text(),
    refusal,
  );
  assert.equal((await db.bucket("declared").get("k")).value, "plain");
});

test("the plain line of a converted bucket keeps working, also after a restart", async () => {
  await cluster.drain("n2");
  await run("config check");
  await refused("bucket set undeclared --writes agreed --yes", /there is no bucket|needs all members/);
  await cluster.start();
  const atRestarted = new MurmurClient({
    nodes: [cluster.node("n2").url],
    onlyGivenNodes: true,
    timeoutMs: PATIENCE_MS,
  });
  const declared = atRestarted.bucket("declared");
  assert.deepEqual([await declared.create("k", "other"), await declared.create("new", 1)], [false, true]);
  assert.equal(Math.round((Number((await declared.get("new")).expiresAt) - Date.now()) / 3_600_000), 2);
  await atRestarted.close();
});

test("the archive, backups and rewinds from before and after the switch are whole", async () => {
  await db.transact({ writes: ["declared", "users"].map((bucket) => ({ bucket, key: "both", value: 1 })) });
  const present = await exported("declared");
  assert.deepEqual(present, { k: "plain", new: 1, both: 1 });
  const writtenMs = Date.now();
  const latestMs = () => restorablePeriods(join(folder, "before"), { config: cluster.file }).at(-1)?.toMs ?? 0;
  const cut = instantText(await eventually(latestMs, (cutMs) => cutMs > writtenMs));
  assert.deepEqual(await exported(`declared --from-backup ${join(folder, "before")} --as-of ${cut}`), present);

  await run(`backup ${join(folder, "after")}`);
  const fromBackup = await run(`export declared --from-backup ${join(folder, "after")}`);
  assert.match(fromBackup.stderr, /bucket create declared .*--writes agreed/);
  assert.match(fromBackup.stderr, /--ttl 2h/);
  assert.deepEqual(await exported(`declared --from-backup ${join(folder, "after")}`), present);

  await run(`bucket rewind declared --from-backup ${join(folder, "before")} --yes --no-undo`);
  assert.deepEqual(await exported("declared"), { k: "plain" });

  await Promise.all(cluster.nodes.map(({ id }) => cluster.kill(id)));
  await run(`restore ${join(folder, "after")} --replace`);
  await cluster.start();
  const isTaken = () =>
    db
      .bucket("declared")
      .create("k", 0)
      .then(
        (isNew) => !isNew,
        () => undefined,
      );
  assert.equal(await eventually(isTaken, (result) => result !== undefined), true);
  assert.deepEqual(await exported("declared"), present);
});
