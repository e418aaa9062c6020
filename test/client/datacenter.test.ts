/** A client with a `datacenter` sends requests only to nodes of this datacenter. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import { BadRequestError, type MurmurClient } from "../../src/client/client.js";
import { KnownNodes } from "../../src/client/cluster/nodes.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { REAL_WORLD } from "../../src/client/time/world.js";
import { Deadline, eventually } from "../eventually.js";
import { FakeCluster } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

let cluster: FakeCluster;
let db: MurmurClient | undefined;

beforeEach(async () => {
  cluster = await FakeCluster.start(3);
  cluster.datacenterOf = (id) => (id === "n1" ? "dc1" : "dc2");
});
afterEach(async () => {
  await db?.close();
  await cluster.stop();
});

/** Sends reads until the ring is learned: then all of them go to the same owner, in the client's datacenter. */
async function learned(client: MurmurClient, owner: string): Promise<void> {
  await eventually(async () => {
    for (const node of cluster.nodes) node.asked.length = 0;
    for (let count = 0; count < 4; count++) await client.bucket("b").get(`${count}`);
    return cluster.node(owner).asked.length === cluster.asked.length;
  });
  for (const node of cluster.nodes) node.asked.length = 0;
}

test("requests go to the owners in the datacenter, after failures to its other nodes, and never to another datacenter", async () => {
  db = new SimWorld().client({ nodes: cluster.urls, datacenter: "dc2", hedge: "never" });
  await learned(db, "n2");
  cluster.node("n2").instead = (_asked, response) => {
    response.destroy();
    return true;
  };
  for (let count = 0; count < 5; count++) await db.bucket("b").get(`${count}`);
  assert.equal(cluster.node("n1").asked.length, 0);
  assert.equal(cluster.node("n3").asked.length, 5);
});

test("an unknown datacenter is an error that names the known ones", async () => {
  db = new SimWorld().client({ nodes: cluster.urls, datacenter: "dc3" });
  const client = db;
  const refused = async () => {
    for (const deadline = new Deadline(); ; deadline.check()) await client.bucket("b").get("k");
  };
  await assert.rejects(refused, (error) => {
    assert.ok(error instanceof BadRequestError);
    assert.match(error.detail, /no node is in datacenter dc3; there are dc1, dc2/);
    return true;
  });
});

test("if the responses about cluster and ring do not fit together, the client keeps its nodes", () => {
  const knownNodes = new KnownNodes(["http://h:1"], REAL_WORLD, CLIENT_LIMITS, "dc1");
  const facts = (datacenter: string, http: number) => ({
    layout: { digest: "d" },
    nodes: [{ node: "n1", host: "h", http, datacenter }],
    buckets: [],
    defaults: { type: "register", placement: 0 },
  });
  const ring = (partitions: number) => {
    return { partitions, layout: { digest: "d" }, placements: [{ owners: [["n1"]] }] };
  };
  knownNodes.learn(facts("dc1", 2), ring(1));
  const before = [
    knownNodes.datacenterProblem,
    knownNodes
      .toAsk()
      .map(({ url }) => url)
      .sort(),
    knownNodes.replicasOf("b", "k").map(({ url }) => url),
  ];
  assert.deepEqual(before, [undefined, ["http://h:1", "http://h:2"], ["http://h:2"]]);
  for (const [datacenter, http] of [
    ["dc2", 2],
    ["dc1", 3],
  ] as const) {
    assert.throws(() => knownNodes.learn(facts(datacenter, http), ring(3)), /a bucket has no placement/);
    assert.deepEqual(
      [
        knownNodes.datacenterProblem,
        knownNodes
          .toAsk()
          .map(({ url }) => url)
          .sort(),
        knownNodes.replicasOf("b", "k").map(({ url }) => url),
      ],
      before,
    );
  }
  knownNodes.destroy();
});
