/**
 * What Tab offers: commands and options from their declarations, and the names of buckets from the nodes.
 */
import type { CompleterResult } from "node:readline";
import { type Command, Help, type Option } from "commander";
import type { ClusterStatus } from "../../api/reports/reports.js";
import { askJson, Cluster } from "../connection/cluster.js";
import { isSetting, USUAL_VALUES } from "./settings.js";
import { wordsOf } from "./words.js";

type Buckets = () => Promise<readonly string[]>;

/** The terminal takes no keys while Tab waits for a node. */
const ANSWER_TIMEOUT_MS = 500;

/** The words that can end this beginning of a line. It rejects within an open quote. */
export async function complete(program: Command, buckets: Buckets, line: string): Promise<CompleterResult> {
  const start = line.lastIndexOf(" ") + 1;
  const begun = line.slice(start);
  const candidates = await candidatesAfter(program, buckets, wordsOf(line.slice(0, start)), begun.startsWith("-"));
  const found = [...new Set(candidates)].filter((word) => word.startsWith(begun)).sort();
  return [found.length === 1 ? [`${found[0]} `] : found, begun];
}

async function candidatesAfter(
  program: Command,
  buckets: Buckets,
  words: readonly string[],
  isOption: boolean,
): Promise<readonly string[]> {
  const help = new Help();
  const namesIn = (parent: Command) => help.visibleCommands(parent).map((each) => each.name());
  const first = words[0]?.toLowerCase();
  if (first === undefined) return [...namesIn(program), ...Object.keys(USUAL_VALUES), "exit"];
  if (isSetting(first)) return words.length === 1 ? USUAL_VALUES[first] : [];
  const { command, argumentCount, open } = positionAfter(program, first === "help" ? words.slice(1) : words);
  if (open !== undefined) {
    const name = open.name();
    if (name === "bucket") return buckets();
    return open.argChoices ?? (isSetting(name) ? USUAL_VALUES[name].filter((value) => value !== "default") : []);
  }
  if (isOption) return help.visibleOptions(command).flatMap(({ long }) => long ?? []);
  if (command.commands.length > 0) return argumentCount === 0 ? namesIn(command) : [];
  const argument = command.registeredArguments[argumentCount];
  const isBucket = argument?.name() === (command.parent?.name() === "bucket" ? "name" : "bucket");
  return isBucket ? buckets() : (argument?.argChoices ?? []);
}

interface Position {
  command: Command;
  argumentCount: number;
  /** The option whose value comes next. */
  open?: Option | undefined;
}

function positionAfter(program: Command, words: readonly string[]): Position {
  const at: Position = { command: program, argumentCount: 0 };
  for (const word of words) {
    const subcommand = at.command.commands.find((each) => each.name() === word);
    if (at.open !== undefined) at.open = undefined;
    else if (subcommand !== undefined) at.command = subcommand;
    else if (!word.startsWith("-")) at.argumentCount++;
    else at.open = at.command.options.find(({ long, short, required }) => required && [long, short].includes(word));
  }
  return at;
}

/** The buckets that are declared, or that hold records at a node that answers in time. */
export async function bucketsOf({ urls, expected }: Cluster): Promise<readonly string[]> {
  const asked = urls.map(async (url) => {
    const node = new Cluster([url], ANSWER_TIMEOUT_MS, expected);
    const { buckets, storedBuckets = [] } = await askJson<ClusterStatus>(node, "/v1/cluster");
    return [...buckets.map(({ bucket }) => bucket), ...storedBuckets];
  });
  return (await Promise.allSettled(asked)).flatMap((each) => (each.status === "fulfilled" ? each.value : []));
}
