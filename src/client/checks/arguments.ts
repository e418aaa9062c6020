/**
 * Checks of the values of arguments, before anything is sent. Each throws a BadRequestError. The names of the options of
 * reads and writes are checked in option-checks.ts.
 */

import { setMaxListeners } from "node:events";
import { bareVersion } from "../../api/wire/etag.js";
import { utf8 } from "../../util/bytes.js";
import { isLocalUrl } from "../../util/network.js";
import type { Random } from "../../util/seeded-random.js";
import { looksLikeMilliseconds, STAMP_UNIT_REFUSAL } from "../../util/stamp-unit.js";
import { nearestName, TIMER_MS_MAX, wholeMs } from "../../util/text.js";
import { badRequest } from "../errors.js";
import type { BatchLevels, BatchOptions } from "../types/batch-types.js";
import type {
  Abort,
  Consistency,
  DeleteOptions,
  LevelOptions,
  MurmurClientOptions,
  PutOptions,
} from "../types/options.js";
import type { Duration, Instant, ZonedDateTime } from "../types/temporal.js";
import { described, shown } from "../values/json.js";
import { inMs, sinceEpoch, timeRemedy } from "../values/temporal.js";
import { warnOnce } from "./option-checks.js";
import { foreignRemedy } from "./option-remedies.js";

const NAME = /^(?!\.+$)[A-Za-z0-9_.-]{1,64}$/;
const KEY_BYTES_MAX = 1024;
/** Matches half a character. That has no UTF-8 form, so two different keys would become one. */
const LONE_SURROGATE = /\p{Surrogate}/u;

export function checkBucket(name: string): void {
  if (typeof name === "string" && NAME.test(name)) return;
  if (typeof Object(name).name === "string")
    throw badRequest("this call takes the name of a bucket, not an object: give it bucket.name");
  throw badRequest(`a bucket's name is 1 to 64 of A-Z a-z 0-9 _ . - and not dots alone, not ${shown(name)}`);
}

export function checkKey(key: string, what = "key"): void {
  if (typeof key !== "string" || key === "")
    throw badRequest(`a ${what} is a string that is not empty, not ${described(key)}${textRemedy(key, what)}`);
  checkText(key, `the ${what}`);
  if (3 * key.length <= KEY_BYTES_MAX) return;
  const bytes = utf8(key).length;
  if (bytes > KEY_BYTES_MAX) throw badRequest(`the ${what} has ${bytes} bytes; the limit is ${KEY_BYTES_MAX}`);
}

export function checkText(text: string, what: string): void {
  if (typeof text !== "string")
    throw badRequest(`${what} is a string, not ${described(text)}${textRemedy(text, what)}`);
  if (LONE_SURROGATE.test(text)) throw badRequest(`${what} has half of a surrogate pair: it is not Unicode text`);
}

/** How a Date or a number becomes a string that keeps its order. */
function textRemedy(given: unknown, what: string): string {
  if (typeof given === "object") return timeRemedy(given);
  const isSorted = typeof given === "number" && ["sort key", "from", "to"].includes(what);
  return isSorted ? "; sort keys are compared as texts, so pad a number, as with String(n).padStart(10, '0')" : "";
}

/** `given` must be an object with only these names. An option that is undefined counts as absent; a field may mean something so. */
export function checkFields(
  place: string,
  given: unknown,
  names: readonly string[],
  noun: "field" | "option" = "field",
): void {
  if (typeof given !== "object" || given === null || Array.isArray(given)) {
    throw badRequest(`${place} takes an object with ${names.join(", ")}, not ${shown(given)}`);
  }
  for (const [name, value] of Object.entries(given)) {
    if (names.includes(name) || (value === undefined && noun === "option")) continue;
    const nearest = nearestName(name, names);
    const foreign = noun === "option" ? foreignRemedy(name, names) : undefined;
    const remedy = foreign ?? (nearest === undefined ? `it takes ${names.join(", ")}` : `did you mean ${nearest}?`);
    throw badRequest(`${place}: unknown ${noun} ${JSON.stringify(name)}; ${remedy}`);
  }
}

