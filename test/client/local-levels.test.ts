/** Local levels in several datacenters: a client without `datacenter` refuses them, and they suit no agreed bucket. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { MurmurClient, type MurmurClientOptions } from "../../src/client/client.js";
import { FakeCluster, reply } from "./fake-cluster.js";

type Call = (db: MurmurClient, options: { consistency?: string }) => Promise<unknown>;

const get: Call = (db, options) => db.bucket("b").get("k", options);
const CALLS: readonly (readonly [use: "read" | "write", Call])[] = [
  ["read", get],
  ["read", (db, options) => db.bucket("b").getMany(["k", "l"], options)],
  ["read", (db, options) => db.bucket("b").keys(options)],
  ["read", (db, options) => db.bucket("b").range("k", options)],
  ["read", (db, options) => db.bucket("b").index("i").find(options)],
  ["write", (db, options) => db.bucket("b").put("k", 1, options)],
  ["write", (db, options) => db.session().bucket("b").put("k", 1, options)],
  ["write", (db, options) => db.bucket("b").deleteCells("k", options)],
  ["write", (db, options) => db.batch({ writes: [{ bucket: "b", key: "k", value: 1 }], ...options })],
];

let cluster: FakeCluster;
before(async () => {
  cluster = await FakeCluster.start(2);
  // The refusal depends only on the request.
  for (const node of cluster.nodes) node.instead = (_asked, response) => reply(response, 400, { code: "bad-request" });
});
after(() => cluster.stop());

interface Setting {
  readonly ofCall?: { consistency: string };
  readonly ofBucket?: object;
  readonly ofClient?: Partial<MurmurClientOptions>;
  readonly isOneDatacenter?: boolean;
  /** Whether the calls are made before the client has learned the cluster. */
  readonly isEarly?: boolean;
  /** The first read is sent during the vote, so only its caller can get the refusal. */
  readonly mayBeSent?: boolean;
}

/** The message of the call's error, or `sent` if it has reached a node. */
async function outcomeOf(call: Call, setting: Setting): Promise<string> {
  const { ofCall = {}, ofBucket, ofClient, isOneDatacenter, isEarly, mayBeSent } = setting;
  const consistency = { read: "QUORUM", write: "QUORUM", ...ofBucket };
  cluster.facts = { cluster: "test", clusterId: "1", defaults: { type: "register", placement: 0, consistency } };
  cluster.datacenterOf = (id) => (isOneDatacenter || id === "n1" ? "east" : "west");
  const db = new MurmurClient({ timeoutMs: 30_000, ...ofClient, nodes: cluster.urls });
  if (!isEarly) await db.ready();
  const before = cluster.asked.length;
  const error = await call(db, ofCall).catch(String);
  await db.close();
  return cluster.asked.length > before && !mayBeSent ? "sent" : String(error);
}

test("every call is refused, wherever its level comes from, also as the first of its client", async () => {
  for (const [use, call] of CALLS) {
    const local = { consistency: "LOCAL_ONE" };
    for (const level of [{ ofCall: local }, { ofClient: local }, { ofBucket: { [use]: "LOCAL_ONE" } }]) {
      for (const setting of [level, { ...level, isEarly: true, mayBeSent: use === "read" }]) {
        const expected = new RegExp(`${use}s the bucket b at LOCAL_ONE, .* east, west; .*\`datacenter\``);
        assert.match(await outcomeOf(call, setting), expected, `${call} ${JSON.stringify(setting)}`);
      }
    }
  }
});

test("nothing is refused where no local level can mislead", async () => {
  const ofBucket = { read: "LOCAL_QUORUM" };
  for (const setting of [
    { ofBucket: { write: "LOCAL_QUORUM" } },
    { ofBucket, ofCall: { consistency: "EACH_QUORUM" } },
    { ofBucket, ofClient: { datacenter: "east" } },
    { ofBucket, isOneDatacenter: true, isEarly: true },
  ]) {
    assert.equal(await outcomeOf(get, setting), "sent", JSON.stringify(setting));
  }
  for (const isEarly of [false, true])
    assert.equal(await outcomeOf((db) => db.session().bucket("b").get("k"), { ofBucket, isEarly }), "sent");
});

test("a client that has begun in a single datacenter keeps that one for local levels", async (context) => {
  const grown = await FakeCluster.start(2);
  const db = new MurmurClient({ timeoutMs: 30_000, nodes: grown.urls });
  context.after(() => db.close().then(() => grown.stop()));
  const coordinatorAt = async (consistency: string) => {
    await db.bucket("b").put(consistency, 1, { consistency });
    return grown.asked.findLast(({ query }) => query.get("w") === consistency)?.node;
  };
  await db.ready();
  Object.assign(grown, { datacenterOf: (id: string) => (id === "n1" ? "dc2" : "dc1"), digest: "2" });
  await db.ready();
  assert.deepEqual([await coordinatorAt("QUORUM"), await coordinatorAt("LOCAL_QUORUM")], ["n1", "n2"]);
});

for (const partial of [true, false]) {
  test(`a batch with partial: ${partial} follows a bucket that has just become agreed`, async (context) => {
    const two = await FakeCluster.start(2);
    const db = new MurmurClient({ timeoutMs: 30_000, nodes: two.urls, datacenter: "n1", consistency: "LOCAL_QUORUM" });
    context.after(() => db.close().then(() => two.stop()));
    const plain = { type: "register", placement: 0, replication: { n1: 1, n2: 1 } };
    Object.assign(two, { datacenterOf: (id: string) => id, facts: { defaults: plain } });
    await db.ready();
    two.facts = { defaults: plain, buckets: [{ ...plain, bucket: "logins", writes: "agreed" }] };

    const done: string[] = [];
    const refusal = {
      status: 400,
      code: "bad-request",
      detail: "use QUORUM",
      level: "LOCAL_QUORUM",
      mayHaveApplied: false,
    };
    for (const node of two.nodes) {
      node.instead = ({ body }, response) => {
        const { reads, writes, r, w } = JSON.parse(String(body));
        const resultAt = (status: number, level = "default") => {
          return ({ bucket }: { bucket: string }) => {
            if (bucket === "logins" && level === "LOCAL_QUORUM") return refusal;
            done.push(`${status} ${bucket} ${level}`);
            return { status };
          };
        };
        const results = [...reads.map(resultAt(404, r)), ...writes.map(resultAt(204, w))];
        const isResult = partial || !results.includes(refusal);
        return isResult ? reply(response, 200, { results }) : reply(response, 400, refusal);
      };
    }

    const reads = ["logins", "carts"].map((bucket) => ({ bucket, key: "k" }));
    const writes = partial ? reads.map((read) => ({ ...read, value: 1 })) : [];
    const result = await db.batch({ reads, writes, partial });
    assert.ok([...result.reads, ...result.writes].every(({ ok }) => ok));
    const again = partial ? ["204 carts LOCAL_QUORUM", "204 logins default"] : ["404 carts LOCAL_QUORUM"];
    assert.deepEqual(done.sort(), [...again, "404 carts LOCAL_QUORUM", "404 logins default"]);

    const named = db.batch({ reads, r: "LOCAL_QUORUM", partial });
    if (partial) assert.equal((await named).reads[0]?.ok, false);
    else await assert.rejects(named, { code: "bad-request" });
  });
}
