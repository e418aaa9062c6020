/**
 * What an option means that a call does not take: one of another call, of another store, or a misspelt one.
 *
 * option-checks.ts decides by this meaning whether the call may ignore the option.
 */

import { foreignSetting, needlessText, OPTION_SPELLINGS, SEE_COMPARISON } from "../../util/foreign-settings.js";
import { editDistance } from "../../util/text.js";

interface Rule {
  /** Names in lower case, without `_` and `-`. A name with one slip of the finger counts as the same. */
  readonly names: string;
  /** Matches further names, as they were written. */
  readonly pattern?: RegExp;
  /** Whether this value asks for anything. Default: each value but `false`. */
  readonly asks?: (value: unknown) => boolean;
}

const LEVEL = /^(any|one|two|three|quorum|all|majority|strong|\w*serial|local_?\w+|each_?quorum)$/i;

/** A logger has a `level` too. */
function isLevel(value: unknown): boolean {
  return typeof value === "string" ? LEVEL.test(value) : value !== false && typeof value !== "function";
}

function isFalse(value: unknown): boolean {
  return value === false;
}

function isNotAscending(value: unknown): boolean {
  return value !== false && value !== 1 && !/^(asc|ascending|forwards?)$/i.test(textOf(value));
}

function textOf(value: unknown): string {
  return typeof value === "object" ? "" : String(value);
}

/** The first rule that has a name decides. */
const RULES = [
  ["level", { names: OPTION_SPELLINGS.consistency }],
  ["level", { names: "level quorum cl", asks: isLevel }],
  ["readLevel", { names: OPTION_SPELLINGS.read }],
  ["readLevel", { names: "read", asks: isLevel }],
  ["writeLevel", { names: OPTION_SPELLINGS.write }],
  ["writeLevel", { names: "write", asks: isLevel }],
  ["absence", { names: "ifabsent ifnotexists ifnotexist ifnonematch ifmissing onlyifabsent notexists nx createonly" }],
  ["absence", { names: "overwrite replace", asks: isFalse }],
  ["condition", { names: "exists upsert", asks: (value) => typeof value === "boolean" }],
  [
    "condition",
    {
      names: "version ifversion ifmatch ifexists ifeq ifne xx cas etag rev revision versionid unless",
      pattern: /^(if|If|IF)($|[A-Z_-])|^(condition|precondition|expect|only_?if)/,
    },
  ],
  ["condition", { names: "condition conditionexpression conditionaloperator expected" }],
  ["fence", { names: "fence fencingtoken" }],
  [
    "expiry",
    {
      names: "ttl expiresat ex px exat pxat keepttl usingttl maxage lifetime",
      pattern: /^(p?expir|ttl|time_?to_?live)/i,
    },
  ],
  ["stamp", { names: "stamp timestamp usingtimestamp writetime" }],
  ["context", { names: "context vclock causalcontext" }],
  // With `true` the caller asks only for retries, whose lack shows as an error.
  ["idempotency", { names: "idempotencykey idempotencytoken clientrequesttoken", asks: (value) => value !== true }],
  ["contentType", { names: "contenttype mimetype" }],
  ["cell", { names: "sort sortkey rangekey clusteringkey" }],
  ["order", { names: "reverse reversed descending desc backward backwards newestfirst" }],
  ["order", { names: "order orderby sortby sortorder direction", asks: isNotAscending }],
  ["order", { names: "scanindexforward ascending asc forward", asks: isFalse }],
  ["prefix", { names: "prefix keyprefix startswith beginswith namespace" }],
  [
    "filter",
    {
      names: "filter equal eq where match pattern glob regex like",
      pattern: /^(filter|key_?condition|(query|scan)filter)/i,
    },
  ],
  ["start", { names: "from start startkey startat since gt gte min begin" }],
  ["cursor", { names: "after startafter cursor next nexttoken exclusivestartkey lastevaluatedkey" }],
  ["cursor", { names: "pagestate pagingstate pagetoken continuationtoken" }],
  ["cursor", { names: "offset skip", asks: (value) => value !== 0 }],
  ["end", { names: "to before end endkey endat until stop lt lte max" }],
  ["limit", { names: "limit count take first last top maxkeys maxresults maxitems" }],
  ["siblings", { names: "single merge" }],
  ["wait", { names: "waitms wait waittime acquiretimeout nowait ifavailable retrycount" }],
  ["wait", { names: "blocking", asks: isFalse }],
  ["datacenter", { names: OPTION_SPELLINGS.datacenter }],
  ["setting", { names: "type cells writes replication", asks: (value) => !Array.isArray(value) }],
] as const satisfies readonly (readonly [string, Rule])[];

