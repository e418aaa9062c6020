/**
 * Sizes as DynamoDB counts them for its limits, its pages and its capacity units.
 */
import { decimalOf } from "./number.js";
import type { AttributeValue, Item } from "./value.js";

export const ITEM_BYTES_MAX = 400 * 1024;
/** A list or a map costs this much when empty, and one more byte for each element. */
const DOCUMENT_BYTES = 3;

export function itemBytes(item: Item): number {
  return sum(Object.keys(item), (name) => stringBytes(name) + valueBytes(item[name] as AttributeValue));
}

export function valueBytes(value: AttributeValue): number {
  if (value.S !== undefined) return stringBytes(value.S);
  if (value.N !== undefined) return numberBytes(value.N);
  if (value.B !== undefined) return binaryBytes(value.B);
  if (value.M !== undefined) return DOCUMENT_BYTES + Object.keys(value.M).length + itemBytes(value.M);
  if (value.L !== undefined) return DOCUMENT_BYTES + value.L.length + sum(value.L, valueBytes);
  if (value.SS !== undefined) return sum(value.SS, stringBytes);
  if (value.NS !== undefined) return sum(value.NS, numberBytes);
  if (value.BS !== undefined) return sum(value.BS, binaryBytes);
  return 1;
}

function sum<T>(parts: readonly T[], bytesOf: (part: T) => number): number {
  let bytes = 0;
  for (const part of parts) bytes += bytesOf(part);
  return bytes;
}

function stringBytes(text: string): number {
  return Buffer.byteLength(text);
}

function binaryBytes(base64: string): number {
  return Buffer.byteLength(base64, "base64");
}

/** A byte holds two digits, paired from the decimal point. The exponent takes another, and so does a minus. */
function numberBytes(text: string): number {
  const { sign, digits, exponent } = decimalOf(text);
  if (sign === 0) return 1;
  const pairs = Math.floor(exponent / 2) - Math.floor((exponent - digits.length + 1) / 2) + 1;
  return pairs + (sign < 0 ? 2 : 1);
}
