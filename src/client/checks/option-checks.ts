/**
 * Which options each call takes, and what becomes of the others.
 *
 * An option is refused if the call's result would be wrong without it, such as a condition of a write or an order of a
 * listing. Any other is ignored with one warning, because programs pass one object of options to all calls.
 */

import { PASSED_OPTIONS } from "../../api/passed-options.js";
import { foreignSetting } from "../../util/foreign-settings.js";
import { nearestName } from "../../util/text.js";
import { badRequest } from "../errors.js";
import { INCREMENTS_OF_CELLS } from "../explanations/type-advice.js";
import type { ChangesOptions, FollowOptions, WatchOptions } from "../feed/types.js";
import type { PublishOptions, SubscribeOptions } from "../messaging/types.js";
import type { SessionOptions } from "../sessions/types.js";
import type { BatchChange, BatchDelete, BatchOptions, BatchPut, BatchRead } from "../types/batch-types.js";
import type { DeleteAllOptions } from "../types/delete-all-types.js";
import type { FindOptions } from "../types/index-types.js";
import type {
  AddManyOptions,
  BucketOptions,
  CallOptions,
  CellOptions,
  CellSelection,
  ChangeOptions,
  CompareOptions,
  CountCellsOptions,
  CreateOptions,
  DeleteCellsOptions,
  DeleteOptions,
  EditOptions,
  EntriesOptions,
  Extending,
  GetManyOptions,
  GetOptions,
  KeysOptions,
  LevelOptions,
  LockOptions,
  MurmurClientOptions,
  PutOptions,
  RangeOptions,
  SchemaOptions,
  TouchOptions,
  UpdateOptions,
} from "../types/options.js";
import { foreignRemedy, type Meaning, meaningOf } from "./option-meanings.js";

/** The names of all options of a type. The compiler reports a missing or an unknown name. */
type Names<Options> = Readonly<Record<keyof Options, unknown>>;

const LEVELS: Names<LevelOptions> = { consistency: true, r: true, w: true };
const CALL: Names<CallOptions> = { ...LEVELS, timeoutMs: true, signal: true };
const CELL: Names<CellOptions> = { ...CALL, sort: true };
const CHANGE: Names<ChangeOptions> = { ...CELL, context: true, idempotencyKey: true };
const EXPIRY: Names<Extending> = { ttl: true, expiresAt: true };
const EDIT: Names<EditOptions> = { ...CHANGE, ...EXPIRY, return: true };
const TOUCH: Names<TouchOptions> = { ...CELL, ...EXPIRY, idempotencyKey: true };
const DELETE: Names<DeleteOptions> = {
  ...CHANGE,
  hedge: true,
  stamp: true,
  version: true,
  ifVersion: true,
  ...PASSED_OPTIONS.delete,
};
const READING = { hedge: true, readRepair: true, ...PASSED_OPTIONS.read, single: true };
const EXISTS: Names<Omit<GetOptions, "written">> = { ...CELL, ...READING };
const GET: Names<GetOptions> = { ...EXISTS, written: true };
const GET_MANY: Names<GetManyOptions> = { ...CALL, ...READING };
const UPDATE: Names<UpdateOptions> = { ...CELL, contentType: true, ttl: true, expiresAt: true, ...PASSED_OPTIONS.put };
const CREATE: Names<CreateOptions> = { ...UPDATE, idempotencyKey: true };
const COMPARE: Names<CompareOptions & Pick<DeleteOptions, "ifVersion">> = { ...CREATE, version: true, ifVersion: true };
const LOCK: Names<LockOptions> = { ttl: true, waitMs: true, signal: true };
const PUT: Names<PutOptions> = { ...DELETE, ...UPDATE, ifAbsent: true };
const CELLS: Names<CellSelection> = { from: true, to: true, prefix: true, ...CALL };
const COUNT_CELLS: Names<CountCellsOptions> = { ...CELLS, hedge: true };
const CELL_PAGE: Names<DeleteCellsOptions> = { ...CELLS, after: true, limit: true };
const RANGE: Names<RangeOptions> = { ...CELL_PAGE, reverse: true, single: true, hedge: true };
const KEYS: Names<KeysOptions> = { ...CALL, limit: true, after: true, prefix: true, hedge: true };
const ENTRIES: Names<EntriesOptions> = { ...KEYS, single: true };
const DELETE_ALL: Names<DeleteAllOptions> = { prefix: true, onProgress: true, ...CALL };
const FIND: Names<FindOptions> = { equal: true, ...RANGE };
const ADD_MANY: Names<AddManyOptions> = { ...CALL, ...EXPIRY, idempotencyKey: true, return: true };
const FOLLOW: Names<FollowOptions> = { timeoutMs: true, signal: true, merge: true, onError: true };
const WATCH: Names<WatchOptions> = { ...FOLLOW, sort: true };
const CHANGES: Names<ChangesOptions> = {
  ...FOLLOW,
  after: true,
  prefix: true,
  key: true,
  limit: true,
  reset: true,
  follow: true,
};
const PUBLISH: Names<PublishOptions> = { timeoutMs: true, signal: true };
const SUBSCRIBE: Names<SubscribeOptions> = { pattern: true, onGap: true, onError: true, timeoutMs: true };
const BUCKET: Names<BucketOptions> = { ...LEVELS, coalesceMs: true };
const BUCKET_WITH_SCHEMA: Names<SchemaOptions> = { ...BUCKET, schema: true };
const SESSION: Names<SessionOptions> = { ...LEVELS, remember: true, ttl: true, onReset: true };
const CLIENT: Names<MurmurClientOptions> = {
  ...BUCKET,
  nodes: true,
  cluster: true,
  ca: true,
  datacenter: true,
  timeoutMs: true,
  hedge: true,
  limits: true,
  token: true,
  allowPlainToken: true,
  onlyGivenNodes: true,
  useBigInt: true,
  priority: true,
  headersFor: true,
  onYielded: true,
};
const BATCH: Names<BatchOptions> = { ...CALL, ...READING, reads: true, writes: true, partial: true, return: true };
const READ_ITEM: Names<BatchRead> = { bucket: true, key: true, sort: true };
const WRITE_ITEM: Names<BatchPut & BatchDelete & BatchChange> = {
  ...READ_ITEM,
  value: true,
  delete: true,
  op: true,
  contentType: true,
  ttl: true,
  expiresAt: true,
  context: true,
  idempotencyKey: true,
  stamp: true,
  ifAbsent: true,
  version: true,
  ifVersion: true,
  fence: true,
};

