/**
 * The keys of items: their checks, and the cell in which an item is stored. Stored keys never change.
 *
 * The partition key becomes the key of a row, and the sort key that of a cell, as a text whose bytes have its order.
 */
import { createHash } from "node:crypto";
import { orderedText } from "../../../core/indexes/ordered-text.js";
import { utf8 } from "../../../util/bytes.js";
import { DynamoError, invalid, invalidParameter } from "../errors.js";
import type { KeyAttribute, Table, TableIndex } from "../tables/table.js";
import { valueBytes } from "../values/size.js";
import { type AttributeValue, type Item, own, setOwn, typeOf } from "../values/value.js";
import { FIELD_TYPES } from "./index-fields.js";

export interface Cell {
  readonly bucket: string;
  readonly key: Uint8Array;
  readonly sort: Uint8Array;
}

export interface Address extends Cell {
  /** A text that no other cell has. */
  readonly id: string;
}

export type KeyPart = "partitionKey" | "sortKey";
const KEY_PARTS: readonly KeyPart[] = ["partitionKey", "sortKey"];
const BYTES_MAX = { partitionKey: 2048, sortKey: 1024 };
const TOO_LONG = {
  partitionKey: "Size of hashkey has exceeded the maximum size limit of2048 bytes",
  sortKey: "Aggregated size of all range keys has exceeded the size limit of 1024 bytes",
};
/** A partition key of this length or more is stored as its hash. That is padded to this length, so it equals no other key. */
const HASHED_BYTES = 960;
const NO_SORT_KEY = "-";
const NOT_VALID = "One or more parameter values are not valid.";
export const NOT_THE_SCHEMA = "The provided key element does not match the schema";

/** A key attribute is missing, or has the wrong type. A transaction reports this among its reasons for a cancellation. */
export class SchemaMismatch extends DynamoError {
  constructor({ type, message }: DynamoError) {
    super(type, message);
  }
}

export function addressIn(bucket: string, key: string, sort: string = NO_SORT_KEY): Address {
  return { bucket, key: utf8(key), sort: utf8(sort), id: `${bucket}/${key.length}/${key}${sort}` };
}

/** The attributes that tell an item from all others, in the table or in one of its indexes. Each occurs once. */
export function keyAttributesOf({ partitionKey, sortKey }: Table, index?: TableIndex): KeyAttribute[] {
  const ofTable = sortKey === undefined ? [partitionKey] : [partitionKey, sortKey];
  if (index === undefined) return ofTable;
  const isNew = ({ name }: KeyAttribute) => name !== partitionKey.name && name !== sortKey?.name;
  return [...ofTable, ...indexKeyOf(index).filter(isNew)];
}

export function indexKeyOf({ partitionKey, sortKey }: TableIndex): KeyAttribute[] {
  return [...partitionKey, ...sortKey];
}

export function hasExactly(key: Item, attributes: readonly KeyAttribute[]): boolean {
  const isPresent = ({ name, type }: KeyAttribute) => own(key, name)?.[type] !== undefined;
  return attributes.every(isPresent) && Object.keys(key).length === attributes.length;
}

export function pick(item: Item, names: readonly string[]): Item {
  const picked: Record<string, AttributeValue> = {};
  for (const name of names) {
    const value = own(item, name);
    if (value !== undefined) setOwn(picked, name, value);
  }
  return picked;
}

export function addressOfKey(table: Table, key: Item): Address {
  if (!hasExactly(key, keyAttributesOf(table))) throw new SchemaMismatch(invalid(NOT_THE_SCHEMA));
  return addressOfItem(table, key);
}

export function addressOfItem({ bucket, partitionKey, sortKey }: Table, item: Item): Address {
  const key = storedPartitionKey(partitionKey, keyValueIn(item, partitionKey));
  return addressIn(bucket, key, sortKey && orderedKey(sortKey, keyValueIn(item, sortKey), "sortKey"));
}

function keyValueIn(item: Item, { name, type }: KeyAttribute): AttributeValue {
  const value = own(item, name);
  if (value?.[type] !== undefined) return value;
  const fault = value
    ? `Type mismatch for key ${name} expected: ${type} actual: ${typeOf(value)}`
    : `Missing the key ${name} in the item`;
  throw new SchemaMismatch(invalidParameter(fault));
}

