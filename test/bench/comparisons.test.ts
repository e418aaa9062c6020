/** What the comparisons with other stores share: their options, their warm-up and rounds, and the counting of commits. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { commits } from "../../bench/compare-and-set/commits.js";
import { Missing } from "../../bench/other-stores/store.js";
import { pooled } from "../../bench/release/request-cost.js";
import { ChosenStores, choiceOf, chosenRows } from "../../bench/shared/choice.js";
import { ratioTable } from "../../bench/shared/round-tables.js";
import { type Arm, type Round, Rounds } from "../../bench/shared/rounds.js";

function roundOf(answers: number, more: Partial<Round> = {}): Round {
  const usage = { cpuMicros: 0, serversMicros: 0, diskBytes: 0 };
  return { answers, seconds: 1, failures: 0, complaint: undefined, tookMs: [], ...usage, ...more };
}

function armOf(name: string, more: Partial<Arm> = {}): Arm {
  return {
    row: "read",
    store: { name, pids: [], warmUpMs: 30_000 },
    load: async () => roundOf(1),
    rounds: [],
    ...more,
  };
}

test("rows are chosen by name or by kind, and an unknown one lists them", () => {
  const all = ["put/1", "put/16", "put-far/1"].map((name) => ({ name }));
  const namesOf = (rows: string) => chosenRows(all, choiceOf({ rows })).map(({ name }) => name);
  assert.deepEqual(namesOf("put"), ["put/1", "put/16"]);
  assert.deepEqual(namesOf("put-far,put/1"), ["put/1", "put-far/1"]);
  assert.throws(() => namesOf("put,get"), /no row "get"; the rows are put\/1, put\/16, put-far\/1/);
});

test("a missing store is left out with a note, unless it was asked for", async () => {
  const start = () => Promise.reject(new Missing("it is not installed"));
  const usual = new ChosenStores(["etcd", "release"], ["etcd"]);
  for (const word of ["etcd", "release"]) await usual.start(word, start);
  assert.deepEqual(usual.notes, ["Without etcd: it is not installed"]);
  await assert.rejects(new ChosenStores(["etcd"], [], { stores: ["etcd"] }).start("etcd", start), /etcd: it is not/);
  assert.throws(() => new ChosenStores(["etcd"], [], { stores: ["redis"] }), /choose among etcd, none/);
});

test("a store is warmed up while any of its loads gets faster, and then takes rounds of at least 5 s", async () => {
  const rounds = new Rounds({ quick: false });
  const rates = [10, 20, 30, 30, 30];
  const lengths: number[] = [];
  const load = async (lastingMs: number) => roundOf(rates[lengths.push(lastingMs) - 1] ?? 0);
  const arm = armOf("a", { load });
  await rounds.warm({ ...arm.store, warmUpMs: 12_000 }, [async () => roundOf(9000), load]);
  await rounds.measure(arm);
  assert.deepEqual(lengths, [2000, 2000, 2000, 2000, 2000, 5000]);
  assert.throws(() => choiceOf({ seconds: "4" }), /--seconds: expected a whole number from 5/);
});

test("stores that are warmed up alike make the same calls, until the last of them is warm", async () => {
  const rounds = new Rounds({ quick: false });
  const asked: (number | undefined)[] = [];
  const seconds = [8, 4, 2, 1, 1, 1];
  const [early, late] = [armOf("early"), armOf("late")];
  const loadOfLate = async (_: number, calls?: number) =>
    roundOf(calls ?? 0, { seconds: seconds[asked.push(calls) - 1] ?? 0 });
  await rounds.warmAlike([
    { store: early.store, loads: [async () => roundOf(700, { failures: 1 })] },
    { store: late.store, loads: [loadOfLate] },
  ]);
  assert.deepEqual(asked, [701, 701, 701, 701, 701, 701]);
  assert.equal(rounds.notesOn([])[1], "Warm-up: early 6 s; late 17 s.");
  assert.deepEqual(rounds.leftOut([early, late]), []);
});

test("stores take turns in going first, and are compared round by round", async () => {
  const rates = [20, 10, 100, 400];
  const arms = ["this build", "etcd"].map((name) => armOf(name, { load: async () => roundOf(rates.shift() ?? 0) }));
  await new Rounds({ quick: true, tiny: true, choice: { rounds: 2 } }).alternate(arms);
  assert.deepEqual(ratioTable("", arms).rows[0]?.["of etcd"], { median: 3, least: 2, most: 4 });
});

test("a handicap of the cluster that starts first shows as spread, and not as a slower build", () => {
  const ran = (name: string, ...rates: number[]) => armOf(name, { rounds: rates.map((rate) => roundOf(rate)) });
  const arms = [ran("this build", 80, 160), ran("old", 100, 200), ran("old", 40, 400), ran("this build", 50, 500)];
  const ratios = ratioTable("", pooled(arms)).rows.map((row) => row["of old"]);
  assert.deepEqual(ratios, [{ median: 1.025, least: 0.8, most: 1.25 }]);
});

/** Rounds whose results are given, and that need no pauses. */
function scripted(roundFor: (arm: Arm) => Round): Rounds {
  const rounds = new Rounds({ quick: false });
  rounds.rest = async () => {};
  rounds.measure = async (arm) => void arm.rounds.push(roundFor(arm));
  return rounds;
}

