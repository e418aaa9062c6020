/**
 * Conversion of stored values: from bytes and a content type to JavaScript values, and from these to JSON. Pure.
 */

import { parseWithBigInts, stringifyWithBigInts } from "./big-integers.js";
import { asBuffer } from "./bytes.js";
import { spellingOf } from "./json-spelling.js";

export const JSON_TYPE = "application/json";
export const TEXT_TYPE = "text/plain; charset=utf-8";
export const BYTES_TYPE = "application/octet-stream";

/**
 * Decodes a stored value by its content type: as JSON, as a string, or as bytes. A value that does not match its type
 * is returned as bytes, so it can still be read.
 */
export function decodeValue(bytes: Uint8Array, contentType: string): unknown {
  if (contentType === BYTES_TYPE) return ownBytes(bytes);
  const essence = essenceOf(contentType);
  if (essence === JSON_TYPE) return jsonOrBytes(bytes);
  return essence.startsWith("text/") ? asBuffer(bytes).toString("utf8") : ownBytes(bytes);
}

/** A long integer, or the end of an instant. */
const MAY_NEED_SPELLING = /(?<![\d.])\d{16}|\dZ"/;

/**
 * The JSON of a value with its BigInts. Throws where JSON would keep only `{}`, as of a Set or a promise, or only `null`,
 * as of Infinity.
 */
export function jsonOfValue(value: unknown): string | undefined {
  const json = stringifyWithBigInts(value);
  if (json?.includes("{}") || json?.includes("null")) stringifyWithBigInts(value, refuseEmptied);
  return MAY_NEED_SPELLING.test(json ?? "") ? stringifyWithBigInts(value, spellingOf(true)) : json;
}

/** The content type without its parameters. */
export function essenceOf(contentType: string): string {
  const end = contentType.indexOf(";");
  return (end < 0 ? contentType : contentType.slice(0, end)).trim().toLowerCase();
}

function refuseEmptied(_holder: object, _name: string, value: unknown): undefined {
  if (typeof value === "number" && !Number.isFinite(value)) throw new TypeError(`of ${value} only null would be left`);
  if (!isObject(value) || isPlain(value) || stringifyWithBigInts(value) !== "{}") return undefined;
  throw new TypeError(`of this ${value.constructor?.name} only {} would be left`);
}

/** Whether an object has no class. Those of another realm have another prototype, which is also the last one. */
export function isPlain(object: object): boolean {
  return Object.getPrototypeOf(Object.getPrototypeOf(object) ?? object) === null;
}

function jsonOrBytes(bytes: Uint8Array): unknown {
  const value = parseWithBigInts(asBuffer(bytes).toString("utf8"), true);
  return value === undefined ? ownBytes(bytes) : value;
}

/** A plain Uint8Array, as the types promise: a Buffer differs in `slice` and in how it is printed. */
function ownBytes(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Whether a value is an object with fields, and neither a list nor null. */
export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
