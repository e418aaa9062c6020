/**
 * `murmur find`: prints the keys whose values match a query of an index, with their values.
 */
import type { FoundResponse } from "../../api/responses.js";
import { parametersOfTyped, type TypedQuery, wordThatIsNoText } from "../../util/field-words.js";
import { checkBucket } from "../arguments.js";
import type { ExitCode } from "../exit.js";
import { type KeyOptions, openForKeys } from "../keys/get-put.js";
import { printPages } from "../keys/pages.js";
import { contentLine } from "../keys/siblings.js";
import { jsonLine, keyLine, sortLine } from "../output/one-line.js";
import { say, shellWord } from "../output/terminal.js";
import { checkIndexName } from "./indexes.js";

interface FindOptions extends KeyOptions, Omit<TypedQuery, "equal"> {
  readonly reverse?: boolean;
  readonly limit?: string;
  readonly after?: string;
}

export async function find(
  bucket: string,
  index: string,
  equal: readonly string[],
  options: FindOptions,
): Promise<ExitCode> {
  checkBucket(bucket);
  checkIndexName(index);
  const { from, to, prefix, consistency: r, timeout, json } = options;
  const typed = { equal, from, to, prefix };
  const path = `/v1/buckets/${bucket}/indexes/${index}?${new URLSearchParams(parametersOfTyped(typed))}`;
  const reverse = options.reverse ? "true" : undefined;
  return printPages<FoundResponse>(await openForKeys(options), {
    items: "items",
    limitName: "listKeysMax",
    limit: options.limit,
    from: options.after || undefined,
    request: (after, limit) => ({ method: "GET", path, query: { limit, after, reverse, r, timeout } }),
    lineOf: (item) => (json ? jsonLine({ bucket, ...item }) : lineOf(item)),
    resumeOption: (next) => `--after ${shellWord(next)}`,
    onNothing: async () => say(whyNothing(typed)),
  });
}

function lineOf({ key, key64, sort, value = "", siblings }: FoundResponse): string {
  const address = [key === undefined ? `base64url:${key64}` : keyLine(key), ...(sort ? [sortLine(sort)] : [])];
  const content = siblings === undefined ? contentLine(Buffer.from(value, "base64")) : `(${siblings.length} siblings)`;
  return [...address, content].join("\t");
}

function whyNothing(typed: TypedQuery): string {
  const word = wordThatIsNoText(typed);
  if (word === undefined) return "nothing matches";
  return `nothing matches; ${word} was read as JSON, and the text is written ${shellWord(JSON.stringify(word))}`;
}
