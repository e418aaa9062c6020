/**
 * Query parameters of requests for data, such as `?r=QUORUM&timeout=500ms`.
 *
 * An unknown parameter is refused by name: a misspelt `timeout` that is silently ignored would be found in production,
 * at night.
 */

import { NO_TTL } from "../core/config/bucket-overrides.js";
import type { BucketConfig, Hedge } from "../core/config/cluster.js";
import { ownersCount } from "../core/config/cluster.js";
import { HEDGE_EXPECTED, parseHedgePolicy } from "../core/config/hedge-policy.js";
import { LEVEL_NAMES, type Level, type Limits, READ_LEVEL_NAMES } from "../core/config/limits.js";
import { type IndexQuery, isFieldValue } from "../core/indexes/terms.js";
import { utf8 } from "../util/bytes.js";
import { nearestName, parseDurationMs } from "../util/text.js";
import { decodedQueryText, keyMistake } from "./address.js";
import { type CollectionPart, withPart } from "./collection-parts.js";
import { badRequest, limitProblem, ONLY_AGREED, Problem, quoted } from "./problem.js";

function isOfRange(operation: string): boolean {
  return operation === "range" || operation === "range-delete";
}

/** The commands that take all cells of a key, by the operation that takes one. */
const ALL_CELLS: Readonly<Record<string, string>> = {
  read: "; murmur range reads them all",
  delete: "; murmur delete --cells deletes them all",
};

/** Refuses a request for a cell without a sort key, and a sort key in a bucket that has no cells. */
export function cellRefusal(
  operation: string,
  sort: Uint8Array | undefined,
  bucket: BucketConfig,
  place = "",
): Problem | undefined {
  if (operation === "list" || operation === "find" || operation === "changes") return undefined;
  if (isOfRange(operation) && bucket.cells === undefined) {
    return badRequest(`only a row bucket has cells, and this one is of type ${bucket.type}`);
  }
  if (isOfRange(operation) || (sort !== undefined) === (bucket.cells !== undefined)) return undefined;
  const { type } = bucket;
  if (sort !== undefined)
    return badRequest(`${place}sort addresses a cell of a row bucket, and this one is of type ${type}`);
  const all = ALL_CELLS[operation] ?? "";
  return badRequest(`${place}sort is missing: in this bucket a key has many cells, and sort names one${all}`);
}

/** What is wrong with a sort key. */
export function sortRefusal(sort: Uint8Array, bytesMax: number, name = "sort"): Problem | undefined {
  if (sort.length === 0) return badRequest(`${name} is empty; a sort key has 1 to ${bytesMax} bytes`);
  return sort.length > bytesMax ? badRequest(`${name} has ${sort.length} bytes; the limit is ${bytesMax}`) : undefined;
}

const LEVEL_BY_NAME: ReadonlyMap<string, Level> = new Map(LEVEL_NAMES.map((name) => [name, name]));

/** The consistency level in `text`: a name in any case, or a number from 1 to `owners`. */
function parseLevel(text: string, owners: number): Level | undefined {
  const named = LEVEL_BY_NAME.get(text) ?? LEVEL_BY_NAME.get(text.toUpperCase());
  if (named !== undefined) return named;
  const count = Number(text);
  return Number.isInteger(count) && count >= 1 && count <= owners && String(count) === text ? count : undefined;
}

