/**
 * The lines of an export: `murmur export` writes them, and `murmur import` reads them. Each line is one write.
 *
 *     {"bucket":"users","key":"ada","contentType":"application/json","value":{"name":"Ada"}}
 *     {"bucket":"logos","key":"a","contentType":"image/png","expiresAt":"2027-01-01T00:00:00.000Z","value64":"iVBO"}
 *     {"bucket":"visits","key":"home","op":{"add":5}}
 *
 * `value` is a text or JSON. Any other value is in `value64`, as base64. JSON of several lines is in both: in `value`
 * without its white space, for programs such as jq, and in `value64` byte for byte. In CSV, these fields are columns.
 * A key that is not UTF-8 is in `key64`, as base64url, in place of `key`: Redis' clients write such keys.
 * An import also reads the lines of `murmur get --json`, which have all values in base64.
 */

import { isUtf8 } from "node:buffer";
import { textOf } from "../../util/bytes.js";
import { compact, jsonAt, tryParseJson } from "../../util/exact-json.js";
import { essenceOf, JSON_TYPE } from "../../util/json-value.js";
import { parseStoredName } from "../../util/redis-keys.js";
import { parseTimeMs } from "../../util/times.js";

/** One write of a key, or of a cell of it. */
export interface Write {
  /** The key. It is empty if the key is not text, and then `key64` has it. */
  readonly key: string;
  readonly key64?: string | undefined;
  readonly sort?: string | undefined;
  readonly content: Put | OpBody;
}

export interface Put {
  readonly value: Buffer;
  readonly contentType: string;
  readonly expiresAt?: string | undefined;
}

/** The body of a POST to the key, as JSON. */
export interface OpBody {
  readonly op: string;
  readonly expiresAt?: string | undefined;
}

/** A value as it is exported. `type` is that of the bucket or its cells, and `op` is the edit that makes an equal map. */
export function exportedContent(type: string, put: Put, op: string | undefined): Put | OpBody {
  // A counter or set is exported as a change of an empty one: `{"value":5}` becomes `{"add":5}`.
  const isAdded = type === "counter" || type === "set";
  const change = isAdded ? put.value.toString().replace('{"value":', '{"add":') : op;
  return change === undefined ? put : { op: change, expiresAt: put.expiresAt };
}

/** A record cannot be stored. The message says why. */
export class InvalidRecord extends Error {}

export const COLUMNS = ["bucket", "key", "sort", "contentType", "expiresAt", "value", "value64", "op"] as const;
/** The columns for a bucket of Redis' clients. */
export const COLUMNS_WITH_KEY64 = [...COLUMNS, "key64"] as const;
export type Column = (typeof COLUMNS_WITH_KEY64)[number];
type Fields = { readonly [Name in Column]?: string | undefined };

/**
 * In a line of JSON, `value` and `op` are JSON too. In a CSV column, they are plain text. Each field is named, because
 * V8 adds fields to a copy slowly.
 */
function fieldsOf(bucket: string, write: Write): Fields {
  const { key64, sort, content } = write;
  const key = key64 === undefined ? write.key : undefined;
  if ("op" in content) return { bucket, key, key64, sort, expiresAt: content.expiresAt, op: content.op };
  const { contentType, expiresAt } = content;
  const { value, value64 } = valueFieldsOf(content);
  return { bucket, key, key64, sort, contentType, expiresAt, value, value64 };
}

function valueFieldsOf({ value, contentType }: Put): Pick<Fields, "value" | "value64"> {
  const text = isUtf8(value) ? value.toString() : undefined;
  if (text !== undefined && essenceOf(contentType).startsWith("text/")) return { value: text };
  const json = text !== undefined && isJson(contentType) && tryParseJson(text) !== undefined ? text : undefined;
  if (json !== undefined && !/[\r\n]/.test(json) && json.trim() === json) return { value: json };
  return { value: json === undefined ? undefined : compact(json), value64: value.toString("base64") };
}

export function isJson(contentType: string): boolean {
  return essenceOf(contentType) === JSON_TYPE;
}

/** The line without its line break. `value` and `op` are written as they are stored, so that numbers keep their digits. */
export function ndjsonLine(bucket: string, write: Write): string {
  const { key, key64, sort, contentType, expiresAt, value64, value, op } = fieldsOf(bucket, write);
  const head = { bucket, key, key64, sort, contentType, expiresAt, value64 };
  const isText = "contentType" in write.content && !isJson(write.content.contentType);
  const start = JSON.stringify(write.key64 === undefined ? head : { ...head, ...databaseOf(write.key64) }).slice(0, -1);
  if (op !== undefined) return `${start},"op":${op}}`;
  return value === undefined ? `${start}}` : `${start},"value":${isText ? JSON.stringify(value) : value}}`;
}

/** The members of a line's JSON that tell a value, without the braces around them. */
export function valueMembers(content: Put): string {
  const address = '{"bucket":"","key":"",';
  return ndjsonLine("", { key: "", content }).slice(address.length, -1);
}

/**
 * The database of a key of Redis' clients, and its name there if that is text. These fields are only for people who
 * read the file.
 */
function databaseOf(key64: string): { readonly db?: number; readonly name?: string | undefined } {
  const parsed = parseStoredName(Buffer.from(key64, "base64url").toString("latin1"));
  return parsed === undefined ? {} : { db: parsed.db, name: textOf(Buffer.from(parsed.name, "latin1")) };
}

