/**
 * Which options each call takes, and what becomes of the others.
 *
 * A name that no call or result of ours has is refused. One of our own names is refused if the call's result could be
 * wrong without it, such as a condition of a write or the order of a listing. Any other is ignored, because programs pass
 * one object of options to all calls, and the result of a read to a write.
 */

import { PASSED_OPTIONS } from "../../api/passed-options.js";
import { badRequest } from "../errors.js";
import type { ChangesOptions, FollowOptions, WatchOptions } from "../feed/types.js";
import type { PublishOptions, SubscribeOptions } from "../messaging/types.js";
import type { SessionOptions } from "../sessions/types.js";
import type {
  TransactionCheck,
  TransactionDelete,
  TransactionDeleteOptions,
  TransactionOptions,
  TransactionPut,
  TransactionPutOptions,
  TransactOptions,
} from "../transactions/types.js";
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
import { shown } from "../values/json.js";
import { FURTHER_NAMES, type Meaning, meaningOf } from "./option-meanings.js";
import { allOf, remedyOf } from "./option-remedies.js";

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
const LOCK: Names<LockOptions> = { ttl: true, waitMs: true, timeoutMs: true, signal: true };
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
const SUBSCRIBE: Names<SubscribeOptions> = { pattern: true, onGap: true, onError: true, ...PUBLISH };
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
const TRANSACTION: Names<TransactionOptions> = { timeoutMs: true, signal: true, runsMax: true };
const TRANSACT: Names<TransactOptions> = { timeoutMs: true, signal: true, idempotencyKey: true };
const TX_DELETE: Names<TransactionDeleteOptions> = { sort: true, fence: true };
const TX_PUT: Names<TransactionPutOptions> = { ...TX_DELETE, ...EXPIRY, contentType: true };
const TX_CHECK: Names<TransactionCheck> = {
  ...READ_ITEM,
  version: true,
  ifVersion: true,
  ifAbsent: true,
  ifExists: true,
};
const TX_WRITE: Names<TransactionPut & TransactionDelete> = { ...TX_CHECK, value: true, delete: true, ...TX_PUT };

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
  transaction: TRANSACTION,
  "tx.get": { sort: true },
  "tx.put": TX_PUT,
  "tx.delete": TX_DELETE,
  transact: TRANSACT,
  "a check of a transaction": TX_CHECK,
  "a write of a transaction": TX_WRITE,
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

const OUR_OPTIONS: ReadonlySet<string> = new Set(Object.values(TAKEN).flatMap(Object.keys));
const OUR_NAMES: ReadonlySet<string> = new Set([...OUR_OPTIONS, ...FURTHER_NAMES]);

/**
 * The meanings on which the result of a call depends. With `anyField`, a name that is no option of these calls may be
 * meant to select, whatever its value, as in `deleteAll({ prefix, failed: true })`.
 */
export type Concerns = readonly (Meaning | "anyField")[];

const OF_READS: Concerns = ["level", "readLevel"];
const OF_CONDITIONS: Concerns = ["condition", "absence", "fence", "idempotency"];
const OF_WRITES: Concerns = ["level", "writeLevel", ...OF_CONDITIONS, "cell", "merging", "setting"];
const OF_BOUNDS: Concerns = ["prefix", "filter", "start", "cursor", "end"];
/** These concern the calls that select many keys or cells. */
const OF_SELECTIONS: Concerns = [...OF_BOUNDS, "next", "selection", "setting"];
const OF_PAGES: Concerns = [...OF_READS, ...OF_SELECTIONS, "order", "limit"];
const OF_PUTS: Concerns = [...OF_WRITES, "expiry", "stamp", "context", "contentType", "schema", "action"];
/** The condition decides what these calls replace. So a context is harmless, as in the result of a read that is passed on. */
const OF_CONDITIONAL_PUTS: Concerns = OF_PUTS.filter((meaning) => meaning !== "context");
const OF_EDITS: Concerns = [...OF_WRITES, "expiry", "stamp"];
const OF_REMOVALS: Concerns = [...OF_WRITES, ...OF_BOUNDS, "stamp", "context", "anyField"];
const OF_CELL_REMOVALS: Concerns = [...OF_REMOVALS, ...OF_SELECTIONS, "order", "limit"];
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
  "merging",
  "schema",
  "setting",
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
  keys: [...OF_PAGES, "key"],
  entries: [...OF_PAGES, "key", "cell", "siblings", "merging"],
  deleteAll: [...OF_REMOVALS, ...OF_SELECTIONS, "key", "readLevel", "limit"],
  find: [...OF_PAGES, "siblings", "merging", "anyField"],
  range: [...OF_PAGES, "cell"],
  countCells: [...OF_READS, ...OF_SELECTIONS, "cell"],
  deleteCells: OF_CELL_REMOVALS,
  deleteAllCells: OF_CELL_REMOVALS,
  clearCells: OF_CELL_REMOVALS,
  changes: [...OF_PAGES, "cell"],
  watch: [...OF_READS, ...OF_SELECTIONS, "cell"],
  batch: [],
  "a read of a batch": [...OF_READS, "cell", "siblings", "merging"],
  "a write of a batch": OF_PUTS,
  transaction: [...OF_CONDITIONAL_PUTS, "readLevel"],
  "tx.get": OF_READS,
  "tx.put": OF_PUTS,
  "tx.delete": OF_REMOVALS,
  transact: [...OF_PUTS, "readLevel"],
  "a check of a transaction": [...OF_PUTS, "readLevel"],
  "a write of a transaction": OF_PUTS,
  publish: OF_CONDITIONS,
  subscribe: ["prefix", "filter", "start", "cursor", "next"],
  bucket: OF_DEFAULTS,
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

