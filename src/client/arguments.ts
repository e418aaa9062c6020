/**
 * Checks of all arguments of the client, before anything is sent. Each throws a BadRequestError.
 */

import { setMaxListeners } from "node:events";
import { utf8 } from "../util/bytes.js";
import { isLoopback } from "../util/network.js";
import type { Random } from "../util/seeded-random.js";
import { nearestName, parseDurationMs, TIMER_MS_MAX } from "../util/text.js";
import { badRequest } from "./errors.js";
import type { PublishOptions, SubscribeOptions } from "./messaging/types.js";
import type {
  Abort,
  AddManyOptions,
  BatchChange,
  BatchDelete,
  BatchLevels,
  BatchOptions,
  BatchPut,
  BatchRead,
  BucketOptions,
  CallOptions,
  CellOptions,
  ChangeOptions,
  CompareOptions,
  CreateOptions,
  DeleteOptions,
  GetOptions,
  KeysOptions,
  LockOptions,
  MurmurClientOptions,
  PutOptions,
  RangeOptions,
  UpdateOptions,
} from "./options.js";
import { isRemoving } from "./values.js";

const NAME = /^(?!\.+$)[A-Za-z0-9_.-]{1,64}$/;
const KEY_BYTES_MAX = 1024;
/** Half a character. It has no UTF-8 form, so two different keys would become one. */
const LONE_SURROGATE = /\p{Surrogate}/u;

export function checkBucket(name: string): void {
  if (typeof name === "string" && NAME.test(name)) return;
  throw badRequest(`a bucket's name is 1 to 64 of A-Z a-z 0-9 _ . - and not dots alone, not ${JSON.stringify(name)}`);
}

export function checkKey(key: string, what = "key"): void {
  if (typeof key !== "string" || key === "") throw badRequest(`a ${what} is a string that is not empty`);
  checkText(key, `the ${what}`);
  if (3 * key.length <= KEY_BYTES_MAX) return;
  const bytes = utf8(key).length;
  if (bytes > KEY_BYTES_MAX) throw badRequest(`the ${what} has ${bytes} bytes; the limit is ${KEY_BYTES_MAX}`);
}

export function checkText(text: string, what: string): void {
  if (typeof text !== "string") throw badRequest(`${what} is a string, not ${JSON.stringify(text)}`);
  if (LONE_SURROGATE.test(text)) throw badRequest(`${what} has half of a surrogate pair: it is not Unicode text`);
}

export function checkedStamp(stamp: number): number {
  if (Number.isSafeInteger(stamp) && stamp > 0) return stamp;
  throw badRequest(`stamp is a whole number of microseconds since 1970, such as Date.now() * 1000, not ${stamp}`);
}

export function checkedTimeout(timeoutMs: number): number {
  if (!(Number.isFinite(timeoutMs) && timeoutMs > 0)) {
    throw badRequest(`timeoutMs is a positive number of milliseconds, not ${timeoutMs}`);
  }
  return checkedTimer("timeoutMs", timeoutMs);
}

export function checkedTimer(name: string, delayMs: number): number {
  if (delayMs <= TIMER_MS_MAX) return delayMs;
  throw badRequest(`${name} is at most ${TIMER_MS_MAX}, the longest that a timer can wait, not ${delayMs}`);
}

/** No request lasts as long. */
const HEDGE_MS_MAX = 24 * 3_600_000;

/**
 * The option `hedge` for a node, without delays that no timer can wait. Nodes before release 0.2.0 end at such a delay,
 * and the retries would end one after the other.
 */
export function hedgeOf(hedge: string | undefined): string | undefined {
  if (typeof hedge !== "string") return hedge;
  return hedge.replace(/\b\d+(ms|s|m|h)\b/g, (term) => ((parseDurationMs(term) ?? 0) > HEDGE_MS_MAX ? "24h" : term));
}

/** Whether a write has the version of a key without a value. Only agreed buckets have versions, and take it for a condition. */
export function hasNoVersion(options: { readonly version?: unknown }): boolean {
  return options.version === undefined && "version" in options;
}

