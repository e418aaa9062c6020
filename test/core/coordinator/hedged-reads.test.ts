/** Hedged reads on virtual time: replicas that stall or are sometimes slow, budgets, cancelled calls. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { DEFAULT_HEDGE, type Hedge } from "../../../src/core/config/cluster.js";
import { parseHedgePolicy } from "../../../src/core/config/hedge-policy.js";
import type { ReadOutcome, ReadRequest } from "../../../src/core/coordinator/requests.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const DEADLINE_MS = 2000;

function hedgeOf(text: string, budgetPercent = DEFAULT_HEDGE.budgetPercent): Hedge {
  const after = parseHedgePolicy(text);
  assert.ok(after !== undefined);
  return { after, budgetPercent };
}

function requestOf(key: string, hedge: Hedge): ReadRequest {
  return { bucket: "b", key: utf8(key), level: "QUORUM", timeoutMs: DEADLINE_MS, hedge, readRepair: true };
}

/** Three nodes that respond in a millisecond or less. */
function clusterOf(options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed: "hedge", ...options });
  cluster.network.weather = { ...cluster.network.weather, delayMsMin: 0.1, delayMsMax: 0.5 };
  cluster.startAll();
  return cluster;
}

interface Load {
  readonly reads: number;
  readonly everyMs: number;
  readonly hedge: Hedge;
}

/**
 * Reads at n1 on a fixed schedule, whether the last one has its response or not. Returns the latencies in milliseconds,
 * sorted.
 */
function load(cluster: SimCluster, { reads, everyMs, hedge }: Load): number[] {
  const latenciesMs: number[] = [];
  for (let index = 0; index < reads; index++) {
    cluster.clock.after(index * everyMs, () => {
      const askedMs = cluster.clock.nowMs();
      cluster.member("n1").read(requestOf(`key ${index % 97}`, hedge), (outcome) => {
        assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
        latenciesMs.push(cluster.clock.nowMs() - askedMs);
      });
    });
  }
  cluster.run(reads * everyMs + DEADLINE_MS);
  assert.equal(latenciesMs.length, reads);
  return latenciesMs.sort((a, b) => a - b);
}

function at(sorted: readonly number[], share: number): number {
  return sorted[Math.min(sorted.length - 1, Math.ceil(share * sorted.length))] as number;
}

/** Stops a node for 150 ms in each second, as SIGSTOP does. */
function stall(cluster: SimCluster, node: string, seconds: number): void {
  for (let second = 0; second < seconds; second++) {
    cluster.clock.after(second * 1000 + ((second * 377) % 850), () => {
      cluster.network.pause(node);
      cluster.nodeClock(node).pause();
      cluster.clock.after(150, () => {
        cluster.network.resume(node);
        cluster.nodeClock(node).resume();
      });
    });
  }
}

function hedgesOf(cluster: SimCluster, outcome: string): number {
  return cluster.meter("n1").value("murmur_hedges_total", { outcome });
}

/** The nodes that n1 asks first for a key, without spares. */
function nodesAsked(cluster: SimCluster): string[] {
  const outcome = cluster.read("n1", requestOf("ada", hedgeOf("2ms")));
  assert.ok(outcome.ok);
  return outcome.replicas.filter(({ role }) => role !== "hedge").map(({ node }) => node);
}

/** Prints what hedging has gained, and what it has cost. */
function report(context: TestContext, neverMs: number, { p999Ms, extra }: { p999Ms: number; extra: number }): void {
  const percent = (100 * extra).toPrecision(2);
  context.diagnostic(
    `p99.9 ${neverMs.toFixed(0)} ms unhedged, ${p999Ms.toFixed(1)} ms hedged, ${percent} % extra reads`,
  );
}

const PLENTY = { reads: 20_000, everyMs: 1 };

