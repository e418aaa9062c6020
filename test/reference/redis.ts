/** Makes the tables of docs/reference/redis-commands.md from the table of Redis' commands. */
import type { Args, Command, KeyCommand, Plan, VaryingCommand } from "../../src/server/redis/command.js";
import { COMMAND_GROUPS, REFUSED } from "../../src/server/redis/commands/table.js";
import { Refusal } from "../../src/server/redis/reply.js";
import { tableOf } from "./markdown.js";

/** These ask for exact keys only when they run, so no plan shows it. */
const EXACT_WITHOUT_PLAN = /^(WATCH$|EVAL)/;

export function servedTable(): string {
  const rows = Object.entries(COMMAND_GROUPS).map(([group, commands]) => {
    const exact = Object.entries(commands).flatMap(([name, command]) => (needsExactKeys(name, command) ? name : []));
    const others = Object.keys(commands).filter((name) => !exact.includes(name));
    return [group, others.sort().join(", "), exact.sort().join(", ")];
  });
  return tableOf(["group", "always served", "only for exact keys"], rows);
}

function needsExactKeys(name: string, command: Command | VaryingCommand): boolean {
  if (!("plan" in command)) return EXACT_WITHOUT_PLAN.test(name);
  return shortestPlan(name, command).steps.some(({ use }) => use.needs === "agreement");
}

/** Plans the command without options. Its arguments behind the key are numbers, or else the bounds of a range of texts. */
function shortestPlan(name: string, command: KeyCommand): Plan {
  for (const [first, word] of [
    ["key", "1"],
    ["1", "1"],
    ["key", "-"],
  ]) {
    const args = [first, ...Array(Math.abs(command.arity) - 2).fill(word)];
    try {
      return command.plan(args as unknown as Args, name);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
    }
  }
  throw new Error(`${name} takes none of the arguments that were tried`);
}

export function refusedTable(): string {
  const rows = Object.entries(REFUSED).map(([reason, names]) => [names.replaceAll(" ", ", "), reason]);
  return tableOf(["commands", "the reason that the error gives"], rows);
}
