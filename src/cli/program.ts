/**
 * The program `murmur`, put together from the declarations of its commands. What a
 * command does is in the file that it imports when it runs.
 */

import { readFileSync } from "node:fs";
import { Command, CommanderError, Help } from "commander";
import { addBenchCommand } from "./bench-command.js";
import { addBackupCommands, addClusterCommands, addHealthCommands } from "./cluster-commands.js";
import { addFileCommands } from "./file-commands.js";
import { addKeyCommands } from "./key-commands.js";
import { addLayoutCommands } from "./layout-commands.js";
import {
  CONFIG,
  DATA,
  declare,
  examples,
  JSON_OUT,
  type OnExit,
  withCaOption,
  withDashedKey,
  withDashRemedy,
} from "./options.js";
import { addSetupCommands } from "./setup/commands.js";
import { CommandFailure, EXIT, type ExitCode } from "./shared/exit.js";
import { invocation } from "./shared/invocation.js";
import { visible } from "./shared/one-line.js";
import { print, printJson, say, sayFailure } from "./shared/terminal.js";
import { useTokenFile } from "./shared/token.js";
import { addTokenCommands, withTokenOption } from "./token-commands.js";

/** How the command went. */
interface Outcome {
  exitCode: number;
  /** `--json` was given: a failure is printed as JSON too. */
  json: boolean;
}

const EXIT_CODES = `
Exit codes: 0 ok, 1 failure, 2 usage, 3 not found, 4 consistency level not met, 5 unreachable,
6 siblings need a decision, 7 a condition does not hold. Data goes to stdout, everything else to stderr.`;

/** Runs the command with these arguments. An error becomes a message and an exit code. */
export async function run(words: readonly string[]): Promise<number> {
  const outcome: Outcome = { exitCode: EXIT.ok, json: false };
  try {
    const program = buildProgram(outcome);
    await program.parseAsync(withDashedKey(program, words), { from: "user" });
    return outcome.exitCode;
  } catch (error) {
    return reportError(error, outcome.json);
  }
}

/** Prints the error, and returns the exit code for it. */
function reportError(error: unknown, json: boolean): ExitCode {
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
  const isExpected = error instanceof CommandFailure;
  sayFailure(error instanceof Error ? error.message : String(error));
  if (isExpected && json && error.data !== undefined) printJson(error.data);
  if (!isExpected && invocation().env.MURMUR_DEBUG !== undefined && error instanceof Error) say(String(error.stack));
  return isExpected ? error.exitCode : EXIT.failure;
}

export function buildProgram(outcome: Outcome): Command {
  const onExit: OnExit = (exitCode) => {
    outcome.exitCode = exitCode;
  };
  const program = new Command("murmur")
    .description("A leaderless, always-writable, replicated datastore.")
    .option("--version", "print the version")
    .exitOverride()
    .configureHelp({ subcommandTerm: termOf })
    .configureOutput({
      writeOut: (text) => invocation().stdout.write(text),
      writeErr: (text) => invocation().stderr.write(text),
      outputError: (message, write) => write(visible(withDashRemedy(message))),
    })
    .showHelpAfterError("(murmur --help shows the commands)")
    .addHelpText(
      "before",
      examples("murmur up", 'murmur put users ada \'{"name":"Ada"}\'', "murmur get users ada --trace"),
    )
    .addHelpText("after", EXIT_CODES);
  program.hook("preAction", async (_program, command) => {
    const { json, ca, tokenFile } = command.opts();
    outcome.json = json === true;
    if (tokenFile !== undefined) useTokenFile(tokenFile);
    if (ca !== undefined) (await import("./shared/tls.js")).useCaFile(ca);
  });
  program.on("option:version", () => {
    const version = ownVersion();
    print(version);
    throw new CommanderError(EXIT.ok, "commander.version", version);
  });
  addProcessCommands(program, onExit);
  addSetupCommands(program, onExit);
  addKeyCommands(program, onExit);
  addHealthCommands(program, onExit);
  addClusterCommands(program, onExit);
  addLayoutCommands(program, onExit);
  addBackupCommands(program, onExit);
  addFileCommands(program, onExit);
  addBenchCommand(program, onExit);
  addSimulateCommand(program, onExit);
  addLessonCommand(program, onExit);
  addConfigCommands(program, onExit);
  addTokenCommands(program, onExit);
  withTokenOption(program);
  withCaOption(program);
  return program;
}

