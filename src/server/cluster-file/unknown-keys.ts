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

export function unknownKey(key: string, given: unknown, { names }: KnownKeys): string {
  // Riak has the settings of a bucket in a map of their own.
  if (key === "props" && names.includes("type"))
    return 'expected a known key, found "props"; write its settings directly in the bucket';
  const ofName = key === "name" ? names.find((name) => name === "id" || name === "cluster") : undefined;
  const foreign = ofName ? { ours: ofName } : (foreignSetting(key, given) ?? IN_FILE.get(key));
  const remedy = foreign ? foreignRemedy(key, given, foreign, names) : (didYouMean(key, names) ?? misplacedRemedy(key));
  return remedy === undefined
    ? `expected one of ${names.join(", ")}, found "${key}"; remove it`
    : `expected a known key, found "${key}"; ${remedy}`;
}

function foreignRemedy(key: string, given: unknown, setting: ForeignSetting, names: readonly string[]): string {
  const { ours, value, note } = setting;
  if (ours === undefined) return `${needlessText(setting)}; remove it`;

  const isLevel = ours === "read" || ours === "write";
  const isInConsistency = isLevel && names.includes(ours);
  if (isInConsistency) return `did you mean ${ours}?`;

  const outer = isLevel ? "consistency" : ours;
  const level = isLevel ? levelOf(key, given) : undefined;
  const example = level === undefined ? (EXAMPLES.get(ours) ?? ours) : `consistency: { ${ours}: ${level} }`;
  const written = value === undefined ? example : `${ours}: ${value}`;
  const place = names.includes(outer) ? "" : ` ${placesOf(outer)}`;
  const slip = key === "write" && names.includes("writes") ? ", or writes: agreed" : "";
  return `did you mean ${written}${place}${slip}?${note === undefined ? "" : ` ${note}`}`;
}

/** Our level for the value of a setting such as `w`, or undefined if it has none. */
function levelOf(key: string, given: unknown): string | undefined {
  const level = typeof given === "object" ? "" : String(given).toUpperCase();
  // Riak's pr, pw and dw only add to r and w, so a low value of theirs does not ask for a low level.
  const levels = /(^|\.)(pr|pw|dw)$/i.test(key) ? /^ALL$/ : /^([1-9]|ALL|(LOCAL_)?(ONE|QUORUM))$/;
  return levels.test(level) ? level : undefined;
}

function misplacedRemedy(key: string): string | undefined {
  const places = placesOf(key);
  return places === "" ? undefined : `it belongs ${places}`;
}

function placesOf(key: string): string {
  return SECTIONS.flatMap(([place, shape]) => (Object.hasOwn(shape, key) ? place : [])).join(", or ");
}
