/** What a light caller sees beside one heavy caller, and what that one achieves, in this build and in the last release. */
import { inOrderOf, lastRelease, THIS_BUILD } from "../release/builds.js";
import { ChosenStores, chosenRows, commandOf } from "../shared/choice.js";
import { type BenchOptions, numberText, type Result } from "../shared/report.js";
import { tableOf } from "../shared/round-tables.js";
import { HEAVY_LOADS, type HeavyLoad, THREE_NODES } from "./loads.js";
import { HEAP_MIB, type Plan, runRound, type Sample, TIMEOUT_MS } from "./round.js";
import { progressOf, rowOf } from "./table.js";

const ALL_CALLS = Number.MAX_SAFE_INTEGER;
const PLANS = {
  full: { perSecond: 200, warmUpMs: 4000, leadSeconds: 1, seconds: 5, inFlightMax: ALL_CALLS },
  quick: { perSecond: 200, warmUpMs: 1000, leadSeconds: 1, seconds: 2, inFlightMax: ALL_CALLS },
  tiny: { perSecond: 20, warmUpMs: 100, leadSeconds: 0, seconds: 1, inFlightMax: 1 },
} as const;
/** Two rounds of all rows take about seven minutes. */
const ROUNDS = 2;
const TINY_ROWS = ["flood", "queries"];

const layoutOf = ({ layout = THREE_NODES }: HeavyLoad) => layout;

export async function run({ quick, tiny, choice, onProgress = () => {} }: BenchOptions): Promise<Result> {
  const loads = chosenRows(HEAVY_LOADS, { rows: choice?.rows ?? (tiny ? TINY_ROWS : undefined) });
  const chosen = new ChosenStores(["release"], tiny ? [] : ["release"], choice);
  const release = await chosen.start("release", async () => lastRelease());
  const builds = release === undefined ? [THIS_BUILD] : [THIS_BUILD, release];
  const rounds = choice?.rounds ?? (quick ? 1 : ROUNDS);
  const usual = PLANS[tiny ? "tiny" : quick ? "quick" : "full"];
  const plan = { ...usual, seconds: choice?.seconds ?? usual.seconds };

  const samples: Sample[] = [];
  const onSample = (sample: Sample) => {
    samples.push(sample);
    onProgress(progressOf(sample));
  };
  for (let round = 0; round < rounds; round++) {
    onProgress(`round ${round + 1} of ${rounds}`);
    for (const layout of new Set(loads.map(layoutOf))) {
      const rows = loads.filter((load) => layoutOf(load) === layout);
      for (const build of inOrderOf(round, builds)) await runRound(build, layout, rows, plan, onSample);
    }
  }

  const roundsOf = (row: string, build: string) => samples.filter((each) => each.row === row && each.build === build);
  const rows = loads.flatMap((load) => builds.map(({ name }) => rowOf(roundsOf(load.name, name))));
  // A quick run may share its machine with anything, so its requests may time out.
  const failures = quick ? [] : samples.filter(({ build }) => build === THIS_BUILD.name).flatMap(failuresOf);
  return {
    ...tableOf("A light caller beside a heavy one", rows),
    name: "neighbours",
    command: commandOf("neighbours", choice),
    charted: "light p99, ms",
    hasFailed: failures.length > 0,
    notes: [
      ...loads.map(({ name, text }) => `${name}: ${text}.`),
      ...methodOf(plan, rounds),
      ...chosen.notes,
      ...failures,
    ],
  };
}

function failuresOf({ row, build, light }: Sample): string[] {
  return light.errors.map(([code, count]) => `FAILED in a round of ${row}, ${build}: ${count} light calls, ${code}.`);
}

function methodOf({ perSecond, leadSeconds, seconds }: Plan, rounds: number): string[] {
  return [
    `Three nodes with fsync, and a heap of ${HEAP_MIB} MiB. Each caller is a process of its own, with the normal priority, QUORUM, and a timeout of ${TIMEOUT_MS / 1000} s.`,
    "Five fresh nodes get their load without a warm-up or a lead. The three regions have one node each, and are 40 ms apart in each direction.",
    `The light caller sends ${perSecond} requests a second, half of them puts. A latency counts from when its request was due, and refused requests have none.`,
    "The heavy caller keeps its calls in flight. The items of a call count only if all of them succeed.",
    `Rounds: ${rounds}, each on a new cluster, with ${seconds} s of each row after a lead of ${leadSeconds} s. Failures are summed over the rounds, which have about ${numberText(rounds * seconds * perSecond)} light calls together.`,
  ];
}
