/** Builds side by side on bad networks: in which cells calls newly fail, or take over twice as long. */
import { type Build, buildAt, lastRelease, THIS_BUILD } from "../release/builds.js";
import { BadChoice, chosenRows, commandOf } from "../shared/choice.js";
import { closingAfter } from "../shared/closing.js";
import type { BenchOptions, Result } from "../shared/report.js";
import { tableOf } from "../shared/round-tables.js";
import { SIZES_NOTE } from "./calls.js";
import { type RunningBuild, startBuild } from "./clusters.js";
import { CONDITIONS, type Condition } from "./conditions.js";
import { confirmedMarks, doubtAbout } from "./marks.js";
import { THIS } from "./options.js";
import { type Plan, runRound } from "./round.js";
import { type Comparison, rowsOfBuilds, rowsOfCells, sentenceOf } from "./tables.js";

export const PLANS = {
  full: { warmUpMs: 3000, lastingMs: 20_000 },
  quick: { warmUpMs: 1000, lastingMs: 5000 },
  tiny: { warmUpMs: 100, lastingMs: 1100 },
} as const;
/** On full cores all builds are slow or fail alike, which would hide a regression. */
const IDLE_PERCENT_MIN = 10;
/** These share one cluster, and have proxies, a fault with a time, lookups, and every kind of call. */
const TINY_ROWS = ["narrow-link", "lost-lookup", "outage", "tight-client"];

export async function run({
  quick,
  tiny,
  choice,
  builds: words,
  onProgress = () => {},
}: BenchOptions): Promise<Result> {
  const conditions = chosenRows(CONDITIONS, { rows: choice?.rows ?? (tiny ? TINY_ROWS : undefined) });
  const plan = PLANS[tiny ? "tiny" : quick ? "quick" : "full"];
  onProgress("compiling the earlier builds");
  const builds = buildsOf(words ?? (tiny ? [THIS] : undefined));

  const comparisons: Comparison[] = [];
  for (const layout of new Set(conditions.map((each) => each.layout))) {
    await closingAfter(async (keep) => {
      onProgress("starting the nodes");
      const running: RunningBuild[] = [];
      for (const build of builds) running.push(await startBuild(keep, build, layout));
      for (const condition of conditions.filter((each) => each.layout === layout))
        comparisons.push(await compare(running, condition, plan, onProgress));
    });
  }

  const sentences = (which: "confirmed" | "unconfirmed") =>
    comparisons.flatMap((each) => each[which].map((mark) => sentenceOf(each.condition, mark)));
  const marked = sentences("confirmed");
  // A test shares its machine with others.
  const doubts = comparisons.flatMap(({ condition, samples }) => {
    const doubt = doubtAbout(samples, tiny ? 0 : IDLE_PERCENT_MIN);
    return doubt === undefined ? [] : `INCONCLUSIVE: ${condition}: ${doubt}`;
  });
  return {
    ...tableOf("The builds under each condition", comparisons.flatMap(rowsOfBuilds)),
    more: [tableOf("Each cell: the median / the longest time", comparisons.flatMap(rowsOfCells))],
    name: "networks",
    command: commandOf("networks", { rows: choice?.rows, builds: words }),
    hasFailed: marked.length > 0 || doubts.length > 0,
    notes: [
      ...conditions.map(({ name, text }) => `${name}: ${text}.`),
      `Each build has three nodes with fsync, at QUORUM, and ${plan.lastingMs / 1000} s of calls. The figures are of the first round.`,
      SIZES_NOTE,
      ...doubts,
      ...sentences("unconfirmed").map((sentence) => `In the first round only: ${sentence}`),
      ...(marked.length > 0 ? marked.map((sentence) => `MARKED: ${sentence}`) : ["No cell is marked."]),
    ],
  };
}

async function compare(
  running: readonly RunningBuild[],
  condition: Condition,
  plan: Plan,
  say: (text: string) => void,
): Promise<Comparison> {
  const { name } = condition;
  say(name);
  const samples = await runRound(running, condition, plan);
  const marks = await confirmedMarks(samples, (builds) => {
    say(`${name} again, to confirm its marks`);
    const concerned = running.filter(({ build }) => builds.includes(build));
    return runRound(concerned, condition, plan);
  });
  for (const mark of marks.confirmed) say(`MARKED: ${sentenceOf(name, mark)}`);
  return { condition: name, samples, ...marks };
}

function buildsOf(words: readonly string[] | undefined): Build[] {
  if (words === undefined) return [THIS_BUILD, lastRelease()];
  const builds = words.map((word) => (word === THIS ? THIS_BUILD : buildAt(word)));
  const twice = builds.find(({ name }, index) => builds.findIndex((other) => other.name === name) < index);
  if (twice !== undefined) throw new BadChoice(`--builds: ${twice.name} is named twice; name each build once`);
  return builds;
}
