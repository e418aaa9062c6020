/**
 * Equality and order of checked values.
 */
import { compareNumbers } from "./number.js";
import { type AttributeValue, type Item, membersOf, own, typeOf } from "./value.js";

/** Orders strings by their UTF-8 bytes. Returns undefined unless both are strings, both numbers or both binaries. */
export function compareValues(a: AttributeValue, b: AttributeValue): number | undefined {
  if (a.S !== undefined && b.S !== undefined) return compareBytes(a.S, b.S, "utf8");
  if (a.N !== undefined && b.N !== undefined) return compareNumbers(a.N, b.N);
  if (a.B !== undefined && b.B !== undefined) return compareBytes(a.B, b.B, "base64");
  return undefined;
}

function compareBytes(a: string, b: string, encoding: BufferEncoding): number {
  // A filter may compare one huge value with thousands of small ones, so only the part that can matter is converted.
  const length = Math.min(a.length, b.length) + 4;
  return Buffer.compare(Buffer.from(a.slice(0, length), encoding), Buffer.from(b.slice(0, length), encoding));
}

export function areEqual(a: AttributeValue, b: AttributeValue | undefined): boolean {
  const type = typeOf(a);
  if (b?.[type] === undefined) return false;
  if (a[type] === b[type]) return true;
  if (a.M !== undefined) return areEqualItems(a.M, b.M as Item);
  if (a.L !== undefined) return a.L.length === b.L?.length && a.L.every((each, index) => areEqual(each, b.L?.[index]));
  const members = membersOf(a);
  if (members === undefined || members.length !== membersOf(b)?.length) return false;
  const others = new Set(membersOf(b));
  return members.every((each) => others.has(each));
}

function areEqualItems(a: Item, b: Item): boolean {
  const names = namesOf(a);
  return names.length === namesOf(b).length && names.every((name) => areEqual(a[name] as AttributeValue, own(b, name)));
}

const MANY_NAMES = 32;
const namesOfLargeMaps = new WeakMap<Item, readonly string[]>();

/** A large map is listed only once, because one condition may compare it with each element of a long list. */
export function namesOf(map: Item): readonly string[] {
  const names = namesOfLargeMaps.get(map) ?? Object.keys(map);
  if (names.length >= MANY_NAMES) namesOfLargeMaps.set(map, names);
  return names;
}
