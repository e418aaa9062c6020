/** Which node a client asks first, with simulated nodes and time. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import {
  FOLLOW_MS,
  PENDING_BATCHES_MAX,
  PENDING_MAX,
  SharedCoordinator,
  TURN_MS,
} from "../../src/client/cluster/shared-coordinator.js";
import { HEALTH } from "../../src/client/connection/endpoint.js";
import { SeededRandom } from "../../src/util/seeded-random.js";
import { type Call, Scene } from "./simulated-nodes.js";

const QUORUM = { consistency: "QUORUM" } as const;
const ONE = { consistency: "ONE" } as const;
const put: Call = (db, key) => db.bucket("b").put(key, 1, QUORUM);
const get: Call = (db, key) => db.bucket("b").get(key, QUORUM);
const batch: Call = (db, key) => db.batch({ writes: [{ bucket: "b", key, value: 1 }], ...QUORUM });

async function sceneOf(context: TestContext, layout?: string): Promise<Scene> {
  return new Scene(context, layout, { hedge: "never" }).warmUp(put);
}

/** The share of the last run's requests that went to the node of the one before. */
function stayingShare({ asked }: Scene): number {
  return asked.filter(({ node }, at) => node === asked[at - 1]?.node).length / asked.length;
}

const CASES: readonly (readonly [name: string, call: Call, gapMs: number, isShared: boolean])[] = [
  ["puts at QUORUM", put, 5, true],
  ["puts at TWO of three", (db, key) => db.bucket("b").put(key, 1, { consistency: "TWO" }), 5, true],
  ["increments", (db, key) => db.bucket("hits").add(key, 1, QUORUM), 5, true],
  ["small batches", batch, 5, true],
  ["the gets of a busy client", get, 0.25, true],
  ["puts at ONE", (db, key) => db.bucket("b").put(key, 1, ONE), 5, false],
  ["large puts", (db, key) => db.bucket("b").put(key, "x".repeat(5000), QUORUM), 5, false],
  ["rare puts", put, 250, false],
  ["batches at ONE", (db, key) => db.batch({ writes: [{ bucket: "b", key, value: 1 }], ...ONE }), 5, false],
  ["gets one after the other", get, 5, false],
  ["the gets of a client with very many in flight", get, 0.02, false],
  ["gets at ONE", (db, key) => db.bucket("b").get(key, ONE), 0.25, false],
];

for (const [name, call, gapMs, isShared] of CASES) {
  test(`${name} ${isShared ? "share a coordinator" : "are spread"}`, async (context) => {
    const scene = await sceneOf(context);
    assert.deepEqual((await scene.run(call, 120, gapMs)).failedAtMs, []);
    const share = stayingShare(scene);
    assert.ok(isShared ? share > 0.85 : share < 0.6, `${share}`);
  });
}

test("a hot counter stays at its first replica, whichever node has its turn", async (context) => {
  const scene = await sceneOf(context);
  await scene.run((db) => db.bucket("hits").add("hot", 1, QUORUM), 60, TURN_MS / 20);
  assert.equal(new Set(scene.asked.slice(1).map(({ node }) => node)).size, 1);
});

test("the nodes take turns, also with five of them", async (context) => {
  const scene = await sceneOf(context, "eeeee");
  await scene.run(put, 500, TURN_MS / 100);
  for (const id of ["n1", "n2", "n3", "n4", "n5"]) assert.ok(Math.abs(scene.shareOf(id) - 0.2) < 0.07, id);
});

test("a client leaves a shared coordinator that is silent", async (context) => {
  const scene = await sceneOf(context);
  await scene.run(put, 300, 5);
  scene.delayOf = ({ node }) => (node === "n1" ? 500 : 0);
  const { slow } = await scene.run(put, 600, 5);
  assert.ok(slow > 0 && slow < 10, `${slow}`);
});

test("a read at ONE asks the node that has acknowledged the key's write, for a while", async (context) => {
  const scene = await sceneOf(context);
  const keys: string[] = [];
  await scene.run((db, key) => put(db, keys[keys.push(key) - 1] as string), 30, 5);
  const coordinators = scene.asked.map(({ node }) => node);
  const readAll = async () => {
    const left = [...keys];
    await scene.run((db) => db.bucket("b").get(left.shift() as string, ONE), keys.length, 5);
    return scene.asked.map(({ node }) => node);
  };
  assert.deepEqual(await readAll(), coordinators);
  scene.world.pass(FOLLOW_MS);
  assert.equal(new Set(await readAll()).size, 3);
});

function clientOf(seed: number, datacenters = "eee") {
  const nodes = [...datacenters].map((datacenter) => ({
    datacenter,
    pending: 0,
    callsPending: 0,
    health: () => HEALTH.ready,
  }));
  const shared = new SharedCoordinator({ nowMs: () => 0, random: new SeededRandom(seed) }, { nodes });
  shared.forWrite(nodes);
  return { nodes, shared };
}

test("many clients spread evenly", () => {
  const chosen = Array.from({ length: 300 }, (_, seed) => {
    const { nodes, shared } = clientOf(seed);
    return nodes.indexOf(shared.forWrite(nodes)[0] as (typeof nodes)[number]);
  });
  for (const index of [0, 1, 2]) assert.ok(chosen.filter((each) => each === index).length > 70);
});

test("a node without room passes the writes on, and without any room they are routed as others are", () => {
  const { nodes, shared } = clientOf(1);
  const chosen = nodes.map(() => {
    const [first] = shared.forWrite(nodes);
    assert.equal(shared.forBatch(nodes)?.[0], first);
    return Object.assign(first ?? {}, { pending: PENDING_MAX, callsPending: PENDING_BATCHES_MAX });
  });
  assert.deepEqual(
    [new Set(chosen).size, shared.forWrite(nodes) === nodes, shared.forBatch(nodes)],
    [3, true, undefined],
  );
});

test("the coordinator stays in the datacenter of the first replica", () => {
  for (let seed = 0; seed < 20; seed++) {
    const { nodes, shared } = clientOf(seed, "eww");
    assert.equal(shared.forWrite(nodes)[0]?.datacenter, "e");
  }
});
