/**
 * Reads of a part of a set or a map: `has`, `size` and `field`.
 *
 * If a long question does not fit into a request's address, the whole value is read instead.
 */

import { badRequest } from "../errors.js";
import type { MapFields } from "../types/collection-types.js";
import type { GetResult } from "../types/options.js";
import { described } from "../values/json.js";
import { innerValue, readOf } from "../values/values.js";

/** Reads the key. `parameters` is a part of the query, with `&` at its end, or empty for the whole value. */
export type ReadKey = (parameters: string) => Promise<GetResult>;

/** The longest question. Proxies commonly take addresses of 8 KiB, and the key needs room too. */
const PARAMETERS_LENGTH_MAX = 4096;

export async function readHas(read: ReadKey, elements: readonly string[]): Promise<boolean[]> {
  if (!Array.isArray(elements))
    throw badRequest(
      `has takes an element, or a list of elements, not ${described(elements)}; exists(key) tells whether a key has a value`,
    );
  if (elements.length === 0) return [];
  return readPart(read, elements.map((element) => parameterOf("has", element)).join(""), (whole) => {
    const present = new Set(readOf<string[]>(whole, []).value);
    return elements.map((element) => present.has(element));
  });
}

export function readSize(read: ReadKey): Promise<number> {
  return readPart(read, "size=true&", (whole) => {
    const isSet = Array.isArray(innerValue(whole.value));
    return Object.keys(readOf(whole, isSet ? [] : {}).value).length;
  });
}

export async function readField(read: ReadKey, name: string): Promise<unknown> {
  return readPart(read, parameterOf("field", name), (whole) => {
    const fields = readOf<MapFields>(whole, {}).value;
    return Object.hasOwn(fields, name) ? fields[name] : undefined;
  });
}

async function readPart<Part>(read: ReadKey, parameters: string, partOf: (whole: GetResult) => Part): Promise<Part> {
  if (parameters.length > PARAMETERS_LENGTH_MAX) return partOf(await read(""));
  const result = await read(parameters);
  return result.found ? (innerValue<Part>(result.value) as Part) : partOf(result);
}

function parameterOf(call: "has" | "field", text: unknown): string {
  const what = call === "has" ? "an element" : "the name of a field";
  if (typeof text !== "string") throw badRequest(`${call}: ${what} is a string, not ${described(text)}`);
  try {
    return `${call}=${encodeURIComponent(text)}&`;
  } catch {
    throw badRequest(`${call}: ${what} has half of a surrogate pair, so it is not valid Unicode`);
  }
}