test("a row that stays cold or overloaded is left out after its repeats, and these are counted", async () => {
  const arms = [
    armOf("a", { row: "warm" }),
    armOf("a", { row: "cold", isCold: true }),
    armOf("b", { row: "stall", isCold: true, isOverloaded: () => true }),
  ];
  const rounds = scripted(() => roundOf(1, { diskBytes: 7e6 }));
  await rounds.alternate(arms);
  assert.deepEqual(rounds.notesOn(arms).slice(2), [
    "Refused: 4 rounds, because the store was not warm (a); 4 rounds, because the store was overloaded (b).",
    "warm, a: the figure does not count, because the store was not warm.",
    "stall, b: the figure does not count, because the store was overloaded.",
  ]);
});

test("the failed calls of a refused round are still reported", async () => {
  const arm = armOf("a");
  const refused = [roundOf(1, { diskBytes: 7e6, failures: 2, complaint: "timeout" })];
  const rounds = scripted(() => refused.pop() ?? roundOf(1));
  await rounds.alternate([arm]);
  assert.deepEqual(rounds.leftOut([arm]), []);
  assert.equal(rounds.notesOn([arm]).at(-1), "read, a: 2 calls failed. The last error: timeout");
});

test("a store whose rate never stops rising is left out", async () => {
  const [rounds, arm] = [new Rounds({ quick: false }), armOf("a")];
  let steps = 0;
  await rounds.warm(arm.store, [async () => roundOf(2 ** steps++)]);
  assert.deepEqual(rounds.leftOut([arm, armOf("b")]), [{ row: "read", store: "a", reason: "the store was not warm" }]);
});

test("neither a failure nor a commit after the end of its round counts as a commit", async () => {
  let nowMs = 0;
  const call = async () => {
    nowMs += 300;
    if (nowMs === 600) throw Object.assign(new Error("timeout"), { mayHaveApplied: true });
  };
  const { answers, failures, unknownOutcomes, seconds } = await commits([call], 1000, 0, () => nowMs);
  assert.deepEqual([answers, failures, unknownOutcomes, seconds], [2, 1, 1, 1]);
});

test("a call that never wins ends with its round", async () => {
  let nowMs = 0;
  const call = async (onRun: () => void) => {
    for (; nowMs < 9000; nowMs += 300) onRun();
  };
  const { answers, failures, runs } = await commits([call], 1000, 0, () => nowMs);
  assert.deepEqual([answers, failures, runs], [0, 0, 4]);
});

test("a round in which a peer needs over twice its usual CPU time is repeated, with the others of its row", async () => {
  const [ours, peer] = [
    armOf("this build"),
    armOf("peer", { store: { name: "peer", pids: [], warmUpMs: 0, hasSlowSpells: true } }),
  ];
  const micros = new Map([
    [ours, [50, 10, 11, 12]],
    [peer, [10, 21, 19, 12]],
  ]);
  const rounds = scripted((arm) => roundOf(1, { serversMicros: micros.get(arm)?.shift() }));
  await rounds.alternate([ours, peer]);
  const kept = [ours, peer].map((arm) => arm.rounds.map(({ serversMicros }) => serversMicros).join());
  assert.deepEqual(kept, ["50,11,12", "10,19,12"]);
  assert.deepEqual(rounds.notesOn([ours, peer]).slice(2), ["Refused: 1 round, because the store was not warm (peer)."]);
});