const TAKEN = {
  get: GET,
  getMany: GET_MANY,
  exists: EXISTS,
  put: PUT,
  delete: DELETE,
  create: CREATE,
  compareAndSet: COMPARE,
  update: CREATE,
  lock: LOCK,
  add: EDIT,
  addMany: ADD_MANY,
  editSet: EDIT,
  editMap: EDIT,
  touch: TOUCH,
  keys: KEYS,
  entries: ENTRIES,
  deleteAll: DELETE_ALL,
  find: FIND,
  range: RANGE,
  countCells: COUNT_CELLS,
  deleteCells: CELL_PAGE,
  deleteAllCells: CELLS,
  clearCells: CELLS,
  changes: CHANGES,
  watch: WATCH,
  batch: BATCH,
  "a read of a batch": READ_ITEM,
  "a write of a batch": WRITE_ITEM,
  publish: PUBLISH,
  subscribe: SUBSCRIBE,
  bucket: BUCKET_WITH_SCHEMA,
  session: SESSION,
  MurmurClient: CLIENT,
};

type MethodName = keyof typeof TAKEN;

/** The names of the options that each call takes. */
export const OPTION_NAMES = Object.fromEntries(
  Object.entries(TAKEN).map(([call, names]): [string, ReadonlySet<string>] => [call, new Set(Object.keys(names))]),
) as Readonly<Record<MethodName, ReadonlySet<string>>>;

const OUR_NAMES: ReadonlySet<string> = new Set(Object.values(TAKEN).flatMap(Object.keys));

/**
 * The meanings on which the result of a call depends. `unknown` stands for each name that is not one of ours: a call
 * that removes something might remove more than was meant. `any` stands for every name that the call does not take: in
 * a query it may be meant as a field, as in `find({ email })`.
 */
export type Concerns = readonly (Meaning | "unknown" | "any")[];

