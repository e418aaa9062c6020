/**
 * Declares the commands that read the cluster file: `murmur config check` and `murmur config limits`.
 */
import type { Command } from "commander";
import { CONFIG, DATA, declare, JSON_OUT, type OnExit } from "../options.js";

export function addConfigCommands(program: Command, onExit: OnExit): void {
  const config = declare(program, "config", "check the cluster file", ["murmur config check"]).helpCommand(false);
  declare(
    config,
    "check",
    "validate a cluster file, also against the stored data (exit code 2 on errors), and warn of unusual settings",
    ["murmur config check", "murmur config check /etc/murmur/cluster.yaml"],
  )
    .argument("[file]", "the cluster file (default: --config, then MURMUR_CONFIG, then the project's cluster.yaml)")
    .addOption(CONFIG())
    .addOption(DATA())
    .addOption(JSON_OUT())
    .action(async (file, options) => onExit(await (await import("./check.js")).configCheck(file, options)));
  declare(config, "limits", "list the limits, each with its configured value, default, range and meaning", [
    "murmur config limits",
    "murmur config limits hint",
  ])
    .argument("[word]", "only the limits with this word in their name or description")
    .addOption(CONFIG())
    .addOption(JSON_OUT())
    .action(async (word, options) => onExit((await import("./limits.js")).configLimits(word, options)));
}
