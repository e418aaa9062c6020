/**
 * Turns the answers of all doors into the entries of the model.
 *
 * Each write has a number of its own, which is its value. The letter of a key says what the key holds, so that a request
 * which meets another type after a drop cannot be taken for a write of that type. Keys of Redis' clients have the name of
 * their bucket and a colon before it.
 */
import type { Written } from "../../../../src/client/errors.js";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import { type Effect, type Entries, type Entry, effectsOf, NEVER, nowMs } from "./model.js";

export const LETTERS = { register: "r", row: "w", counter: "c", set: "s", map: "m" } as const;
export type Shape = keyof typeof LETTERS;
/**
 * The letter of keys that are written once, and mostly expire within the episode. As a counter, such a key counts the
 * number of its write. A set has it as its element, and a map as the field `id`.
 */
export const BRIEF = "t";
/** Each increment of a counter adds another power of two, so the count tells which have been made, and how often. */
export const COUNTER_BITS = 48;
/** The value of an element, or of a bit. */
export const PRESENT = 1;

/** A value as a door shows it. A key with siblings is several items. */
export interface Item {
  readonly key: string;
  readonly sort?: string | undefined;
  readonly value: unknown;
  readonly expiresAtMs?: number | undefined;
  readonly written?: Written | undefined;
}

/** A collection of Redis' clients, or one of their strings with an expiry, outside their protocol. */
interface RedisJson {
  readonly type: "string" | "hash" | "set";
  readonly entries: readonly (readonly [string, string])[];
  readonly expiresAtMs?: number;
}

/** A value in the JSON of HTTP, an envelope, or the line of an export. */
export interface Told {
  readonly json?: unknown;
  readonly value?: unknown;
  readonly value64?: string;
  readonly op?: { readonly add?: unknown; readonly set?: unknown };
  readonly expiresAt?: string;
  readonly siblings?: readonly Told[];
}

export function slotOf(key: string, part?: string): string {
  return part === undefined ? `${key}/` : `${key}/${part}/`;
}

/** Nodes cache only large collections, so these elements and fields are stored under names of the greatest length. */
const LONG_PARTS = ["c", "d"];

export function storedNameOf(part: string): string {
  return LONG_PARTS.includes(part) ? part.repeat(DEFAULT_LIMITS.elementBytesMax) : part;
}

/** The heavy caller fills the names of its elements with dots. */
function partNamed(name: string): string {
  return LONG_PARTS.find((part) => storedNameOf(part) === name) ?? (name.split(".", 1)[0] as string);
}

export function letterOf(keyOrSlot: string): string {
  return keyOrSlot.charAt(keyOrSlot.indexOf(":") + 1);
}

/** The value of a write. The index has its tag, from one of the two fields. */
export function documentOf(id: number): { readonly id: number; readonly tag: string; readonly tags: string[] } {
  const tag = id % 2 === 0 ? "even" : "odd";
  return { id, tag, tags: [tag] };
}

/** The keys of Redis' clients begin with the name of their bucket. */
function canBeExtended(key: string): boolean {
  return /^[csm][^:]*$/.test(key);
}

/** What a change of a counter, set or map says of its expiry. A collection of Redis' clients follows other rules. */
export function lifeOf(key: string, ttlMs?: number): Pick<Effect, "ttlMs" | "isExtensible"> {
  return canBeExtended(key) ? { ttlMs, isExtensible: true } : { ttlMs: "any" };
}

/** Of siblings the last one counts, which no acknowledged write can have replaced. */
export function entriesOf(items: readonly Item[]): Entries {
  const entries = new Map<string, Entry>();
  for (const item of items) {
    const { value, expiresAtMs } = plainOf(item);
    const isExtensible = canBeExtended(item.key);
    for (const [part, number] of partsOf(item, value)) {
      const slot = slotOf(item.key, part);
      if (!(number < (entries.get(slot)?.value ?? 0))) entries.set(slot, { value: number, expiresAtMs, isExtensible });
    }
  }
  return entries;
}

/** An import or a rewind writes the siblings of a key one after the other, so a cut may have any of the earlier ones. */
export function earlierSiblingsOf(items: readonly Item[]): Effect[] {
  const last = entriesOf(items);
  const effects = items.flatMap((item) => effectsOf(entriesOf([item]), nowMs()));
  return effects.filter(({ scope, value }) => value !== last.get(scope)?.value);
}

/** The items of an answer over HTTP, where `value` is in base64. */
export function itemsOfAnswer(key: string, sort: string | undefined, told: Told): Item[] {
  return (told.siblings?.length ? told.siblings : [told]).map(({ json, value, expiresAt }) => {
    return { key, sort, value: json ?? Buffer.from(String(value), "base64"), expiresAtMs: expiryOf(expiresAt) };
  });
}

export function itemsOfExport(text: string): Item[] {
  const lines = text.split("\n").filter((line) => line !== "");
  return lines.map((line) => {
    const { key, sort, value, value64, op, expiresAt }: Told & Item = JSON.parse(line);
    const plain = value ?? op?.add ?? op?.set ?? Buffer.from(value64 ?? "", "base64");
    // The item of a table without a sort key lies in a cell all the same.
    const isCell = letterOf(key) === LETTERS.row;
    return { key, sort: isCell ? sort : undefined, value: plain, expiresAtMs: expiryOf(expiresAt) };
  });
}

/** The items of a result of the client. It does not tell the expiry of each sibling. */
export function itemsOfResult(
  key: string,
  sort: string | undefined,
  { values, expiresAt }: { readonly values: readonly unknown[]; readonly expiresAt?: Date | undefined },
): Item[] {
  const expiresAtMs = values.length > 1 ? undefined : (expiresAt?.getTime() ?? NEVER);
  return values.map((value) => ({ key, sort, value, expiresAtMs }));
}

function expiryOf(expiresAt: string | undefined): number {
  return expiresAt === undefined ? NEVER : Date.parse(expiresAt);
}

/** Takes off what doors put around a value. */
function plainOf({ value: told, expiresAtMs }: Item): Pick<Item, "value" | "expiresAtMs"> {
  const isText = typeof told === "string" || told instanceof Uint8Array;
  const value = isText ? JSON.parse(Buffer.from(told).toString()) : told;
  if (value.value !== undefined) return { value: value.value, expiresAtMs };
  if (!Array.isArray(value.entries)) return { value, expiresAtMs };
  const { type, entries, expiresAtMs: own = expiresAtMs }: RedisJson = value;
  const plain = { string: entries[0]?.[1], hash: Object.fromEntries(entries), set: entries.map(([name]) => name) };
  return { value: plain[type], expiresAtMs: own };
}

function partsOf({ key, sort }: Item, value: unknown): (readonly [part: string | undefined, value: number])[] {
  switch (letterOf(key)) {
    case LETTERS.counter:
      return [...Number(value).toString(2)].reverse().flatMap((bit, at) => (bit === "0" ? [] : [[`${at}`, PRESENT]]));
    case LETTERS.set:
      return (value as string[]).map((element) => [partNamed(element), PRESENT]);
    case LETTERS.map:
      return Object.entries(value as object).map(([field, id]) => [partNamed(field), Number(id)]);
    default: {
      const { id = value } = value as { readonly id?: unknown };
      // DynamoDB's API says the type of each attribute.
      return [[sort, Number((id as { readonly N?: string }).N ?? id)]];
    }
  }
}
