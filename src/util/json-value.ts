/**
 * Conversion of stored values: from bytes and a content type to JavaScript values, and from these to JSON. Pure.
 */
import { asBuffer } from "./bytes.js";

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

/** `JSON.stringify`, but throws for a Set, a Map, a buffer or a promise, of which JSON would keep only `{}`. */
export function jsonOfValue(value: unknown): string | undefined {
  const json = JSON.stringify(value) as string | undefined;
  if (json?.includes("{}")) JSON.stringify(value, refuseEmptied);
  return json;
}

/** The content type without its parameters. */
export function essenceOf(contentType: string): string {
  const end = contentType.indexOf(";");
  return (end < 0 ? contentType : contentType.slice(0, end)).trim().toLowerCase();
}

function refuseEmptied(_name: string, value: unknown): unknown {
  const kind = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (typeof value === "object" && kind !== "Object" && JSON.stringify(value) === "{}") {
    throw new TypeError(`of this ${kind} only {} would be left`);
  }
  return value;
}

function jsonOrBytes(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(asBuffer(bytes).toString("utf8"));
  } catch {
    return ownBytes(bytes);
  }
}

/** A plain Uint8Array, as the types promise: a Buffer differs in `slice` and in how it is printed. */
function ownBytes(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Whether a value is an object with fields, and neither a list nor null. */
export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
