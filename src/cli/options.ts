/**
 * How commands are declared, and the options that several of them have.
 */

import { Argument, type Command, Option } from "commander";
import { PASSED_OPTIONS, passedNames } from "../api/passed-options.js";
import { PRIORITIES } from "../util/priority.js";
import { dashedKey, textOfWord } from "./output/one-line.js";

/** The function with which a command reports its exit code. */
export type OnExit = (exitCode: number) => void;

export const CONFIG = () =>
  new Option("--config <file>", "the cluster file (default: MURMUR_CONFIG, then the project's cluster.yaml)");
export const DATA = () =>
  new Option("--data <dir>", "the directory for the data of all nodes (default: the one in the cluster file)");
export const NODE = () =>
  new Option("--node <url>", "talk to this node only, such as http://127.0.0.1:8101").conflicts("config");
export const JSON_OUT = () => new Option("--json", "print JSON for programs");
export const JSON_VALUES = () => new Option("--json", "print JSON for programs, with values in base64");
export const TIMEOUT = () =>
  new Option("--timeout <duration>", "how long to wait for the replicas, such as 500ms or 2s");
export const PRIORITY = () =>
  new Option("--priority <class>", "background requests yield to other clients, and normal ones do not")
    .choices(PRIORITIES)
    .default("background");
export const TRACE = () =>
  new Option("--trace", "draw a timeline: when each replica was asked and responded, and which was stale");
const ID_KEY = () =>
  new Option(
    "--idempotency-key <name>",
    "makes the write idempotent: if it is sent again with this key within a day, it is applied only once",
  );
export const KEY = () => new Argument("<key>").argParser(textOfWord);
export const SORT = () => new Option("--sort <key>", "in a row bucket: the sort key of the cell").argParser(textOfWord);
export const SESSION_FILE = () =>
  new Option(
    "--session-file <file>",
    "keep a session in this file, so that reads and writes follow everything it has seen of the key",
  );
const CONTEXT = () =>
  new Option("--context <context>", "the causal context of your last read: the write supersedes what you read");
export const IF_VERSION = () =>
  new Option(
    "--if-version <context>",
    "only if the key still has the version that this context names, in a bucket with writes: agreed",
  );
const LEVELS = "ONE, TWO, THREE, QUORUM, ALL, LOCAL_ONE, LOCAL_QUORUM, EACH_QUORUM or a number";
export const READ_LEVEL = () => new Option("--consistency <level>", `how many replicas must respond: ${LEVELS}`);
export const WRITE_LEVEL = () => new Option("--consistency <level>", `how many replicas must respond: ANY, ${LEVELS}`);

export const FROM_BACKUP = (description: string) =>
  new Option("--from-backup <dir>", `${description}; repeat it for the directory of each host`).argParser(
    (dir, earlier: readonly string[] = []) => [...earlier, dir],
  );
export const AS_OF = () =>
  new Option("--as-of <time>", 'replay the archive up to 2026-12-20T14:02Z, "15 minutes ago" or latest').conflicts(
    "at",
  );
export const SOURCE = () =>
  new Option("--source <cluster>", "the cluster to read, if the archive has several: its name, or NAME/ID");
export const ARCHIVE = () =>
  new Option(
    "--archive <dir>",
    "the archive's directory; repeat it for that of each datacenter (default: as in the backups or the cluster file)",
  ).argParser((dir, earlier: readonly string[] = []) => [...earlier, dir]);

export const ALLOW_INCONSISTENT = () =>
  new Option(
    "--allow-inconsistent",
    "use backups even if they may have half a transaction or deleted values, or cover fewer than half of the replicas",
  );

export const TOKEN_FILE = () =>
  new Option("--token-file <file>", "a file with your access token (default: MURMUR_TOKEN)");

/** The options of `murmur delete` that need a single key or cell. */
export const OF_ONE_DELETE = [
  "sort",
  "context",
  "idempotencyKey",
  "trace",
  "ifVersion",
  ...passedNames(PASSED_OPTIONS.delete),
  "sessionFile",
] as const;

/** How a user writes an option: `--if-version` for `ifVersion`. */
export function flagOf(name: string): string {
  return `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

/** Adds the options that the CLI passes on to a node unchanged. */
export function withPassedOptions(command: Command, operation: keyof typeof PASSED_OPTIONS): Command {
  for (const [name, { placeholder, help }] of Object.entries(PASSED_OPTIONS[operation]))
    command.option(`${flagOf(name)} <${placeholder}>`, help);
  return command;
}

/** Every command that talks to nodes can present a token. */
export function withTokenOption(command: Command): void {
  if (command.options.some(({ long }) => long === "--node")) command.addOption(TOKEN_FILE());
  for (const each of command.commands) withTokenOption(each);
}

/** Every command that talks to nodes can be told which certificates to trust. */
export function withCaOption(command: Command): void {
  if (command.options.some(({ long }) => long === "--node")) {
    command.option("--ca <file>", "for https: the cluster's ca.crt (default: security.tls.ca of the cluster file)");
  }
  for (const each of command.commands) withCaOption(each);
}

/** The options of a command that asks the cluster, and reports to people or programs. */
export function withClusterOptions(command: Command, json: Option = JSON_OUT()): Command {
  return command.addOption(CONFIG()).addOption(NODE()).addOption(json);
}

export function withListOptions(command: Command, json?: Option): Command {
  return withClusterOptions(command.addOption(READ_LEVEL()).addOption(TIMEOUT()), json);
}

export function withWriteOptions(command: Command): Command {
  for (const option of [WRITE_LEVEL, TIMEOUT, SORT, CONTEXT, ID_KEY, SESSION_FILE, TRACE]) command.addOption(option());
  return withClusterOptions(command);
}

export function declare(
  parent: Command,
  name: string,
  description: string,
  lines: readonly string[],
  isDefault = false,
): Command {
  const command = parent
    .command(name, { isDefault })
    .description(description)
    .addHelpText("before", examples(...lines));
  return command.showHelpAfterError(`(${fullNameOf(command)} --help shows examples and options)`);
}

/** The name of a command with those of its parents, such as `murmur map set`. */
function fullNameOf(command: Command): string {
  return command.parent === null ? command.name() : `${fullNameOf(command.parent)} ${command.name()}`;
}

export function examples(...lines: readonly string[]): string {
  return `Examples:\n${lines.map((line) => `  ${line}\n`).join("")}`;
}

/**
 * Rewrites a KEY such as `-x7` in a command line, so that it is not read as an option. Only the word after BUCKET can
 * be such a key; before any other, the user writes `--`.
 */
export function withDashedKey(program: Command, words: readonly string[]): readonly string[] {
  let command = program;
  let place = 0;
  for (let next: Command | undefined = program; next !== undefined; place++) {
    command = next;
    next = command.commands.find((each) => each.name() === words[place]);
  }
  const [bucket, key] = command.registeredArguments;
  const [word, next] = words.slice(place);
  const isKey = bucket?.name() === "bucket" && /^keys?$/.test(key?.name() ?? "") && !words[place - 1]?.startsWith("-");
  if (!isKey || word === undefined) return words;
  const isFollowed = key?.variadic === true && next !== undefined && !next.startsWith("--");
  return words.with(place, dashedKey(word, isFollowed));
}