/** `order` asks for a descending order, or for one that we do not have. */
export type Meaning = (typeof RULES)[number][0] | "ascending";

type Entry = readonly [Meaning, Rule];

const BY_NAME: ReadonlyMap<string, Entry> = new Map(
  RULES.flatMap((entry) => entry[1].names.split(" ").map((name) => [name, entry] as const)),
);

/** Redis' `REV: true` is an order, and CouchDB's `rev` a version. Many libraries take an order as `sort`, too. */
function isOrder(plain: string, value: unknown): boolean {
  if (plain === "rev") return value === true;
  return plain === "sort" && (typeof value === "object" || /^(-1|(asc|desc)(ending)?)$/i.test(String(value)));
}

/**
 * The meaning of an option; undefined if it is not known, or if this value asks for nothing. `isOurs`: another call of
 * the client has an option of this name, so it is not misspelt.
 */
export function meaningOf(name: string, value: unknown, isOurs: boolean): Meaning | undefined {
  const plain = name.toLowerCase().replace(/[-_]/g, "");
  if (isOrder(plain, value)) return "order";
  const entry = BY_NAME.get(plain) ?? (isOurs ? undefined : similarTo(name, plain));
  if (entry === undefined) return undefined;
  const [meaning, { asks }] = entry;
  if (asks === undefined ? value !== false : asks(value)) return meaning;
  return meaning === "order" && value !== false ? "ascending" : undefined;
}

function similarTo(name: string, plain: string): Entry | undefined {
  const matching = (RULES as readonly Entry[]).find(([, { pattern }]) => pattern?.test(name));
  if (matching !== undefined) return matching;
  for (const [known, entry] of BY_NAME) if (isSlip(plain, known)) return entry;
  return undefined;
}

/** Shorter words with one other letter are mostly words of their own, as `port` and `sort`. */
const LONG_WORD_LETTERS = 6;

function isSlip(given: string, known: string): boolean {
  if (Math.abs(given.length - known.length) > 1 || known.length < 3) return false;
  const isLong = Math.max(given.length, known.length) >= LONG_WORD_LETTERS;
  return (isLong || sortedLetters(given) === sortedLetters(known)) && editDistance(given, known) === 1;
}

function sortedLetters(word: string): string {
  return [...word].sort().join("");
}

/** The remedy for an option that is Cassandra's or Riak's name for a setting. `names` are the options of the call. */
export function foreignRemedy(name: string, names: readonly string[]): string | undefined {
  const setting = foreignSetting(name);
  if (setting === undefined) return undefined;
  const { ours } = setting;
  if (ours === undefined) return needlessText(setting);
  if (ours === "ttl" && names.includes(ours)) return "did you mean ttl? It takes a duration such as '60s'.";
  if (names.includes(ours)) return `did you mean ${ours}? ${SEE_COMPARISON}`;
  const isLevel = ours === "read" || ours === "write";
  if (isLevel && names.includes("consistency")) return `did you mean consistency.${ours}? ${SEE_COMPARISON}`;
  if (ours === "buckets" && names.includes("nodes")) return "each call names its bucket, as in db.bucket(NAME)";
  const isOfCreation = ours === "replication" || ours === "type" || ours === "writes";
  return isOfCreation ? `that is the setting ${ours}, of db.createBucket(NAME, settings) and cluster.yaml` : undefined;
}