/** The parameters of one request, with the defaults of its bucket. */
export interface KeyQuery {
  level: Level;
  deadlineMs: number;
  hedge: Hedge;
  /** Whether replicas that are behind are repaired. `readRepair=never` turns that off. */
  readRepair: boolean;
  /** Whether the bucket's merge function is applied. With `merge=never`, siblings are answered as they are. */
  merge: boolean;
  /** Undefined if the value never expires: with `ttl=none`, or if neither the write nor its bucket has a ttl. */
  ttlMs: number | undefined;
  /** With `ttl=keep`, the new value expires when the old one would have. */
  keepsExpiry: boolean;
  /** The client's own stamp, in microseconds since 1970. */
  stampUs: number | undefined;
  /** How long after its first attempt a repeated write was sent. */
  repeatedMs: number | undefined;
  /** A fencing token. */
  fence: number | undefined;
  /** The most keys or cells on a page. */
  keysMax: number;
  /** The page token behind which a listing goes on. */
  after: string | undefined;
  /** The sort key of a cell. */
  sort: Uint8Array | undefined;
  /** The first sort key of a range. */
  from: Uint8Array | undefined;
  /** The sort key before which a range ends. */
  to: Uint8Array | undefined;
  /** What the keys of a listing, or the sort keys of a range, begin with. */
  prefix: Uint8Array | undefined;
  /** A range begins with its last cell. */
  isReverse: boolean;
  /** A range answers the number of its cells. */
  isCount: boolean;
  /** A delete of cells clears its whole range in one write. */
  isClear: boolean;
  /** The values that a query of an index asks for. */
  indexQuery: IndexQuery | undefined;
  /** The only key whose changes are wanted. */
  key: Uint8Array | undefined;
  /** How long a request for changes waits for the first one. */
  waitMs: number;
  /** The part of a set or a map that a read answers in place of the whole. */
  part: CollectionPart | undefined;
  /** A change does not answer the new value. */
  isMinimal: boolean;
  /** How a page carries JSON values. */
  values: "base64" | "json";
}

export type Operation = "read" | "put" | "post" | "delete" | "list" | "find" | "range" | "range-delete" | "changes";

/** Parses one value into `query`, or returns what is wrong with it. */
type Parameter = (query: KeyQuery, value: string, bucket: BucketConfig, limits: Limits) => Problem | undefined;

/** The parameters of each operation, by name. The description of the API is made from them too. */
export const PARAMETERS: Readonly<Record<Operation, ReadonlyMap<string, Parameter>>> = {
  read: new Map<string, Parameter>([
    ["r", takeReadLevel],
    ["timeout", takeTimeout],
    ["readRepair", takeReadRepair],
    ["merge", takeMerge],
    ["hedge", takeHedge],
    ["sort", takeSort],
    ["has", (query, element, bucket) => takePart(query, { kind: "has", elements: [element] }, bucket)],
    ["size", takeSize],
    ["field", (query, name, bucket) => takePart(query, { kind: "field", name }, bucket)],
  ]),
  put: new Map<string, Parameter>([
    ["w", takeWriteLevel],
    ["timeout", takeTimeout],
    ["ttl", takeTtl],
    ["stamp", takeStamp],
    ["repeated", takeRepeated],
    ["fence", takeFence],
    ["sort", takeSort],
  ]),
  post: new Map<string, Parameter>([
    ["w", takeWriteLevel],
    ["timeout", takeTimeout],
    ["sort", takeSort],
    ["return", takeReturn],
  ]),
  list: new Map<string, Parameter>([
    ["limit", takeLimit],
    ["after", takeAfter],
    ["prefix", takePrefix],
    ["r", takeReadLevel],
    ["timeout", takeTimeout],
    ["hedge", takeHedge],
  ]),
  find: new Map<string, Parameter>([
    ["equal", fieldParameter("equal")],
    ["from", fieldParameter("from")],
    ["to", fieldParameter("to")],
    ["prefix", fieldParameter("prefix")],
    ["reverse", flag("reverse", "isReverse")],
    ["limit", takeLimit],
    ["after", takeAfter],
    ["r", takeReadLevel],
    ["timeout", takeTimeout],
    ["hedge", takeHedge],
    ["values", takeValues],
  ]),
  range: new Map<string, Parameter>([
    ["from", takeFrom],
    ["to", takeTo],
    ["prefix", takePrefix],
    ["reverse", flag("reverse", "isReverse")],
    ["count", flag("count", "isCount")],
    ["limit", takeCells],
    ["r", takeReadLevel],
    ["timeout", takeTimeout],
    ["readRepair", takeReadRepair],
    ["hedge", takeHedge],
    ["values", takeValues],
  ]),
  "range-delete": new Map<string, Parameter>([
    ["from", takeFrom],
    ["to", takeTo],
    ["prefix", takeDeletedPrefix],
    ["limit", takeDeletedCells],
    ["clear", flag("clear", "isClear")],
    ["w", takeWriteLevel],
    ["timeout", takeTimeout],
  ]),
  changes: new Map<string, Parameter>([
    ["after", takeAfter],
    ["wait", takeWait],
    ["prefix", takePrefix],
    ["key", takeKey],
    ["limit", takeChangesLimit],
    ["timeout", takeTimeout],
    ["merge", takeMerge],
    ["hedge", takeHedge],
    ["values", takeValues],
  ]),
  delete: new Map<string, Parameter>([
    ["w", takeWriteLevel],
    ["timeout", takeTimeout],
    ["stamp", takeStamp],
    ["repeated", takeRepeated],
    ["fence", takeFence],
    ["sort", takeSort],
  ]),
};