const OF_READS: Concerns = ["level", "readLevel"];
const OF_WRITES: Concerns = ["level", "writeLevel", "condition", "absence", "fence", "idempotency", "cell"];
const OF_SELECTIONS: Concerns = ["prefix", "filter", "start", "cursor", "end"];
const OF_PAGES: Concerns = [...OF_READS, ...OF_SELECTIONS, "order", "limit"];
const OF_PUTS: Concerns = [...OF_WRITES, "expiry", "stamp", "context", "contentType"];
/** The condition decides what these calls replace. So a context is harmless, as in the result of a read that is passed on. */
const OF_CONDITIONAL_PUTS: Concerns = OF_PUTS.filter((meaning) => meaning !== "context");
const OF_EDITS: Concerns = [...OF_WRITES, "expiry", "stamp"];
const OF_REMOVALS: Concerns = [...OF_WRITES, ...OF_SELECTIONS, "stamp", "context", "unknown"];
/** An option of a client or of a bucket looks like a default for all their calls. A version or a fence is for one key only. */
const OF_DEFAULTS: Concerns = [
  "level",
  "readLevel",
  "writeLevel",
  "expiry",
  "absence",
  "prefix",
  "contentType",
  "siblings",
];

export const CONCERNS = {
  get: [...OF_READS, "cell"],
  getMany: [...OF_READS, "cell"],
  exists: [...OF_READS, "cell"],
  put: OF_PUTS,
  delete: OF_REMOVALS,
  create: OF_CONDITIONAL_PUTS.filter((meaning) => meaning !== "absence"),
  compareAndSet: OF_CONDITIONAL_PUTS,
  update: [...OF_CONDITIONAL_PUTS, "readLevel"],
  lock: ["condition", "fence", "cell", "wait"],
  add: OF_EDITS,
  addMany: [...OF_WRITES, "expiry"],
  editSet: OF_EDITS,
  editMap: OF_EDITS,
  touch: OF_EDITS,
  keys: [...OF_PAGES, "ascending"],
  entries: [...OF_PAGES, "ascending", "cell", "siblings"],
  deleteAll: [...OF_REMOVALS, "readLevel", "limit"],
  find: ["any"],
  range: [...OF_PAGES, "cell"],
  countCells: [...OF_READS, ...OF_SELECTIONS, "cell"],
  deleteCells: [...OF_REMOVALS, "order", "limit"],
  deleteAllCells: [...OF_REMOVALS, "order", "limit"],
  clearCells: [...OF_REMOVALS, "order", "limit"],
  changes: [...OF_PAGES, "cell"],
  watch: [...OF_READS, ...OF_SELECTIONS, "cell"],
  batch: [],
  "a read of a batch": [...OF_READS, "cell", "siblings"],
  "a write of a batch": OF_PUTS,
  publish: ["condition", "absence", "fence", "idempotency"],
  subscribe: ["prefix", "filter", "start", "cursor"],
  bucket: [...OF_DEFAULTS, "setting"],
  session: OF_DEFAULTS,
  MurmurClient: [...OF_DEFAULTS, "datacenter"],
} as const satisfies Record<MethodName, Concerns>;

/** What is special about one use of a call. */
export interface Circumstances {
  /** The concerns to use in place of those of the call. */
  readonly concerns?: Concerns;
  /** The words that begin the error message. Default: the name of the call. */
  readonly place?: string;
  /** Whether the call does what this option asks for anyway, because it is also given in the right place. */
  readonly isMet?: (name: string, value: unknown, meaning: Meaning) => boolean;
}

const USUAL: Circumstances = {};

/** Options that are on only if they are `true`, so that `1` or `"true"` would be ignored. */
const FLAGS: ReadonlySet<string> = new Set(["ifAbsent", "single", "pattern", "reverse", "written", "useBigInt"]);

/** Throws a BadRequestError for an option that the call can neither follow nor ignore. Warns of those that it ignores. */
export function checkOptions(call: MethodName, options: object, circumstances: Circumstances = USUAL): void {
  const { place = call } = circumstances;
  if (typeof options !== "object" || options === null) checkNonObject(call, place, options);
  const taken = OPTION_NAMES[call];
  for (const name in options) {
    const value = (options as Readonly<Record<string, unknown>>)[name];
    if (!taken.has(name)) {
      // Options may be an instance of a class. Compiled for old engines, its methods are enumerable.
      const isMethod = typeof value === "function" && !Object.hasOwn(options, name);
      if (!isMethod) checkOther(call, name, value, circumstances);
    } else if (value && value !== true && FLAGS.has(name)) {
      throw badRequest(`${place}: ${name} takes true or false, not ${JSON.stringify(String(value))}`);
    }
  }
}

/**
 * The options as they are now, for a call that waits before it is sent. The caller may reuse the object meanwhile. It
 * may also be an instance of a class, of which a spread alone would lack the getters.
 */