export function storedPartitionKey(attribute: KeyAttribute, value: AttributeValue): string {
  const text = value.N ?? orderedKey(attribute, value, "partitionKey");
  if (Buffer.byteLength(text) < HASHED_BYTES) return text;
  return createHash("sha256").update(text).digest("hex").padEnd(HASHED_BYTES, "=");
}

/** Checks a value that has the type of its key attribute, and returns the text by which it is ordered. */
export function orderedKey({ name, type }: KeyAttribute, value: AttributeValue, part: KeyPart): string {
  const text = value[type] as string;
  if (text === "") throw invalid(`${NOT_VALID} ${emptyFault(type)} Key: ${name}`);
  if (valueBytes(value) > BYTES_MAX[part]) throw invalidParameter(TOO_LONG[part]);
  checkUnicode(name, text);
  return orderedText(FIELD_TYPES[type], text) as string;
}

/** UTF-8 would give all halves of surrogate pairs the same bytes, and two keys one cell. */
function checkUnicode(name: string, text: string): void {
  if (/\p{Surrogate}/u.test(text)) throw invalidParameter(`The key ${name} has half of a surrogate pair`);
}

function emptyFault(type: KeyAttribute["type"]): string {
  return `The AttributeValue for a key attribute cannot contain an empty ${type === "B" ? "binary" : "string"} value.`;
}

/** The values of an index's fields. An item that is not in the index has none. */
export function tupleIn(index: TableIndex, item: Item): string[] | undefined {
  const tuple = indexKeyOf(index).map(({ name, type }) =>
    orderedText(FIELD_TYPES[type], own(item, name)?.[type] ?? ""),
  );
  return tuple.every((text) => text !== undefined) ? tuple : undefined;
}

/** The part of an item that an index shows. */
export function projectedBy(table: Table, index: TableIndex, item: Item): Item {
  return index.projection.type === "ALL" ? item : pick(item, namesProjectedBy(table, index));
}

export function namesProjectedBy(table: Table, index: TableIndex): string[] {
  return [...keyAttributesOf(table, index).map(({ name }) => name), ...index.projection.attributes];
}

/** An update gives the item as it was `before`. A wrong value that it leaves alone is older than the index, and may stay. */
export function checkIndexKeys({ indexes }: Table, item: Item, before?: Item): void {
  for (const index of indexes) {
    for (const part of KEY_PARTS) {
      for (const attribute of index[part]) {
        const value = own(item, attribute.name);
        if (value === undefined || value === own(before, attribute.name)) continue;
        if (value[attribute.type] === "") throw emptyIndexKey(index, attribute, before !== undefined);
        checkIndexKey(index, attribute, value, BYTES_MAX[part]);
      }
    }
  }
}

function checkIndexKey(index: TableIndex, { name, type }: KeyAttribute, value: AttributeValue, bytesMax: number): void {
  const text = value[type];
  if (text === undefined) {
    const types = `Expected: ${type} Actual: ${typeOf(value)}`;
    throw new SchemaMismatch(invalidParameter(`Type mismatch for Index Key ${name} ${types} IndexName: ${index.name}`));
  }
  if (valueBytes(value) > bytesMax) {
    const sizes = `Actual Size: ${valueBytes(value)} bytes Max Size: ${bytesMax} bytes`;
    throw invalidParameter(`Size limit exceeded for Index Key ${name} ${sizes} IndexName: ${index.name}`);
  }
  checkUnicode(name, text);
}

function emptyIndexKey(index: TableIndex, { name, type }: KeyAttribute, isUpdate: boolean): DynamoError {
  return invalid(
    isUpdate
      ? `${NOT_VALID} The update expression attempted to update a secondary index key to a value that is not supported. ${emptyFault(type)}`
      : `${NOT_VALID} A value specified for a secondary index key is not supported. ${emptyFault(type)} IndexName: ${index.name}, IndexKey: ${name}`,
  );
}

export function hasDuplicates(addresses: readonly Address[]): boolean {
  return new Set(addresses.map(({ id }) => id)).size < addresses.length;
}