/** Names of release 0.1.0 for parameters and fields of a batch, with today's names. Both are accepted. */
export const FORMER_NAMES: ReadonlyMap<string, string> = new Map([["mend", "readRepair"]]);

/**
 * The name that commands and clients use for the level of a request, in place of `r` and `w`. Only this name is in
 * /openapi.json, because generated clients do not compile with a parameter `r` (in Go, it is the name of the receiver).
 */
export const LEVEL_PARAMETER = "consistency";

function presentName(operation: Operation, given: string): string {
  if (given === LEVEL_PARAMETER) return PARAMETERS[operation].has("r") ? "r" : "w";
  return FORMER_NAMES.get(given) ?? given;
}

/** A problem that names the parameter as the client did. */
export function inWordsOf(given: string, name: string, problem: Problem): Problem {
  const isOther = given !== name && problem.detail.startsWith(`${name} `);
  return isOther ? badRequest(`${given}${problem.detail.slice(name.length)}`) : problem;
}

/** The parameters of a request that gives none. */
export function defaultQuery(operation: Operation, bucket: BucketConfig, limits: Limits): KeyQuery {
  const { read, write } = bucket.consistency;
  return {
    level: operation === "read" || operation === "list" || operation === "find" || operation === "range" ? read : write,
    deadlineMs: limits.requestDeadlineMs,
    hedge: bucket.hedge,
    readRepair: true,
    merge: true,
    ttlMs: bucket.ttlMs,
    keepsExpiry: false,
    stampUs: undefined,
    repeatedMs: undefined,
    fence: undefined,
    keysMax: Math.min(PAGE_ITEMS_DEFAULT, isOfRange(operation) ? limits.rangeItemsMax : limits.listKeysMax),
    after: undefined,
    sort: undefined,
    from: undefined,
    to: undefined,
    prefix: undefined,
    isReverse: false,
    isCount: false,
    isClear: false,
    key: undefined,
    waitMs: 0,
    indexQuery: undefined,
    part: undefined,
    isMinimal: false,
    values: "base64",
  };
}

/** The parameters in `text`, the part of an address behind its `?`, or what is wrong with them. */
export function parseQuery(
  operation: Operation,
  text: string,
  bucket: BucketConfig,
  limits: Limits,
): KeyQuery | Problem {
  const query = defaultQuery(operation, bucket, limits);
  const seen: string[] = [];
  // Not by `split`, which is a call into V8's runtime.
  for (let start = 0, end = 0; start < text.length; start = end + 1) {
    end = text.indexOf("&", start);
    if (end < 0) end = text.length;
    const pair = text.slice(start, end);
    if (pair === "") continue;
    const equals = pair.indexOf("=");
    const given = decodedQueryText(equals < 0 ? pair : pair.slice(0, equals));
    const value = decodedQueryText(equals < 0 ? "" : pair.slice(equals + 1));
    if (given === undefined || value === undefined) return badRequest("the query is not percent-encoded UTF-8");
    const name = presentName(operation, given);
    const parameter = PARAMETERS[operation].get(name);
    if (parameter === undefined) return unknownParameter(operation, given);
    if (seen.includes(name) && name !== "equal" && name !== "has") return badRequest(`${name} is given twice`);
    seen.push(name);
    const problem = parameter(query, value, bucket, limits);
    if (problem !== undefined) return inWordsOf(given, name, problem);
  }
  if (query.isCount && seen.includes("limit")) return badRequest("limit: a count has none; leave one of them out");
  if (seen.includes("clear") && seen.includes("limit"))
    return badRequest("limit: a clear has none; leave one of them out");
  return cellRefusal(operation, query.sort, bucket) ?? query;
}

function unknownParameter(operation: Operation, name: string): Problem {
  const names = [...PARAMETERS[operation].keys()];
  const nearest = nearestName(name, names);
  const remedy = nearest === undefined ? "" : `; did you mean ${nearest}?`;
  const subject = operation === "changes" ? "feed" : operation;
  return badRequest(`unknown parameter ${quoted(name)}: a ${subject} takes ${names.join(", ")}${remedy}`);
}

