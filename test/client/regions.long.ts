/** An application in three datacenters at LOCAL_QUORUM, beside a dead node and a datacenter that is cut off. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { ChangePageResponse } from "../../src/api/responses.js";
import { MurmurClient, type MurmurClientOptions } from "../../src/client/client.js";
import { SESSION_TTL_MS, SeenKeys } from "../../src/client/sessions/seen-keys.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { murmur, temporaryFolder } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { RawClient } from "../server/redis/harness.js";

const NODES = { us: ["us1", "us2", "us3"], eu: ["eu1"], ap: ["ap1"] };
const WRITES = { remember: "writes" } as const;
const LOCAL = { consistency: "LOCAL_QUORUM" } as const;
const ARTICLES = { feed: true, indexes: { byAuthor: ["author"] } };
const UNAVAILABLE = { code: "unavailable" };

type Datacenter = keyof typeof NODES;

let cluster: TestCluster;
const clients: MurmurClient[] = [];

before(async () => {
  const nodes = Object.entries(NODES).flatMap(([datacenter, ids]) => ids.map((id) => ({ id, datacenter })));
  const buckets = {
    profiles: { feed: true },
    logins: { writes: "agreed", indexes: { byUser: ["user"] } },
    global: { consistency: { read: "QUORUM", write: "QUORUM" } },
  } as const;
  const consistency = { read: "LOCAL_QUORUM", write: "LOCAL_QUORUM" } as const;
  const options = { nodes, replication: { us: 3, eu: 1, ap: 1 }, consistency, partitions: 8, buckets, redis: true };
  cluster = await startCluster(options, DETECTS_FAILURES);
  await clientIn("us").createBucket("articles", ARTICLES);
});
after(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await cluster.stop();
});

const urlIn = (datacenter: Datacenter) => cluster.node(`${datacenter}1`).url;

const redisIn = (datacenter: Datacenter) => RawClient.to(Number(new URL(urlIn(datacenter)).port));

/** A client that has not learned the cluster yet. Its calls have no timeout of their own, so none waits for a cut to end. */
function clientIn(datacenter: Datacenter, options: Partial<MurmurClientOptions> = {}): MurmurClient {
  const client = new MurmurClient({ nodes: [urlIn(datacenter)], datacenter, timeoutMs: PATIENCE_MS, ...options });
  clients.push(client);
  return client;
}

/** Waits until the first node of each datacenter takes exactly those nodes for down that `isDown` names. */
async function untilSeen(isDown: (node: string, from: Datacenter) => boolean): Promise<void> {
  for (const from of Object.keys(NODES) as Datacenter[]) {
    const look = async () =>
      (await fetch(`${urlIn(from)}/v1/cluster`)).json() as Promise<{ nodes: { node: string; state: string }[] }>;
    await eventually(look, ({ nodes }) =>
      nodes.every(({ node, state }) => state === (isDown(node, from) ? "down" : "up")),
    );
  }
}

async function isolate(datacenter: Datacenter): Promise<AsyncDisposable> {
  await cluster.isolate(datacenter);
  await untilSeen((node, from) => node.startsWith(datacenter) !== (from === datacenter));
  return {
    async [Symbol.asyncDispose]() {
      await cluster.heal();
      await untilSeen(() => false);
    },
  };
}

test("a client's own local level does not apply to an agreed bucket, and one that a call names is refused", async () => {
  await clientIn("ap", LOCAL).bucket("logins").put("cookie", { user: "ada" });
  const calls: readonly ((db: MurmurClient) => Promise<unknown>)[] = [
    async (db) => (await db.bucket("logins").get("cookie")).found,
    async (db) => (await db.bucket("logins").getMany(["cookie"]))[0]?.found,
    async (db) => (await db.bucket("logins").keys()).keys.length === 1,
    async (db) => (await Array.fromAsync(db.bucket("logins").entries())).length === 1,
    async (db) => (await db.bucket("logins").index("byUser").find()).items.length === 1,
    async (db) => {
      const reads = ["logins", "profiles"].map((bucket) => ({ bucket, key: "cookie" }));
      return (await db.batch({ reads })).reads.every(({ ok }) => ok);
    },
  ];
  for (const call of calls) assert.equal(await call(clientIn("ap", LOCAL)), true, String(call));
  await assert.rejects(clientIn("ap").bucket("logins").get("cookie", LOCAL), /use QUORUM, not LOCAL_QUORUM/);

  const earlier = clientIn("ap", LOCAL);
  await earlier.ready();
  await clientIn("us").createBucket("later", { writes: "agreed" });
  assert.equal((await earlier.bucket("later").get("k")).found, false);
});

