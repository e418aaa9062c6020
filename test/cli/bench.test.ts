/**
 * What `murmur bench` decides without a cluster: its slots, the settings of its own cluster, its verdict, and its page.
 *
 * bench-rounds.json has 40 seconds of real reads with one policy, on a busy machine: for each second the buckets of its
 * histogram with their counts. The quicker four fifths of all reads are in one bucket.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { refusalOf } from "../../bench/hedging/comparison.js";
import { REASONS } from "../../bench/shared/refusals.js";
import type { Measurement } from "../../src/cli/bench/measure.js";
import { optionsLike } from "../../src/cli/bench/own-cluster.js";
import { resultHtml } from "../../src/cli/bench/page.js";
import { type BenchOptions, settingsOf, slotsOf, withFittedRate } from "../../src/cli/bench/settings.js";
import { resultText } from "../../src/cli/bench/text.js";
import { judged } from "../../src/cli/bench/verdict.js";
import { buildProgram } from "../../src/cli/program.js";
import { parseClusterFile } from "../../src/cluster-file/cluster-file.js";
import { DEFAULT_LIMITS } from "../../src/core/config/limits.js";
import { machineTimeIn } from "../../src/testing/load/machine-time.js";
import { type Counts, Histogram, type LoadReport, merged, samplesFor } from "../../src/testing/load/report.js";
import { SeededRandom, shuffled } from "../../src/util/seeded-random.js";

const RECORDED: Counts[] = JSON.parse(
  readFileSync(new URL("../../../test/cli/bench-rounds.json", import.meta.url), "utf8"),
);

function defaults(): BenchOptions {
  const { commands } = buildProgram({ exitCode: 0, json: false });
  return commands.find((command) => command.name() === "bench")?.opts() as BenchOptions;
}

const COMPARING = settingsOf({ ...defaults(), compare: true, fault: "stall" }, "linux");

/** So many rounds of a thousand reads, of which `slow` take `slowMs`, and the others 1 ms. */
function rounds(count: number, slowMs: number, slow = 50): Counts[] {
  const histogram = new Histogram();
  for (let read = 0; read < 1000; read++) histogram.record(read < slow ? slowMs : 1);
  return Array.from({ length: count }, () => histogram.toCounts());
}

function side(readRounds: readonly Counts[], changed: Partial<LoadReport> = {}): LoadReport {
  return {
    readRounds,
    writeRounds: [],
    writes: [],
    waits: [],
    errors: [],
    answered: merged(readRounds).count,
    missing: 0,

    nodeHedges: 500,
    clientHedges: 100,
    clientHeldBack: { withoutBudget: 3, withoutSpare: 4 },
    seconds: readRounds.length,
    overrunSeconds: 0,
    cpuMicros: 1,
    machineTime: { all: 1000, idle: 600, stolen: 0 },
    loopLagMs: 0,
    ...changed,
  };
}

function judge(sides: readonly LoadReport[], changed: Partial<Measurement> = {}) {
  return judged({
    settings: COMPARING,
    setup: {
      urls: ["http://127.0.0.1:1"],
      via: "client",
      replication: 3,
      consistency: { read: "QUORUM", write: "QUORUM" },
      hedge: "p95",
    },
    sides,
    floor: side(rounds(20, 2)),
    isComplete: true,
    clusterCounts: undefined,
    fitted: undefined,
    ...changed,
  });
}

const STALLED = side(rounds(20, 150));
const HEDGED = side(rounds(20, 9));

test("on real reads of one policy, split in two, a gain is claimed in at most one of twenty", () => {
  const random = new SeededRandom("split");
  const kinds = Array.from({ length: 40 }, () => {
    // As in a run: two seconds are a round, and chance decides which side gets the first.
    const pairs = Array.from({ length: 20 }, (_, round) => shuffled(random, RECORDED.slice(2 * round, 2 * round + 2)));
    const { kind, sentence } = judge([0, 1].map((index) => side(pairs.map((pair) => pair[index] as Counts)))).verdict;
    if (kind === "unknown") assert.match(sentence, /the confidence interval of their ratio .* includes 1/);
    return kind;
  });
  assert.ok(kinds.filter((kind) => kind === "gain").length <= 2, kinds.join());
});

