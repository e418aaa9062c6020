/** This build beside the last release, in alternating rounds: whether requests have become dearer, or the tail longer. */
import type { BenchOptions, Result } from "../shared/report.js";
import { builds } from "./builds.js";
import { hedgedTails, type TailPlan } from "./hedged-tail.js";
import { type CostPlan, requestCosts } from "./request-cost.js";

export async function run(options: BenchOptions): Promise<Result> {
  const say = options.onProgress ?? (() => {});
  const { cost, tail } = planOf(options);
  say("compiling the last release");
  const both = builds();
  const { table, notes } = await requestCosts(both, cost, say);
  // The tests need to see only that the last release still understands the command.
  const tails = await hedgedTails(options.tiny ? both.slice(1) : both, tail, say);
  return {
    ...table,
    name: "release",
    command: "npm run bench -- release",
    more: [tails],
    notes: [
      `${cost.nodes} nodes with fsync, ${cost.keys} keys of 100 bytes. ${cost.rounds} alternating rounds of ${cost.roundMs} ms, and ${tail.runs} runs for the tail; median (least - most).`,
      "ratio: this build, divided by the release in the same round. us: CPU time per request.",
      ...notes,
    ],
  };
}

function planOf({ quick, tiny }: BenchOptions): { cost: CostPlan; tail: TailPlan } {
  if (tiny) {
    return {
      cost: { nodes: 1, keys: 16, rounds: 1, roundMs: 20, warmUpRoundsMax: 1 },
      tail: { nodes: 3, runs: 1, flags: ["--seconds", "1", "--warm-up", "0", "--keys", "20", "--rate", "50"] },
    };
  }
  if (quick) {
    return {
      cost: { nodes: 3, keys: 1000, rounds: 2, roundMs: 500, warmUpRoundsMax: 4 },
      tail: { nodes: 5, runs: 1, flags: ["--seconds", "3", "--keys", "1000"] },
    };
  }
  return {
    cost: { nodes: 3, keys: 50_000, rounds: 5, roundMs: 5000, warmUpRoundsMax: 6 },
    tail: { nodes: 5, runs: 3, flags: ["--seconds", "12"] },
  };
}
