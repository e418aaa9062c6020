/**
 * A write whose connection breaks may still reach its node. The client repeats it only when nodes take that attempt for
 * late, so that it cannot undo what is written after the call.
 */
import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { after, afterEach, before, beforeEach, test } from "node:test";
import type { MurmurClient } from "../../src/client/client.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import type { ClientDeps } from "../../src/client/shared.js";
import { eventually } from "../eventually.js";
import { CONTEXT, FakeCluster, type FakeNode, problem, reply } from "./fake-cluster.js";
import { OVER_HTTP } from "./frame-gateway.js";
import { SimWorld } from "./sim-world.js";

const TIMEOUT_MS = 2000;
/** A quarter of the timeout that the node is told. */
const QUARTER_MS = Math.ceil((TIMEOUT_MS - CLIENT_LIMITS.answerMarginMs) / 4);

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
    test(
      `after ${outcomeName}, a ${callName} is repeated when a quarter of its time has passed`,
      OVER_HTTP,
      async () => {
        fault = outcome;
        const written = call();
        // The deadline gets its timer when the first attempt has failed.
        const isWaiting = () => world.timers.includes(TIMEOUT_MS) && world.timers.includes(QUARTER_MS);
        await eventually(() => isWaiting() || arrivalsMs.length > 1);
        await world.passing(QUARTER_MS, written);
        assert.deepEqual(arrivalsMs, [0, QUARTER_MS]);
      },
    );
  }

  test(`a ${callName} that a node has refused is sent again at once`, OVER_HTTP, async () => {
    fault = (_asked, response) => problem(response, 503, "unavailable");
    await call();
    assert.deepEqual(arrivalsMs, [0, 0]);
  });
}

test(
  "a put with a long timeout waits only for a quarter of the timeout that its node was told",
  OVER_HTTP,
  async () => {
    fault = (_asked, response) => response.destroy() !== undefined;
    const quarterMs = CLIENT_LIMITS.serverTimeoutMsMax / 4;
    const written = db.bucket("users").put("ada", 1, { timeoutMs: 120_000 });
    await eventually(() => world.timers.includes(120_000) && world.timers.includes(quarterMs));
    await world.passing(quarterMs, written);
    assert.deepEqual(arrivalsMs, [0, quarterMs]);
  },
);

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
