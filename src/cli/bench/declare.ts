/**
 * Declares `murmur bench`.
 */

import { type Command, Option } from "commander";
import { CONFIG, declare, JSON_OUT, NODE, type OnExit, READ_LEVEL } from "../options.js";
import type { WordedOptions } from "../output/terminal.js";

const FAULT =
  "start a temporary cluster with the settings of the cluster file, and slow down one replica. " +
  "stall: it pauses for 150 ms every second; late: 1.5 % of its messages are delayed by 100 ms";

const RATE =
  "requests per second, sent without waiting for earlier responses (default: 1000; with --compare and --fault, " +
  "fitted to this machine, so that about half of its CPU time stays idle)";

const MIX =
  "a workload of YCSB. A: half reads, half writes; B: 95 % reads; C or reads: only reads; D: 95 % reads of the " +
  "latest keys, 5 % inserts; E: 95 % short scans, 5 % inserts; F: half reads, half read-modify-writes; writes: only writes";

const NOTES = `
Requests go through MurmurClient, or with --node as plain HTTP to that node alone. At most 4,096 are in flight. Further
requests wait, and that time counts as latency. The exit code is 1 if more than 1 % of the requests failed, or the run
was stopped.`;

export function addBenchCommand(program: Command, onExit: OnExit): void {
  declare(program, "bench", "measure the latency of this cluster, or what hedging gains when a replica is slow", [
    "murmur bench --compare --fault stall --html tail.html",
    "murmur bench",
    "murmur bench --compare --hedge 10ms --rate 500 --seconds 30",
    "murmur bench --mix A --value-bytes 1024 --distribution uniform --consistency ONE",
  ])
    .option("--compare", "measure with and without hedging, alternately: reads, or puts with --mix writes")
    .addOption(new Option("--fault <name>", FAULT).choices(["stall", "late", "none"]).conflicts("node"))
    .option(
      "--hedge <policy>",
      "when a slow read is sent to another replica, such as never or p95 (default: the bucket's policy)",
    )
    .option("--rate <count>", RATE)
    .option("--seconds <count>", "how long to measure each policy (default: 20, or what p99.9 needs at a fitted rate)")
    .option("--warm-up <seconds>", "how long to send requests that do not count (default: as --seconds, 10 at most)")
    .option("--mix <name>", MIX, "reads")
    .option("--keys <count>", "how many different keys: murmur-bench-0, murmur-bench-1, …", "10000")
    .addOption(
      new Option("--distribution <name>", "zipfian: a few keys get most requests; uniform: all keys get equally many")
        .choices(["zipfian", "uniform"])
        .default("zipfian"),
    )
    .option("--value-bytes <count>", "length of each value", "100")
    .option("--bucket <bucket>", "the bucket to write the keys to; they are not deleted afterwards", "murmur-bench")
    .addOption(READ_LEVEL())
    .option(
      "--read-consistency <level>",
      "the consistency level of reads alone (default: --consistency, then the bucket's)",
    )
    .option("--write-consistency <level>", "the consistency level of writes alone, also ANY (default: as for reads)")
    .addOption(
      new Option("--datacenter <name>", "send requests only to the nodes of this datacenter").conflicts("node"),
    )
    .option("--session", "read and write in sessions, at ONE unless a level is named")
    .option("--html <file>", "write the result as a self-contained HTML page")
    .option("--svg <file>", "write the latency curves as an SVG image")
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .addHelpText("after", NOTES)
    .action(async (options, command: Command) => {
      onExit(await (await import("./bench.js")).bench(options, givenOptions(command)));
    });
}

function givenOptions(command: Command): WordedOptions {
  const given = command.options.filter((option) => command.getOptionValueSource(option.attributeName()) === "cli");
  return Object.fromEntries(given.map((option) => [option.name(), command.getOptionValue(option.attributeName())]));
}
