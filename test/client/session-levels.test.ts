/** The majorities that a session asks in several datacenters, also after the level of a bucket has changed. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { hashOf } from "../../src/client/sessions/seen-keys.js";
import { groupOf } from "../../src/client/sessions/token.js";
import { FakeCluster, reply } from "./fake-cluster.js";

type Levels = Readonly<Record<string, string>>;
type Session = ReturnType<typeof sessionOf>;

const sessionOf = (db: MurmurClient, tokens: string[]) => db.session(tokens, { remember: "writes" });
const MIXED: Levels = { carts: "LOCAL_QUORUM", orders: "QUORUM" };

let cluster: FakeCluster;
before(async () => {
  cluster = await FakeCluster.start(2);
  cluster.datacenterOf = (id) => (id === "n1" ? "eu" : "us");
});
after(() => cluster.stop());

/** Runs a request of a process in `eu`, while the buckets write at these levels. */
async function inSession<T>(levels: Levels, tokens: string[], task: (session: Session) => Promise<T>): Promise<T> {
  const settingsAt = (write: string) => ({
    type: "register",
    replication: { eu: 1, us: 1 },
    consistency: { read: "ONE", write },
  });
  cluster.facts = { clusterVersion: 13, defaults: { ...settingsAt(levels.defaults ?? "QUORUM"), placement: 0 } };
  cluster.buckets = Object.entries(levels).map(([bucket, write]) => ({ bucket, ...settingsAt(write) }));
  await using db = new MurmurClient({ timeoutMs: 30_000, datacenter: "eu", nodes: cluster.urls });
  await db.ready();
  return await task(sessionOf(db, tokens));
}

/** The token and the cookie after a put. */
function written(levels: Levels, bucket: string, tokens: string[] = [], key = "key") {
  return inSession(levels, tokens, async (session) => {
    await session.bucket(bucket).put(key, 1);
    return { token: session.token(), cookie: session.cookie()?.value as string, name: session.cookie()?.name };
  });
}

function keyInGroupOfKey(bucket: string, otherBucket: string): string {
  const group = groupOf(hashOf({ bucket: otherBucket, key: "key" }));
  for (let number = 0; ; number++) if (groupOf(hashOf({ bucket, key: `${number}` })) === group) return `${number}`;
}

function levelOfListing(levels: Levels, bucket: string, tokens: string[]) {
  return inSession(levels, tokens, async (session) => {
    const node = cluster.node("n1");
    node.instead = (_asked, response) => reply(response, 400, { code: "bad-request" });
    await assert.rejects(session.bucket(bucket).keys());
    node.instead = () => false;
    return node.asked.at(-1)?.query.get("r");
  });
}

test("a write at QUORUM does not make a local bucket depend on other datacenters", async () => {
  const cookies = [(await written(MIXED, "carts")).cookie, (await written(MIXED, "orders")).cookie];
  for (const levels of [MIXED, { ...MIXED, created: "QUORUM" }]) {
    assert.equal(await levelOfListing(levels, "carts", cookies), "QUORUM_IN:eu");
    assert.equal(await levelOfListing(levels, "orders", cookies), "QUORUM");
  }
});

test("a session asks the majority that has its write, after the bucket's level has changed", async () => {
  for (const [bucket, earlier, later, level] of [
    ["carts", MIXED, { ...MIXED, carts: "QUORUM" }, "QUORUM_IN:*,eu"],
    ["orders", MIXED, { ...MIXED, orders: "LOCAL_QUORUM" }, "QUORUM"],
    ["undeclared", { defaults: "LOCAL_QUORUM" }, { defaults: "QUORUM" }, "QUORUM_IN:*,eu"],
  ] as const) {
    const { token, cookie } = await written(earlier, bucket);
    for (const each of [token, cookie]) assert.equal(await levelOfListing(later, bucket, [each]), level);
  }
});

test("a cookie does not replace that of an overlapping request from before such a change", async () => {
  const later = { ...MIXED, undeclared: "LOCAL_QUORUM" };
  const first = await written(MIXED, "undeclared");
  const second = await written(later, "orders", [], keyInGroupOfKey("orders", "undeclared"));
  const browser = new Map([first, second].map(({ name, cookie }) => [name, cookie]));
  assert.equal(await levelOfListing(later, "undeclared", [...browser.values()]), "QUORUM");
});

test("any number of such changes gives a group one further cookie", async () => {
  const browser = new Map<string | undefined, string>();
  for (const created of ["a", "b", "c", "d"]) {
    const { name, cookie } = await written({ ...MIXED, [created]: "LOCAL_QUORUM" }, "orders", [...browser.values()]);
    browser.set(name, cookie);
  }
  assert.equal(browser.size, 2);
});
