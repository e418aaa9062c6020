/** A client without `datacenter` warns once of a local level in a cluster of several datacenters. */
import assert from "node:assert/strict";
import { after, before, mock, test } from "node:test";
import { forgetWarnings } from "../../src/client/checks/option-checks.js";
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
  ["write", (db, options) => db.bucket("b").deleteCells("k", options)],
  ["write", (db, options) => db.batch({ writes: [{ bucket: "b", key: "k", value: 1 }], ...options })],
];

let cluster: FakeCluster;
before(async () => {
  cluster = await FakeCluster.start(2);
  // The warning depends only on the request.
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
}

async function warningsOf(call: Call, setting: Setting): Promise<string[]> {
  const { ofCall = {}, ofBucket, ofClient, isOneDatacenter, isEarly } = setting;
  const consistency = { read: "QUORUM", write: "QUORUM", ...ofBucket };
  cluster.facts = { defaults: { type: "register", replication: 3, consistency } };
  cluster.datacenterOf = (id) => (isOneDatacenter || id === "n1" ? "east" : "west");
  forgetWarnings();
  const emitted = mock.method(process, "emitWarning", () => {}).mock;
  const db = new MurmurClient({ timeoutMs: 30_000, ...ofClient, nodes: cluster.urls });
  try {
    if (!isEarly) await db.describeBucket("b");
    await Promise.allSettled([call(db, ofCall), call(db, ofCall)]);
    await db.describeBucket("b");
    return emitted.calls.map(({ arguments: [text] }) => String(text));
  } finally {
    emitted.restore();
    await db.close();
  }
}

test("every call warns once, wherever its level comes from", async () => {
  for (const [use, call] of CALLS) {
    const local = { consistency: "LOCAL_ONE" };
    const ofBucket = { [use]: "LOCAL_ONE" };
    for (const setting of [{ ofCall: local }, { ofClient: local }, { ofBucket }, { ofBucket, isEarly: true }]) {
      const expected = new RegExp(`^.*\`datacenter\`.* east, west: it ${use}s the bucket b at LOCAL_ONE.*$`);
      assert.match((await warningsOf(call, setting)).join("\n"), expected, `${call} ${JSON.stringify(setting)}`);
    }
  }
});

test("there is no warning where no local level can mislead", async () => {
  const ofBucket = { read: "LOCAL_QUORUM" };
  for (const setting of [
    { ofBucket: { write: "LOCAL_QUORUM" } },
    { ofBucket, ofCall: { consistency: "EACH_QUORUM" } },
    { ofBucket, ofClient: { datacenter: "east" } },
    { ofBucket, isOneDatacenter: true, isEarly: true },
  ]) {
    assert.deepEqual(await warningsOf(get, setting), [], JSON.stringify(setting));
  }
  assert.deepEqual(await warningsOf((db) => db.session().bucket("b").get("k"), { ofBucket }), []);
});