function takeReadLevel(query: KeyQuery, value: string, bucket: BucketConfig): Problem | undefined {
  const level = parseLevel(value, ownersCount(bucket.replication));
  if (level === undefined) return unknownLevel("r", READ_LEVEL_NAMES, value, bucket);
  if (level === "ANY") return badRequest("ANY is a level of writes; a read takes ONE or more");
  query.level = level;
  return undefined;
}

function takeWriteLevel(query: KeyQuery, value: string, bucket: BucketConfig): Problem | undefined {
  const level = parseLevel(value, ownersCount(bucket.replication));
  if (level === undefined) return unknownLevel("w", LEVEL_NAMES, value, bucket);
  query.level = level;
  return undefined;
}

function unknownLevel(name: string, levels: readonly string[], value: string, bucket: BucketConfig): Problem {
  const nearest = nearestName(value, levels);
  const remedy = nearest === undefined ? "" : `; did you mean ${nearest}?`;
  const owners = ownersCount(bucket.replication);
  const known = `${levels.join(", ")} or a number from 1 to ${owners}`;
  return badRequest(`${name} takes ${known}, not ${quoted(value)}${remedy}`);
}

function takeTimeout(query: KeyQuery, value: string, _bucket: BucketConfig, limits: Limits): Problem | undefined {
  const timeoutMs = timeoutMsOf(value, limits);
  if (timeoutMs instanceof Problem) return timeoutMs;
  query.deadlineMs = timeoutMs;
  return undefined;
}

/** The value of a parameter `timeout`, or what is wrong with it. */
export function timeoutMsOf(text: string, { requestDeadlineMsMax }: Limits): number | Problem {
  const timeoutMs = parseDurationMs(text);
  if (!timeoutMs) return badRequest(`timeout takes a duration such as 500ms or 2s, not ${quoted(text)}`);
  if (timeoutMs <= requestDeadlineMsMax) return timeoutMs;
  return limitProblem("bad-request", `timeout is at most ${requestDeadlineMsMax}ms (requestDeadlineMsMax)`, {
    requestDeadlineMsMax,
  });
}

function takeTtl(query: KeyQuery, value: string, { isAgreed }: BucketConfig, limits: Limits): Problem | undefined {
  query.keepsExpiry = value === "keep";
  if (query.keepsExpiry) return isAgreed ? undefined : new Problem("type-mismatch", `ttl: keep ${ONLY_AGREED}`);
  if (value === NO_TTL) {
    query.ttlMs = undefined;
    return undefined;
  }
  const ttlMs = parseDurationMs(value);
  if (ttlMs === undefined || ttlMs === 0) {
    return badRequest(`ttl takes a duration such as 60s or 12h, or ${NO_TTL}, not ${quoted(value)}`);
  }
  if (ttlMs > limits.ttlMsMax) return badRequest(`ttl is at most ${limits.ttlMsMax}ms (ttlMsMax)`);
  query.ttlMs = ttlMs;
  return undefined;
}

/** Last-writer-wins trusts stamps: a client that chooses them decides which writes of others are lost. */
function takeStamp(query: KeyQuery, value: string, bucket: BucketConfig): Problem | undefined {
  if (bucket.isAgreed) return badRequest("stamp: a bucket with `writes: agreed` takes no timestamps from clients");
  if (!bucket.clientStamps) {
    return badRequest(
      "stamp: only nodes set the timestamps of writes in this bucket; for a register bucket, clientStamps: true in cluster.yaml lets clients do it",
    );
  }
  const stampUs = Number(value);
  if (!/^[1-9]\d{0,15}$/.test(value) || !Number.isSafeInteger(stampUs)) {
    return badRequest(`stamp takes microseconds since 1970, not ${quoted(value)}`);
  }
  query.stampUs = stampUs;
  return undefined;
}

/** Parses a fencing token, which comes from a lock: see docs/agreement.md. */
function takeFence(query: KeyQuery, value: string, { isAgreed }: BucketConfig): Problem | undefined {
  if (isAgreed !== true) return new Problem("type-mismatch", `fence ${ONLY_AGREED}`);
  const fence = Number(value);
  if (!/^\d{1,16}$/.test(value) || !Number.isSafeInteger(fence)) {
    return badRequest(`fence takes the number of a Murmur-Fence header, not ${quoted(value)}`);
  }
  query.fence = fence;
  return undefined;
}

