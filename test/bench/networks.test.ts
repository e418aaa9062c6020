/** How the bench `networks` judges its cells, and when its calls are due. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { FURTHER_KINDS, KINDS, SIZES } from "../../bench/networks/calls.js";
import { CONDITIONS } from "../../bench/networks/conditions.js";
import { confirmedMarks, doubtAbout } from "../../bench/networks/marks.js";
import { PLANS } from "../../bench/networks/networks.js";
import type { Sample } from "../../bench/networks/round.js";
import { DOWNLOADING, MIXED, NEW_CLIENT, scheduleOf } from "../../bench/networks/schedule.js";
import { type Outcome, type Verdict, verdictOf } from "../../bench/networks/verdict.js";

/** So many calls for each time, or for a failure. */
type Counts = Readonly<Record<number | string, number>>;

function callsOf(counts: Counts): Outcome[] {
  return Object.entries(counts).flatMap(([key, count]) =>
    Array(count).fill(key === "failed" ? { tookMs: 1, error: "timeout" } : { tookMs: Number(key) }),
  );
}

const VERDICTS: readonly (readonly [what: string, calls: Counts, earlier: Counts, Verdict])[] = [
  ["the same times", { 300: 20 }, { 300: 20 }, "fine"],
  ["shorter times", { 30: 20 }, { 300: 20 }, "fine"],
  ["exactly twice as long", { 600: 20 }, { 300: 20 }, "fine"],
  ["just over twice as long", { 601: 20 }, { 300: 20 }, "over twice as long"],
  ["many times as long, within the floor", { 103: 20 }, { 3: 20 }, "fine"],
  ["a far round trip in place of a near one", { 303: 20 }, { 3: 20 }, "over twice as long"],
  ["a stall that meets a few calls", { 3: 86, 900: 14 }, { 3: 100 }, "fine"],
  ["a slow minority", { 3: 85, 900: 15 }, { 3: 100 }, "over twice as long"],
  ["a quick minority that has become slow", { 1500: 100 }, { 200: 20, 1500: 80 }, "over twice as long"],
  ["a median that changes sides", { 3: 45, 303: 55 }, { 3: 55, 303: 45 }, "fine"],
  ["two slow calls of eight", { 50: 6, 900: 2 }, { 50: 8 }, "fine"],
  ["one slow call of two", { 50: 1, 900: 1 }, { 50: 2 }, "fine"],
  ["two slow calls of two", { 900: 2 }, { 50: 2 }, "over twice as long"],
  ["a single call", { 900: 1 }, { 50: 1 }, "fine"],
  ["one failure", { 3: 99, failed: 1 }, { 3: 100 }, "fine"],
  ["two failures", { 3: 98, failed: 2 }, { 3: 100 }, "newly fails"],
  ["a few more failures among many", { 3: 70, failed: 30 }, { 3: 80, failed: 20 }, "fine"],
  ["many more failures", { 3: 60, failed: 40 }, { 3: 80, failed: 20 }, "newly fails"],
  ["failures in both builds", { failed: 20 }, { failed: 20 }, "fine"],
  ["slow successes in place of quick failures", { 4000: 20 }, { failed: 20 }, "fine"],
];

test("a cell is marked if its calls newly fail or take over twice as long, and not for noise", () => {
  for (const [what, calls, earlier, verdict] of VERDICTS)
    assert.equal(verdictOf(callsOf(calls), callsOf(earlier)), verdict, what);
});

/** A sample with the time of each cell. */
function sampleOf(name: string, cells: Readonly<Record<string, number>>): Sample {
  const calls = Object.entries(cells).flatMap(([cell, tookMs]) => Array(8).fill({ cell, tookMs }));
  return { build: { name, folder: name }, calls, idlePercent: 50 };
}