test("a replica that stalls 15 % of the time hardly changes the p99.9, at the cost of a few extra reads; without hedging it does", (context) => {
  const results = ["never", "max(p95,2ms)"].map((text) => {
    const cluster = clusterOf();
    stall(cluster, "n2", 20);
    const sorted = load(cluster, { ...PLENTY, hedge: hedgeOf(text) });
    return { p999Ms: at(sorted, 0.999), extra: hedgesOf(cluster, "sent") / PLENTY.reads };
  });
  const [never, hedged] = results as [(typeof results)[0], (typeof results)[0]];
  assert.equal(never.extra, 0);
  report(context, never.p999Ms, hedged);
  assert.ok(hedged.p999Ms < 10, `hedged p99.9 is ${hedged.p999Ms} ms`);
  assert.ok(hedged.extra < 0.02, `${hedged.extra} extra`);
});

test("with a fixed time as policy, a spare is asked after that time", () => {
  const cluster = clusterOf();
  load(cluster, { reads: 200, everyMs: 1, hedge: hedgeOf("never") });
  cluster.network.pause("n2");
  const slowestMs = load(cluster, { reads: 3, everyMs: 0.1, hedge: hedgeOf("10ms") })[2] as number;
  assert.ok(slowestMs >= 10 && slowestMs < 15, `${slowestMs} ms`);
});

test("if one answer in fifty is late by 100 ms, the p99.9 is a fraction of that without hedging", (context) => {
  const results = ["never", "max(p95,2ms)"].map((text) => {
    const cluster = clusterOf();
    let frames = 0;
    // n2 is slow for one frame in fifty.
    const grayness = () => cluster.network.slow("n2", ++frames % 50 === 0 ? 300 : 1);
    for (let ms = 0; ms < PLENTY.reads; ms += 2) cluster.clock.after(ms, grayness);
    const sorted = load(cluster, { ...PLENTY, hedge: hedgeOf(text) });
    return { p999Ms: at(sorted, 0.999), extra: hedgesOf(cluster, "sent") / PLENTY.reads };
  });
  const [never, hedged] = results as [(typeof results)[0], (typeof results)[0]];
  report(context, never.p999Ms, hedged);
  assert.ok(never.p999Ms > 8 * hedged.p999Ms, `${never.p999Ms} against ${hedged.p999Ms} ms`);
  assert.ok(hedged.extra < 0.04, `${hedged.extra} extra`);
});

test("with few reads and a replica that is always late, most reads are fast although only a few may be hedged", () => {
  const cluster = clusterOf({ limits: { hedgeTokensMax: 5 } });
  cluster.network.slow("n2", 300);
  const sorted = load(cluster, { reads: 1000, everyMs: 200, hedge: DEFAULT_HEDGE });
  assert.ok(at(sorted, 0.95) < 10, `p95 is ${at(sorted, 0.95)} ms`);
});

test("when all replicas are slow, no more reads are hedged than the budget allows", () => {
  const cluster = clusterOf({ limits: { hedgeTokensMax: 10 } });
  load(cluster, { reads: 1000, everyMs: 1, hedge: hedgeOf("2ms") });
  for (const node of ["n2", "n3"]) cluster.network.slow(node, 100);
  const before = hedgesOf(cluster, "sent");
  load(cluster, { reads: 2000, everyMs: 1, hedge: hedgeOf("2ms", 5) });
  const sent = hedgesOf(cluster, "sent") - before;
  assert.ok(sent <= 2000 * 0.05 + 10, `${sent} sent`);
  assert.ok(sent >= 90, `${sent} sent`);
  assert.ok(hedgesOf(cluster, "refused") > 1000);
});

test("reads that wait for a replica when it dies ask a spare, although no further read refills the budget", () => {
  const cluster = clusterOf({ limits: { hedgeTokensMax: 5 } });
  cluster.crash("n2");
  load(cluster, { reads: 200, everyMs: 0, hedge: hedgeOf("2ms") });
  assert.ok(hedgesOf(cluster, "refused") > 0, "the budget was spent while the replica was only late");
});

test("replicas that are very late, but go on responding, get no spares beyond the budget", () => {
  const cluster = clusterOf({ limits: { hedgeTokensMax: 5 } });
  for (const node of ["n2", "n3"]) cluster.network.slow(node, 800);
  let sentEarly = 0;
  // Until its first response, a late replica cannot be told from a dead one.
  cluster.clock.after(2000, () => (sentEarly = hedgesOf(cluster, "sent")));
  const sorted = load(cluster, { reads: 5000, everyMs: 1, hedge: hedgeOf("2ms", 0) });
  assert.ok(at(sorted, 0.5) > 400, `the median is ${at(sorted, 0.5)} ms`);
  const sent = hedgesOf(cluster, "sent") - sentEarly;
  assert.equal(sent, 0);
});

