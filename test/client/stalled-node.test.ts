/** When the client hedges the read of a silent node, after a slow start has raised its high percentiles. No real time passes. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { NodeLimits } from "../../src/client/cluster/node-limits.js";
import { KnownNodes } from "../../src/client/cluster/nodes.js";
import { type Endpoint, HEALTH } from "../../src/client/connection/endpoint.js";
import type { HttpOutcome } from "../../src/client/connection/messages.js";
import { ordinaryResponse } from "../../src/client/connection/messages.js";
import type { Pool } from "../../src/client/connection/pool.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { Drain } from "../../src/client/requests/drain.js";
import { begin } from "../../src/client/requests/operation.js";
import { type PlainBucket, PlainGets, plainPolicyOf } from "../../src/client/requests/plain-gets.js";
import type { ClientDeps } from "../../src/client/shared.js";
import { REAL_WORLD } from "../../src/client/time/world.js";
import { SimClock } from "../../src/sim/clock.js";
import { TokenBucket } from "../../src/util/token-bucket.js";
import { TransientSet } from "../../src/util/transient-map.js";

const NODES = ["n1", "n2", "n3"];
const USUAL_MS = 2;
const SLOW_START_MS = 80;
const STALL_MS = 150;
const RESPONSE: HttpOutcome = ordinaryResponse(200, { "murmur-context": "AQ" }, Buffer.alloc(0));

/** A plain get becomes an operation only when it is late, and must be hedged as if it had always been one. */
const WAYS = ["operation", "plain get"] as const;
type Way = (typeof WAYS)[number];

function testEachWay(name: string, check: (scene: Scene) => void): void {
  for (const way of WAYS) test(`${way}: ${name}`, (context) => check(new Scene(context, way)));
}

/** The calls of a client, over connections that respond after `latencyOf` on a simulated clock. */
class Scene {
  readonly clock = new SimClock();
  readonly stats = { hedgesSent: 0, hedgesWon: 0, hedgesWithoutBudget: 0, hedgesWithoutSpare: 0, retries: 0 };
  latencyOf: (node: string) => number = () => USUAL_MS;
  /** The node of each read that was cancelled. */
  readonly cancelled: string[] = [];
  private plainGets = 0;
  private readonly nodes: KnownNodes;
  private readonly deps: ClientDeps;

  constructor(
    context: TestContext,
    private readonly way: Way = "operation",
  ) {
    const { clock, stats } = this;
    const after = (delayMs: number, fn: () => void) => clock.after(delayMs, fn);
    const world = {
      ...REAL_WORLD,
      nowMs: () => clock.nowMs(),
      after,
      afterIdle: after,
      soon: (fn: () => void) => void after(0, fn),
    };
    this.nodes = new KnownNodes(
      NODES.map((node) => `http://${node}`),
      world,
      CLIENT_LIMITS,
    );
    this.nodes.ownCluster.needsVote = false;
    for (const [index, endpoint] of this.nodes.nodes.entries()) {
      const send: Pool["send"] = (_, done) => {
        const node = NODES[index] as string;
        const cancel = after(this.latencyOf(node), () => done(RESPONSE));
        const destroy = () => {
          cancel();
          return this.cancelled.push(node) > 0;
        };
        return { wasSent: true, isFramed: true, destroy, unref() {} };
      };
      Object.assign((endpoint as unknown as { pool: Pool }).pool, { send, sendInFrame: send });
    }
    context.mock.method(this.nodes, "typeOf", () => "register");
    this.deps = {
      knownNodes: this.nodes,
      limits: CLIENT_LIMITS,
      nodeLimits: new NodeLimits(CLIENT_LIMITS, world),
      retries: new TokenBucket(CLIENT_LIMITS.retryTokensMax),
      hedges: new TokenBucket(CLIENT_LIMITS.hedgeTokensMax),
      clock: { onWriteRead: () => true, onLateRead: () => true, nowUs: () => undefined },
      underWay: new TransientSet(),
      admit() {},
      drain: new Drain(),
      plainGets: new PlainGets(world),
      mayHedge: true,
      levels: {},
      timeoutMs: CLIENT_LIMITS.timeoutMs,
      world,
      stats,
    } as never;
    // A fifth of the reads are from a slow start.
    this.latencyOf = () => SLOW_START_MS;
    this.read(400);
    this.latencyOf = () => USUAL_MS;
    this.read(1600);
    Object.assign(stats, { hedgesSent: 0, hedgesWithoutSpare: 0 });
    this.cancelled.length = 0;
    assert.equal(this.plainGets > 1000, way === "plain get");
  }

  get firstNode(): Endpoint {
    return this.nodes.nodes[0] as Endpoint;
  }

  becomeBackground(): void {
    Object.assign(this.deps, { priority: "background" });
  }

  useUpBudget(): void {
    while (this.deps.hedges.spend());
  }