export function checkedStamp(given: number | Instant | ZonedDateTime): number {
  const stamp = sinceEpoch(given, "us");
  if (looksLikeMilliseconds(stamp)) throw badRequest(`${STAMP_UNIT_REFUSAL}, as in Date.now() * 1000`);
  if (Number.isSafeInteger(stamp) && stamp > 0) return stamp;
  throw badRequest(
    `stamp is a whole number of microseconds since 1970, such as Date.now() * 1000, not ${shown(stamp)}`,
  );
}

export function checkedTimeout(given: number | Duration, name = "timeoutMs"): number {
  const timeoutMs = inMs(given, name);
  if (!(Number.isFinite(timeoutMs) && timeoutMs > 0)) {
    throw badRequest(`${name} is a positive number of milliseconds, not ${shown(timeoutMs)}`);
  }
  return checkedTimer(name, timeoutMs);
}

export function checkedTimer(name: string, delayMs: number): number {
  if (delayMs <= TIMER_MS_MAX) return delayMs;
  throw badRequest(`${name} is at most ${TIMER_MS_MAX}, the longest that a timer can wait, not ${shown(delayMs)}`);
}

/** The option `hedge` for a node. It says which policy a switch means, but in a batch only if it gets a text. */
export function hedgeOf(given: string | Duration | undefined): string | undefined {
  const hedge = inMs(given, "hedge");
  if (typeof hedge === "number" && typeof given === "object") return `${hedge}ms`;
  return typeof hedge === "boolean" ? String(hedge) : (hedge as string | undefined);
}

/** The option `ttl` for a node, which refuses it if it is no duration. */
export function ttlOf(given: string | number | Duration | undefined, name = "ttl"): string | undefined {
  const ttl = inMs(given, name);
  if (ttl === Number.POSITIVE_INFINITY) return "none";
  if (typeof ttl === "number") return Number.isFinite(ttl) ? `${wholeMs(ttl)}ms` : String(ttl);
  return ttl;
}

/** Whether a write names the version of a key without a value. That is a condition, which only agreed buckets accept. */
export function hasNoVersion(options: Versioned): boolean {
  return options.version === undefined && "version" in options && options.ifVersion === undefined;
}

/** Whether a write of an agreed bucket is made only if its key has no value, so that a repetition changes nothing. */
export function isCreation(options: Versioned & Pick<PutOptions, "ifAbsent">): boolean {
  return options.ifAbsent === true || hasNoVersion(options);
}

type Versioned = Pick<DeleteOptions, "version" | "ifVersion">;

/** The version that a write needs, under either of its names. It may be given as an ETag. */
export function versionOf(options: Versioned): string | undefined {
  const version = options.version && bareVersion(options.version);
  const ifVersion = options.ifVersion && bareVersion(options.ifVersion);
  if (ifVersion === undefined) return version;
  if (version === undefined || version === ifVersion) return ifVersion;
  throw badRequest("version and ifVersion are two names of one condition, and they differ: give one of them");
}

export const IDEMPOTENCY_KEY_LENGTH_MAX = 255;
const RANDOM_ID_WORDS = 4;

/**
 * The `Idempotency-Key` header for the option `idempotencyKey`; `true` becomes a random one.
 *
 * A change with this key is repeated when its outcome is unknown (retry.ts), and counts once. It is not the default,
 * because such a change reads a quorum first, and its key stores 30 to 41 bytes for each change of the last day.
 */
export function idempotencyKeyOf(option: string | true | undefined, random: Random): string | undefined {
  if (option === undefined) return undefined;
  if (option === true) {
    return Array.from({ length: RANDOM_ID_WORDS }, () => random.u32().toString(16).padStart(8, "0")).join("");
  }
  if (typeof option === "string" && option.length <= IDEMPOTENCY_KEY_LENGTH_MAX && /^[\x21-\x7e]+$/.test(option))
    return option;
  throw badRequest(
    `idempotencyKey: expected true, or 1 to ${IDEMPOTENCY_KEY_LENGTH_MAX} visible ASCII characters, not ${described(option)}`,
  );
}

/**
 * The option `idempotencyKey` of a write. In agreed buckets every write has a key. Otherwise a repeated one could replace
 * what another client has written since: clocks do not tell exactly enough which came first.
 */
export function idempotencyOptionOf(
  type: string | undefined,
  { idempotencyKey, stamp }: Pick<DeleteOptions, "idempotencyKey" | "stamp">,
): string | true | undefined {
  return idempotencyKey ?? (type === "agreed" && stamp === undefined ? true : undefined);
}

