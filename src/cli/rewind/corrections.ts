/**
 * The writes that turn the present content of a key or cell into its past one, for each type.
 */

import { DEFAULT_LIMITS } from "../../core/config/limits.js";
import { jsonAt, membersOf } from "../../util/exact-json.js";
import { parseTimeMs } from "../../util/times.js";
import type { OpBody, Write } from "../export/exported.js";
import { mapEdits } from "./map-edits.js";

export type Content = Write["content"];
export type Correction = Content | "delete";

/** A write may move an expiry by its delay and by the clocks' error, which must not count as a difference. */
const EXPIRY_TOLERANCE_MS = 2000;
const AMOUNT_MAX = BigInt(Number.MAX_SAFE_INTEGER);
const EMPTY_SET = '{"add":[]}';
/** A set or a map may be larger than a batch. One that is deleted first would then be lost, so it is written in chunks. */
const CHUNK_BYTES = 1024 * 1024;
/** The parts of a map's edit whose members are edits themselves. */
const NESTING_PARTS = new Set(["sets", "maps"]);
/** The space that a counter with shards of five replicas takes beside its name, when it is deleted and written again. */
const REWRITTEN_COUNTER_BYTES = 240;

/** The writes in the order in which they must be made. There are none if the contents are equal. */
export function correctionsOf(type: string, present: readonly Content[], past: readonly Content[]): Correction[] {
  if (isCorrect(present, past)) return [];

  const wanted = unexpired(past);
  const [to] = wanted;
  if (to === undefined) return ["delete"];
  if (!("op" in to)) return wanted;
  const edits = type === "counter" ? counterEdits : type === "set" ? setEdits : mapEdits;
  const from = present[0] as OpBody | undefined;
  const dated = (op: string) => ({ op, expiresAt: to.expiresAt });
  if (from === undefined || hasSameExpiry(from, to)) return edits(to.op, from?.op).flatMap(chunksOf).map(dated);
  // No change shortens the life of a counter, a set or a map.
  return ["delete", ...edits(to.op).flatMap(chunksOf).map(dated)];
}

/** Whether corrections delete a map that may not fit again, because its deleted counters keep their space. */
export function mayLoseMap(present: readonly Content[], corrections: readonly Correction[]): boolean {
  const [removal, ...additions] = corrections as readonly ["delete" | OpBody, ...OpBody[]];
  if (removal !== "delete" || additions.length === 0) return false;
  const keptBytes = counterBytesIn((present[0] as OpBody).op);
  const bytes = additions.reduce((sum, { op }) => sum + Buffer.byteLength(op), keptBytes);
  return keptBytes > 0 && bytes > DEFAULT_LIMITS.stateBytesMax;
}

function counterBytesIn(edit: string): number {
  const parts = membersOf(edit);
  let bytes = 0;
  for (const name of membersOf(parts.get("counters") ?? "{}").keys())
    bytes += Buffer.byteLength(name) + REWRITTEN_COUNTER_BYTES;
  for (const inner of membersOf(parts.get("maps") ?? "{}").values()) bytes += counterBytesIn(inner);
  return bytes;
}

/** Whether a record needs no correction. */
export function isCorrect(present: readonly Content[], past: readonly Content[]): boolean {
  const wanted = unexpired(past);
  return hasAll(present, wanted) && hasAll(wanted, present);
}

/** Contents are read at different moments, so those that have expired by now do not count. */
export function areEqual(a: readonly Content[], b: readonly Content[]): boolean {
  return hasAll(a, unexpired(b)) && hasAll(b, unexpired(a));
}

/** Whether `present` is what the first writes of the corrections from `damaged` to `past` leave behind. */
export function isHalfCorrected(
  type: string,
  present: readonly Content[],
  damaged: readonly Content[],
  past: readonly Content[],
): boolean {
  const corrections = correctionsOf(type, damaged, past);
  const [removal, addition] = corrections;
  if (addition !== undefined && removal === "delete" && present.length === 0) return true;
  if (addition === undefined || type === "counter") return false;
  if (type === "siblings") return present.length > 0 && areEqual(present, unexpired(past).slice(0, present.length));

  if (lacksOnlyChunks(present, past, corrections)) return true;
  if (removal === "delete" || damaged.length === 0) return false;

  const from = (damaged[0] as OpBody).op;
  const editsTo = ([content]: readonly Content[]) => {
    const to = (content as OpBody | undefined)?.op;
    return type === "set" ? setEdits(to ?? EMPTY_SET, from) : mapEdits(to ?? "{}", from);
  };
  const [made, wholes, first] = [editsTo(present), editsTo(past), (removal as OpBody).op];
  // Without chunks, the damaged set or map must differ from the present one by exactly the first edits.
  if (corrections.length === wholes.length)
    return made.length > 0 && made.length < wholes.length && made.every((edit, index) => edit === wholes[index]);

  // With chunks, it must differ by the first one, and by nothing that the corrections do not do.
  const isPlanned = (edit: string) => wholes.some((whole) => isPartOf(edit, whole));
  return made.some((edit) => isPartOf(first, edit)) && made.every(isPlanned);
}

