/**
 * The program `murmur`, put together from its families of commands. Each family is a folder, whose `declare.ts` has the
 * arguments, options and help texts. What a command does is in a file beside it, which is imported only when the command
 * runs. All families use `connection/` to reach the cluster, and `output/` to print.
 */

import { readFileSync } from "node:fs";
import { Command, CommanderError, Help } from "commander";
import { addBenchCommand } from "./bench/declare.js";
import { addBucketCommands } from "./bucket/declare.js";
import { addChangesCommand } from "./changes/declare.js";
import { addLogCommands } from "./cluster-log/declare.js";
import { addConfigCommands } from "./config/declare.js";
import { useTokenFile } from "./connection/token.js";
import { CommandFailure, EXIT, type ExitCode } from "./exit.js";
import { addExportCommand } from "./export/declare.js";
import { addImportCommand } from "./import/declare.js";
import { addIndexCommands } from "./indexes/declare.js";
import { invocation } from "./invocation.js";
import { addKeyCommands } from "./keys/declare.js";
import { addLayoutCommands } from "./layout/declare.js";
import { addLockCommand } from "./lock/declare.js";
import { addMaintenanceCommands } from "./maintenance/declare.js";
import { addMonitoringCommands } from "./monitoring/declare.js";
import { declare, examples, type OnExit, withCaOption, withDashedKey, withTokenOption } from "./options.js";
import { print, printJson, say, sayFailure } from "./output/terminal.js";
import { addLessonCommand } from "./playground/declare.js";
import { addRunCommands } from "./run/declare.js";
import { addSetupCommands } from "./setup/declare.js";
import { addShellCommand } from "./shell/declare.js";
import { addSimulateCommand } from "./simulate/declare.js";
import { addStoreCommands } from "./stores/declare.js";
import { addTokenCommands } from "./token/declare.js";
import { addTransactCommand } from "./transact/declare.js";
import { withRemedies } from "./unknown-words.js";

/** The families of commands under their headings, in the order of `murmur --help`. The three main uses come first. */
const FAMILIES = {
  "Run nodes from a cluster.yaml:": [addRunCommands, addSetupCommands, addConfigCommands],
  "Read and write, with the consistency level chosen per query:": [addShellCommand, addKeyCommands],
  "Benchmark tail latency, with and without hedged reads:": [addBenchCommand],
  "Buckets, indexes, feeds, transactions and locks:": [
    addBucketCommands,
    addIndexCommands,
    addChangesCommand,
    addTransactCommand,
    addLockCommand,
  ],
  "Monitor the cluster:": [addMonitoringCommands],
  "Maintain and change the cluster:": [addMaintenanceCommands, addLayoutCommands, addLogCommands, addTokenCommands],
  "Back up and move data:": [addStoreCommands, addExportCommand, addImportCommand],
  "Learn more:": [addLessonCommand, addSimulateCommand],
};

/** The ten commands that a newcomer needs. They need no quotes, so they work in every shell. */
const MAIN_USES = examples(
  "murmur up                                   # start a cluster on this machine",
  "murmur status                               # see whether all is well",
  "murmur put users ada Ada --consistency ALL  # store a value",
  "murmur get users ada --consistency ONE      # choose the level per query",
  "murmur keys users                           # list the keys of a bucket",
  "murmur delete users ada                     # delete a key",
  "murmur bucket create likes --type counter   # make a bucket of another type",
  "murmur shell                                # type commands, with completion",
  "murmur bench --compare                      # tail latency with hedged reads",
  "murmur init                                 # write a cluster.yaml to edit",
);

/** The exit code of the command that has run, and how its failure is printed. */
interface Outcome {
  exitCode: number;
  /** `--json` was given: a failure is printed as JSON too. */
  json: boolean;
}

const EXIT_CODES = `
Exit codes: 0 ok, 1 failure, 2 usage, 3 not found, 4 consistency level not met, 5 unreachable,
6 siblings need a decision, 7 a condition does not hold. Data go to stdout, everything else to stderr.`;

/** Gets the parsed command before it runs, and may change its options or refuse it. */
type Prepare = (command: Command) => void;

/** Runs the command with these arguments. An error becomes a message and an exit code. */
export async function run(words: readonly string[], prepare?: Prepare): Promise<number> {
  const outcome: Outcome = { exitCode: EXIT.ok, json: false };
  try {
    const program = buildProgram(outcome, prepare);
    // As an option of the program, `-v` would also take the place of a key or a value.
    const asksVersion = words.length === 1 && /^-v$/i.test(words[0] ?? "");
    await program.parseAsync(asksVersion ? ["--version"] : withDashedKey(program, words), { from: "user" });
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

export function buildProgram(outcome: Outcome, prepare?: Prepare): Command {
  const onExit: OnExit = (exitCode) => {
    outcome.exitCode = exitCode;
  };
  const program = new Command("murmur")
    .description(
      "A leaderless, replicated datastore. At the consistency level ANY, it takes writes while a single node is up.",
    )
    .option("--version", "print the version")
    .exitOverride()
    .configureHelp({ subcommandTerm: termOf })
    .configureOutput({
      writeOut: (text) => invocation().stdout.write(text),
      writeErr: (text) => invocation().stderr.write(text),
    })
    .showHelpAfterError("(murmur --help shows the commands)")
    .addHelpText("before", MAIN_USES)
    .addHelpText("after", EXIT_CODES);
  program.hook("preAction", async (_program, command) => {
    prepare?.(command);
    const { json, ca, tokenFile } = command.opts();
    outcome.json = json === true;
    if (tokenFile !== undefined) useTokenFile(tokenFile);
    if (ca !== undefined) (await import("./connection/tls.js")).useCaFile(ca);
  });
  program.on("option:version", () => {
    const version = ownVersion();
    print(version);
    throw new CommanderError(EXIT.ok, "commander.version", version);
  });
  for (const [heading, families] of Object.entries(FAMILIES)) {
    program.commandsGroup(heading);
    for (const addFamily of families) addFamily(program, onExit);
  }
  declare(program, "version", "print the version", ["murmur version"]).action(() => print(ownVersion()));
  program.helpCommand("help [command]", "show the examples and options of a command");
  withTokenOption(program);
  withCaOption(program);
  withRemedies(program);
  return program;
}

/**
 * The name and arguments of a command in the list of commands. `lock` is shortened, because with its options its line
 * would be so long that no description in the list is wrapped any more.
 */
function termOf(command: Command): string {
  return command.name() === "lock" ? "lock <bucket> <name> -- <command...>" : new Help().subcommandTerm(command);
}

function ownVersion(): string {
  const manifest = readFileSync(new URL("../../../package.json", import.meta.url), "utf8");
  return (JSON.parse(manifest) as { version: string }).version;
}
