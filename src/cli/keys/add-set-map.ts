/**
 * `murmur add`, `murmur set` and `murmur map`: one update of a counter, a set or a
 * map. It is sent only once, because an increment without a response may have been applied.
 *
 * `add` prints the new value. Sets and maps may be large: only their size is printed, and
 * `--json` prints all of them. With `--return minimal` they are not fetched at all.
 */

import { jsonAt, tryParseJson } from "../../util/exact-json.js";
import { fetchBucketSettings } from "../connection/bucket-names.js";
import { type Cluster, jsonOf, problemFailure } from "../connection/cluster.js";
import { EXIT, type ExitCode, usage } from "../exit.js";
import { inJsonLine, jsonLine } from "../output/one-line.js";
import { counted, print, say, shellWord } from "../output/terminal.js";
import { openForKey, traceHeader, type WriteOptions } from "./get-put.js";
import { keyRequest } from "./key-request.js";
import { askAboutKey, factsOf } from "./session-file.js";

interface EditOptions extends WriteOptions {
  readonly return?: "minimal" | "representation";
}

/** The response to an update. It has no value with `--return minimal`. */
interface Updated {
  readonly value: unknown;
  readonly context: string;
}

export async function add(bucket: string, key: string, by: string, options: EditOptions): Promise<ExitCode> {
  const { value } = await update("counter", bucket, key, JSON.stringify({ add: integerOf("N", by) }), options);
  if (!options.json && value !== undefined) print(String(value));
  return EXIT.ok;
}

export async function editSet(
  change: "add" | "remove",
  bucket: string,
  key: string,
  items: readonly string[],
  options: EditOptions,
): Promise<ExitCode> {
  const { value, name } = await update("set", bucket, key, JSON.stringify({ [change]: items }), options);
  if (!options.json) say(`${name}: ${sizeText(value, "element")}`);
  return EXIT.ok;
}

/** Sets fields of a map. `pairs` are FIELD=VALUE. A VALUE that is valid JSON is stored as JSON, any other as text. */
export async function setFields(
  bucket: string,
  key: string,
  pairs: readonly string[],
  options: EditOptions,
): Promise<ExitCode> {
  const members = Object.entries(fieldsOf(pairs, jsonFor)).map(([name, json]) => `${JSON.stringify(name)}:${json}`);
  return editMap(bucket, key, `{"set":{${members.join(",")}}}`, options);
}

/** Adds to counters in a map. `pairs` are FIELD=N. */
export async function addToFields(
  bucket: string,
  key: string,
  pairs: readonly string[],
  options: EditOptions,
): Promise<ExitCode> {
  const counters = fieldsOf(pairs, (text, pair) => integerOf(pair, text));
  return editMap(bucket, key, JSON.stringify({ counters }), options);
}

export async function removeFields(
  bucket: string,
  key: string,
  fields: readonly string[],
  options: EditOptions,
): Promise<ExitCode> {
  return editMap(bucket, key, JSON.stringify({ remove: fields }), options);
}

/** `json` is an update of a map, in the format of the HTTP interface. */
export async function editFields(bucket: string, key: string, json: string, options: EditOptions): Promise<ExitCode> {
  expectObject(json);
  return editMap(bucket, key, json, options);
}

async function editMap(bucket: string, key: string, edit: string, options: EditOptions): Promise<ExitCode> {
  const { value, name } = await update("map", bucket, key, edit, options);
  if (!options.json) say(`${name}: ${sizeText(value, "field")}`);
  return EXIT.ok;
}

function sizeText(value: unknown, noun: string): string {
  return value === undefined ? "changed" : counted(Object.keys(value as object).length, noun);
}

/** Sends an update. `json` is sent as it is, because JSON.parse would change the digits of its numbers. */
async function update(
  type: keyof typeof COMMANDS,
  bucket: string,
  key: string,
  json: string,
  options: EditOptions,
): Promise<Updated & { readonly name: string }> {
  const { cluster, name } = await openForKey(bucket, key, options);
  const isMinimal = options.return === "minimal";
  const headers = { "Content-Type": "application/json", ...(isMinimal && { Prefer: "return=minimal" }) };
  const request = keyRequest("POST", bucket, key, options, headers);
  const response = await askAboutKey(cluster, bucket, key, options, { ...request, body: Buffer.from(json) });
  if (options.trace) traceHeader(`change ${name}`, response);
  if (response.status === 400) await expectType(type, cluster, bucket);
  if (response.status !== 200 && !(isMinimal && response.status === 204)) throw problemFailure(response);
  const { value, context } = isMinimal
    ? { value: undefined, context: response.header("murmur-context") }
    : (jsonOf(response) as Updated);
  // The value is taken from the text of the response, where the numbers of a map have all their digits.
  const exact = () => (isMinimal ? "" : `"value":${inJsonLine(jsonAt(response.body.toString(), ["value"]))},`);
  if (options.json) print(`{"ok":true,${exact()}${jsonLine({ ...factsOf(response), context }).slice(1)}`);
  else if (options.context !== undefined) say(`context: ${context}`);
  return { value, context, name };
}

const COMMANDS = { counter: "murmur add", set: "murmur set", map: "murmur map" } as const;

/**
 * Names the right command if the bucket has another type. The node's refusal names JSON fields, which the user has not
 * typed.
 */
async function expectType(type: keyof typeof COMMANDS, cluster: Cluster, bucket: string): Promise<void> {
  const { type: found } = await fetchBucketSettings(cluster, bucket);
  if (found !== type && found in COMMANDS)
    throw usage(`${bucket} is a ${found} bucket: ${COMMANDS[found as keyof typeof COMMANDS]} changes it`);
}

function fieldsOf<Value>(
  pairs: readonly string[],
  parse: (text: string, pair: string) => Value,
): Record<string, Value> {
  const entries = pairs.map((pair): [string, Value] => {
    const equals = pair.indexOf("=");
    if (equals < 0) throw usage(`expected FIELD=VALUE, found ${JSON.stringify(pair)}`);
    return [pair.slice(0, equals), parse(pair.slice(equals + 1), pair)];
  });
  const names = new Set<string>();
  for (const [name] of entries) {
    if (names.has(name)) throw usage(`the field ${JSON.stringify(name)} is given twice`);
    names.add(name);
  }
  return Object.fromEntries(entries);
}

/**
 * The JSON that is stored for a VALUE. Digits with an `e` and no sign, such as 2e73600, are a commit more often than a
 * number: programs write 1e+21 and 1e-7.
 */
function jsonFor(text: string, pair: string): string {
  if (/^-?[1-9]\d*$/.test(text) && !Number.isSafeInteger(Number(text))) {
    const quoted = `${pair.slice(0, pair.indexOf("="))}="${text}"`;
    throw usage(`${pair}: too many digits for a number; ${shellWord(quoted)} stores them as text`);
  }
  return isJson(text) && !/^\d+e\d+$/i.test(text.trim()) ? text : JSON.stringify(text);
}

function isJson(text: string): boolean {
  return tryParseJson(text) !== undefined;
}

function expectObject(json: string): void {
  if (isJson(json) && json.trimStart().startsWith("{")) return;
  throw usage(`expected a JSON object such as {"sets": {"tags": {"add": ["new"]}}}, found ${JSON.stringify(json)}`);
}

function integerOf(what: string, text: string): number {
  if (/^[+-]?\d{1,16}$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw usage(`${what}: expected an integer up to ${Number.MAX_SAFE_INTEGER}, found ${JSON.stringify(text)}`);
}