/** Feeds and transactions work at QUORUM, so an option that asks for no more than that is met. */
export const AT_QUORUM: Circumstances = {
  isMet: (name, value) => /^(consistency|r|w)$/.test(name) && /^(one|quorum)$/i.test(String(value)),
};

/** Options that are on only if they are `true`, so that `1` or `"true"` would be ignored. */
const FLAGS: ReadonlySet<string> = new Set(["ifAbsent", "single", "pattern", "reverse", "written", "useBigInt"]);

/** Throws a BadRequestError for an option that the call can neither follow nor ignore. */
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
  if (typeof given === "string" || isWrongNumber || isWrongNull || /^tx\.|transact/.test(call))
    throw badRequest(
      `${place} takes its options as an object, not ${shown(given)}; ${allOf(call, OPTION_NAMES[call])}`,
    );
}

export function checkBucketOptions(options: object): void {
  if ("~standard" in Object(options))
    throw badRequest("bucket takes a schema as an option: db.bucket(name, { schema })");
  checkOptions("bucket", options);
}

function checkOther(call: MethodName, name: string, value: unknown, circumstances: Circumstances): void {
  const { concerns = CONCERNS[call] as Concerns, place = call, isMet } = circumstances;
  const refusal = (meaning?: Meaning) =>
    badRequest(
      `${place}: unknown option ${JSON.stringify(name)}; ${remedyOf(call, OPTION_NAMES[call], name, meaning)}`,
    );
  // When cells are deleted, a misnamed bound without a value is no less dangerous: all cells would be deleted.
  const isOfCells = call === "deleteCells" || call === "deleteAllCells" || call === "clearCells";
  if (!OUR_NAMES.has(name)) {
    // The same holds for the field of a query, and for the version of an item.
    if (value !== undefined || isOfCells || call === "find" || call.endsWith("of a transaction")) throw refusal();
    return;
  }

  // An undefined version is the condition that the key has no value, which only `create` has anyway.
  const isCondition = name === "version" && call !== "create";
  const asked = value ?? (isOfCells || isCondition ? true : undefined);
  const meaning = asked === undefined ? undefined : meaningOf(name, asked);
  if (meaning !== undefined && concerns.includes(meaning) && !isMet?.(name, value, meaning)) throw refusal(meaning);
  if (value !== undefined && mayBeField(call, name)) throw refusal();
  if ((value !== undefined || isOfCells) && !OUR_OPTIONS.has(name) && concerns.includes("anyField")) throw refusal();
}

/** Our options that values have as their fields too. */
const FIELD_NAMES: ReadonlySet<string> = new Set(
  "value key bucket token version priority cluster datacenter context contentType expiresAt stamp sort op delete follow reset written schema reads writes nodes".split(
    " ",
  ),
);

/** A caller may mean to select by a field, as in `find({ token })`, or to check a value. */
function mayBeField(call: MethodName, name: string): boolean {
  return call === "find" ? FIELD_NAMES.has(name) : call === "a check of a transaction" && name === "value";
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