test("a batch of a client with a local level has agreed and other buckets, each at its level", async () => {
  const items = ["logins", "global", "logins", "profiles"].map((bucket, index) => ({ bucket, key: `mixed/${index}` }));
  const db = clientIn("ap", LOCAL);
  await db.batch({ writes: items.map((item, value) => ({ ...item, value })) }, { partial: false });
  const { reads } = await db.batch({ reads: items });
  assert.deepEqual(
    reads.map((read) => read.ok && read.value),
    [0, 1, 2, 3],
  );

  const writes = [
    { bucket: "logins", key: "mixed/0", value: 4, ifAbsent: true },
    { bucket: "profiles", key: "mixed/3", delete: true },
  ] as const;
  await assert.rejects(db.batch({ writes }, { partial: false }), { mayHaveApplied: true });
});

test("in a datacenter that is cut off", async (context) => {
  const ap = clientIn("ap");
  const feed = ap.bucket("profiles").changes({ after: "now" });
  await feed.next();
  await using _cut = await isolate("ap");

  await context.test("a service starts, but creates nothing", async () => {
    const db = clientIn("ap");
    await db.ready();
    assert.deepEqual(await db.createBucket("articles", ARTICLES), { changed: false });
    await assert.rejects(db.createBucket("other", { timeoutMs: 1000 }));
  });

  await context.test("a revoked login is not returned", async () => {
    await clientIn("us").bucket("logins").delete("cookie");
    for (const consistency of ["LOCAL_QUORUM", "LOCAL_ONE"])
      await assert.rejects(clientIn("ap", { consistency, timeoutMs: 2000 }).bucket("logins").get("cookie"));
  });

  await context.test("the local items of a batch do not depend on its agreed ones", async () => {
    const reads = ["logins", "global"].map((bucket) => ({ bucket, key: "mixed/1" }));
    const result = await clientIn("ap", LOCAL).batch({ reads }, { timeoutMs: 2000 });
    assert.deepEqual(
      result.reads.map(({ ok }) => ok),
      [false, true],
    );
  });

  await context.test("a session reads and lists its writes, by its token and by its cookie", async () => {
    for (const [bucket, options] of [
      ["settings", {}],
      ["global", LOCAL],
    ] as const) {
      const session = clientIn("ap", options).session(undefined, WRITES);
      await session.bucket(bucket).put("ada", "dark");
      for (const tokens of [session.token(), [session.cookie()?.value]]) {
        const resumed = () => clientIn("ap", options).session(tokens, WRITES).bucket(bucket);
        assert.equal((await resumed().get("ada")).value, "dark");
        assert.deepEqual((await resumed().keys({ prefix: "a" })).keys, ["ada"]);
        await resumed().put("ada", "dark", LOCAL);
      }
    }
  });

  await context.test(
    "feeds and watches deliver the local writes, and no loop ends as if it had caught up",
    async () => {
      const profiles = ap.bucket("profiles");
      const watch = profiles.watch("ada");
      assert.equal((await watch.next()).value?.kind, "delete");
      await profiles.put("ada", "Ada");
      assert.equal((await watch.next()).value?.kind, "put");
      await watch.return();
      for await (const change of feed) if (change.kind === "put") break;

      const kinds: string[] = [];
      const catchUp = async () => {
        for await (const { kind } of profiles.changes({ follow: false })) if (kind !== "idle") kinds.push(kind);
      };
      await assert.rejects(catchUp(), { ...UNAVAILABLE, message: /(us, eu|eu, us) cannot be reached/ });
      assert.deepEqual(kinds, ["reset", "put"]);
      const { code, stdout } = await murmur(["changes", "profiles", "--node", urlIn("ap")]);
      assert.deepEqual([code, stdout.includes('"ada"')], [4, true]);
    },
  );

  await context.test("the feed of a client without a datacenter is tied to none", async () => {
    // The client of release 0.12.0 sends no preference.
    for (const headers of [{ prefer: "any-datacenter" }, { "user-agent": "murmur" }]) {
      const page = await fetch(`${urlIn("eu")}/v1/buckets/profiles/changes`, { headers });
      const { level, unreachable } = (await page.json()) as ChangePageResponse;
      assert.deepEqual([level, unreachable], [undefined, ["ap"]]);
    }
  });

  await context.test("a deletion is refused on both sides", async () => {
    for (const datacenter of ["us", "ap"] as const) {
      const profiles = clientIn(datacenter, { timeoutMs: 2000 }).bucket("profiles");
      await assert.rejects(profiles.deleteAll({ prefix: "a" }), { mayHaveApplied: false });
      await (await redisIn(datacenter)).expect(["FLUSHDB", /^-NOREPLICAS/]);
    }
  });
});