export const ID_CHARACTERS_MAX = 255;
const RANDOM_ID_WORDS = 4;

/**
 * The `Idempotency-Key` header for the option `idempotencyKey`; `true` becomes a random one.
 *
 * A change with this key is repeated when its outcome is unknown (retry.ts), and counts once. It is not the default,
 * because such a change reads a quorum first, and its key stores about 45 bytes for each change of the last day.
 */
export function idKeyOf(option: string | true | undefined, random: Random): string | undefined {
  if (option === undefined) return undefined;
  if (option === true) {
    return Array.from({ length: RANDOM_ID_WORDS }, () => random.u32().toString(16).padStart(8, "0")).join("");
  }
  if (typeof option === "string" && option.length <= ID_CHARACTERS_MAX && /^[\x21-\x7e]+$/.test(option)) return option;
  throw badRequest(`idempotencyKey: expected true, or 1 to ${ID_CHARACTERS_MAX} visible ASCII characters`);
}

/**
 * The option `idempotencyKey` of a write. In agreed buckets every write has a key. Otherwise a repeated one could replace
 * what another client has written since: clocks do not tell exactly enough which came first.
 */
export function idOptionOf(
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
  if (signal instanceof EventTarget) setMaxListeners(0, signal);
  signal?.addEventListener("abort", onAbort);
}

/** The names of all options of a type. The compiler reports a missing or an unknown name. */
type Names<Options> = Readonly<Record<keyof Options, true>>;

const CALL: Names<CallOptions> = { consistency: true, timeoutMs: true, signal: true };
const CELL: Names<CellOptions> = { ...CALL, sort: true };
const CHANGE: Names<ChangeOptions> = { ...CELL, context: true, idempotencyKey: true };
const DELETE: Names<DeleteOptions> = { ...CHANGE, stamp: true, version: true, fence: true };
const GET: Names<GetOptions> = { ...CELL, hedge: true, readRepair: true, mend: true, merge: true, single: true };
const UPDATE: Names<UpdateOptions> = { ...CELL, contentType: true, fence: true };
const CREATE: Names<CreateOptions> = { ...UPDATE, idempotencyKey: true };
const COMPARE: Names<CompareOptions> = { ...CREATE, version: true };
const LOCK: Names<LockOptions> = { ttl: true, waitMs: true, signal: true };
const PUT: Names<PutOptions> = { ...DELETE, contentType: true, ttl: true, ifAbsent: true };
const RANGE: Names<RangeOptions> = { from: true, to: true, limit: true, ...CALL };
const KEYS: Names<KeysOptions> = { ...CALL, limit: true, after: true };
const ADD_MANY: Names<AddManyOptions> = { ...CALL, idempotencyKey: true };
const PUBLISH: Names<PublishOptions> = { timeoutMs: true, signal: true };
const SUBSCRIBE: Names<SubscribeOptions> = { pattern: true, onGap: true, onError: true, timeoutMs: true };
const BUCKET: Names<BucketOptions> = { coalesceMs: true };
const CLIENT: Names<MurmurClientOptions> = {
  ...{ nodes: true, ca: true, datacenter: true, timeoutMs: true, hedge: true, coalesceMs: true, limits: true },
  ...{ token: true, allowPlainToken: true, onlyGivenNodes: true, headersFor: true },
};
const BATCH: Names<BatchOptions> = {
  ...{
    ...CALL,
    reads: true,
    writes: true,
    hedge: true,
    readRepair: true,
    mend: true,
    merge: true,
    partial: true,
    return: true,
  },
};
const READ: Names<BatchRead> = { bucket: true, key: true, sort: true };
const WRITE: Names<BatchPut & BatchDelete & BatchChange> = {
  ...{ ...READ, value: true, contentType: true, ttl: true, context: true, idempotencyKey: true, stamp: true },
  ...{ delete: true, op: true, ifAbsent: true, version: true, fence: true },
};

