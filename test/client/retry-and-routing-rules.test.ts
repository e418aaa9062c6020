/** The decisions of the client, as tables: the choice of a node, retries, waits and circuit breakers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { choose, leastBusyFirst } from "../../src/client/cluster/nodes.js";
import { CircuitBreaker, HEALTH, type Health } from "../../src/client/connection/endpoint.js";
import { failureOfResponse } from "../../src/client/requests/attempt-failure.js";
import { backoffMs, backoffMsAfter, retryRuleFor } from "../../src/client/requests/retry.js";

const HIGHEST = { u32: () => 2 ** 32 - 1 };
const LOWEST = { u32: () => 0 };

test("a failed request is repeated only if that is safe, and costs a token only if it cost the cluster work", () => {
  const table: [code: string, mayHaveApplied: boolean, wasUnsent: boolean, verdict: string][] = [
    ["connection", false, true, "free"],
    ["connection", false, false, "budget"],
    ["connection", true, false, "never"],
    ["draining", false, false, "free"],
    ["unavailable", false, false, "replicas"],
    ["unavailable", true, false, "never"],
    ["clock-skew", false, false, "budget"],
    ["overloaded", false, false, "budget"],
    ["failed", false, false, "budget"],
    ["failed", true, false, "never"],
    ["disk-full", false, false, "budget"],
    ["disk-full", true, false, "never"],
    ["timeout", false, false, "budget"],
    ["timeout", true, false, "never"],
    ["internal", false, false, "budget"],
    ["bad-request", false, false, "never"],
    ["not-found", false, false, "never"],
    ["unknown-host", false, false, "never"],
    ["status-200", false, false, "never"],
  ];
  for (const [code, mayHaveApplied, wasUnsent, verdict] of table) {
    const failure = { code, mayHaveApplied, retryAfterMs: undefined };
    assert.equal(retryRuleFor(failure, wasUnsent), verdict, `${code} ${mayHaveApplied} ${wasUnsent}`);
  }
});

test("the refusal of a level names the option that the caller gave", () => {
  const detailOf = (detail: string) =>
    failureOfResponse(400, undefined, Buffer.from(JSON.stringify({ code: "bad-request", detail })), false, "n1").detail;
  assert.equal(detailOf('w takes ANY, ONE, not "ON"'), 'consistency takes ANY, ONE, not "ON"');
  assert.equal(detailOf("ttl takes a duration"), "ttl takes a duration");
});

test("a write with an unknown outcome is repeated if it counts once", () => {
  for (const [code, verdict] of [
    ["timeout", "budget"],
    ["connection", "budget"],
    ["id-reused", "never"],
  ] as const) {
    assert.equal(retryRuleFor({ code, mayHaveApplied: true, retryAfterMs: undefined }, false, true), verdict, code);
  }
});

test("a busy node rests; a node that is not busy itself, but whose replicas are, does not", () => {
  const failure = { code: "overloaded", mayHaveApplied: false, retryAfterMs: 1000 };
  const limits = { unavailableRestMs: 200 };
  assert.equal(backoffMsAfter(failure, limits), 1000);
  assert.equal(backoffMsAfter({ ...failure, required: 2 }, limits), 0);
  assert.equal(backoffMsAfter({ ...failure, code: "unavailable", retryAfterMs: undefined, required: 2 }, limits), 200);
});

test("waits before retries are random, and their bound doubles up to a limit", () => {
  const limits = { backoffMs: 10, backoffMsMax: 100 };
  const bounds = [0, 1, 2, 3, 4, 20].map((retries) => Math.round(backoffMs(retries, limits, HIGHEST)));
  assert.deepEqual(bounds, [10, 20, 40, 80, 100, 100]);
  assert.equal(backoffMs(0, limits, LOWEST), 0);
});

test("a circuit breaker opens after three broken connections in a row, or at once if the node is certainly down", () => {
  const limits = { failuresMax: 3, probeMs: 100, probeMsMax: 400 };
  const breaker = new CircuitBreaker(limits, LOWEST);
  breaker.onBroken(0);
  breaker.onBroken(1);
  breaker.onResponse();
  breaker.onBroken(2);
  breaker.onBroken(3);
  assert.equal(breaker.state, "closed");
  breaker.onBroken(4);
  assert.equal(breaker.state, "open");
  const sure = new CircuitBreaker(limits, LOWEST);
  sure.open(0);
  assert.equal(sure.state, "open");
});

test("an open circuit breaker sends one probe at a time, less and less often, and closes after a response", () => {
  const breaker = new CircuitBreaker({ failuresMax: 3, probeMs: 100, probeMsMax: 400 }, LOWEST);
  breaker.open(0);
  const probes: number[] = [];
  for (let nowMs = 0; nowMs < 2000; nowMs++) {
    if (!breaker.takeProbe(nowMs)) continue;
    probes.push(nowMs);
    assert.equal(breaker.state, "half-open");
    assert.equal(breaker.takeProbe(nowMs), false);
    breaker.onProbeFailed(nowMs);
  }
  assert.deepEqual(probes, [80, 240, 560, 880, 1200, 1520, 1840]);
  breaker.onResponse();
  assert.equal(breaker.state, "closed");
  assert.equal(breaker.takeProbe(10_000), false);
  breaker.open(10_000);
  assert.equal(breaker.takeProbe(10_100), true);
});

test("owners are preferred to other nodes, and healthy nodes to all others", () => {
  const { ready, overdue, backingOff: resting, out } = HEALTH;
  const table: [owners: Health[], others: Health[], tried: string, chosen: string | undefined][] = [
    [[ready, ready], [ready], "", "o0"],
    [[overdue, ready], [ready], "", "o1"],
    [[overdue, out], [ready], "", "x0"],
    [[overdue, out], [resting], "", "o0"],
    [[out, resting], [overdue], "", "x0"],
    [[out, out], [out], "", "o0"],
    [[ready, ready], [ready], "o0", "o1"],
    [[ready, overdue], [ready, ready], "o0 x1", "x0"],
    [[ready], [ready], "o0 x0", undefined],
    [[], [overdue, ready, ready], "", "x1"],
    [[], [ready, ready], "", "x1"],
    [[], [], "", undefined],
  ];
  for (const [owners, others, tried, chosen] of table) {
    const named = (letter: string) => (health: Health, index: number) => ({
      name: `${letter}${index}`,
      health: () => health,
      isResponding: () => false,
      callsPending: 0,
    });
    const first = owners.map(named("o"));
    const rest = others.map(named("x"));
    const left = [...first, ...rest].filter(({ name }) => tried.split(" ").includes(name));
    assert.equal(
      choose(first, [...first, ...rest], first.length + 1, left, 0)?.name,
      chosen,
      JSON.stringify([owners, others, tried]),
    );
  }
});

test("an overdue owner that still responds is preferred to a healthy node that would have to ask it", () => {
  const node = (health: Health, isResponding: boolean) => ({
    health: () => health,
    isResponding: () => isResponding,
    callsPending: 0,
  });
  const [silent, queueing, owner, other] = [
    node(HEALTH.overdue, false),
    node(HEALTH.overdue, true),
    node(HEALTH.ready, true),
    node(HEALTH.ready, true),
  ];
  assert.equal(choose([silent, queueing], [other], 0, [], 0), queueing);
  assert.equal(choose([queueing, owner], [other], 0, [], 0), owner);
  assert.equal(choose([silent], [other], 0, [], 0), other);
});

test("among healthy nodes, the one with the fewest pending calls is chosen", () => {
  const { ready, overdue } = HEALTH;
  const named = (name: string, health: Health, callsPending: number) => ({
    name,
    callsPending,
    health: () => health,
    isResponding: () => false,
  });
  const all = [named("a", ready, 4000), named("b", ready, 3999), named("c", overdue, 0), named("d", ready, 4000)];
  for (const start of all.keys()) assert.equal(choose([], all, start, [], 0)?.name, "b");
});

test("a range goes to the preferred replica, unless another one in its datacenter has fewer pending calls", () => {
  const orderOf = (...pending: number[]) => {
    const replicas = pending.map((callsPending, index) => ({ index, callsPending, datacenter: index < 3 ? "a" : "b" }));
    return leastBusyFirst(replicas).map(({ index }) => index);
  };
  assert.deepEqual(orderOf(), []);
  assert.deepEqual(orderOf(0, 0, 0, 0), [0, 1, 2, 3]);
  assert.deepEqual(orderOf(2, 2, 1, 0), [2, 0, 1, 3]);
  assert.deepEqual(orderOf(1, 1, 1, 0), [0, 1, 2, 3]);
});
