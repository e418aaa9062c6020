/** The help of each command: it begins with examples, and a wrong call points to it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command } from "commander";
import { buildProgram } from "../../src/cli/program.js";
import { murmur } from "./harness.js";

/** The command and all its listed subcommands, each with its full name as a list of words. */
function allOf(command: Command, words: readonly string[]): [Command, readonly string[]][] {
  const subcommands = command.commands
    .filter((each) => each.description() !== "")
    .flatMap((each) => allOf(each, [...words, each.name()]));
  return [[command, words], ...subcommands];
}

function helpOf(command: Command): string {
  let text = "";
  command.configureOutput({
    writeOut: (more) => {
      text += more;
    },
  });
  command.outputHelp();
  return text;
}

test("the help of each command and each group of commands begins with examples", () => {
  const commands = allOf(buildProgram({ exitCode: 0, json: false }), ["murmur"]);
  assert.ok(commands.length > 25);
  for (const [command, words] of commands) {
    const [title, example, ...rest] = helpOf(command).split("\n");
    assert.equal(title, "Examples:", words.join(" "));
    const name = words.join(" ");
    assert.ok(example?.includes(name), `${name}: ${example}`);
    assert.ok(
      rest.some((line) => line.startsWith(`Usage: ${name} `)),
      name,
    );
  }
});

test("an error in a command line points to the help of that command", () => {
  const program = buildProgram({ exitCode: 0, json: false });
  for (const [words, hint] of [
    [["get", "users"], "(murmur get --help shows examples and options)"],
    [["set", "tags", "ada"], "(murmur set --help shows examples and options)"],
    [["map", "set", "profiles"], "(murmur map set --help shows examples and options)"],
    [["gte", "users"], "(murmur --help shows the commands)"],
  ] as const) {
    let errors = "";
    const output = {
      writeErr: (text: string) => {
        errors += text;
      },
    };
    for (const [command] of allOf(program, [])) command.configureOutput(output);
    assert.throws(() => program.parse(words, { from: "user" }));
    assert.equal(errors.trimEnd().split("\n").at(-1), hint);
  }
});

test("each command is listed under a heading, and the three main uses come first", async () => {
  const { stdout } = await murmur(["--help"]);
  const headings = stdout.match(/^\S.*:$/gm)?.slice(2) ?? [];
  assert.match(headings.join("\n"), /^Run nodes.*\n.*level chosen per query.*\n.*hedged reads/);
  assert.ok(!headings.includes("Commands:"));
});

test("the help begins with ten different commands, which fit a narrow terminal", async () => {
  const { stdout } = await murmur(["--help"]);
  const lines = stdout.slice(0, stdout.indexOf("\n\n")).split("\n").slice(1);
  assert.equal(new Set(lines.map((line) => line.trim().split(" ")[1])).size, 10);
  assert.ok(lines.every((line) => line.length <= 80));
});

test("start and stop name the commands that do it, and version prints the version", async () => {
  for (const [words, way] of [
    [["start", "n1", "--detach"], /^murmur up /m],
    [["stop"], /^murmur drain n1 /m],
  ] as const) {
    const { code, stderr } = await murmur(words);
    assert.equal(code, 2);
    assert.match(stderr, way);
  }
  assert.deepEqual(await murmur(["version"]), await murmur(["--version"]));
});
