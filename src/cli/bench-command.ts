/**
 * The command `bench`, with its options and help texts.
 */

import { type Command, Option } from "commander";
import { CONFIG, declare, JSON_OUT, NODE, type OnExit, READ_LEVEL } from "./options.js";

export function addBenchCommand(program: Command, onExit: OnExit): void {
  declare(program, "bench", "measure the latency of this cluster at a steady rate of requests", [
    "murmur bench",
    "murmur bench --compare --rate 1000 --seconds 30",
    "murmur bench --mix A --value-bytes 1024 --distribution uniform --consistency ONE",
  ])
    .option("--rate <count>", "requests a second, sent without waiting for earlier answers", "500")
    .option("--seconds <count>", "how long to measure (with --compare, each policy)", "10")
    .option("--mix <name>", "A: half reads, half writes; B: 95 % reads; C or reads: only reads", "reads")
    .option("--keys <count>", "how many different keys", "10000")
    .addOption(
      new Option("--distribution <name>", "zipfian: a few keys get most requests; uniform: all keys get equally many")
        .choices(["zipfian", "uniform"])
        .default("zipfian"),
    )
    .option("--value-bytes <count>", "length of each value", "100")
    .option("--bucket <bucket>", "the bucket to write the keys to; they are not deleted afterwards", "murmur-bench")
    .addOption(READ_LEVEL().default("QUORUM"))
    .option(
      "--hedge <policy>",
      "when a read calls one more replica, such as never or p95 (default: the cluster's policy)",
    )
    .option("--compare", "measure reads without hedging, and with the cluster's policy, in turns")
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./commands/bench.js")).bench(options)));
}
