/** The estimates of replica latency: what they learn, and what they must not. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { Latencies } from "../../../src/core/coordinator/replica-latency.js";
import { QUANTILE_ERROR } from "../../../src/util/quantile.js";
import { fraction, SplitMix32 } from "../../../src/util/seeded-random.js";

const { hedgeMsMin, hedgeUnmeasuredMs, latencyHalfLifeMs, peerProbeIntervalMs } = DEFAULT_LIMITS;

/** Replicas called a1, a2, b1: the letter is the datacenter. */
function latenciesOf(): Latencies {
  return new Latencies(DEFAULT_LIMITS, (node) => node[0] as string);
}

/** Makes `count` calls, a millisecond apart, each with a reply after `durationMs`. Returns the time afterwards. */
function respond(latencies: Latencies, node: string, durationMs: number, count = 200, startMs = 0): number {
  for (let index = 0; index < count; index++) {
    const askedMs = startMs + index;
    latencies.onResponded(latencies.onAsked(node, askedMs), askedMs + durationMs);
  }
  return startMs + count + durationMs;
}

test("the usual time of an unmeasured replica is a fixed one", () => {
  assert.equal(latenciesOf().usualMs("a1", 0.95, 0), hedgeUnmeasuredMs);
});

test("the usual time of a measured replica is its own quantile, and a millisecond at least", () => {
  const latencies = latenciesOf();
  const nowMs = respond(latencies, "a1", 6);
  const usualMs = latencies.usualMs("a1", 0.95, nowMs);
  assert.ok(usualMs >= 6 && usualMs <= 6 * QUANTILE_ERROR);
  respond(latencies, "a2", 0.1);
  assert.equal(latencies.usualMs("a2", 0.95, nowMs), hedgeMsMin);
});

test("no replica usually takes longer than three times its neighbours' median, however often it stalls", () => {
  const latencies = latenciesOf();
  respond(latencies, "a1", 2);
  respond(latencies, "a2", 2);
  const nowMs = respond(latencies, "a3", 150);
  const usualMs = latencies.usualMs("a3", 0.95, nowMs);
  assert.ok(usualMs >= 6 && usualMs <= 6 * QUANTILE_ERROR);
});

test("replicas are compared within their datacenter, so a distant one is not late because of its distance", () => {
  const latencies = latenciesOf();
  respond(latencies, "a1", 1);
  respond(latencies, "a2", 1);
  respond(latencies, "b1", 80);
  const nowMs = respond(latencies, "b2", 80);
  assert.ok(latencies.usualMs("b2", 0.95, nowMs) >= 80);
  assert.equal(latencies.isAvoided("b2", nowMs, true), false);
});

test("a replica with a call older than usual is avoided until it answers", () => {
  const latencies = latenciesOf();
  respond(latencies, "a1", 2);
  const nowMs = respond(latencies, "a2", 2);
  const call = latencies.onAsked("a1", nowMs);
  assert.equal(latencies.isAvoided("a1", nowMs + 1, true), false);
  assert.equal(latencies.isAvoided("a1", nowMs + 10, true), true);
  assert.equal(latencies.isAvoided("a2", nowMs + 10, true), false);
  latencies.onResponded(call, nowMs + 50);
  assert.equal(latencies.isAvoided("a1", nowMs + 50, true), false);
});

test("a replica whose last call got no answer is avoided until it answers, but still asked now and then", () => {
  const latencies = latenciesOf();
  const nowMs = respond(latencies, "a1", 2);
  const lost = latencies.onAsked("a1", nowMs);
  latencies.onLost(lost, nowMs + 2000);
  assert.equal(latencies.isAvoided("a1", nowMs + 2000, true), false, "a probe is due");
  const probe = latencies.onAsked("a1", nowMs + 2000);
  assert.equal(latencies.isAvoided("a1", nowMs + 2001, true), true);
  assert.equal(latencies.isAvoided("a1", nowMs + 2000 + peerProbeIntervalMs, true), false, "the next probe");
  latencies.onResponded(probe, nowMs + 2003);
  assert.equal(latencies.isAvoided("a1", nowMs + 2003, true), false);
});

test("probes are rarer while the budget for hedges is spent", () => {
  const latencies = latenciesOf();
  const nowMs = respond(latencies, "a1", 2);
  latencies.onLost(latencies.onAsked("a1", nowMs), nowMs + 1);
  assert.equal(latencies.isAvoided("a1", nowMs + peerProbeIntervalMs, true), false);
  assert.equal(latencies.isAvoided("a1", nowMs + 10 * peerProbeIntervalMs, false), true);
  assert.equal(latencies.isAvoided("a1", nowMs + 100 * peerProbeIntervalMs, false), false);
});

