/**
 * What the refusal of an option tells its caller to do. Nothing here decides whether an option is refused.
 */

import { foreignSetting, needlessText, SEE_COMPARISON } from "../../util/foreign-settings.js";
import { nearestName } from "../../util/text.js";
import { INCREMENTS_OF_CELLS } from "../explanations/type-advice.js";
import type { Meaning } from "./option-meanings.js";

/** Our options for each meaning. A call proposes the first one that it takes. */
const OUR_OPTIONS: Readonly<Partial<Record<Meaning, readonly string[]>>> = {
  level: ["consistency"],
  readLevel: ["consistency"],
  writeLevel: ["consistency"],
  absence: ["ifAbsent"],
  condition: ["version"],
  fence: ["fence"],
  expiry: ["ttl"],
  order: ["reverse"],
  prefix: ["pattern"],
  filter: ["equal", "prefix", "pattern"],
  key: ["prefix"],
  start: ["from", "after"],
  cursor: ["from"],
  next: ["after"],
  limit: ["limit"],
  wait: ["waitMs"],
};

export const MERGE_REMEDY =
  "some reads take merge: 'never'; a put replaces the whole value, and update changes a part of it";

const CONDITIONS = "conditions are for put, delete, create and compareAndSet, in a bucket with `writes: agreed`";

/** What to say where a call has no option of a meaning. */
const WITHOUT_OPTION: Readonly<Partial<Record<Meaning, string>>> = {
  absence: "only put and create can ask that a key has no value, in a bucket with `writes: agreed`",
  condition: `this call takes no such condition: ${CONDITIONS}`,
  fence: `this call takes no such condition: ${CONDITIONS}`,
  expiry: "a ttl is for touch, and for the calls that write a value or change a counter, a set or a map",
  order: "this call has one order, which cannot be changed",
  merging: MERGE_REMEDY,
  schema: "a schema is an option of a bucket: db.bucket(name, { schema })",
  setting: "the settings of a bucket are made in cluster.yaml, or with db.createBucket(NAME, settings)",
};

const ALL_CELLS = "it deletes all cells, and deleteCells some of them";

/** The same for one call, by its name and the meaning. */
const OF_ONE_CALL: Readonly<Record<string, string>> = {
  "addMany cell": INCREMENTS_OF_CELLS,
  "getMany cell": "name each cell in the list, as { key, sort }",
  "deleteAll cell": "it deletes whole rows, and deleteAllCells some cells of one",
  "deleteAllCells limit": ALL_CELLS,
  "clearCells limit": ALL_CELLS,
  "a read of a batch siblings": "give it to the whole batch",
  "transaction expiry": "give it to each tx.put that needs it",
};

/** Notes on our options that their names do not tell. */
const NOTES: Readonly<Record<string, string>> = {
  ttl: " It takes a duration such as '60s', or milliseconds.",
  from: " It includes its own bound.",
  after: " It takes the next of a page.",
  limit: " It is the size of a page, so give only that.",
};

/** `taken` has the options of the call. `meaning` is undefined for a name that is not ours. */
export function remedyOf(call: string, taken: ReadonlySet<string>, name: string, meaning: Meaning | undefined): string {
  if (meaning === undefined) return foreignNameRemedy(call, publicNamesOf(taken), name) ?? allOf(call, taken);
  const option = OUR_OPTIONS[meaning]?.find((each) => taken.has(each));
  if (option !== undefined) return `did you mean ${option}?${NOTES[option] ?? ""}`;
  return remedyWithoutOption(call, OUR_OPTIONS[meaning]?.[0] ?? name, meaning) ?? allOf(call, taken);
}

/** A call on keys has one level, unlike a bucket. In a query, any name may be meant as a field. */
function foreignNameRemedy(call: string, names: readonly string[], name: string): string | undefined {
  const ours = foreignSetting(name)?.ours;
  const isLevel = ours === "read" || ours === "write";
  const foreign = call === "find" ? undefined : foreignRemedy(isLevel ? "consistency" : name, names);
  const nearest = nearestName(
    name,
    names.filter((each) => each.length > 1),
  );
  return foreign ?? (nearest && `did you mean ${nearest}?`);
}

/** What to do instead, where a call has no option of this meaning. `name` is the usual option for that. */
function remedyWithoutOption(call: string, name: string, meaning: Meaning): string | undefined {
  if (meaning === "merging" || meaning === "setting" || meaning === "schema") return WITHOUT_OPTION[meaning];
  if (name === "consistency" && (call === "changes" || call === "watch")) return "a feed always reads at QUORUM";
  if (name === "consistency" && /^tx\.|transact/.test(call)) return "a transaction always works at QUORUM";
  if (name === "consistency" && call.endsWith("of a batch")) return "the whole batch has one consistency";
  if (call === "batch" || call === "transact") return `give ${name} to each item that needs it`;
  if (call === "bucket" || call === "MurmurClient") return `give ${name} to each call that needs it`;
  return OF_ONE_CALL[`${call} ${meaning}`] ?? (call === "find" ? undefined : WITHOUT_OPTION[meaning]);
}

/** The options that only the CLI gives are not in the reference, so no message proposes them. */
function publicNamesOf(taken: ReadonlySet<string>): string[] {
  return [...taken].filter((name) => name !== "headersFor" && name !== "onYielded");
}

export function allOf(call: string, taken: ReadonlySet<string>): string {
  const fields = call === "find" ? "; the values of the index's fields go into equal, as in { equal: ['ada'] }" : "";
  return `it takes ${publicNamesOf(taken).join(", ")}${fields}`;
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
