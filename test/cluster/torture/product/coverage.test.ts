/** The table of coverage.ts has each name that the product declares, once, and no other. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import type { Command } from "commander";
import { buildProgram } from "../../../../src/cli/program.js";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import { itemOperations } from "../../../../src/server/dynamodb/items/operations.js";
import { tableOperations } from "../../../../src/server/dynamodb/tables/operations.js";
import { COMMAND_GROUPS } from "../../../../src/server/redis/commands/table.js";
import { operations } from "../../extremes/requests.js";
import { COVERAGE, type Coverage } from "./coverage.js";

function commandsBelow(command: Command): string[] {
  return command.commands.flatMap((each) =>
    each.commands.length === 0 ? each.name() : commandsBelow(each).map((name) => `${each.name()} ${name}`),
  );
}

/** The reference is made from the client's declarations, and pages.test.ts keeps it so. It has no private methods. */
function methodsOfClient(): string[] {
  const page = readFileSync(new URL("../../../../../docs/reference/client.md", import.meta.url), "utf8");
  return [...page.matchAll(/^### (?:db|bucket)\.(\w+)$/gm)].map(([, name]) => name as string);
}

/** The operations are only listed, so they need no more of a node than their constructors use. */
const NO_NODE = { node: { pubsub: { keepInbox: () => {} } }, limits: DEFAULT_LIMITS } as never;

const DECLARED: Readonly<Record<keyof typeof COVERAGE, () => string[]>> = {
  http: () => operations().map(({ method, path }) => `${method} ${path}`),
  command: () => commandsBelow(buildProgram({ exitCode: 0, json: false })),
  client: methodsOfClient,
  redis: () => Object.values(COMMAND_GROUPS).flatMap((group) => Object.keys(group)),
  dynamodb: () => Object.keys({ ...itemOperations(NO_NODE), ...tableOperations(NO_NODE) }),
};

for (const [door, { drawn, readOnly, excused }] of Object.entries<Coverage>(COVERAGE)) {
  test(`each name of the door ${door} is drawn by the torture, changes nothing, or has an excuse`, () => {
    const declared = DECLARED[door as keyof typeof COVERAGE]();
    const others = [readOnly, ...Object.values(excused)].flatMap((names) => names.split(","));
    const listed = [...drawn, ...others.map((name) => name.trim()).filter((name) => name !== "")];
    const missing = declared.filter((name) => !listed.includes(name) && !/^(GET|HEAD) \//.test(name));
    const stale = listed.filter((name) => !declared.includes(name));
    const twice = listed.filter((name, at) => listed.indexOf(name) !== at);
    assert.deepEqual({ missing, stale, twice }, { missing: [], stale: [], twice: [] });
  });
}
