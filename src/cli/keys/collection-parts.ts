/**
 * `murmur set has`, `set size`, `map size` and `map field`: reads of a part of a set or a map.
 */

import { jsonAt } from "../../util/exact-json.js";
import { successOf } from "../connection/cluster.js";
import { EXIT, type ExitCode } from "../exit.js";
import { inJsonLine, jsonLine } from "../output/one-line.js";
import { print, say, shown } from "../output/terminal.js";
import { openForKey, type ReadOptions } from "./get-put.js";
import { keyRequest } from "./key-request.js";
import { askAboutKey, factsOf } from "./session-file.js";

/** Prints `true` or `false` for each element. The exit code says whether the set has all of them. */
export async function has(
  bucket: string,
  key: string,
  items: readonly string[],
  options: ReadOptions,
): Promise<ExitCode> {
  const { json } = await readPart(
    bucket,
    key,
    items.map((item) => ["has", item]),
    options,
  );
  const results = JSON.parse(json as string) as boolean[];
  if (!options.json) for (const result of results) print(String(result));
  return results.includes(false) ? EXIT.notFound : EXIT.ok;
}

export async function size(bucket: string, key: string, options: ReadOptions): Promise<ExitCode> {
  const { json } = await readPart(bucket, key, [["size", "true"]], options);
  if (!options.json) print(json as string);
  return EXIT.ok;
}

/** Prints the value of a field as JSON. */
export async function field(bucket: string, key: string, fieldName: string, options: ReadOptions): Promise<ExitCode> {
  const { json, name } = await readPart(bucket, key, [["field", fieldName]], options);
  if (json === undefined) {
    say(`${name}: the field ${shown(fieldName)} is not found`);
    return EXIT.notFound;
  }
  if (!options.json) print(json);
  return EXIT.ok;
}

/**
 * Asks for a part, and prints the response if `--json` is given. `json` is its value, in which numbers have all their
 * digits.
 */
async function readPart(
  bucket: string,
  key: string,
  parameters: readonly (readonly [name: string, value: string])[],
  options: ReadOptions,
): Promise<{ readonly json: string | undefined; readonly name: string }> {
  const { cluster, name } = await openForKey(bucket, key, options);
  const question = parameters.map(([parameter, value]) => `${parameter}=${encodeURIComponent(value)}`).join("&");
  const { path, ...request } = keyRequest("GET", bucket, key, options);
  const response = await askAboutKey(cluster, bucket, key, options, { ...request, path: `${path}?${question}` });
  const { found, value } = successOf<{ found: boolean; value?: unknown }>(response);
  const json = value === undefined ? undefined : inJsonLine(jsonAt(response.body.toString(), ["value"]));
  const rest = jsonLine(factsOf(response)).slice(1);
  if (options.json) print(`{"found":${found},${json === undefined ? "" : `"value":${json},`}${rest}`);
  return { json, name };
}
