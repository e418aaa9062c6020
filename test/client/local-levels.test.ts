/** A client without `datacenter` refuses a local level in a cluster of several datacenters. */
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
