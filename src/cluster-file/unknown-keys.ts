/**
 * The sentence about a key that its section does not have. The key may be another store's name for a setting, a misspelt
 * one, or one of another section. Only if it is none of these is the advice to remove it, which loses the setting.
 */
import { type ForeignSetting, foreignSetting, needlessText, SEE_COMPARISON } from "../util/foreign-settings.js";
import { didYouMean, type KnownKeys, SECTIONS } from "./schema.js";

/** Names that are too common to mean one setting in a command or a call. In the file they do. */
const IN_FILE: ReadonlyMap<string, ForeignSetting> = new Map([
  ["address", { ours: "host" }],
  ["port", { ours: "http", note: "The port for other nodes is peer" }],
  ["read_repair", { note: "read repair is always on" }],
]);

/** YAML 1.1 has this key, and YAML 1.2 has not. To remove it would lose the settings that it stands for. */
export const MERGE_KEY = "<<";
export const MERGE_KEY_REFUSAL =
  'expected a known key, found "<<"; merge keys are not supported: write out the settings that it stands for';

export function unknownKey(key: string, { names }: KnownKeys): string {
  // Riak has the settings of a bucket in a map of their own.
  if (key === "props" && names.includes("type"))
    return 'expected a known key, found "props"; write its settings directly in the bucket';
  const ofName = key === "name" ? names.find((name) => name === "id" || name === "cluster") : undefined;
  const foreign = ofName ? { ours: ofName } : (foreignSetting(key) ?? IN_FILE.get(key));
  const remedy = foreign ? foreignRemedy(key, foreign, names) : (didYouMean(key, names) ?? misplacedRemedy(key));
  return remedy === undefined
    ? `expected one of ${names.join(", ")}, found "${key}"; remove it`
    : `expected a known key, found "${key}"; ${remedy}`;
}

function foreignRemedy(key: string, setting: ForeignSetting, names: readonly string[]): string {
  const { ours, note } = setting;
  if (ours === undefined) return `${needlessText(setting)}; remove it`;

  const isInConsistency = (ours === "read" || ours === "write") && !names.includes(ours);
  const outer = isInConsistency ? "consistency" : ours;
  const meant = isInConsistency ? `${ours} under consistency` : ours;
  const place = names.includes(outer) ? "" : ` ${placesOf(outer)}`;
  const slip = key === "write" && names.includes("writes") ? ", or writes" : "";
  // One of our own keys in the wrong place needs no comparison.
  const sentences = [note, key === ours ? undefined : SEE_COMPARISON].filter((each) => each !== undefined);
  return `did you mean ${meant}${place}${slip}? ${sentences.join(". ")}`.trimEnd();
}

function misplacedRemedy(key: string): string | undefined {
  const places = placesOf(key);
  return places === "" ? undefined : `it belongs ${places}`;
}

function placesOf(key: string): string {
  return SECTIONS.flatMap(([place, shape]) => (Object.hasOwn(shape, key) ? place : [])).join(", or ");
}