/** Whether a set or a map has got some chunks of its corrections, and has nothing that its past did not have. */
function lacksOnlyChunks(
  present: readonly Content[],
  past: readonly Content[],
  corrections: readonly Correction[],
): boolean {
  const [first, second] = corrections.filter(isAddition);
  const [there] = present as readonly OpBody[];
  if (first === undefined || second === undefined || there === undefined) return false;
  return hasSameExpiry(there, first) && isPartOf(first.op, there.op) && isPartOf(there.op, (past[0] as OpBody).op);
}

function isAddition(correction: Correction): correction is OpBody {
  return correction !== "delete" && "op" in correction && !removesAny(correction.op);
}

function removesAny(edit: string): boolean {
  const parts = membersOf(edit);
  return parts.has("remove") || [...membersOf(parts.get("maps") ?? "{}").values()].some(removesAny);
}

/** Whether `whole` adds all that `edit` adds. */
function isPartOf(edit: string, whole: string): boolean {
  const wholeParts = membersOf(whole);
  return [...membersOf(edit)].every(([part, json]) => {
    if (json.startsWith("[")) {
      const elements = new Set<string>(JSON.parse(wholeParts.get(part) ?? "[]"));
      return (JSON.parse(json) as string[]).every((element) => elements.has(element));
    }
    const fields = membersOf(wholeParts.get(part) ?? "{}");
    return [...membersOf(json)].every(([name, value]) => {
      const other = fields.get(name);
      return other !== undefined && (NESTING_PARTS.has(part) ? isPartOf(value, other) : value === other);
    });
  });
}

function unexpired(contents: readonly Content[]): Content[] {
  return contents.filter((content) => expiryOf(content) > Date.now());
}

function hasAll(some: readonly Content[], others: readonly Content[]): boolean {
  return others.every((other) => some.some((each) => isSame(each, other)));
}

export function isSame(a: Content, b: Content): boolean {
  if (!hasSameExpiry(a, b)) return false;
  if ("op" in a || "op" in b) return (a as OpBody).op === (b as OpBody).op;
  return a.contentType === b.contentType && a.value.equals(b.value);
}

export function hasSameExpiry(a: Content, b: Content): boolean {
  return Math.abs(expiryOf(a) - expiryOf(b)) <= EXPIRY_TOLERANCE_MS;
}

function expiryOf({ expiresAt }: Content): number {
  return expiresAt === undefined ? Number.MAX_SAFE_INTEGER : (parseTimeMs(expiresAt) as number);
}

/** The difference of two counts may be more than one increment can add. */
function counterEdits(to: string, from = '{"add":0}'): string[] {
  const edits: string[] = [];
  let left = BigInt(jsonAt(to, ["add"])) - BigInt(jsonAt(from, ["add"]));
  do {
    const amount = left > AMOUNT_MAX ? AMOUNT_MAX : left < -AMOUNT_MAX ? -AMOUNT_MAX : left;
    edits.push(`{"add":${amount}}`);
    left -= amount;
  } while (left !== 0n);
  return edits;
}

/** The removal is a write of its own, because both lists together may not fit into a request. */
function setEdits(to: string, from = EMPTY_SET): string[] {
  const wanted = new Set<string>(JSON.parse(to).add);
  const present = new Set<string>(JSON.parse(from).add);
  const surplus = [...present.difference(wanted)];
  const missing = [...wanted.difference(present)];
  return [...listEdit("remove", surplus), ...listEdit("add", missing)];
}

/** An edit as several edits, of which each has about `CHUNK_BYTES` at most. */
function chunksOf(edit: string): string[] {
  if (Buffer.byteLength(edit) <= CHUNK_BYTES) return [edit];
  return [...membersOf(edit)].flatMap(([part, json]) => {
    if (json.startsWith("[")) {
      const elements = (JSON.parse(json) as string[]).map((element) => JSON.stringify(element));
      return joinedInChunks(elements).map((chunk) => `{"${part}":[${chunk}]}`);
    }
    const whole: string[] = [];
    // An edit names a field only once, so each chunk of a large field is an edit of its own.
    const divided: string[] = [];
    for (const [name, value] of membersOf(json)) {
      const pieces = NESTING_PARTS.has(part) ? chunksOf(value) : [value];
      for (const piece of pieces) (pieces.length > 1 ? divided : whole).push(`${JSON.stringify(name)}:${piece}`);
    }
    return [...joinedInChunks(whole), ...divided].map((chunk) => `{"${part}":{${chunk}}}`);
  });
}

function joinedInChunks(entries: readonly string[]): string[] {
  const chunks: string[][] = [];
  let leftBytes = 0;
  for (const entry of entries) {
    const bytes = Buffer.byteLength(entry) + 1;
    if (bytes > leftBytes) {
      chunks.push([]);
      leftBytes = CHUNK_BYTES;
    }
    chunks.at(-1)?.push(entry);
    leftBytes -= bytes;
  }
  return chunks.map((chunk) => chunk.join(","));
}

function listEdit(verb: string, names: readonly string[]): string[] {
  return names.length === 0 ? [] : [JSON.stringify({ [verb]: names })];
}
