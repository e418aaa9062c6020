/** When a read is hedged, as a table and a property. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { HedgePolicy } from "../../../src/core/config/cluster.js";
import { hedgeAfterMs, hedgePolicyText, parseHedgePolicy } from "../../../src/core/config/hedge-policy.js";

/** A replica whose median is 1 ms, p95 is 4 ms, p99 is 20 ms. */
const usualMs = (share: number) => (share <= 0.5 ? 1 : share <= 0.95 ? 4 : 20);

const POLICIES: readonly (readonly [text: string, afterMs: number | undefined])[] = [
  ["never", undefined],
  ["always", 0],
  ["tied", 2],
  ["10ms", 10],
  ["1s", 1000],
  ["p50", 1],
  ["p95", 4],
  ["p99", 20],
  ["p999", 20],
  ["p99.9", 20],
  ["p99.99", 20],
  ["1.1s", 1100],
  ["min(p99.9,1.5ms)", 1.5],
  ["min(p99,50ms)", 20],
  ["min(p99,5ms)", 5],
  ["max(p95,2ms)", 4],
  ["max(p95,5ms)", 5],
  ["max(p50,p99)", 20],
  ["min(p99, 50ms, p95)", 4],
];

for (const [text, afterMs] of POLICIES) {
  test(`hedge ${text} waits ${afterMs ?? "for ever"} ms for a usual replica`, () => {
    const policy = parseHedgePolicy(text);
    assert.ok(policy !== undefined);
    assert.equal(hedgeAfterMs(policy, usualMs), afterMs);
  });
}

test("a text that is no policy is refused", () => {
  for (const text of ["", "p", "p5", "p49", "p100", "p9999", "P95", "95", "0ms", "min()", "min(p95)", "min(p95,)"]) {
    assert.equal(parseHedgePolicy(text), undefined, text);
  }
  for (const text of [
    "max(p95,never)",
    "max(tied,2ms)",
    "min(min(p95,1ms),2ms)",
    "min(p95,1ms",
    " p95",
    "avg(p95,1ms)",
  ]) {
    assert.equal(parseHedgePolicy(text), undefined, text);
  }
});

const term: fc.Arbitrary<HedgePolicy> = fc.oneof(
  fc.record({ kind: fc.constant("after" as const), ms: fc.integer({ min: 1, max: 100_000 }) }),
  fc.record({ kind: fc.constant("quantile" as const), share: fc.integer({ min: 500, max: 999 }).map((n) => n / 1000) }),
);
const policy: fc.Arbitrary<HedgePolicy> = fc.oneof(
  term,
  fc.record({ kind: fc.constantFrom("tied" as const, "always" as const, "never" as const) }),
  fc.record({
    kind: fc.constantFrom("min" as const, "max" as const),
    of: fc.array(term, { minLength: 2, maxLength: 4 }),
  }),
);

test("the text of a policy parses to the same policy", async () => {
  await fc.assert(
    fc.property(policy, (each) =>
      assert.equal(JSON.stringify(parseHedgePolicy(hedgePolicyText(each))), JSON.stringify(each)),
    ),
  );
});