test("one burst is no gain, however many reads it has; a difference in every round is", () => {
  const burst = side([...rounds(19, 9), ...rounds(1, 150, 25)]);
  assert.equal(judge([burst, HEDGED]).verdict.kind, "unknown");
  const { sentence } = judge([STALLED, HEDGED]).verdict;
  assert.match(
    sentence,
    /^With hedging the slowest read in a thousand \(p99\.9\) took 9\.0 ms in place of 1[45]\d, for 3\.0 % more reads\.$/,
  );
  assert.match(judge([HEDGED, STALLED]).verdict.sentence, /^Hedging did harm/);
  assert.match(
    judge([STALLED, burst]).verdict.sentence,
    /^With hedging the slowest read in a hundred \(p99\) took 9\.0 ms/,
  );
});

test("nothing is told of a run that was not sound, and only errors and a stop fail it", () => {
  const cases = [
    [judge([STALLED, { ...HEDGED, nodeHedges: 0, clientHedges: 0 }]), /no hedge was sent/, false],
    [judge([STALLED, HEDGED], { floor: side(rounds(20, 60)) }), /too busy: p99 of its floor/, false],
    [judge([STALLED, { ...HEDGED, waits: rounds(1, 60)[0] as Counts }]), /too busy: requests left/, false],
    [judge([STALLED, { ...HEDGED, seconds: 30, overrunSeconds: 10 }]), /asked 1,000\/s, reached 800\/s/, false],
    [judge([side(rounds(7, 150)), side(rounds(7, 9))]), /--seconds 8/, false],
    [judge([STALLED, { ...HEDGED, errors: [["unavailable", 500]] }]), /500 of 40,500 requests failed/, true],
    [judge([STALLED, HEDGED], { isComplete: false }), /stopped before its end/, true],
  ] as const;
  for (const [{ verdict, hasFailed }, reason, fails] of cases) {
    assert.match(verdict.sentence, reason);
    assert.deepEqual([verdict.kind, hasFailed], ["unknown", fails]);
  }
});

test("the result says how busy the machine was and which hedges were held back, and advises a lower rate", () => {
  const clusterCounts = { reads: 1, hedges: new Map(Object.entries({ refused: 1, postponed: 2 })) };
  const calm = judge([STALLED, HEDGED], { clusterCounts });
  assert.deepEqual(calm.warnings, []);
  assert.match(resultText(calm), /machine: 60 % of the CPU time was idle, and 0 % was stolen/);
  assert.match(
    resultText(calm),
    /by nodes 1 for their budget, 2 for their own lag; by the client 3 for its budget, 4 as/,
  );
  const full = judge([STALLED, { ...HEDGED, machineTime: { all: 100, idle: 15, stolen: 13 } }]);
  assert.match(full.warnings.join("\n"), /only 15 % .* --rate 600\n.*has taken 13 %/);
});

test("only the cores that the process may use count for the idle time", () => {
  const stat =
    "cpu  9 9 9 9 9 9 9 9 9 9\ncpu0 10 0 5 70 5 0 0 10 7 0\ncpu1 0 0 0 100 0 0 0 0 0 0\ncpu2 50 0 0 50 0 0 0 0 0 0\n";
  assert.deepEqual(machineTimeIn(stat, "Cpus_allowed_list:\t0,2-3\n"), { all: 200, idle: 125, stolen: 10 });
  assert.deepEqual(machineTimeIn(stat, ""), { all: 300, idle: 225, stolen: 10 });
});

test("the defaults give p99.9 enough reads, and a comparison with a fault takes under 90 seconds of slots", () => {
  assert.ok(COMPARING.rate * COMPARING.seconds > 1.5 * samplesFor(0.999));
  assert.ok(slotsOf(COMPARING, new SeededRandom(1)).length + COMPARING.warmUpSeconds < 90);
});

test("only a comparison on its own cluster fits its rate, and given options hold", () => {
  const own = { ...defaults(), compare: true, fault: "late" } as const;
  const calls = [own, { ...own, rate: "1000" }, { ...own, compare: false }, { ...defaults(), compare: true }];
  assert.deepEqual(
    calls.map((options) => settingsOf(options).fitsRate),
    [true, false, false, false],
  );

  const secondsAt = (rate: number, more = {}) => withFittedRate(settingsOf({ ...own, ...more }), rate).seconds;
  assert.deepEqual([secondsAt(1000), secondsAt(300), secondsAt(300, { mix: "A" })], [20, 35, 70]);
  assert.equal(secondsAt(300, { seconds: "20" }), 20);
});

test("a fitted run says why it has its rate, and at a low rate gives the floor enough reads for a p99.9 too", () => {
  const settings = withFittedRate(COMPARING, 150);
  const counted = slotsOf(settings, new SeededRandom(1)).filter(({ round }) => round !== undefined);
  assert.deepEqual(
    [0, 1, 2].map((index) => counted.filter(({ side }) => side === index).length),
    [70, 70, 70],
  );

  const text = resultText(judge([STALLED, HEDGED], { settings, fitted: { rate: 150, idlePercent: 52 } }));
  assert.match(text, /^rate: .* half of the CPU time idle; a trial of 150 a second left 52 %$/m);
});

