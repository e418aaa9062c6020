/** The tail that an application sees while the cluster does other work, in this build and in the last release. */
import { inOrderOf, lastRelease, THIS_BUILD } from "../release/builds.js";
import { ChosenStores, chosenRows, commandOf, ROUNDS } from "../shared/choice.js";
import { type BenchOptions, numberText, type Result } from "../shared/report.js";
import { tableOf } from "../shared/round-tables.js";
import { CASES, USUAL } from "./cases.js";
import { type Plan, runRound, type Sample, VALUE_BYTES } from "./round.js";
import { failuresOf, getsP99, putsP99, rowOf } from "./table.js";

const PLANS = {
  full: { keys: 100_000, lastingMs: 10_000, warmUpMs: 8000, perSecond: 200 },
  quick: { keys: 5000, lastingMs: 2000, warmUpMs: 1000, perSecond: 200 },
  tiny: { keys: 100, lastingMs: 200, warmUpMs: 0, perSecond: 20 },
} as const;

export async function run(options: BenchOptions): Promise<Result> {
  const { quick, tiny, choice, size, onProgress = () => {} } = options;
  // In tests, `kill` stands for `restart`, which starts three nodes in the same way.
  const usual = USUAL.chores.map(({ name }) => name).filter((name) => !tiny || name !== "restart");
  const cases = chosenRows(CASES, { rows: choice?.rows ?? usual });
  const setups = [...new Set(cases.map(({ setup }) => setup))];
  const chosen = new ChosenStores(["release"], tiny ? [] : ["release"], choice);
  const release = await chosen.start("release", async () => lastRelease());
  const builds = release === undefined ? [THIS_BUILD] : [THIS_BUILD, release];
  const rounds = choice?.rounds ?? (quick ? 1 : ROUNDS);
  const plan = planOf(options);

  const samples: Sample[] = [];
  const onSample = (sample: Sample) => {
    samples.push(sample);
    for (const line of [progressOf(sample), ...failuresOf(sample)]) onProgress(line);
  };
  for (let round = 0; round < rounds; round++) {
    onProgress(`round ${round + 1} of ${rounds}`);
    for (const setup of setups) {
      const ofSetup = cases.filter((each) => each.setup === setup);
      for (const build of inOrderOf(round, builds)) await runRound(build, ofSetup, plan, onSample);
    }
  }

  const rows = cases.flatMap((each) => builds.map(({ name }) => rowOf(samples, each, name)));
  // A quick run may share its machine with anything, so its requests may time out.
  const isFailure = (sample: Sample) => (quick ? sample.failure !== undefined : failuresOf(sample).length > 0);
  return {
    ...tableOf("An application's requests beside other work", rows),
    name: "chores",
    command: commandOf("chores", { keys: size?.keys, ...choice }),
    charted: rows.every((row) => row["gets p99 ms"] !== undefined) ? "gets p99 ms" : "seconds",
    hasFailed: samples.some((sample) => sample.build === THIS_BUILD.name && isFailure(sample)),
    notes: [
      ...methodOf(plan, rounds),
      ...setups.flatMap(({ note }) => note ?? []),
      ...chosen.notes,
      ...samples.flatMap(failuresOf),
    ],
  };
}

function planOf({ quick, tiny, choice, size }: BenchOptions): Plan {
  const { keys, lastingMs, ...others } = PLANS[tiny ? "tiny" : quick ? "quick" : "full"];
  return { keys: size?.keys ?? keys, lastingMs: choice?.seconds ? choice.seconds * 1000 : lastingMs, ...others };
}

/** Each figure is printed at once, so that an interruption loses little. */
function progressOf(sample: Sample): string {
  const [gets, puts] = [getsP99, putsP99].map((measure) => numberText(Number(measure(sample))));
  const tail = sample.application === undefined ? "" : `, p99 of gets ${gets} ms, of puts ${puts} ms`;
  return `${sample.row}, ${sample.build}: ${numberText(sample.seconds)} s${tail}`;
}

function methodOf({ keys, perSecond, warmUpMs }: Plan, rounds: number): string[] {
  return [
    `Three nodes with fsync. The application sends ${perSecond} requests a second at QUORUM, half of them puts, after ${warmUpMs / 1000} s of warm-up. A latency counts from when its request was due.`,
    `The chores work on ${numberText(keys)} keys of ${VALUE_BYTES} bytes in another bucket. The batches and the puts in flight write half as many values, with \`priority: 'background'\`.`,
    `Rounds: ${rounds}, each on a new cluster. Failures are summed over them. The p99 beside a chore rests on about one request for each of its seconds.`,
  ];
}
