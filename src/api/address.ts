/**
 * Addresses: the bucket and the key that a request's path names.
 *
 *     /v1/buckets/users/keys/ada%2Flovelace      percent-encoded
 *     /v1/buckets/users/keys64/YWRhL2xvdmVsYWNl  base64url, for keys such as `..` that HTTP clients rewrite in a URL
 *
 * The path is taken from the raw request line and never normalised: `..`, `__proto__` and `%2F` are parts of a key like
 * any others. Decoding is strict, because one key must have one name: an inexact encoding is refused, never guessed.
 */

import { isUtf8 } from "node:buffer";
import { asBuffer, newBytes, textOf } from "../util/bytes.js";
import { unmarkedBytes } from "../util/redis-keys.js";
import { badRequest, Problem } from "./problem.js";

const PERCENT = 0x25;
const PLUS = 0x2b;
const ASCII_MAX = 0x7f;
const SHORT_KEY_BYTES = 64;

/**
 * The bytes of a percent-encoded text of the request line, decoded exactly once; undefined when a `%` lacks its two
 * hexadecimal digits. The HTTP parser hands over one character per byte, so a raw byte beyond ASCII stays that byte.
 */
function percentDecoded(text: string): Uint8Array | undefined {
  const bytes = newBytes(text.length);
  let length = 0;
  for (let index = 0; index < text.length; index++) {
    let byte = text.charCodeAt(index);
    if (byte === PERCENT) {
      const high = hexDigit(text.charCodeAt(++index));
      const low = hexDigit(text.charCodeAt(++index));
      if (high < 0 || low < 0) return undefined;
      byte = high * 16 + low;
    }
    bytes[length++] = byte;
  }
  return length === bytes.length ? bytes : bytes.subarray(0, length);
}

/**
 * A name or a value of a query; undefined when its encoding is wrong or its bytes are not UTF-8. Forms and many HTTP
 * libraries write a space as `+`, and a plus as `%2B`. In a path, a plus is a plus.
 */
export function decodedQueryText(text: string): string | undefined {
  if (isPlain(text)) return text;
  const bytes = percentDecoded(text.replaceAll("+", " "));
  return bytes === undefined ? undefined : textOf(bytes);
}

function isPlain(text: string): boolean {
  for (let index = 0; index < text.length; index++) {
    const code = text.charCodeAt(index);
    if (code === PERCENT || code === PLUS || code > ASCII_MAX) return false;
  }
  return true;
}

/** The bytes of a text; undefined unless it is the one text that encodes them. Only base64 has padding, and base64url has none. */
export function base64Decoded(text: string, encoding: "base64" | "base64url"): Uint8Array | undefined {
  const bytes = Buffer.from(text, encoding);
  return bytes.toString(encoding) === text ? bytes : undefined;
}

/** The value of a hexadecimal digit, or -1; a character beyond the end of a text is NaN and gives -1 too. */
function hexDigit(code: number): number {
  if (code >= 0x30 && code <= 0x39) return code - 0x30;
  const lowerCase = code | 0x20;
  return lowerCase >= 0x61 && lowerCase <= 0x66 ? lowerCase - 0x61 + 10 : -1;
}

export interface Address {
  readonly bucket: string;
  readonly key: Uint8Array;
  /** The key is not UTF-8. Only some buckets have such keys: see `Edge.addressRefusal`. */
  readonly isBinary?: true;
}

const BUCKETS_PREFIX = "/v1/buckets/";
const KEYS_SUFFIX = "/keys";
export const BATCH_PATH = "/v1/batch";
export const TRANSACTION_PATH = "/v1/transaction";
const BUCKET_CHARACTERS_MAX = 64;
export const BUCKET_NAME_EXPECTED = "a bucket's name is 1 to 64 of A-Z a-z 0-9 _ . -";

/** The path and the query of a request line's target, both as they came. */
export function splitTarget(target: string): { readonly path: string; readonly queryText: string } {
  const queryAt = target.indexOf("?");
  if (queryAt < 0) return { path: target, queryText: "" };
  return { path: target.slice(0, queryAt), queryText: target.slice(queryAt + 1) };
}

/** Whether the target of a request line is that of a batch. */
function isBatch(target: string): boolean {
  return target === BATCH_PATH || target.startsWith(`${BATCH_PATH}?`);
}

/** Whether a request names its keys in its body, which may be larger than a value: a batch or a transaction. */
export function hasKeysInBody(target: string): boolean {
  return isBatch(target) || target === TRANSACTION_PATH || target.startsWith(`${TRANSACTION_PATH}?`);
}

/** The key of `/v1/buckets/{bucket}/keys/{key}` or its `keys64` form; undefined when the path has neither form. */
export function keyAddress(path: string, keyBytesMax: number): Address | Problem | undefined {
  return addressBelow("keys", path, keyBytesMax);
}

/**
 * The key of `/v1/buckets/{bucket}/partitions/{key}` or its `partitions64` form; undefined when the path has neither
 * form.
 */
export function partitionAddress(path: string, keyBytesMax: number): Address | Problem | undefined {
  return addressBelow("partitions", path, keyBytesMax);
}

function addressBelow(folder: "keys" | "partitions", path: string, keyBytesMax: number): Address | Problem | undefined {
  if (!path.startsWith(BUCKETS_PREFIX)) return undefined;
  const bucketEnd = path.indexOf("/", BUCKETS_PREFIX.length);
  if (bucketEnd < 0 || !path.startsWith(folder, bucketEnd + 1)) return undefined;
  const bucket = path.slice(BUCKETS_PREFIX.length, bucketEnd);
  const nameAt = bucketEnd + 1 + folder.length;
  if (path.startsWith("/", nameAt)) return percentAddress(bucket, path.slice(nameAt + 1), keyBytesMax);
  if (path.startsWith("64/", nameAt)) return base64Address(bucket, path.slice(nameAt + 3), keyBytesMax);
  return undefined;
}