test("a run is kept from the docs for a busy machine or an overload, but never for its outcome", () => {
  const refusal = (changed: Partial<LoadReport>) => refusalOf(judge([STALLED, { ...HEDGED, ...changed }]));
  assert.equal(refusal({ machineTime: { all: 100, idle: 15, stolen: 0 } }), REASONS.busy);
  assert.equal(refusal({ machineTime: { all: 100, idle: 50, stolen: 13 } }), REASONS.busy);
  assert.equal(refusal({ waits: rounds(1, 60)[0] as Counts }), REASONS.busy);
  assert.equal(refusal({ seconds: 30, overrunSeconds: 10 }), REASONS.overloaded);
  for (const outcome of [STALLED, side(rounds(20, 300)), { errors: [["unavailable", 5000]] } as const])
    assert.equal(refusal(outcome), undefined);
});

test("each policy warms up and gets its seconds, none is always first, and a running cluster gets no gap", () => {
  for (const fault of ["stall", undefined] as const) {
    const slots = slotsOf({ ...COMPARING, fault, seconds: 100 }, new SeededRandom(1));
    for (const policy of [0, 1]) {
      const own = slots.filter(({ side }) => side === policy);
      assert.deepEqual([own[0]?.round, own.filter(({ round }) => round !== undefined).length], [undefined, 100]);
    }
    const counted = slots.filter(({ side, round }) => side < 2 && round !== undefined);
    assert.equal(new Set(counted.filter((_, index) => index % 2 === 0).map(({ side }) => side)).size, 2);
    if (fault === undefined) assert.match(slots.map(({ side }) => side).join(""), /^2+[01]+2+$/);
  }
});

test("where processes cannot be paused, stall is refused and late is named", () => {
  assert.throws(() => settingsOf({ ...defaults(), fault: "stall" }, "win32"), { exitCode: 2, message: /--fault late/ });
  assert.equal(settingsOf({ ...defaults(), fault: "late" }, "win32").fault, "late");
});

test("its own cluster has five nodes at most, from all datacenters, and the defaults of production", () => {
  const nodes = Array.from({ length: 8 }, (_, index) => {
    return {
      id: `n${index}`,
      host: "127.0.0.1",
      http: 1000 + index,
      peer: 2000 + index,
      datacenter: index < 4 ? "a" : "b",
    };
  });
  const buckets = { mine: { type: "register", hedge: { after: "7ms" }, consistency: { read: "LOCAL_QUORUM" } } };
  const file = { cluster: "shop", replication: { a: 3, b: 3 }, limits: { valueBytesMax: 5000 }, buckets, nodes };
  const config = parseClusterFile(JSON.stringify(file), "cluster.yaml");
  assert.ok(!Array.isArray(config), JSON.stringify(config));
  const own = optionsLike(config, "mine");
  assert.deepEqual([own.replication, own.hedge?.after, own.consistency?.read], [{ a: 3, b: 2 }, "7ms", "LOCAL_QUORUM"]);
  assert.deepEqual(
    [own.durability, own.partitions, own.limits],
    ["group", 1024, { ...DEFAULT_LIMITS, valueBytesMax: 5000 }],
  );
  assert.doesNotMatch(JSON.stringify(own.nodes), /host|http|peer/);
});

test("the page has sentence, curves, table, settings and command, fetches nothing, and keeps text as text", () => {
  const odd = '</text><script src="x">\u001b';
  const result = judge([STALLED, HEDGED], { settings: { ...COMPARING, bucket: odd, policies: ["never", odd] } });
  const page = resultHtml(result, `murmur bench ${odd}`);
  for (const part of [result.verdict.sentence, ">20,000</td>", "stands still", "<code>murmur bench &lt;/text&gt;"]) {
    assert.ok(page.includes(part), part);
  }
  const curves = [...page.matchAll(/<path class="curve (\w+)" d="M(?!0 )/g)].map(([, kind]) => kind);
  assert.deepEqual([...new Set(curves)], ["reference", "subject", "floor"]);
  assert.doesNotMatch(page.replace(/url\("data:font.*?"\)/g, ""), /<script|<link|<img|url\(|NaN|undefined/);
  assert.ok(!`${page}${resultText(result)}`.includes("\u001b"));
});
