/**
 * The remedies for options and commands that the CLI does not have. People try those of other programs, and the names
 * that Cassandra and Riak have for a setting.
 */

import type { Command } from "commander";
import { foreignSetting, needlessText, SEE_COMPARISON } from "../util/foreign-settings.js";
import { visible } from "./output/one-line.js";

/** The options of other programs that people try, each with ours. */
const OUR_OPTIONS: readonly (readonly [RegExp, string])[] = [
  [/^(--(url|uri|host|hostname|port|server|endpoint|endpoint-url|address|addr)|-u)$/, "--node"],
  [/^--(token|password|pass|auth)$/, "--token-file"],
  [/^--(sort-key|clustering-key|clustering-columns?)$/, "--sort"],
  [/^--(partition-key|primary-key)$/, "--key"],
  [/^--(timestamp|using-timestamp)$/, "--stamp"],
  [/^--(vclock|vector-clock)$/, "--context"],
  [/^--(if-not-exists|if-none-match)$/, "--if-absent"],
];

/** The options that a setting of the cluster file may have, besides the one with its own name. */
const OPTIONS_OF_SETTING: Readonly<Record<string, readonly string[]>> = {
  consistency: ["--read", "--write"],
  read: ["--read-consistency", "--consistency"],
  write: ["--write-consistency", "--consistency"],
  buckets: ["--bucket"],
  nodes: ["--node", "--hosts"],
};

/** Where a setting is made, for the commands that have no option for it. */
const PLACES: Readonly<Record<string, string>> = {
  replication: "cluster.yaml has it as replication, and murmur layout set --replication changes it",
  partitions: "cluster.yaml has it as partitions, which is fixed at the first start",
  nodes: "cluster.yaml lists them under nodes",
};

/** The commands of nodetool, cqlsh and riak-admin, each with ours. */
const OUR_COMMANDS: readonly (readonly [RegExp, string])[] = [
  [/^(decommission|removenode|leave|force-remove)$/, "layout remove"],
  [/^(join|bootstrap)$/, "layout add"],
  [/^(describecluster|member[-_]status|ring[-_]status)$/, "status"],
  [/^(netstats|transfers)$/, "layout status"],
  [/^getendpoints$/, "owners"],
  [/^snapshot$/, "backup"],
  [/^(cqlsh|cql)$/, "shell"],
  [/^truncate$/, "bucket clear"],
  [/^(bucket-type|keyspace|table)$/, "bucket"],
  [/^proxyhistograms$/, "latency"],
  [/^toppartitions$/, "top"],
];

/** The options of this command that may be meant, as its help shows them. */
function meantOptions({ options }: Command, given: string): string[] {
  const flagsOf = (names: readonly (string | undefined)[]) =>
    names.flatMap((name) => options.find(({ long }) => long === name)?.flags ?? []);
  const ofOtherProgram = flagsOf([OUR_OPTIONS.find(([others]) => others.test(given))?.[1] ?? ""]);
  if (ofOtherProgram.length > 0) return ofOtherProgram;

  const letter = /^--?([a-z])\d*$/i.exec(given)?.[1]?.toLowerCase();
  // Most programs count items with -n.
  const ofCount = letter === "n" ? flagsOf(["--limit", "--count"]).slice(0, 1) : [];
  if (ofCount.length > 0) return ofCount;
  const ofOrder = letter === "r" ? flagsOf(["--reverse"]) : [];

  const ours = foreignSetting(letter ?? given)?.ours ?? "";
  const ofSetting = flagsOf([`--${ours}`, ...(OPTIONS_OF_SETTING[ours] ?? [])]);
  if (ofSetting.length > 0) {
    const meant = ofSetting.slice(0, ours === "consistency" ? 2 : 1);
    return [...meant, ...ofOrder];
  }
  const isAbbreviation = letter !== undefined && ours === "";
  return isAbbreviation ? options.filter(({ long }) => long?.startsWith(`--${letter}`)).map(({ flags }) => flags) : [];
}

function optionRemedy(command: Command, given: string): string | undefined {
  const meant = meantOptions(command, given);
  const setting = foreignSetting(given);
  const page = setting === undefined || !given.startsWith("--") ? "" : ` ${SEE_COMPARISON}`;
  if (meant.length > 0) return `Did you mean ${meant.join(" or ")}?${page}`;
  if (setting !== undefined && setting.ours === undefined) return needlessText(setting);
  const ours = setting?.ours ?? given.slice(2);
  return Object.hasOwn(PLACES, ours) ? PLACES[ours] : undefined;
}

/** Whether an argument of the command is the user's data, which may begin with a dash. */
function takesData({ registeredArguments }: Command): boolean {
  return registeredArguments.some((argument) => !/^(bucket|name|node|id|file|dir|folder)s?$/.test(argument.name()));
}

function hasOption(command: Command, flag: string): boolean {
  return command.options.some(({ long }) => long === flag) || command.commands.some((each) => hasOption(each, flag));
}

/** Whether a word is the name of a setting, or an option of another command. Then it is hardly meant as data. */
function isMeantAsOption(command: Command, given: string): boolean {
  if (command.parent !== null) return isMeantAsOption(command.parent, given);
  return foreignSetting(given) !== undefined || hasOption(command, given);
}

/** Commander lists surplus arguments, of which one may be a token. */
const SURPLUS_ARGUMENTS = /^(error: too many arguments.*? but got \d+): .*/s;

function withRemedy(command: Command, message: string): string {
  if (SURPLUS_ARGUMENTS.test(message)) return message.replace(SURPLUS_ARGUMENTS, "$1.\n");
  const [, kind, given = ""] = /^error: unknown (option|command) '([^='\n]*)/.exec(message) ?? [];
  if (kind === undefined) return message;
  // What follows an `=` is left out, because it may be a token.
  const withText = (remedy: string) => `error: unknown ${kind} '${given}'\n(${remedy})\n`;
  if (kind === "command") {
    const ours = OUR_COMMANDS.find(([others]) => others.test(given))?.[1];
    return ours === undefined || command.parent !== null ? message : withText(`Did you mean murmur ${ours}?`);
  }

  const remedy = optionRemedy(command, given);
  if (remedy !== undefined) return withText(remedy);
  if (message.includes("Did you mean") || !takesData(command) || isMeantAsOption(command, given)) return message;
  return `${message}(an argument that begins with a dash goes after --, such as: murmur get users -- -x)\n`;
}

/** Lets every command explain its unknown options and commands. */
export function withRemedies(command: Command): void {
  command.configureOutput({ outputError: (message, write) => write(visible(withRemedy(command, message))) });
  for (const each of command.commands) withRemedies(each);
}