/** With its options, the line of `lock` would be so long that no description in the list is wrapped any more. */
function termOf(command: Command): string {
  return command.name() === "lock" ? "lock <bucket> <name> -- <command...>" : new Help().subcommandTerm(command);
}

function addProcessCommands(program: Command, onExit: OnExit): void {
  declare(program, "up", "start all nodes of the cluster on this machine, one process each", [
    "murmur up",
    "murmur up --data /tmp/murmur",
  ])
    .addOption(CONFIG())
    .addOption(DATA())
    .option("--playground <port>", "the port of the playground, on loopback (default: 8100; none with --json)")
    .option("--no-playground", "start the nodes alone")
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./commands/up.js")).up(options)));
  declare(program, "node", "run one node in the foreground", ["murmur node n1 --config /etc/murmur/cluster.yaml"])
    .argument("<id>", "the id of a node in the cluster file")
    .addOption(CONFIG())
    .addOption(DATA())
    .option(
      "--new-cluster",
      "for the first start of a new cluster: be ready before the other nodes are up; ignored once the node has data",
    )
    .addOption(JSON_OUT())
    .action(async (id, options) => (await import("./commands/node.js")).node(id, options));
}

function addSimulateCommand(program: Command, onExit: OnExit): void {
  declare(program, "simulate", "run simulated clusters with random faults; a seed always gives the same run", [
    "murmur simulate --seeds 100",
    "murmur simulate --seed 7 --trace",
    "murmur simulate --seed 7 --shrink",
  ])
    .option("--seed <first>", "the seed, or the first one with --seeds", "1")
    .option("--seeds <count>", "how many seeds to run, each of them twice", "1")
    .option("--once", "run each seed once: twice as fast, but does not show that it repeats")
    .option("--trace", "print every event of one seed")
    .option("--shrink", "after a failure, find fewer steps that still fail, and print them")
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./commands/simulate.js")).simulate(options)));
}

function addLessonCommand(program: Command, onExit: OnExit): void {
  declare(program, "lesson", "guess what a cluster does in trouble, and see it happen on five nodes of its own", [
    "murmur lesson",
    "murmur lesson quorums",
  ])
    .argument("[name]", "the lesson (default: list all)")
    .addOption(JSON_OUT())
    .action(async (name, options) => onExit(await (await import("./playground/lesson.js")).lesson(name, options)));
}

function addConfigCommands(program: Command, onExit: OnExit): void {
  const config = declare(program, "config", "check the cluster file", ["murmur config check"]).helpCommand(false);
  declare(
    config,
    "check",
    "list the mistakes in a cluster file (exit code 2 if there are any), and warn of settings that are rarely meant",
    ["murmur config check", "murmur config check /etc/murmur/cluster.yaml"],
  )
    .argument("[file]", "the cluster file (default: --config, then MURMUR_CONFIG, then the project's cluster.yaml)")
    .addOption(CONFIG())
    .addOption(JSON_OUT())
    .action(async (file, options) =>
      onExit(await (await import("./commands/cluster-file.js")).configCheck(file, options)),
    );
  declare(config, "limits", "list the limits: the value of each in the cluster file, its default, range and reason", [
    "murmur config limits",
    "murmur config limits hint",
  ])
    .argument("[word]", "only the limits with this word in their name or their reason")
    .addOption(CONFIG())
    .addOption(JSON_OUT())
    .action(async (word, options) => onExit((await import("./commands/config-limits.js")).configLimits(word, options)));
}

function ownVersion(): string {
  const manifest = readFileSync(new URL("../../../package.json", import.meta.url), "utf8");
  return (JSON.parse(manifest) as { version: string }).version;
}