  /** Reads once in each millisecond, at one first owner after the other. Returns the longest latency. */
  read(count: number): number {
    const { clock, nodes } = this;
    const latenciesMs: number[] = [];
    for (let index = 0; index < count; index++) {
      const askedMs = clock.nowMs();
      const first = index % NODES.length;
      const replicas = [...nodes.nodes.slice(first), ...nodes.nodes.slice(0, first)];
      const request = () => ({ method: "GET", path: "/", headers: [], body: undefined }) as const;
      const take = () => latenciesMs.push(clock.nowMs() - askedMs) > 0;
      const what = { kind: "key", isWrite: false } as const;
      const call = { ...what, replicas, request, take, onFailed: assert.ifError };
      nodes.replicasOf = () => replicas;
      const shared = { ...this.deps, contexts: { onSeen: take } as never };
      const resume: PlainBucket["resume"] = (_key, _options, first) =>
        new Promise(() => begin(this.deps, call, { first }));
      const errors = { explain: (error: unknown) => error };
      const bucket = { name: "b", shared, errors, policy: plainPolicyOf(shared), resume };
      const plain = this.way === "plain get" ? shared.plainGets.begin(bucket, "k", {}) : undefined;
      if (plain === undefined) begin(this.deps, call, {});
      else this.plainGets++;
      clock.runUntil(askedMs + 1);
    }
    clock.runUntil(clock.nowMs() + 2 * STALL_MS);
    assert.equal(latenciesMs.length, count);
    return Math.max(...latenciesMs);
  }

  stall(nodes: readonly string[], forMs = STALL_MS, usualMs = USUAL_MS): void {
    const untilMs = this.clock.nowMs() + forMs;
    this.latencyOf = (node) => usualMs + (nodes.includes(node) ? Math.max(0, untilMs - this.clock.nowMs()) : 0);
  }
}

testEachWay("no read waits out the stall of one node, and only the few that it had got are hedged", (scene) => {
  scene.stall(["n2"]);
  assert.ok(scene.read(300) < 6 * USUAL_MS);
  assert.ok(scene.stats.hedgesSent <= 4);
});

testEachWay("while all nodes stand still, none counts as stalled", (scene) => {
  // A read that takes longer than those of the slow start is hedged by the high percentile, stall or not.
  scene.stall(NODES, SLOW_START_MS - 20);
  scene.read(300);
  assert.equal(scene.stats.hedgesSent, 0);
});

testEachWay("a node that responds to other reads has not stalled, even if one of them takes long", (scene) => {
  let reads = 0;
  scene.latencyOf = () => (++reads % 10 === 0 ? 40 : USUAL_MS);
  scene.read(300);
  assert.equal(scene.stats.hedgesSent, 0);
});

testEachWay("a stall is noticed while the machine is so busy that no response is as quick as usual", (scene) => {
  const busyMs = 4 * USUAL_MS;
  scene.stall(["n2"], STALL_MS, busyMs);
  assert.ok(scene.read(300) < 5 * busyMs);
});

testEachWay("no read waits out a stall that follows when other hedges have used up the budget", (scene) => {
  scene.useUpBudget();
  scene.stall(["n2"]);
  assert.ok(scene.read(300) < 6 * USUAL_MS);
  assert.equal(scene.stats.hedgesWithoutBudget, 0);
});

testEachWay(
  "the reads that a stalled node has lost are cancelled, but for the one whose answer tells that it is back",
  (scene) => {
    scene.stall(["n2"]);
    scene.read(300);
    assert.ok(scene.stats.hedgesSent > 1);
    assert.deepEqual(scene.cancelled, new Array(scene.stats.hedgesSent - 1).fill("n2"));
  },
);

testEachWay("a stall is noticed as quickly as ever soon after a long busy spell", (scene) => {
  scene.latencyOf = () => SLOW_START_MS;
  scene.read(3000);
  scene.latencyOf = () => USUAL_MS;
  scene.read(400);
  scene.stall(["n2"]);
  assert.ok(scene.read(300) < 6 * USUAL_MS);
});

test("other calls avoid a node that asks for a pause only briefly, and for longer while it goes on refusing", (context) => {
  const { firstNode: node, clock } = new Scene(context);
  const avoidedMsAfterRefusal = () => {
    const refusedMs = clock.nowMs();
    node.backOff(refusedMs, 1000);
    assert.equal(node.backoffMs(refusedMs), 1000);
    while (node.health(clock.nowMs()) === HEALTH.backingOff) clock.runUntil(clock.nowMs() + 1);
    return clock.nowMs() - refusedMs;
  };
  assert.deepEqual(Array.from({ length: 6 }, avoidedMsAfterRefusal), [100, 200, 400, 800, 1000, 1000]);
  clock.runUntil(clock.nowMs() + 1000);
  assert.equal(avoidedMsAfterRefusal(), 100);
});

testEachWay("a background read is hedged only after the time for which its node may let it wait", (scene) => {
  const waitMs = CLIENT_LIMITS.timeoutMs / 10;
  scene.becomeBackground();
  scene.stall(["n2"], 0.9 * waitMs);
  scene.read(300);
  assert.equal(scene.stats.hedgesSent, 0);

  scene.stall(["n2"], 5 * waitMs);
  assert.ok(scene.read(300) < 1.5 * waitMs);
  assert.ok(scene.stats.hedgesSent > 0);
});
