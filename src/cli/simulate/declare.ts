/**
 * Declares `murmur simulate`.
 */
import type { Command } from "commander";
import { declare, JSON_OUT, type OnExit } from "../options.js";

export function addSimulateCommand(program: Command, onExit: OnExit): void {
  declare(program, "simulate", "run simulated clusters with random faults; a seed always gives the same run", [
    "murmur simulate --seeds 100",
    "murmur simulate --seed 7 --trace",
    "murmur simulate --seed 7 --shrink",
  ])
    .option("--seed <first>", "the seed, or the first one with --seeds", "1")
    .option("--seeds <count>", "how many seeds to run, each of them twice", "1")
    .option("--once", "run each seed once: twice as fast, but does not check that the run is reproducible")
    .option("--trace", "print every event of one seed")
    .option("--shrink", "after a failure, find fewer steps that still fail, and print them")
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./simulate.js")).simulate(options)));
}
