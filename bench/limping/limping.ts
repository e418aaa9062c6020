/** What each kind of call sees while one node limps or is dead, in this build and in the last release. */
import { inOrderOf, lastRelease, THIS_BUILD } from "../release/builds.js";
import { ChosenStores, chosenRows, commandOf, ROUNDS } from "../shared/choice.js";
import type { BenchOptions, Result } from "../shared/report.js";
import { tableOf } from "../shared/round-tables.js";
import { KINDS } from "./calls.js";
import { CASES } from "./cases.js";
import { type Plan, runRound, type Sample } from "./round.js";
import { progressOf, rowsOfCallers, SLOW_MS, summaryOf } from "./table.js";

const PLANS = {
  full: { perSecond: 4, keys: 30, warmUpMs: 3000, lastingMs: 30_000 },
  quick: { perSecond: 4, keys: 10, warmUpMs: 2000, lastingMs: 5000 },
  tiny: { perSecond: 2, keys: 1, warmUpMs: 500, lastingMs: 500 },
} as const;
const USUAL_ROWS = ["kill", "slow-disk", "hung-disk", "late"];
/** The patient nodes of a test would wait for a hung disk very long. */
const TINY_ROWS = ["late"];

export async function run({ quick, tiny, choice, onProgress = () => {} }: BenchOptions): Promise<Result> {
  const cases = chosenRows(CASES, { rows: choice?.rows ?? (tiny ? TINY_ROWS : USUAL_ROWS) });
  const chosen = new ChosenStores(["release"], tiny ? [] : ["release"], choice);
  const release = await chosen.start("release", async () => lastRelease());
  const builds = release === undefined ? [THIS_BUILD] : [THIS_BUILD, release];
  const rounds = choice?.rounds ?? (quick ? 1 : ROUNDS);
  const usual = PLANS[tiny ? "tiny" : quick ? "quick" : "full"];
  const plan = { ...usual, lastingMs: choice?.seconds ? choice.seconds * 1000 : usual.lastingMs };

  const samples: Sample[] = [];
  for (let round = 0; round < rounds; round++) {
    for (const each of cases) {
      for (const build of inOrderOf(round, builds)) {
        const sample = await runRound(build, each, plan);
        samples.push(sample);
        onProgress(progressOf(sample));
      }
    }
  }

  const roundsOf = (row: string, build: string) => samples.filter((each) => each.row === row && each.build === build);
  const rows = cases.flatMap((each) => builds.map((build) => summaryOf(roundsOf(each.name, build.name))));
  const ours = samples.filter(({ build }) => build === THIS_BUILD.name);
  return {
    ...tableOf(`Calls that take over ${SLOW_MS} ms, or fail, beside one faulty node`, rows),
    more: [tableOf("The slow calls of each kind in this build, %", rowsOfCallers(ours))],
    name: "limping",
    command: commandOf("limping", choice),
    hasFailed: ours.some(({ wrongKeys }) => wrongKeys.length > 0),
    notes: [
      ...new Set(cases.map(({ layout }) => layout.note)),
      ...methodOf(plan, rounds),
      ...chosen.notes,
      ...verdictOf(samples),
    ],
  };
}

function methodOf({ perSecond, lastingMs }: Plan, rounds: number): string[] {
  return [
    `The kinds: ${Object.keys(KINDS).join(", ")}. Redis' commands go to a healthy node.`,
    `Each kind is called ${perSecond} times a second by a client of its own, and as often by one that all but the merged INCR share. A latency counts from when its call was due.`,
    `Rounds: ${rounds}, each on a new cluster, with a warm-up and ${lastingMs / 1000} s of the fault. The figures count the calls of all rounds.`,
  ];
}

function verdictOf(samples: readonly Sample[]): string[] {
  const failures = samples.flatMap(({ row, build, wrongKeys }) =>
    wrongKeys.map((text) => `FAILED in a round of ${row}, ${build}: ${text}.`),
  );
  return failures.length > 0 ? failures : ["No increment, update or transaction was lost or doubled."];
}
