/**
 * Declares the commands of the cluster log: `murmur log` and `murmur log recover`.
 */
import type { Command } from "commander";
import { declare, type OnExit, withClusterOptions } from "../options.js";

export function addLogCommands(program: Command, onExit: OnExit): void {
  const log = declare(
    program,
    "log",
    "show the cluster log: what was done to the cluster, when and by whom (not the output of nodes)",
    ["murmur log", "murmur log --limit 5 --json"],
  ).helpCommand(false);
  const show = declare(log, "show", "show the newest entries; the same as murmur log", ["murmur log show"], true);
  withClusterOptions(show.option("--limit <count>", "show at most this many (default: 50)")).action(async (options) =>
    onExit(await (await import("./log.js")).showClusterLog(options)),
  );
  withClusterOptions(
    declare(
      log,
      "recover",
      "start a new cluster log (Raft) after most of its voters are permanently lost; fails while they respond",
      ["murmur log recover"],
    ),
  ).action(async (options) => onExit(await (await import("./log.js")).recover(options)));
}