/**
 * `repeated` is a parameter and not a header, because an older node refuses an unknown parameter, but would ignore a
 * header and write again.
 */
function takeRepeated(query: KeyQuery, value: string, { type, cells = type }: BucketConfig): Problem | undefined {
  const repeatedMs = parseDurationMs(value);
  if (repeatedMs === undefined) return badRequest(`repeated takes a duration such as 500ms, not ${quoted(value)}`);
  if (cells !== "register") {
    return badRequest(`repeated is for registers, and this bucket has type ${cells}: send an Idempotency-Key instead`);
  }
  query.repeatedMs = repeatedMs;
  return undefined;
}

function takeLimit(query: KeyQuery, value: string, _bucket: BucketConfig, limits: Limits): Problem | undefined {
  return takeCount(query, value, "listKeysMax", limits);
}

function takeCells(query: KeyQuery, value: string, _bucket: BucketConfig, limits: Limits): Problem | undefined {
  return takeCount(query, value, "rangeItemsMax", limits);
}

/** `limit=all` is the same as `clear=true`. Only the second is in /openapi.json, where a limit is a number. */
function takeDeletedCells(query: KeyQuery, value: string, bucket: BucketConfig, limits: Limits): Problem | undefined {
  if (value !== "all") return takeCells(query, value, bucket, limits);
  query.isClear = true;
  return undefined;
}

/** A page of changes may be shorter than its limit anyway, so a limit above that of the node is lowered. */
function takeChangesLimit(query: KeyQuery, value: string, _bucket: BucketConfig, limits: Limits): Problem | undefined {
  if (!/^[1-9]\d{0,15}$/.test(value)) return badRequest(`limit takes a number from 1 on, not ${quoted(value)}`);
  query.keysMax = Math.min(Number(value), limits.listKeysMax);
  return undefined;
}

function takeWait(query: KeyQuery, value: string): Problem | undefined {
  const waitMs = value === "0" ? 0 : parseDurationMs(value);
  if (waitMs === undefined || waitMs > WAIT_MS_MAX) {
    return badRequest(`wait takes a duration such as 20s, up to ${WAIT_MS_MAX / 1000}s, not ${quoted(value)}`);
  }
  query.waitMs = waitMs;
  return undefined;
}

function takeKey(query: KeyQuery, value: string, _bucket: BucketConfig, limits: Limits): Problem | undefined {
  query.key = utf8(value);
  const mistake = keyMistake(query.key, limits.keyBytesMax);
  return mistake === undefined ? undefined : badRequest(mistake);
}

function takeCount(
  query: KeyQuery,
  value: string,
  name: "listKeysMax" | "rangeItemsMax",
  limits: Limits,
): Problem | undefined {
  const count = Number(value);
  const countMax = limits[name];
  if (!Number.isInteger(count) || count < 1 || count > countMax || String(count) !== value) {
    return limitProblem("bad-request", `limit takes a number from 1 to ${countMax}, not ${quoted(value)}`, {
      [name]: countMax,
    });
  }
  query.keysMax = count;
  return undefined;
}

/** A table stores a binary sort key of up to 1,024 bytes in hexadecimal. */
const TABLE_SORT_BYTES_MAX = 2048;

export function sortBytesMax({ dynamodb }: BucketConfig, { keyBytesMax }: Limits): number {
  return dynamodb === undefined ? keyBytesMax : TABLE_SORT_BYTES_MAX;
}

function takeSort(query: KeyQuery, value: string, bucket: BucketConfig, limits: Limits): Problem | undefined {
  const sort = utf8(value);
  query.sort = sort;
  return sortRefusal(sort, sortBytesMax(bucket, limits));
}

/** `from` may be one byte longer than a sort key: the `next` of a page is its last sort key and a zero byte. */
function takeFrom(query: KeyQuery, value: string, bucket: BucketConfig, limits: Limits): Problem | undefined {
  query.from = utf8(value);
  return sortRefusal(query.from, sortBytesMax(bucket, limits) + 1, "from");
}

function takeTo(query: KeyQuery, value: string, bucket: BucketConfig, limits: Limits): Problem | undefined {
  query.to = utf8(value);
  return sortRefusal(query.to, sortBytesMax(bucket, limits) + 1, "to");
}