test("each spare is counted as won or wasted, and the client sees which replica was hedged", () => {
  const cluster = clusterOf();
  stall(cluster, "n2", 5);
  load(cluster, { reads: 5000, everyMs: 1, hedge: hedgeOf("2ms") });
  assert.ok(hedgesOf(cluster, "won") > 0);
  assert.equal(hedgesOf(cluster, "sent"), hedgesOf(cluster, "won") + hedgesOf(cluster, "wasted"));
});

test("the policy `always` asks one spare at once, and only one; `never` asks none", () => {
  const cluster = clusterOf({ nodes: 5, replication: 5 });
  const asked = (text: string) => {
    const outcome = cluster.read("n1", requestOf("k", hedgeOf(text, 0)));
    assert.ok(outcome.ok);
    return outcome.replicas.length;
  };
  assert.equal(asked("always"), 4);
  assert.equal(asked("never"), 3);
  cluster.network.pause("n2");
  cluster.network.pause("n3");
  cluster.network.pause("n4");
  cluster.network.pause("n5");
  const silent = cluster.read("n1", requestOf("k", hedgeOf("never")));
  assert.equal(silent.ok, false);
  assert.equal(silent.ok ? 0 : silent.failure.replicas.length, 3);
});

test("an overdue owner is not asked first until it answers again", () => {
  const cluster = clusterOf();
  const [, preferred] = nodesAsked(cluster) as [string, string];
  load(cluster, { reads: 500, everyMs: 1, hedge: hedgeOf("2ms") });
  cluster.network.pause(preferred);
  const met = cluster.read("n1", requestOf("ada", hedgeOf("2ms")));
  assert.ok(met.ok && met.replicas.some(({ role }) => role === "hedge"));
  assert.ok(!nodesAsked(cluster).includes(preferred));
  cluster.network.resume(preferred);
  cluster.run(10);
  assert.ok(nodesAsked(cluster).includes(preferred));
});

test("only one key of a batch probes a late replica: the spares for all keys would empty the budget", () => {
  const cluster = clusterOf();
  const reads = Array.from({ length: 100 }, (_, index) => requestOf(`key ${index}`, DEFAULT_HEDGE));
  const ask = () => {
    const askedMs = cluster.clock.nowMs();
    cluster.batch("n1", { reads, writes: [] });
    const tookMs = cluster.clock.nowMs() - askedMs;
    // Now the next probe is due.
    cluster.run(200);
    return tookMs;
  };
  for (let batch = 0; batch < 30; batch++) ask();
  cluster.network.slow("n2", 300);
  const tookMs = Array.from({ length: 50 }, ask);
  assert.ok(Math.max(...tookMs) < 20, `${Math.max(...tookMs)} ms`);
  assert.equal(hedgesOf(cluster, "refused"), 0);
});

test("hedging waits while the node's own event loop lags, because the answers may lie in its sockets", () => {
  const cluster = clusterOf();
  load(cluster, { reads: 200, everyMs: 1, hedge: hedgeOf("2ms") });
  const before = hedgesOf(cluster, "sent");
  let outcome: ReadOutcome | undefined;
  cluster.member("n1").read(requestOf("ada", hedgeOf("2ms")), (result) => {
    outcome = result;
  });
  cluster.run(0);
  cluster.network.pause("n1");
  cluster.nodeClock("n1").pause();
  cluster.run(150);
  // Timers run before replies are read: the worse order.
  cluster.nodeClock("n1").resume();
  cluster.network.resume("n1");
  cluster.runUntil(() => outcome !== undefined);
  assert.deepEqual([hedgesOf(cluster, "sent"), hedgesOf(cluster, "postponed")], [before, 1]);
});