const KNOWN = {
  get: namesOf(GET),
  put: namesOf(PUT),
  delete: namesOf(DELETE),
  create: namesOf(CREATE),
  compareAndSet: namesOf(COMPARE),
  update: namesOf(UPDATE),
  lock: namesOf(LOCK),
  add: namesOf(CHANGE),
  addMany: namesOf(ADD_MANY),
  editSet: namesOf(CHANGE),
  editMap: namesOf(CHANGE),
  keys: namesOf(KEYS),
  range: namesOf(RANGE),
  deleteCells: namesOf(RANGE),
  batch: namesOf(BATCH),
  "a read of a batch": namesOf(READ),
  "a write of a batch": namesOf(WRITE),
  publish: namesOf(PUBLISH),
  subscribe: namesOf(SUBSCRIBE),
  bucket: namesOf(BUCKET),
  MurmurClient: namesOf(CLIENT),
};

/** Options of other calls that cannot change what a delete removes. */
const HARMLESS = namesOf({
  ...{ ...CALL, hedge: true, readRepair: true, mend: true, merge: true, single: true, contentType: true, ttl: true },
});

type Call = keyof typeof KNOWN;

/**
 * Looks for unknown options, such as misspelt ones.
 *
 * A call that removes something is refused, because it might remove more than was meant: with `until` in place of `to`,
 * `deleteCells` would delete all cells of a key. Any other call is served, and a warning is printed once. So programs
 * that pass too many options, or one object of options to all calls, keep working.
 *
 * `isRemoval` is called only if there is an unknown option. `place` begins the error message.
 */
export function checkOptions(
  call: Call,
  options: object,
  isRemoval: () => boolean = never,
  place: string = call,
): void {
  for (const name in options) {
    if (KNOWN[call].has(name)) continue;
    const value = (options as Readonly<Record<string, unknown>>)[name];
    // Options may be an instance of a class. Compiled for old engines, its methods are enumerable.
    if (typeof value === "function") continue;
    // For `deleteCells`, a misspelt bound that is undefined is no less dangerous: all cells would be deleted.
    const isHarmless = HARMLESS.has(name) || (value === undefined && call !== "deleteCells");
    const unknown = `unknown option ${JSON.stringify(name)}`;
    if (!isHarmless && isRemoval()) throw badRequest(`${place}: ${unknown}; ${remedyOf(call, name)}`);
    warnOnce(`${call}: the ${unknown} does nothing`, () => `; ${remedyOf(call, name)}`);
  }
}

function never(): boolean {
  return false;
}

/** What HTTP and other stores call the level. */
const LEVEL_WORDS = new Set(["r", "w", "read", "write", "level", "quorum", "consistency", "consistencyLevel"]);

function remedyOf(call: Call, name: string): string {
  const names = [...KNOWN[call]];
  if (LEVEL_WORDS.has(name)) {
    if (KNOWN[call].has("consistency")) return "did you mean consistency?";
    if (call.endsWith("of a batch")) return "the whole batch has one consistency";
  }
  const nearest = nearestName(name, names);
  return nearest === undefined ? `it takes ${names.join(", ")}` : `did you mean ${nearest}?`;
}

const warned = new Set<string>();
/** Option names may come from data: the set must not grow with it. */
const WARNED_MAX = 100;

/** `remedy` is added to the warning. It is a function, because it is needed only the first time. */
function warnOnce(text: string, remedy: () => string = () => ""): void {
  if (warned.has(text) || warned.size >= WARNED_MAX) return;
  warned.add(text);
  // Browsers have no `process`, and bundlers may add one without `emitWarning`.
  if (typeof process !== "undefined") process.emitWarning?.(text + remedy(), "MurmurWarning");
}

function namesOf(names: object): ReadonlySet<string> {
  return new Set(Object.keys(names));
}

/** A write of a batch, as a program without types may pass it. */
export type AnyWrite = Partial<Omit<BatchPut, "value"> & Omit<BatchDelete, "delete">> & {
  readonly value?: unknown;
  readonly op?: BatchChange["op"] | null;
  readonly delete?: unknown;
};

