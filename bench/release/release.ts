/** This build beside the last release, in alternating rounds: whether requests have become dearer, or the tail longer. */
import { VALUE_BYTES } from "../other-stores/arms.js";
import { NODES } from "../other-stores/store.js";
import { BadChoice, chosenRows, commandOf } from "../shared/choice.js";
import type { BenchOptions, Result, Table } from "../shared/report.js";
import { detailTable, ratioTable, samplesOf } from "../shared/round-tables.js";
import { Rounds } from "../shared/rounds.js";
import { builds } from "./builds.js";
import { hedgedTails, type TailPlan } from "./hedged-tail.js";
import { COST_CASES, cpuTable, pooled, requestCosts, SETUPS_NOTE, USUAL_ROWS } from "./request-cost.js";

const TAIL = { name: "tail" };

export async function run(options: BenchOptions): Promise<Result> {
  const { quick, tiny, choice } = options;
  if (choice?.stores !== undefined) throw new BadChoice("--stores: this bench always runs beside the last release");
  // The tests need to see only that both builds start with tokens, and that the last release still understands the command.
  const usual = tiny ? ["tokens/write-quorum/1", TAIL.name] : USUAL_ROWS;
  const rows = chosenRows([...COST_CASES, TAIL], { rows: choice?.rows ?? usual });
  const cases = COST_CASES.filter((each) => rows.includes(each));
  const rounds = new Rounds(options);
  rounds.say("compiling the last release");
  const both = builds();
  const keys = tiny ? 16 : quick ? 1000 : 10_000;
  const costs = await requestCosts(both, cases, rounds, keys);
  const arms = pooled(costs.arms);
  const tables: Table[] = [];
  if (arms.length > 0)
    tables.push(ratioTable(`This build beside ${both[1].name}`, arms), cpuTable(arms), detailTable(arms));
  if (rows.includes(TAIL)) tables.push(await hedgedTails(tiny ? both.slice(1) : both, tailPlanOf(options), rounds.say));
  const [first, ...more] = tables as [Table, ...Table[]];
  const onCosts = [
    `${NODES} nodes that hold all ${keys} keys of ${VALUE_BYTES} bytes. The number in a row's name is that of the requests in flight.`,
    SETUPS_NOTE,
    "Both builds were warmed up in turns, with the same number of calls of each kind.",
    "The rounds ran on two pairs of clusters, so that each build started first once. The notes name them in that order.",
    ...costs.notes,
    ...rounds.notesOn(costs.arms),
  ];
  const command = commandOf("release", choice);
  return {
    ...first,
    name: "release",
    command,
    more,
    notes: arms.length > 0 ? onCosts : [],
    leftOut: rounds.leftOut(costs.arms),
    samples: samplesOf(arms),
  };
}

function tailPlanOf({ quick, tiny }: BenchOptions): TailPlan {
  if (tiny) return { nodes: 3, runs: 1, flags: ["--seconds", "1", "--warm-up", "0", "--keys", "20", "--rate", "50"] };
  if (quick) return { nodes: 5, runs: 1, flags: ["--seconds", "3", "--keys", "1000"] };
  return { nodes: 5, runs: 3, flags: ["--seconds", "12"] };
}
