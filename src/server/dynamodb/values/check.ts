/**
 * Checks the attribute values of a request, and gives their numbers and binaries the normal spelling.
 */

import { isObject } from "../../../util/json-value.js";
import { type DynamoError, excerpt, invalid, invalidParameter, malformed } from "../errors.js";
import { normalNumber } from "./number.js";
import { ITEM_BYTES_MAX } from "./size.js";
import { type AttributeValue, type Item, setOwn, VALUE_TYPES, type ValueType } from "./value.js";

/** An attribute of the item itself lies at level 1. */
export const LEVELS_MAX = 32;
const NAME_BYTES_MAX = 65_535;
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;
const ONE_TYPE = "must contain exactly one of the supported datatypes";

/** How many more elements an item can have at most. Checking all those of a far too large one would take seconds. */
class Room {
  elements: number = ITEM_BYTES_MAX;
}

export function checkedItem(json: unknown, level: number = 1, room: Room = new Room()): Item {
  if (!isObject(json)) throw malformed("A map of attributes must be an object");
  const item: Record<string, AttributeValue> = {};
  const names = Object.keys(json);
  take(room, names.length);
  for (const name of names) {
    checkName(name);
    setOwn(item, name, checkedValue(json[name], level, room));
  }
  return item;
}

export function checkName(name: string): void {
  if (name === "") throw invalidParameter("Empty attribute name");
  if (name.length * 3 > NAME_BYTES_MAX && Buffer.byteLength(name) > NAME_BYTES_MAX) {
    throw invalidParameter(`Attribute name is too large, must be less than ${NAME_BYTES_MAX + 1} bytes`);
  }
}

export function checkedValue(json: unknown, level: number = 1, room: Room = new Room()): AttributeValue {
  if (level > LEVELS_MAX) throw tooDeep();
  const type = onlyTypeOf(json ?? {});
  const content = (json as Record<string, unknown>)[type];
  switch (type) {
    case "S":
      return { S: stringOf(content) };
    case "N":
      return { N: numberOf(content) };
    case "B":
      return { B: binaryOf(content) };
    case "BOOL":
      return { BOOL: booleanOf(content) };
    case "NULL":
      if (!booleanOf(content)) throw invalidParameter("Null attribute value types must have the value of true");
      return { NULL: true };
    case "SS":
      return { SS: setOf(listOf(content, room), stringOf, "An string set  may not be empty") };
    case "NS":
      return { NS: setOf(listOf(content, room), numberOf, "An number set  may not be empty") };
    case "BS":
      return { BS: setOf(listOf(content, room), binaryOf, "Binary sets should not be empty") };
    case "L":
      return { L: listOf(content, room).map((each) => checkedValue(each, level + 1, room)) };
    case "M":
      return { M: checkedItem(content, level + 1, room) };
  }
}

/** Refuses a checked value that would reach too deep if an update put it at `level`. */
export function checkDepth(value: AttributeValue, level: number): void {
  if (level > LEVELS_MAX) throw tooDeep();
  for (const child of value.L ?? Object.values(value.M ?? {})) checkDepth(child, level + 1);
}

function tooDeep(): DynamoError {
  return invalid(
    "Nesting Levels have exceeded supported limits: Attributes in the item have nested levels beyond supported limit",
  );
}

function onlyTypeOf(json: unknown): ValueType {
  if (!isObject(json)) throw malformed('An attribute value must be an object, such as {"S": "text"}');
  let type: ValueType | undefined;
  for (const key in json) {
    if (json[key] === null || !VALUE_TYPES.includes(key as ValueType)) continue;
    if (type !== undefined) throw invalid(`Supplied AttributeValue has more than one datatypes set, ${ONE_TYPE}`);
    type = key as ValueType;
  }
  if (type === undefined) throw invalid(`Supplied AttributeValue is empty, ${ONE_TYPE}`);
  return type;
}

function stringOf(json: unknown): string {
  if (typeof json !== "string") throw malformed("The values of S, N and B, and the members of sets, must be strings");
  return json;
}

function numberOf(json: unknown): string {
  return normalNumber(stringOf(json));
}

function binaryOf(json: unknown): string {
  const text = stringOf(json);
  if (text.length % 4 !== 0 || !BASE64.test(text)) throw malformed("A binary value must be Base64, with its padding");
  // The last character before the padding has unused bits, which would give equal bytes several spellings.
  return text.endsWith("=") ? text.slice(0, -4) + Buffer.from(text.slice(-4), "base64").toString("base64") : text;
}

function booleanOf(json: unknown): boolean {
  if (typeof json !== "boolean") throw malformed("The values of BOOL and NULL must be true or false");
  return json;
}

function take(room: Room, elements: number): void {
  room.elements -= elements;
  if (room.elements < 0) throw invalid("Item size has exceeded the maximum allowed size");
}

function listOf(json: unknown, room: Room): unknown[] {
  if (!Array.isArray(json)) throw malformed("The values of L, SS, NS and BS must be lists");
  take(room, json.length);
  return json;
}

function setOf(given: readonly unknown[], memberOf: (json: unknown) => string, ifEmpty: string): string[] {
  const members = given.map(memberOf);
  if (members.length === 0) throw invalidParameter(ifEmpty);
  if (new Set(members).size < members.length) {
    throw invalidParameter(`Input collection [${excerpt(given.join(", "))}] contains duplicates.`);
  }
  return members;
}