export function csvLine(bucket: string, write: Write, columns: readonly Column[] = COLUMNS): string {
  const fields = fieldsOf(bucket, write);
  return columns.map((name) => csvField(fields[name] ?? "")).join(",");
}

export function csvField(text: string): string {
  return /[",\r\n]|^\s|\s$/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** The writes of a line of an export, or of `murmur get --json`. Undefined for any other object. Throws InvalidRecord. */
export function writesOfLine(object: Record<string, unknown>, line: string): readonly Write[] | undefined {
  const { bucket, key, key64, sort, contentType, value, value64, op, expiresAt, found, context, status } = object;
  if (typeof bucket !== "string" || typeof (key ?? key64) !== "string") return undefined;
  const named = typeof key === "string" ? { key } : keyOfBase64(key64 as string);
  const address = { ...named, sort: typeof sort === "string" ? sort : undefined };
  if (typeof found === "boolean" && (typeof context === "string" || typeof status === "number")) {
    return valuesOfRead(object).map((content) => ({ ...address, content }));
  }
  if (typeof op === "object" && op !== null)
    return [{ ...address, content: { op: jsonAt(line, ["op"]), expiresAt: checkedExpiry(expiresAt ?? undefined) } }];
  if (typeof contentType !== "string" || (value === undefined && typeof value64 !== "string")) return undefined;
  const isText = typeof value === "string" && !isJson(contentType);
  const text = isText || value === undefined ? (value as string | undefined) : jsonAt(line, ["value"]);
  const inOneLine = isText || !/[\r\n]/.test(text ?? "") ? text : compact(text as string);
  return [{ ...address, content: putOf(contentType, expiresAt ?? undefined, inOneLine, value64) }];
}

function keyOfBase64(key64: string): Pick<Write, "key" | "key64"> {
  const bytes = Buffer.from(key64, "base64url");
  if (bytes.toString("base64url") !== key64) throw new InvalidRecord("key64 is not base64url without padding");
  const text = textOf(bytes);
  return text === undefined ? { key: "", key64 } : { key: text };
}

/** The values in a line of `murmur get --json`. */
function valuesOfRead(read: Record<string, unknown>): readonly Put[] {
  const { found, siblings, status = 404, code } = read;
  if (!found && status !== 404)
    throw new InvalidRecord(`murmur get could not read this key (${code ?? status}); read it again`);
  const values = Array.isArray(siblings) && siblings.length > 0 ? siblings : found ? [read] : [];
  return values.map((each) => {
    if (typeof each?.contentType !== "string") throw new InvalidRecord("a value of murmur get has no contentType");
    return { value: bytesOfBase64(each.value ?? ""), contentType: each.contentType };
  });
}

function checkedExpiry(expiresAt: unknown): string | undefined {
  if (expiresAt === undefined || (typeof expiresAt === "string" && parseTimeMs(expiresAt) !== undefined))
    return expiresAt;
  throw new InvalidRecord(
    `expiresAt: expected a time such as 2027-01-01T00:00:00Z, found ${JSON.stringify(expiresAt)}`,
  );
}

/**
 * The write of a line. Where the line has the value twice, the exact bytes count, unless somebody has edited `value`.
 */
function putOf(contentType: string, expiry: unknown, text: string | undefined, value64: unknown): Put {
  const expiresAt = checkedExpiry(expiry);
  const exact = typeof value64 === "string" ? bytesOfBase64(value64) : undefined;
  const isSame = (a: string, b: string) =>
    tryParseJson(a) !== undefined && tryParseJson(b) !== undefined && compact(a) === compact(b);
  const isExact = exact !== undefined && (text === undefined || isSame(exact.toString(), text));
  return { contentType, expiresAt, value: isExact ? exact : bytesOfText(text ?? "") };
}

/** Decodes base64 strictly. `Buffer.from` alone skips all characters that are not base64. */
function bytesOfBase64(text: unknown): Buffer {
  if (typeof text === "string" && /^[\w\s+/-]*={0,2}$/.test(text)) return Buffer.from(text, "base64");
  throw new InvalidRecord("the value is not base64");
}

/**
 * Encodes a text as UTF-8, and refuses an unpaired surrogate, such as the JSON `"\ud800"`. `Buffer.from` alone would
 * replace it by another character.
 */
export function bytesOfText(text: string): Buffer {
  if (/\p{Surrogate}/u.test(text)) throw new InvalidRecord("the value has half a character, which UTF-8 cannot keep");
  return Buffer.from(text);
}

/** Whether these are the columns of an export. */
export function isExportHeader(columns: readonly string[]): boolean {
  return COLUMNS.every((name, index) => columns[index] === name);
}

export function writeOfRow(fields: readonly string[], columns: readonly (string | undefined)[] = COLUMNS): Write {
  const [, key = "", sort = "", contentType = "", expiresAt = "", value = "", value64 = "", op = ""] = fields;
  const named = key === "" ? keyOfBase64(fields[columns.indexOf("key64")] ?? "") : { key };
  const address = { ...named, sort: sort === "" ? undefined : sort };
  if (op !== "") {
    if (!op.trimStart().startsWith("{") || tryParseJson(op) === undefined)
      throw new InvalidRecord("op: expected a JSON object");
    return { ...address, content: { op, expiresAt: checkedExpiry(expiresAt || undefined) } };
  }
  return { ...address, content: putOf(contentType, expiresAt || undefined, value || undefined, value64 || undefined) };
}