/** The two arguments of a batch as one. Neither may overrule the other, because a level could get weaker that way. */
export function joinedBatch(items: BatchOptions, more: BatchOptions | undefined): BatchOptions {
  if (more === undefined || more === null) return items;
  if (typeof more !== "object") throw badRequest("batch takes options such as { consistency: 'ALL' } after its items");
  checkOptions("batch", more, () => items.writes?.some(removesSomething) === true);
  checkOptions("batch", items, () => items.writes?.some(removesSomething) === true);
  const joined = (Object.keys(BATCH) as (keyof BatchOptions)[]).map((name) => {
    if (items[name] === undefined || more[name] === undefined || items[name] === more[name]) {
      return [name, items[name] ?? more[name]];
    }
    throw badRequest(`batch: ${name} is in both arguments; give it once`);
  });
  return Object.fromEntries(joined);
}

/** The levels of a batch. A level under another name is refused: the batch would be weaker than it was meant. */
export function levelsOf(consistency: BatchOptions["consistency"]): BatchLevels {
  if (typeof consistency !== "object" || consistency === null) return { read: consistency, write: consistency };
  const other = Object.keys(consistency).find((name) => name !== "read" && name !== "write");
  if (other === undefined) return consistency;
  throw badRequest(
    `consistency: there is no ${JSON.stringify(other)}; it takes a level, or { read: 'ONE', write: 'ALL' }`,
  );
}

/** Checks the options of a batch, and that each write does exactly one thing. */
export function checkBatch(options: BatchOptions): void {
  const { reads = [], writes = [] } = options;
  checkOptions("batch", options, () => writes.some(removesSomething));
  for (const read of reads) checkOptions("a read of a batch", read);
  for (const [index, write] of writes.entries()) {
    const place = `writes[${index}]`;
    checkOptions("a write of a batch", write, () => removesSomething(write), place);
    checkAction(write, place);
  }
}

function removesSomething(write: AnyWrite): boolean {
  return write.delete === true || isRemoving(write.op);
}

/** Fields without effect, such as `delete: undefined`, are ignored. */
function checkAction(write: AnyWrite, place: string): void {
  const { delete: isDelete = false, op, value } = write;
  if (typeof isDelete !== "boolean" && isDelete !== null) {
    throw badRequest(`${place}.delete takes true or false, not ${JSON.stringify(isDelete)}`);
  }
  const actions = [
    ...(isDelete === true ? ["delete"] : []),
    ...(op === undefined || op === null ? [] : ["op"]),
    ...(value === undefined ? [] : ["value"]),
  ];
  const [action, other] = actions;
  if (action === undefined) throw badRequest(`${place} does nothing; give it a value, an op, or delete: true`);
  if (other !== undefined) throw badRequest(`${place} has ${action} and ${other}; it takes one of them`);
  const extra = NOT_BESIDE[action as keyof typeof NOT_BESIDE].find((name) => write[name] !== undefined);
  if (extra === undefined) return;
  if (action === "delete") throw badRequest(`${place}.${extra}: a delete has none`);
  warnOnce(`a write of a batch: ${extra} does nothing beside an op`);
}

const NOT_BESIDE = { value: [], delete: ["contentType", "ttl"], op: ["contentType", "ttl", "stamp"] } as const;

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
  const isSafe = (url: string) => allowPlainToken || url.startsWith("https:") || isLoopback(hostOf(url));
  const exposed = urls.find((url) => !isSafe(url));
  if (exposed !== undefined) {
    throw badRequest(`token: it would travel unencrypted to ${exposed}; use https://, or set allowPlainToken: true`);
  }
  // A function that returns no token is no error of this call: the node answers that it needs one.
  const header = typeof token === "function" ? () => headerOf(token()) : constant(headerOf(token));
  if (typeof token !== "function" && header().length === 0) {
    throw badRequest("token takes the text of a token, or a function that returns it");
  }
  // The client learns further addresses from the nodes.
  return (url) => (isSafe(url) ? header : constant(NO_HEADER));
}

function headerOf(text: unknown): readonly string[] {
  return typeof text === "string" && HEADER_VALUE.test(text) ? ["Authorization", `Bearer ${text}`] : NO_HEADER;
}

function constant<Value>(value: Value): () => Value {
  return () => value;
}

function hostOf(url: string): string {
  return new URL(url).hostname.replace(/^\[|\]$/g, "");
}
