/**
 * What Tab offers: commands and options from their declarations, buckets, indexes and nodes from the cluster, and files.
 */
import { readdirSync } from "node:fs";
import type { CompleterResult } from "node:readline";
import { type Command, Help, type Option } from "commander";
import type { ClusterStatus } from "../../api/reports/reports.js";
import { askJson, Cluster, urlOf } from "../connection/cluster.js";
import { isSetting, USUAL_VALUES } from "./settings.js";
import { isUnfinished, wordsOf } from "./words.js";

type Reports = () => Promise<readonly ClusterStatus[]>;

/** The names that a node reports, by the placeholder of an argument or an option. */
const NAMES: Readonly<Record<string, (report: ClusterStatus, bucket?: string) => readonly string[]>> = {
  bucket: ({ buckets, storedBuckets = [] }) => [...buckets.map(({ bucket }) => bucket), ...storedBuckets],
  index: ({ buckets }, of) => buckets.find(({ bucket }) => bucket === of)?.indexes?.map(({ name }) => name) ?? [],
  node: ({ nodes }) => nodes.map(({ node }) => node),
  member: ({ nodes }) => nodes.map(({ node }) => node),
  url: ({ nodes }) => nodes.map(urlOf),
};

/** The terminal takes no keys while Tab waits for a node. */
const RESPONSE_TIMEOUT_MS = 500;

/** The words that can end this beginning of a line. It rejects within an open quote. */
export async function complete(program: Command, reports: Reports, line: string): Promise<CompleterResult> {
  const gap = [...line.matchAll(/ /g)].findLast(({ index }) => !isUnfinished(line.slice(0, index)));
  const start = (gap?.index ?? -1) + 1;
  const begun = line.slice(start);
  const candidates = await candidatesAfter(program, reports, wordsOf(line.slice(0, start)), begun);
  const found = [...new Set(candidates)].filter((word) => word.startsWith(begun)).sort();
  return [found.length === 1 && !found[0]?.endsWith("/") ? [`${found[0]} `] : found, begun];
}

async function candidatesAfter(
  program: Command,
  reports: Reports,
  words: readonly string[],
  begun: string,
): Promise<readonly string[]> {
  const help = new Help();
  const namesIn = (parent: Command) => help.visibleCommands(parent).map((each) => each.name());
  const first = words[0]?.toLowerCase();
  if (first === undefined) return [...namesIn(program), ...Object.keys(USUAL_VALUES), "exit"];
  if (isSetting(first)) return words.length === 1 ? USUAL_VALUES[first] : [];
  const { command, given, open } = positionAfter(program, first === "help" ? words.slice(1) : words);
  const setting = open?.name() ?? "";
  if (isSetting(setting)) return USUAL_VALUES[setting].filter((value) => value !== "default");
  if (!open && begun.startsWith("-")) return help.visibleOptions(command).flatMap(({ long }) => long ?? []);
  if (!open && command.commands.length > 0) return given.length === 0 ? namesIn(command) : [];
  const argument = command.registeredArguments.find(({ variadic }, place) => variadic || place === given.length);
  const placeholder = open === undefined ? argument?.name() : /<(\w+)/.exec(open.flags)?.[1];
  // The <name> of `bucket drop` is that of a bucket, and that of `index drop` is that of an index.
  const kind = placeholder === "name" && !open ? command.parent?.name() : placeholder;
  if (kind === "file" || kind === "dir") return pathsFor(begun);
  const namesOf = NAMES[kind ?? ""];
  if (namesOf === undefined) return (open ?? argument)?.argChoices ?? [];
  return (await reports()).flatMap((report) => namesOf(report, given[0]));
}

/** The files and folders whose paths begin with this word, which is left as it was typed. */
function pathsFor(begun: string): string[] {
  const isWindows = process.platform === "win32";
  const [, path = ""] = wordsOf(`file ${begun}`);
  const base = path.split(isWindows ? /[\\/]/ : "/").at(-1) as string;
  const entries = readdirSync(path.slice(0, path.length - base.length) || ".", { withFileTypes: true });
  return entries.flatMap((entry) => {
    if (!entry.name.startsWith(base) || /\p{Cc}/u.test(entry.name)) return [];
    const rest = entry.name.slice(base.length).replace(/[ '"\\|<>;&#[{]/g, isWindows ? '"$&"' : "\\$&");
    return `${begun}${rest}${entry.isDirectory() ? "/" : ""}`;
  });
}

interface Position {
  command: Command;
  /** The arguments so far. */
  given: string[];
  /** The option whose value comes next. */
  open?: Option | undefined;
}

function positionAfter(program: Command, words: readonly string[]): Position {
  const at: Position = { command: program, given: [] };
  for (const word of words) {
    const subcommand = at.command.commands.find((each) => each.name() === word);
    if (at.open !== undefined) at.open = undefined;
    else if (subcommand !== undefined) at.command = subcommand;
    else if (!word.startsWith("-")) at.given.push(word);
    else at.open = at.command.options.find(({ long, short, required }) => required && [long, short].includes(word));
  }
  return at;
}

/** The reports of the nodes that respond in time. Each names only the undeclared buckets that it stores. */
export async function reportsOf({ urls, expected }: Cluster): Promise<readonly ClusterStatus[]> {
  const asked = urls.map((url) =>
    askJson<ClusterStatus>(new Cluster([url], RESPONSE_TIMEOUT_MS, expected), "/v1/cluster"),
  );
  return (await Promise.allSettled(asked)).flatMap((each) => (each.status === "fulfilled" ? each.value : []));
}
