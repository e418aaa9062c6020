/**
 * The sentence about a key that its section does not have. The key may be another store's name for a setting, a misspelt
 * one, or one of another section. Only if it is none of these is the advice to remove it, which loses the setting.
 */
import { type ForeignSetting, foreignSetting, needlessText } from "../../util/foreign-settings.js";
import { didYouMean, type KnownKeys, SECTIONS } from "./schema.js";

/** The keys whose name does not show the form of their value. */
const EXAMPLES: ReadonlyMap<string, string> = new Map([
  ["consistency", "consistency: { read: QUORUM, write: QUORUM }"],
  ["read", "consistency: { read: QUORUM }"],
  ["write", "consistency: { write: QUORUM }"],
  ["hedge", "hedge: { after: p99 }"],
  ["ttl", "ttl: 86400s"],
]);

/** Names that are too common to mean one setting in a command or a call. In the file they do. */
const IN_FILE: ReadonlyMap<string, ForeignSetting> = new Map([
  ["address", { ours: "host" }],
  ["port", { ours: "http", note: "The port for other nodes is peer" }],
  ["read_repair", { note: "read repair is on already" }],
]);

export function unknownKey(key: string, { names }: KnownKeys): string {
  // Riak has the settings of a bucket in a map of their own.
  if (key === "props" && names.includes("type"))
    return 'expected a known key, found "props"; write its settings directly in the bucket';
  const ofName = key === "name" ? names.find((name) => name === "id" || name === "cluster") : undefined;
  const foreign = ofName ? { ours: ofName } : (IN_FILE.get(key) ?? foreignSetting(key));
  const remedy = foreign ? foreignRemedy(key, foreign, names) : (didYouMean(key, names) ?? misplacedRemedy(key));
  return remedy === undefined
    ? `expected one of ${names.join(", ")}, found "${key}"; remove it`
    : `expected a known key, found "${key}"; ${remedy}`;
}

function foreignRemedy(key: string, setting: ForeignSetting, names: readonly string[]): string {
  const { ours, value, note } = setting;
  if (ours === undefined) return `${needlessText(setting)}; remove it`;

  const isLevel = ours === "read" || ours === "write";
  const isInConsistency = isLevel && names.includes(ours);
  if (isInConsistency) return `did you mean ${ours}?`;

  const outer = isLevel ? "consistency" : ours;
  const written = value === undefined ? (EXAMPLES.get(ours) ?? ours) : `${ours}: ${value}`;
  const place = names.includes(outer) ? "" : ` ${placesOf(outer)}`;
  const slip = key === "write" && names.includes("writes") ? ", or writes: agreed" : "";
  return `did you mean ${written}${place}${slip}?${note === undefined ? "" : ` ${note}`}`;
}

function misplacedRemedy(key: string): string | undefined {
  const places = placesOf(key);
  return places === "" ? undefined : `it belongs ${places}`;
}

function placesOf(key: string): string {
  return SECTIONS.flatMap(([place, shape]) => (Object.hasOwn(shape, key) ? place : [])).join(", or ");
}