/**
 * Calls `onAbort` when the caller's signal aborts.
 *
 * One signal may end many calls, and Node.js warns of a leak when it has more than ten listeners. There is no leak,
 * because each listener is removed at the end of its call. So the warning is turned off.
 */
export function listenForAbort(signal: Abort | undefined, onAbort: () => void): void {
  try {
    if (signal instanceof EventTarget) setMaxListeners(0, signal);
  } catch {
    // Under jsdom, the global EventTarget is not that of Node.js, and never warns.
  }
  signal?.addEventListener("abort", onAbort);
}

/** The levels of reads and writes. Undefined: that of the bucket. */
export type Levels = BatchLevels;

export const NO_LEVELS: Levels = {};

/** The level of a read (`r`) or a write (`w`). `defaults` are those of the client or of the bucket. */
export function levelOf(name: "r" | "w", options: LevelOptions, defaults: Levels): Consistency | undefined {
  const { consistency } = options;
  const own = options[name] ?? consistency;
  if (own === undefined) return name === "r" ? defaults.read : defaults.write;
  if (own === consistency || String(own).toUpperCase() === String(consistency ?? own).toUpperCase()) return own;
  throw badRequest(`consistency is ${consistency}, and ${name} is ${own}: give one of them, or r and w`);
}

/** The levels of reads and writes. A misnamed one is refused, because the calls would be weaker than they were meant. */
export function levelsOf(options: Pick<BatchOptions, keyof LevelOptions>, defaults: Levels): Levels {
  const { consistency, r, w } = options;
  const isPair = typeof consistency === "object" && consistency !== null;
  const { read, write, ...others } = isPair ? consistency : { read: consistency, write: consistency };
  const [other] = Object.keys(others);
  if (other !== undefined) {
    throw badRequest(
      `consistency: there is no ${JSON.stringify(other)}; it takes a level, or { read: 'ONE', write: 'ALL' }`,
    );
  }
  return {
    read: levelOf("r", { consistency: read, r }, defaults),
    write: levelOf("w", { consistency: write, w }, defaults),
  };
}

/** The header with the token, as name and value, for requests to this address. Empty: the client has no token. */
export type Authorize = (url: string) => () => readonly string[];

const NO_HEADER: readonly string[] = [];
const HEADER_VALUE = /^[\x21-\x7e]+$/;

export const NO_TOKEN: Authorize = () => () => NO_HEADER;

/**
 * Checks the options for the access token: throws a BadRequestError if it would travel unencrypted to a given node. The
 * token is kept in a closure, so that no log of a client object shows it.
 */
export function authorizeWith(
  { token, allowPlainToken = false }: Pick<MurmurClientOptions, "token" | "allowPlainToken">,
  urls: readonly string[],
): Authorize {
  if (token === undefined) return NO_TOKEN;
  const isSafe = (url: string) => allowPlainToken || url.startsWith("https:") || isLocalUrl(url);
  const exposed = urls.find((url) => !isSafe(url));
  if (exposed !== undefined) {
    throw badRequest(`token: it would travel unencrypted to ${exposed}; use https://, or set allowPlainToken: true`);
  }
  // A function that returns no token is no error of this call: the node responds that it needs one.
  const header = typeof token === "function" ? () => headerOfReturned(token()) : constant(headerOf(token));
  if (typeof token !== "function" && header().length === 0) {
    throw badRequest("token takes the text of a token, or a function that returns it");
  }
  // The client learns further addresses from the nodes.
  return (url) => (isSafe(url) ? header : constant(NO_HEADER));
}

function headerOf(token: unknown): readonly string[] {
  // A token that is read from a file ends with a line break.
  const text = typeof token === "string" ? token.trim() : token;
  return typeof text === "string" && HEADER_VALUE.test(text) ? ["Authorization", `Bearer ${text}`] : NO_HEADER;
}

function headerOfReturned(token: unknown): readonly string[] {
  const header = headerOf(token);
  if (token && header.length === 0) {
    warnOnce(
      "the function of the option `token` has returned no token",
      () => ": that is a string without spaces, not a promise or a Buffer",
    );
  }
  return header;
}

function constant<Value>(value: Value): () => Value {
  return () => value;
}