test("a session that has moved needs its earlier datacenter, and no third one", async () => {
  const session = clientIn("ap").session(undefined, WRITES);
  const keysIn = async (datacenter: Datacenter, cookie: string | undefined, timeoutMs = PATIENCE_MS) =>
    (await clientIn(datacenter, { timeoutMs }).session([cookie], WRITES).bucket("moved").keys()).keys;
  {
    await using _cut = await isolate("ap");
    await session.bucket("moved").put("ada", 1);
    await assert.rejects(keysIn("eu", session.cookie()?.value, 2000));
  }

  const inEu = clientIn("eu").session([session.cookie()?.value], WRITES);
  await inEu.bucket("moved").put("ada", 2);
  assert.notEqual(inEu.cookie()?.name, session.cookie()?.name, "the later cookie does not replace the earlier one");
  const ofPreviousRelease = new SeenKeys("", SESSION_TTL_MS, Date.now).tokenOfAnyWrites();
  await using _cut = await isolate("eu");
  assert.deepEqual(await keysIn("us", session.cookie()?.value), ["ada"]);
  await keysIn("ap", ofPreviousRelease);
  await assert.rejects(keysIn("eu", ofPreviousRelease, 2000));
});

test("deletions, an export and a rewind work beside a dead node, and ask each datacenter", async () => {
  const tenants = clientIn("ap").bucket("tenants");
  await tenants.put("acme/ada", 1);
  await (await redisIn("ap")).expect(["SET cached 1", "+OK"]);
  const folder = temporaryFolder();
  await succeeds(`backup ${folder}`);
  await cluster.kill("us3");
  await untilSeen((node) => node === "us3");
  const { code, stdout } = await murmur(["export", "tenants", "--node", urlIn("eu")]);
  assert.deepEqual([code, stdout.includes("acme/ada")], [0, true]);
  assert.deepEqual(await tenants.deleteAll({ prefix: "acme/" }), { deleted: 1 });

  await succeeds(`bucket rewind tenants --from-backup ${folder} --no-undo --yes`);
  assert.equal((await tenants.get("acme/ada")).value, 1);
  await succeeds("bucket clear tenants --yes");
  assert.equal((await tenants.get("acme/ada")).found, false);
  await (await redisIn("eu")).expect(["FLUSHDB", "+OK"]);
  await (await redisIn("ap")).expect(["EXISTS cached", /^0$/]);
});

async function succeeds(line: string): Promise<void> {
  const { code, stderr } = await murmur([...line.split(" "), "--config", cluster.file]);
  assert.equal(code, 0, `${line}: ${stderr}`);
}
