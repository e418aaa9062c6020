/**
 * What to tell a caller whose call does not fit the type of its bucket: the calls that do.
 */
import { withBlankQuotes } from "../../util/quoted-text.js";
import type { ErrorFacts } from "../errors.js";

/** Registers, siblings and agreed values have the same calls. */
type Kind = "value" | "counter" | "set" | "map";

const CALLS_OF: Readonly<Record<Kind, string>> = {
  value: "whole values: write them with put(), and read them with get() or exists()",
  counter: "counters: change them with add(), read them with count(), and reset them with delete()",
  set: "sets: change them with addTo() and removeFrom(), and read them with elements() or has()",
  map: "maps: change them with editMap(), and read them with fields() or field()",
};

const REDIS_KEYS =
  "the keys of Redis clients: change their counters, sets and hashes through the Redis protocol, as with INCRBY, SADD or HSET";

export const INCREMENTS_OF_CELLS =
  "addMany addresses no cells; use db.batch({ writes: [{ bucket, key, sort, op: { add: 1 } }] }), or add(key, 1, { sort })";
const WITHOUT_CELL = /\bsort is missing: /;

const KINDS_OF: Readonly<Record<string, readonly Kind[]>> = {
  put: ["value"],
  create: ["value"],
  compareAndSet: ["value"],
  update: ["value"],
  lock: ["value"],
  lead: ["value"],
  add: ["counter"],
  addMany: ["counter"],
  count: ["counter"],
  addTo: ["set"],
  removeFrom: ["set"],
  editSet: ["set"],
  elements: ["set"],
  has: ["set"],
  size: ["set", "map"],
  editMap: ["map"],
  fields: ["map"],
  field: ["map"],
};

/** A node's refusal of a verb. It is of no use to a caller, but for the type of the bucket or its cells. */
const WRONG_VERB = /^(?:writes\[\d+\]\S* )?a (?:row bucket of (\w+) cells|(\w+) bucket) takes /;

/** What nodes say of a change that is meant for another type. A client's first call may know the type only by this. */
const SIGNS: readonly (readonly [RegExp, Kind])[] = [
  [/\badd: takes an integer|unknown field .*; it takes add$/, "counter"],
  [/^(?:writes\[\d+\]\.op\.)?add: takes a list|^the body: unknown field .*; it takes add, remove$/, "set"],
  [/unknown field .*; it takes set, counters/, "map"],
];

/** The detail of an error, with advice if `call` is for another type. `knownType` is what the client has learned. */
export function withTypeAdvice(
  { code, detail, status }: ErrorFacts,
  call: string,
  knownType: string | undefined,
): string {
  const needed = KINDS_OF[call];
  if (needed === undefined || (code !== "bad-request" && code !== "type-mismatch")) return detail;
  if (call === "addMany" && WITHOUT_CELL.test(detail)) return `this bucket holds rows: ${INCREMENTS_OF_CELLS}`;

  const wordsOfNode = status === undefined ? "" : withBlankQuotes(detail);
  const [, cells, type] = WRONG_VERB.exec(wordsOfNode) ?? [];
  const told = cells ?? type ?? SIGNS.find(([sign]) => sign.test(wordsOfNode))?.[1];
  const held = told ?? knownType;
  if (held === undefined || needed.includes(kindOf(held))) return detail;

  const advice = `this bucket holds ${held === "redis" && needed[0] !== "value" ? REDIS_KEYS : CALLS_OF[kindOf(held)]}`;
  if (told === undefined) return `${detail} (${advice})`;
  if (call === "put") return advice;
  const ofType = cells === undefined ? `type: '${needed[0]}'` : `type: 'row', cells: '${needed[0]}'`;
  const options = needed[0] === "value" ? "writes: 'agreed'" : ofType;
  return `${advice}. For ${call}(), give a bucket its type before its first write, as with \`db.createBucket(NAME, { ${options} })\``;
}

function kindOf(type: string): Kind {
  return type === "counter" || type === "set" || type === "map" ? type : "value";
}
