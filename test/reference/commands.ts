/** Makes the list of commands in docs/reference/command.md, with the groups and words of `murmur --help`. */
import type { Command } from "commander";
import { buildProgram } from "../../src/cli/program.js";
import { listOf } from "./markdown.js";

export function commandLists(): string {
  const program = buildProgram({ exitCode: 0, json: false });
  const commands = shownBelow(program);
  const parts = [...new Set(commands.map((command) => command.helpGroup()))].map((group) => {
    const rows = commands.filter((command) => command.helpGroup() === group).flatMap((command) => rowsOf(command, []));
    return `\n**${group}**\n\n${listOf(rows)}`;
  });
  return parts.join("");
}

function shownBelow(command: Command): Command[] {
  return command
    .createHelp()
    .visibleCommands(command)
    .filter((each) => each.name() !== "help");
}

function rowsOf(command: Command, parents: readonly string[]): string[][] {
  const words = [...parents, command.name()];
  const below = shownBelow(command).flatMap((each) => rowsOf(each, words));
  // A command without options of its own only groups others.
  if (below.length > 0 && command.options.length === 0) return below;
  const operands = command.registeredArguments.map((each) => {
    const name = each.name().toUpperCase() + (each.variadic ? "…" : "");
    return each.required ? name : `[${name}]`;
  });
  return [[`\`${[...words, ...operands].join(" ")}\``, command.summary() || command.description()], ...below];
}