test("a node whose event loop lags all the time still hedges, after a few times its lag", () => {
  const cluster = clusterOf();
  load(cluster, { reads: 200, everyMs: 1, hedge: hedgeOf("2ms") });
  const [, stalled] = nodesAsked(cluster) as [string, string];
  cluster.network.pause(stalled);
  let outcome: ReadOutcome | undefined;
  cluster.member("n1").read(requestOf("ada", hedgeOf("2ms")), (result) => {
    outcome = result;
  });
  cluster.run(0);
  // Each pass of the event loop takes 10 ms, and timers run at its end.
  for (let pass = 0; pass < 5; pass++) {
    cluster.nodeClock("n1").pause();
    cluster.run(10);
    cluster.nodeClock("n1").resume();
    cluster.run(0);
  }
  assert.equal(outcome?.ok, true);
});

test("a replica that was asleep finds the late requests cancelled, and refuses them without a read", () => {
  const cluster = clusterOf();
  load(cluster, { reads: 200, everyMs: 1, hedge: hedgeOf("2ms") });
  const [, node] = nodesAsked(cluster) as [string, string];
  let reads = 0;
  const storage = cluster.storage(node);
  const durable = storage.durable.bind(storage);
  storage.durable = (key) => {
    reads++;
    return durable(key);
  };
  cluster.network.pause(node);
  assert.ok(cluster.read("n1", requestOf("ada", hedgeOf("2ms"))).ok);
  cluster.run(20);
  cluster.network.resume(node);
  cluster.run(20);
  assert.equal(reads, 0);
  assert.equal(
    cluster
      .member("n1")
      .latency()
      .peers.find((peer) => peer.node === node)?.unanswered,
    0,
  );
});

test("of two tied requests, whichever still waits in a queue is cancelled there, and the budget gets it back", () => {
  // Each read needs the only token of the budget.
  const cluster = clusterOf({ limits: { hedgeTokensMax: 1 } });
  load(cluster, { reads: 200, everyMs: 1, hedge: hedgeOf("never", 0) });
  const count = () => ["sent", "won", "wasted", "cancelled"].map((outcome) => hedgesOf(cluster, outcome));
  for (const [winner, counted] of [
    ["spare", [1, 1, 0, 1]],
    ["first", [2, 1, 1, 2]],
  ] as const) {
    const [, first] = nodesAsked(cluster) as [string, string];
    const spare = first === "n2" ? "n3" : "n2";
    let outcome: ReadOutcome | undefined;
    for (const node of [first, spare]) cluster.network.pause(node);
    cluster.member("n1").read(requestOf("ada", hedgeOf("tied", 0)), (result) => {
      outcome = result;
    });
    cluster.run(10);
    cluster.network.resume(winner === "first" ? first : spare);
    cluster.runUntil(() => outcome !== undefined);
    cluster.run(1);
    cluster.network.resume(winner === "first" ? spare : first);
    cluster.run(1000);
    assert.deepEqual(count(), counted, `${winner} answers`);
  }
});

test("a listing cancels requests to a replica that stands still, and counts those that were in time", () => {
  const cluster = clusterOf();
  cluster.network.pause("n2");
  const request = { bucket: "b", keysMax: 10, level: "QUORUM", after: undefined, timeoutMs: DEADLINE_MS } as const;
  assert.ok(cluster.list("n1", { ...request, hedge: hedgeOf("1ms", 100) }).ok);
  cluster.network.resume("n2");
  cluster.run(100);
  // It executes those that it reads before their cancellation has come.
  assert.ok(hedgesOf(cluster, "cancelled") > 0);
});

test("a node that the client has found late is asked last, but still counts", () => {
  const cluster = clusterOf();
  const asked = (lateNode: string, level: ReadRequest["level"] = "QUORUM") => {
    const outcome = cluster.read("n1", { ...requestOf("ada", hedgeOf("never")), lateNode, level });
    assert.ok(outcome.ok);
    return outcome.replicas.map(({ node }) => node);
  };
  assert.deepEqual(asked("n2"), ["n1", "n3"]);
  assert.deepEqual(asked("n3"), ["n1", "n2"]);
  assert.deepEqual(asked("n2", "ALL"), ["n1", "n3", "n2"]);
  assert.deepEqual(asked("n1"), asked("nobody"));
});