export function snapshotOfOptions<Options extends object>(call: MethodName, options: Options): Options {
  const given = Object(options);
  const taken = [...OPTION_NAMES[call]].filter((name) => name in given);
  return { ...options, ...Object.fromEntries(taken.map((name) => [name, given[name]])) };
}

/** What a call has always passed over stays allowed, such as the index that `keys.map(get)` gives as options. */
function checkNonObject(call: MethodName, place: string, given: unknown): void {
  const isWrongNumber = typeof given === "number" && /^(put$|lock$|delete|clear)/.test(call);
  const isWrongNull = given === null && call !== "create" && call !== "compareAndSet";
  if (typeof given === "string" || isWrongNumber || isWrongNull)
    throw badRequest(`${place} takes its options as an object, not ${JSON.stringify(given)}; ${allOf(call)}`);
}

export function checkBucketOptions(options: object): void {
  if ("~standard" in Object(options))
    throw badRequest("bucket takes a schema as an option: db.bucket(name, { schema })");
  checkOptions("bucket", options);
}

function checkOther(call: MethodName, name: string, value: unknown, circumstances: Circumstances): void {
  const { concerns = CONCERNS[call] as Concerns, place = call, isMet } = circumstances;
  const isOurs = OUR_NAMES.has(name);
  // When cells are deleted, a misnamed bound without a value is no less dangerous: all cells would be deleted.
  const isOfCells = call === "deleteCells" || call === "deleteAllCells" || call === "clearCells";
  // An undefined version is the condition that the key has no value, which only `create` has anyway.
  const isCondition = name === "version" && call !== "create";
  const asked = value ?? (isOfCells || isCondition ? true : undefined);
  const meaning = asked === undefined ? undefined : meaningOf(name, asked, isOurs);
  if (meaning !== undefined && isMet?.(name, value, meaning)) return;
  const isNeeded = meaning !== undefined && concerns.includes(meaning);
  if (typeof value === "function" && !isNeeded) return;
  const isGiven = value !== undefined || isOfCells;
  const isRisky = !isOurs && meaning === undefined && isGiven && concerns.includes("unknown");
  const unknown = `unknown option ${JSON.stringify(name)}`;
  if (concerns.includes("any") && (value !== undefined || !isOurs)) {
    throw badRequest(`${place}: ${unknown}; ${remedyOf(call, name, meaning)}`);
  }
  if (isNeeded || isRisky) throw badRequest(`${place}: ${unknown}; ${remedyOf(call, name, meaning)}`);
  warnOnce(`${call}: the ${unknown} does nothing`, () => `; ${remedyOf(call, name, undefined)}`);
}

/** Our options for each meaning. A call proposes the first one that it takes. */
const OUR_OPTIONS: Readonly<Record<Meaning, readonly string[]>> = {
  level: ["consistency"],
  readLevel: ["consistency"],
  writeLevel: ["consistency"],
  absence: ["ifAbsent"],
  condition: ["version"],
  fence: ["fence"],
  expiry: ["ttl"],
  stamp: ["stamp"],
  context: ["context"],
  idempotency: ["idempotencyKey"],
  contentType: ["contentType"],
  cell: ["sort"],
  order: ["reverse"],
  ascending: [],
  prefix: ["prefix", "pattern"],
  filter: ["equal", "prefix", "pattern"],
  start: ["from", "after"],
  cursor: ["after", "from"],
  end: ["to"],
  limit: ["limit"],
  siblings: [],
  wait: ["waitMs"],
  datacenter: ["datacenter"],
  setting: [],
};

const CONDITIONS = "conditions are for put, delete, create and compareAndSet, in a bucket with `writes: agreed`";

/** What to say where a call has no option of a meaning. */
const WITHOUT_OPTION: Readonly<Partial<Record<Meaning, string>>> = {
  absence: "only put and create can ask that a key has no value, in a bucket with `writes: agreed`",
  condition: `this call takes no such condition: ${CONDITIONS}`,
  fence: `this call takes no such condition: ${CONDITIONS}`,
  expiry: "a ttl is for touch, and for the calls that write a value or change a counter, a set or a map",
  order: "this call has one order, which cannot be changed",
  ascending: "keys come in the order of their hashes; only the cells of a row are sorted",
  setting: "the settings of a bucket are made in cluster.yaml, or with db.createBucket(NAME, settings)",
};