/** The key of a path such as `/v1/owners/{bucket}/{key}`, or of its form `/v1/owners64/{bucket}/{key}`. */
export function reportAddress(path: string, keyBytesMax: number): Address | Problem {
  const [, , folder = "", bucket = "", ...names] = path.split("/");
  return (folder.endsWith("64") ? base64Address : percentAddress)(bucket, names.join("/"), keyBytesMax);
}

function percentAddress(bucket: string, name: string, keyBytesMax: number): Address | Problem {
  if (name.includes("/")) return new Problem("not-found", "no such path; write a / inside a key as %2F");
  if (name.includes("#")) return badRequest("a request line has no fragment; write a # inside a key as %23");
  const key = percentDecoded(name);
  if (key === undefined) return badRequest("the key has a % without two hexadecimal digits after it");
  return addressOf(bucket, key, keyBytesMax);
}

function base64Address(bucket: string, name: string, keyBytesMax: number): Address | Problem {
  const key = base64Decoded(name, "base64url");
  if (key === undefined) return badRequest("the key is not base64url without padding");
  if (isBucketName(bucket) && isBinaryKey(key, keyBytesMax)) return { bucket, key, isBinary: true };
  return addressOf(bucket, key, keyBytesMax);
}

/** Whether a key that came in base64url is not UTF-8, and has a length that Redis' clients can write. */
export function isBinaryKey(key: Uint8Array, keyBytesMax: number): boolean {
  return !isUtf8(key) && unmarkedBytes(key) <= keyBytesMax;
}

/** The address, or the problem with its bucket or key. */
function addressOf(bucket: string, key: Uint8Array, keyBytesMax: number): Address | Problem {
  if (!isBucketName(bucket)) return badRequest(BUCKET_NAME_EXPECTED);
  const trouble = keyMistake(key, keyBytesMax);
  return trouble === undefined ? { bucket, key } : badRequest(trouble);
}

/** What is wrong with a key, or undefined. */
export function keyMistake(key: Uint8Array, keyBytesMax: number): string | undefined {
  if (key.length === 0) return "the key is empty";
  if (key.length > keyBytesMax) return `the key has ${key.length} bytes; the limit is ${keyBytesMax}`;
  return isShortAscii(key) || isUtf8(key) ? undefined : "the key is not valid UTF-8";
}

/** For most keys this is quicker than a call of native code. */
function isShortAscii(key: Uint8Array): boolean {
  if (key.length > SHORT_KEY_BYTES) return false;
  for (let index = 0; index < key.length; index++) if ((key[index] as number) > ASCII_MAX) return false;
  return true;
}

/** The bucket of `/v1/buckets/{bucket}/keys`; undefined when the path has another form. */
export function bucketAddress(path: string): string | Problem | undefined {
  if (!path.startsWith(BUCKETS_PREFIX) || !path.endsWith(KEYS_SUFFIX)) return undefined;
  const bucket = path.slice(BUCKETS_PREFIX.length, -KEYS_SUFFIX.length);
  if (bucket.includes("/")) return undefined;
  return isBucketName(bucket) ? bucket : badRequest(BUCKET_NAME_EXPECTED);
}

/** What stands for the bucket in the target `/v1/buckets/{bucket}/changes`; undefined if the target has another form. */
export function changesBucket(target: string): string | undefined {
  return /^\/v1\/buckets\/([^/?]*)\/changes(?:\?|$)/.exec(target)?.[1];
}

/** The bucket of that path, or its mistake; undefined if the path has another form. */
export function changesAddress(path: string): string | Problem | undefined {
  const bucket = changesBucket(path);
  return bucket === undefined || isBucketName(bucket) ? bucket : badRequest(BUCKET_NAME_EXPECTED);
}

export interface IndexAddress {
  readonly bucket: string;
  readonly name: string;
}

/** The unchecked names in `/v1/buckets/{bucket}/indexes/{index}`; undefined if the path has another form. */
export function indexAddress(path: string): IndexAddress | undefined {
  const [, bucket, name] = /^\/v1\/buckets\/([^/]*)\/indexes\/([^/]*)$/.exec(path) ?? [];
  return bucket === undefined || name === undefined ? undefined : { bucket, name };
}

/** Most requests name the bucket of the one before. */
let lastBucketName: string | undefined;

export function isBucketName(name: string): boolean {
  if (name === lastBucketName) return true;
  const isName = name.length <= BUCKET_CHARACTERS_MAX && /^[\w.-]+$/.test(name);
  if (isName) lastBucketName = name;
  return isName;
}

/** Whether a request is about the keys of a bucket. A path that ends with the bucket's name is one of administration. */
export function isInsideBucket(target: string): boolean {
  if (!target.startsWith(BUCKETS_PREFIX)) return false;
  const end = target.indexOf("/", BUCKETS_PREFIX.length);
  return end >= 0 && target.lastIndexOf("?", end) < 0;
}

/** Whether a target has the form that `keyAddress` decodes. */
export function isKeyTarget(target: string): boolean {
  const end = target.indexOf("/", BUCKETS_PREFIX.length);
  return isInsideBucket(target) && (target.startsWith("/keys/", end) || target.startsWith("/keys64/", end));
}

/** A key as JSON: as text if it is UTF-8, and with its sort key if it is a cell. */
export function addressJson({ key, sort }: { readonly key: Uint8Array; readonly sort?: Uint8Array | undefined }) {
  const text = textOf(key);
  return {
    key: text,
    key64: text === undefined ? asBuffer(key).toString("base64url") : undefined,
    sort: sort?.length ? asBuffer(sort).toString() : undefined,
  };
}