test("a refusal shows that a replica is up, but not how long its answers take", () => {
  const latencies = latenciesOf();
  const call = latencies.onAsked("a1", 0);
  latencies.onLost(latencies.onAsked("a1", 0), 10);
  latencies.onRefused(call, 11);
  const { samples, overdue, unanswered } = latencies.describe("a1", 11);
  assert.deepEqual({ samples, overdue, unanswered }, { samples: 1, overdue: false, unanswered: 0 });
});

test("a replica that is much slower than its neighbours is avoided until it is fast again", () => {
  const latencies = latenciesOf();
  respond(latencies, "a1", 2);
  respond(latencies, "a2", 2);
  const nowMs = respond(latencies, "a3", 30);
  assert.equal(latencies.isAvoided("a3", nowMs, true), true);
  // Only probes reach it, so this takes some half-lives.
  let probeMs = nowMs;
  while (latencies.describe("a3", probeMs).overdue) {
    assert.ok(probeMs < nowMs + 20 * latencyHalfLifeMs, "it is never restored");
    probeMs += peerProbeIntervalMs;
    for (const node of ["a1", "a2", "a3"]) latencies.onResponded(latencies.onAsked(node, probeMs - 2), probeMs);
  }
});

/**
 * A replica responds in 1 ms, except for `slowShare` of its responses, which take `slowMs`. A late call is hedged, and
 * cancelled if `recalls`. Returns the share of calls that were hedged.
 */
function hedgedShare(seed: number, slowShare: number, slowMs: number, recalls: boolean): number {
  const latencies = latenciesOf();
  const random = new SplitMix32(seed);
  respond(latencies, "a2", 1, 5000);
  const warmUp = 1000;
  const asked = 5000;
  let hedged = 0;
  for (let index = 0; index < asked + warmUp; index++) {
    const nowMs = 10 * index;
    const durationMs = fraction(random) < slowShare ? slowMs : 1;
    const call = latencies.onAsked("a1", nowMs);
    const afterMs = latencies.usualMs("a1", 0.95, nowMs);
    if (durationMs > afterMs && index >= warmUp) hedged++;
    if (durationMs > afterMs && recalls) {
      call.cancelledAtAgeMs = afterMs;
      latencies.onRefused(call, nowMs + durationMs);
    } else latencies.onResponded(call, nowMs + durationMs);
  }
  return hedged / asked;
}

const slowness = [
  fc.integer(),
  fc.double({ min: 0, max: 0.4, noNaN: true }),
  fc.integer({ min: 10, max: 300 }),
] as const;

test("cancelled calls do not make the estimates hedge more and more", async () => {
  await fc.assert(
    fc.property(...slowness, (seed, slowShare, slowMs) => {
      const hedged = hedgedShare(seed, slowShare, slowMs, true);
      assert.ok(hedged <= slowShare + 0.03, `${hedged} hedged of ${slowShare} slow`);
    }),
    { numRuns: 30 },
  );
});

test("long stalls do not make the estimates wait for them", async () => {
  await fc.assert(
    fc.property(...slowness, (seed, slowShare, slowMs) => {
      const hedged = hedgedShare(seed, slowShare, slowMs, false);
      assert.ok(hedged >= slowShare - 0.03, `${hedged} hedged of ${slowShare} slow`);
    }),
    { numRuns: 30 },
  );
});

test("ended calls are forgotten, so memory does not grow with the number of calls", () => {
  const latencies = latenciesOf();
  const nowMs = respond(latencies, "a1", 1, 10_000);
  assert.equal(latencies.describe("a1", nowMs).unanswered, 0);
});

test("the usual time falls within seconds after a busy spell, however many calls that has had", () => {
  const latencies = latenciesOf();
  for (let index = 0; index < 50_000; index++)
    latencies.onResponded(latencies.onAsked("a1", index / 10), index / 10 + 15);
  const nowMs = respond(latencies, "a1", 3, 4000, 5015);
  assert.ok(latencies.usualMs("a1", 0.95, nowMs) <= 3 * QUANTILE_ERROR);
});

test("a replica with an old open call is silent only while it replies to no other", () => {
  const latencies = latenciesOf();
  latencies.onAsked("a1", 0);
  assert.deepEqual([latencies.isSilent("a1", 100), latencies.isSilent("a1", 1000)], [false, true]);
  latencies.onResponded(latencies.onAsked("a1", 1000), 1001);
  assert.deepEqual([latencies.isSilent("a1", 1100), latencies.isSilent("a1", 1500)], [false, true]);
});
