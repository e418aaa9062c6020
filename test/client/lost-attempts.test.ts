/**
 * A write whose connection breaks may still reach its node. All its attempts have one timestamp, so the client repeats it
 * at once, and begins a second round if a node asks for that.
 */
import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { after, afterEach, before, beforeEach, type TestContext, test } from "node:test";
import type { MurmurClient } from "../../src/client/client.js";
import type { ClientDeps } from "../../src/client/shared.js";
import { eventually } from "../eventually.js";
import { type Asked, CONTEXT, FakeCluster, type FakeNode, problem, reply } from "./fake-cluster.js";
import { OVER_HTTP } from "./frame-gateway.js";
import { SimWorld } from "./sim-world.js";

const TIMEOUT_MS = 2000;

let cluster: FakeCluster;
let world: SimWorld;
let db: MurmurClient;
/** What happens to the first write. All others succeed. */
let fault: FakeNode["instead"];
/** When each write has reached a node. */
let arrivalsMs: number[];

before(async () => {
  cluster = await FakeCluster.start(2);
  cluster.clockMs = Date.now();
  cluster.buckets = [{ bucket: "rows", type: "row", cells: "register", replication: 3 }];
  for (const node of cluster.nodes) {
    node.instead = (asked, response) => {
      if (asked.method === "GET") return false;
      if (arrivalsMs.push(world.nowMs()) === 1) return fault(asked, response);
      return asked.path === "/v1/batch" && reply(response, 200, { results: [{ status: 204, context: CONTEXT }] });
    };
  }
});
beforeEach(async () => {
  arrivalsMs = [];
  world = new SimWorld();
  db = world.client({ nodes: cluster.urls, timeoutMs: TIMEOUT_MS });
  await db.ready();
});
afterEach(() => db.close());
after(() => cluster.stop());

const CALLS: Record<string, () => Promise<unknown>> = {
  put: () => db.bucket("users").put("ada", 1),
  delete: () => db.bucket("users").delete("ada"),
  "put of a cell": () => db.bucket("rows").put("ada", 1, { sort: "a" }),
  batch: () => db.batch({ writes: [{ bucket: "users", key: "ada", value: 1 }] }),
};

const UNKNOWN_OUTCOMES: Record<string, typeof fault> = {
  "a broken connection": (_asked, response) => response.destroy() !== undefined,
  "a proxy's 502": (_asked, response) => response.writeHead(502).end() !== undefined,
  "a failure that may have been applied": (_asked, response) =>
    problem(response, 503, "failed", { mayHaveApplied: true }),
};

for (const [callName, call] of Object.entries(CALLS)) {
  for (const [outcomeName, outcome] of Object.entries(UNKNOWN_OUTCOMES)) {
    test(`after ${outcomeName}, a ${callName} is repeated at once`, OVER_HTTP, async () => {
      fault = outcome;
      await call();
      assert.deepEqual(arrivalsMs, [0, 0]);
    });
  }

  test(`a ${callName} that a node has refused is sent again at once`, OVER_HTTP, async () => {
    fault = (_asked, response) => problem(response, 503, "unavailable");
    await call();
    assert.deepEqual(arrivalsMs, [0, 0]);
  });
}

/** Two nodes that respond to no write by themselves. */
async function heldWrites(context: TestContext, facts = {}) {
  const two = await FakeCluster.start(2);
  two.clockMs = Date.now();
  Object.assign(two.facts, facts);
  const client = world.client({ nodes: two.urls, timeoutMs: TIMEOUT_MS });
  context.after(() => client.close().then(() => two.stop()));
  const held: { readonly asked: Asked; readonly response: ServerResponse }[] = [];
  for (const node of two.nodes)
    node.instead = (asked, response) => asked.method !== "GET" && held.push({ asked, response }) > 0;
  await client.ready();
  const write = async (index: number) => {
    await eventually(() => held.length > index);
    return held[index] as (typeof held)[number];
  };
  return { client, write };
}