/** Notes on our options that differ from other libraries' in a way that the name does not tell. */
const NOTES: Readonly<Record<string, string>> = {
  ttl: " It takes a duration such as '60s', or milliseconds.",
  stamp: " It takes microseconds since 1970.",
  from: " Unlike gt, it includes its own bound.",
  to: " Unlike lte, it excludes its own bound.",
  after: " It takes the next of a page.",
};

function remedyOf(call: MethodName, name: string, meaning: Meaning | undefined): string {
  const taken = OPTION_NAMES[call];
  if (name === "pageSize" && taken.has("limit")) return "limit is the size of a page, so give only that";
  if (name === "fetchSize" && taken.has("limit")) return "did you mean limit? It is the size of a page.";
  if (name === "gt" && call === "range") return "did you mean after? It excludes its sort key, and from includes it.";
  if (meaning === undefined) {
    const foreign = settingRemedy(call, name);
    if (foreign !== undefined) return foreign;
    const nearest = nearestName(
      name,
      publicNamesOf(call).filter((each) => each.length > 1),
    );
    return nearest === undefined ? allOf(call) : `did you mean ${nearest}?`;
  }
  const option = OUR_OPTIONS[meaning].find((each) => taken.has(each));
  if (option !== undefined) return `did you mean ${option}?${NOTES[option] ?? ""}`;
  return remedyWithoutOption(call, name, meaning);
}

/** A call on keys has one level, unlike a bucket. In a query, any name may be meant as a field. */
function settingRemedy(call: MethodName, name: string): string | undefined {
  const ours = foreignSetting(name)?.ours;
  if (call === "find") return undefined;
  return foreignRemedy(ours === "read" || ours === "write" ? "consistency" : name, publicNamesOf(call));
}

/** What to do instead, where a call has no option of this meaning. */
function remedyWithoutOption(call: MethodName, name: string, meaning: Meaning): string {
  const ours = OUR_OPTIONS[meaning];
  if ((call === "changes" || call === "watch") && ours[0] === "consistency") return "a feed always reads at QUORUM";
  if (call === "addMany" && meaning === "cell") return INCREMENTS_OF_CELLS;
  if (call === "getMany" && meaning === "cell") return "name each cell in the list, as { key, sort }";
  if (call === "deleteAll" && meaning === "cell") return "it deletes whole rows, and deleteAllCells some cells of one";
  if (call === "batch") return `give ${ours[0]} to each item that needs it`;
  if (call.endsWith("of a batch") && ours[0] === "consistency") return "the whole batch has one consistency";
  if (call === "a read of a batch" && meaning === "siblings") return "give it to the whole batch";
  if ((call === "bucket" || call === "MurmurClient") && meaning !== "setting") {
    return `give ${ours[0] ?? name} to each call that needs it`;
  }
  if ((call === "deleteAllCells" || call === "clearCells") && meaning === "limit")
    return "it deletes all cells, and deleteCells some of them";
  return (call === "find" ? undefined : WITHOUT_OPTION[meaning]) ?? allOf(call);
}

/** The options that only the CLI gives are not in the reference, so no message proposes them. */
function publicNamesOf(call: MethodName): string[] {
  return [...OPTION_NAMES[call]].filter((name) => name !== "headersFor" && name !== "onYielded");
}

function allOf(call: MethodName): string {
  const fields = call === "find" ? "; the values of the index's fields go into equal, as in { equal: ['ada'] }" : "";
  return `it takes ${publicNamesOf(call).join(", ")}${fields}`;
}

const warned = new Set<string>();
/** Option names may come from data: the set must not grow with it. */
const WARNED_MAX = 100;

/** Emits a warning of the process, once for each text. `remedy` is added to it, and is a function because it is needed only the first time. */
export function warnOnce(text: string, remedy: () => string): void {
  if (warned.has(text) || warned.size >= WARNED_MAX) return;
  warned.add(text);
  // Browsers have no `process`, and bundlers may add one without `emitWarning`.
  if (typeof process !== "undefined") process.emitWarning?.(text + remedy(), "MurmurWarning");
}

/** For tests, which share a process: each warning is printed once more. */
export function forgetWarnings(): void {
  warned.clear();
}

/** The concerns of an edit of a set or a map. */
export function concernsOfEdit(removes: boolean): Concerns {
  return removes ? [...OF_REMOVALS, "expiry"] : OF_EDITS;
}