/** An empty prefix is the same as none, since each key begins with it. */
function takePrefix(query: KeyQuery, value: string, bucket: BucketConfig, limits: Limits): Problem | undefined {
  if (value === "") return undefined;
  query.prefix = utf8(value);
  return sortRefusal(query.prefix, sortBytesMax(bucket, limits), "prefix");
}

function takeDeletedPrefix(query: KeyQuery, value: string, bucket: BucketConfig, limits: Limits): Problem | undefined {
  if (value !== "") return takePrefix(query, value, bucket, limits);
  return badRequest("prefix is empty, and all cells would be deleted: leave it out if you mean that");
}

function flag(name: string, field: "isReverse" | "isCount" | "isClear"): Parameter {
  return (query, value) => {
    if (value !== "true" && value !== "false") return badRequest(`${name} takes true or false, not ${quoted(value)}`);
    query[field] = value === "true";
    return undefined;
  };
}

function takePart(query: KeyQuery, added: CollectionPart, bucket: BucketConfig): Problem | undefined {
  const part = withPart(query.part, added, bucket);
  if (part instanceof Problem) return part;
  query.part = part;
  return undefined;
}

function takeSize(query: KeyQuery, value: string, bucket: BucketConfig): Problem | undefined {
  if (value === "true") return takePart(query, { kind: "size" }, bucket);
  return value === "false" ? undefined : badRequest(`size takes true or false, not ${quoted(value)}`);
}

function takeValues(query: KeyQuery, value: string): Problem | undefined {
  if (value !== "json" && value !== "base64") return badRequest(`values takes json or base64, not ${quoted(value)}`);
  query.values = value;
  return undefined;
}

function takeReturn(query: KeyQuery, value: string): Problem | undefined {
  query.isMinimal = value === "minimal";
  if (query.isMinimal || value === "representation") return undefined;
  return badRequest(`return takes minimal or representation, not ${quoted(value)}`);
}

/** A parameter that has the value of a field as JSON, which keeps the number 7 apart from the text "7". */
function fieldParameter(name: keyof IndexQuery): Parameter {
  return (query, text) => {
    const value = parsedOrUndefined(text);
    if (!isFieldValue(value) || (name === "prefix" && typeof value !== "string")) {
      const others = name === "prefix" ? "" : ", or a number, true, false or null";
      const several = name === "equal" && Array.isArray(value) ? "; give equal once for each field" : "";
      return badRequest(`${name} takes JSON: a text in double quotes${others}, not ${quoted(text)}${several}`);
    }
    if (name === "equal" && /^\s*-?\d+\s*$/.test(text) && !Number.isSafeInteger(value)) {
      return badRequest(
        "equal has an integer beyond 2^53-1, which would match its neighbours too: store such ids as texts",
      );
    }
    const { indexQuery } = query;
    query.indexQuery = { ...indexQuery, [name]: name === "equal" ? [...(indexQuery?.equal ?? []), value] : value };
    return undefined;
  };
}

function parsedOrUndefined(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    return undefined;
  }
}

/** The route checks the page token, because it is tied to the name of the bucket. */
function takeAfter(query: KeyQuery, value: string): Problem | undefined {
  query.after = value;
  return undefined;
}

function takeReadRepair(query: KeyQuery, value: string): Problem | undefined {
  if (value !== "never") return badRequest(`readRepair takes only never, not ${quoted(value)}`);
  query.readRepair = false;
  return undefined;
}

function takeMerge(query: KeyQuery, value: string): Problem | undefined {
  if (value !== "never") return badRequest(`merge takes only never, not ${quoted(value)}`);
  query.merge = false;
  return undefined;
}

function takeHedge(query: KeyQuery, value: string, bucket: BucketConfig): Problem | undefined {
  const after = parseHedgePolicy(value);
  if (after === undefined) return badRequest(`hedge takes ${HEDGE_EXPECTED}, not ${quoted(value)}`);
  query.hedge = { ...bucket.hedge, after };
  return undefined;
}

/** The most keys or cells on a page if the request has no `limit`. */
const PAGE_ITEMS_DEFAULT = 100;

/** The longest wait for changes. Most proxies give up a request that is silent for longer. */
const WAIT_MS_MAX = 60_000;