const SUPERSEDED = { mayHaveApplied: true, above: 77 };

test("a second round gives up the attempts of the first", OVER_HTTP, async (context) => {
  const { client, write } = await heldWrites(context);
  const refused = assert.rejects(client.bucket("users").put("ada", 1), { code: "forbidden" });
  const first = await write(0);
  world.pass(200);
  problem((await write(1)).response, 409, "superseded", SUPERSEDED);
  const second = await write(2);
  assert.deepEqual([second.asked.query.get("above"), second.asked.query.get("repeated")], ["77", null]);
  first.response.writeHead(204, { "Murmur-Context": CONTEXT }).end();
  // By the end of this get, the client would have read that response.
  await client.bucket("users").get("bob");
  problem(second.response, 403, "forbidden");
  await refused;
});

test("a write whose second round is refused may have been applied", OVER_HTTP, async (context) => {
  const { client, write } = await heldWrites(context);
  const refused = assert.rejects(client.bucket("users").put("ada", 1), { code: "forbidden", mayHaveApplied: true });
  problem((await write(0)).response, 409, "superseded", SUPERSEDED);
  problem((await write(1)).response, 403, "forbidden");
  await refused;
});

test("only the superseded writes of a batch have a second round", OVER_HTTP, async (context) => {
  const { client, write } = await heldWrites(context);
  const written = client.batch({ writes: ["ada", "bob"].map((key) => ({ bucket: "users", key, value: 1 })) });
  const results = [
    { status: 204, context: CONTEXT },
    { status: 409, code: "superseded", ...SUPERSEDED },
  ];
  reply((await write(0)).response, 200, { results });
  const second = await write(1);
  const sent: { key: string; above: number }[] = JSON.parse(String(second.asked.body)).writes;
  assert.deepEqual(
    sent.map(({ key, above }) => [key, above]),
    [["bob", 77]],
  );
  reply(second.response, 200, { results: [{ status: 503, code: "unavailable", mayHaveApplied: false }] });
  assert.deepEqual(
    (await written).writes.map((each) => each.ok || [each.error.code, each.error.mayHaveApplied]),
    [true, ["unavailable", true]],
  );
});

test("a slow batch succeeds although a second node has refused each of its items", OVER_HTTP, async (context) => {
  const busy = await FakeCluster.start(2);
  busy.clockMs = Date.now();
  const client = world.client({ nodes: busy.urls, timeoutMs: TIMEOUT_MS });
  context.after(() => client.close().then(() => busy.stop()));
  const responses: ServerResponse[] = [];
  for (const node of busy.nodes) {
    node.instead = ({ method }, response) => {
      if (method === "GET") return false;
      return responses.push(response) === 1 || reply(response, 200, { results: [{ status: 503, code: "overloaded" }] });
    };
  }
  await client.ready();

  let isOver = false;
  const written = client.batch({ writes: [{ bucket: "users", key: "ada", value: 1 }] }).finally(() => {
    isOver = true;
  });
  await eventually(() => responses.length === 1);
  world.pass(TIMEOUT_MS / 4);
  const { shared } = client as unknown as { shared: ClientDeps };
  await eventually(() => shared.knownNodes.nodes.some(({ anyResponseAtMs }) => anyResponseAtMs >= TIMEOUT_MS / 4));
  reply(responses[0] as ServerResponse, 200, { results: [{ status: 204, context: CONTEXT }] });
  await eventually(() => isOver || responses.length > 2);
  assert.equal(responses.length, 2);
  assert.equal((await written).writes[0]?.ok, true);
});

test("a write with its own stamp is repeated at once, because all its attempts are equal", OVER_HTTP, async () => {
  fault = (_asked, response) => response.destroy() !== undefined;
  await db.bucket("users").put("ada", 1, { stamp: 1_700_000_000_000_000 });
  assert.deepEqual(arrivalsMs, [0, 0]);
});