test("each build is judged against all that follow it, and a mark needs a second round", async () => {
  const [quick, slow] = [
    { get: 5, put: 5 },
    { get: 500, put: 500 },
  ];
  const first = [sampleOf("new", quick), sampleOf("last", slow), sampleOf("old", quick)];
  const marks = await confirmedMarks(first, async (builds) => {
    assert.deepEqual(builds, [first[1]?.build, first[2]?.build]);
    return [sampleOf("last", { ...quick, get: 500 }), sampleOf("old", quick)];
  });
  const texts = [marks.confirmed, marks.unconfirmed].map((some) =>
    some.map(({ cell, judged, earlier }) => `${cell}: ${judged.build.name} against ${earlier.build.name}`),
  );
  assert.deepEqual(texts, [["get: last against old"], ["put: last against old"]]);

  const none = await confirmedMarks(first.slice(0, 2), () => assert.fail("a round without marks is not repeated"));
  assert.deepEqual(none, { confirmed: [], unconfirmed: [] });
});

test("a round proves nothing on full cores, or if most calls fail in every build", () => {
  const healthy = sampleOf("new", { get: 5 });
  const failing = { ...healthy, calls: healthy.calls.map((call) => ({ ...call, error: "refused" })) };
  assert.equal(doubtAbout([healthy, failing], 10), undefined);
  assert.match(`${doubtAbout([healthy, { ...healthy, idlePercent: 9 }], 10)}`, /too busy/);
  assert.match(`${doubtAbout([failing, failing], 10)}`, /failed in every build \(refused\)/);
});

test("under each condition, every cell has enough calls to be marked", () => {
  const cells = KINDS.flatMap((kind) => SIZES.flatMap((size) => [kind, MIXED].map((client) => [kind, size, client])));
  for (const condition of CONDITIONS) {
    const schedule = scheduleOf(condition, PLANS.full.lastingMs);
    for (const cell of cells) {
      const { length } = schedule.filter(({ kind, size, client }) => `${[kind, size, client]}` === `${cell}`);
      const verdict = verdictOf(callsOf({ 900: length }), callsOf({ 50: length }));
      assert.equal(verdict, "over twice as long", `${condition.name}: ${cell}`);
    }
  }
});

test("a far client and far replicas have every kind of call, at a round trip of 30 % of the timeout", () => {
  const conditions = CONDITIONS.filter(({ hasEveryKind }) => hasEveryKind);
  const shares = conditions.map(({ route, layout, timeoutMs = 0 }) => ({
    client: route.kind === "link" ? (2 * route.delayMs) / timeoutMs : 0,
    replicas: (2 * Number(layout.options.distanceMs ?? 0)) / timeoutMs,
  }));
  assert.deepEqual(shares, [
    { client: 0.3, replicas: 0 },
    { client: 0, replicas: 0.3 },
  ]);

  const cells = [...KINDS, ...FURTHER_KINDS].flatMap((kind) =>
    [kind, MIXED, NEW_CLIENT].map((client) => [kind, client]),
  );
  for (const condition of conditions) {
    const small = scheduleOf(condition, PLANS.full.lastingMs).filter(({ size }) => size === "small");
    for (const cell of cells) {
      const { length } = small.filter(({ kind, client }) => `${[kind, client]}` === `${cell}`);
      const verdict = verdictOf(callsOf({ 900: length }), callsOf({ 50: length }));
      assert.equal(verdict, "over twice as long", `${condition.name}: ${cell}`);
    }
  }
});

test("small calls that wait behind a download would be marked", () => {
  const schedule = CONDITIONS.flatMap((condition) => scheduleOf(condition, PLANS.full.lastingMs));
  for (const small of ["get", "put", "range"]) {
    const { length } = schedule.filter(
      ({ client, kind, size }) => client === DOWNLOADING && kind === small && size === "small",
    );
    // Only every other download has the higher limit.
    const calls = callsOf({ 10: length / 2, 400: length / 2 });
    assert.equal(verdictOf(calls, callsOf({ 10: length })), "over twice as long", small);
  }
});
