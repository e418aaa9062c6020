/**
 * Declares `murmur shell`.
 */
import type { Command } from "commander";
import { CONFIG, declare, NODE, type OnExit } from "../options.js";
import { SHELL_HELP } from "./help.js";

export function addShellCommand(program: Command, onExit: OnExit): void {
  declare(program, "shell", "run commands on one connection, with history and completion", [
    "murmur shell",
    "murmur shell --node http://127.0.0.1:8101",
    "murmur shell < commands.txt",
  ])
    .addHelpText("after", SHELL_HELP)
    .addOption(CONFIG())
    .addOption(NODE())
    .action(async (options) => onExit(await (await import("./shell.js")).shell(program, options)));
}
