/**
 * The definition of a secondary index: its name, its fields, and the types of buckets that may have one.
 *
 * Users write a field as a path into a JSON value, such as `customer.id`. A minus before it orders the field downwards.
 * `tags[]` is each element of an array, and `items[].sku` a field of each element. Fields are stored and sent in this written form.
 *
 * A *typed* field is a JSON array of a type and a path. It has a comma, so users cannot write one: only tables have them.
 */
import { utf8 } from "../../util/bytes.js";
import type { BucketConfig } from "./cluster.js";

/** The most indexes of one bucket. Each one adds to the work of every write. */
export const INDEXES_MAX = 8;
/** The most fields of one index. */
export const INDEX_FIELDS_MAX = 4;
/** The most elements of an indexed array in a write. Longer arrays that are stored all the same are indexed too. */
export const INDEX_ELEMENTS_MAX = 10_000;
const FIELD_BYTES_MAX = 128;

export const INDEX_NAME = /^[A-Za-z][A-Za-z0-9_-]{0,63}$/;
const DESCENDING = "-";
const EACH = "[]";

/** What the text in a typed field stands for: see core/indexes/ordered-text.ts. */
export type FieldType = "text" | "decimal" | "base64";
const TYPED_FIELD = /^\["(text|decimal|base64)",/;

export interface IndexField {
  /** Tuples and queries have the value of a typed field as its `orderedText`. */
  readonly type?: FieldType;
  /** The names of the properties that lead from a JSON value to the field, or to its array. */
  readonly path: readonly string[];
  /** The names that lead on from each element of the array. It is undefined if the field is in no array. */
  readonly inElement: readonly string[] | undefined;
  readonly isDescending: boolean;
}

type BucketType = Pick<BucketConfig, "type" | "cells">;

/** Parses the fields of an index, which `indexFault` has checked. */
export function parseFields(fields: readonly string[]): readonly IndexField[] {
  return fields.map((field) => (TYPED_FIELD.test(field) ? parseTypedField(field) : parseField(field)));
}

/** The written form of a typed field. The names in its path may have any characters. */
export function typedField(type: FieldType, path: readonly string[]): string {
  return JSON.stringify([type, ...path]);
}

function parseTypedField(field: string): IndexField {
  const [type, ...path] = JSON.parse(field) as [FieldType, ...string[]];
  return { type, path, inElement: undefined, isDescending: false };
}

function parseField(field: string): IndexField {
  const isDescending = field.startsWith(DESCENDING);
  const [outer = "", inner] = field.slice(isDescending ? DESCENDING.length : 0).split(EACH);
  return { path: outer.split("."), inElement: inner?.split(".").slice(1), isDescending };
}

/** A field as users write it, without its direction. */
export function fieldName({ path, inElement }: IndexField): string {
  return path.join(".") + (inElement === undefined ? "" : [EACH, ...inElement].join("."));
}

/** Whether an index has an entry for each element of an array. */
export function isOnArray({ fields }: { readonly fields: readonly string[] }): boolean {
  return fields.some((field) => field.includes(EACH) && !TYPED_FIELD.test(field));
}

export function isTyped({ fields }: { readonly fields: readonly string[] }): boolean {
  return fields.some((field) => TYPED_FIELD.test(field));
}

/** What is wrong with the name of an index, or undefined if nothing is. */
export function indexNameFault(name: string): string | undefined {
  if (INDEX_NAME.test(name)) return undefined;
  return `the name of an index begins with a letter, and has at most 64 letters, digits, "_" and "-"; ${JSON.stringify(name)} does not`;
}

/** What is wrong with the name or the fields of an index, or undefined if nothing is. */
export function indexFault(name: string, fields: readonly string[]): string | undefined {
  if (!INDEX_NAME.test(name)) return indexNameFault(name);
  if (fields.length === 0 || fields.length > INDEX_FIELDS_MAX) {
    return `the index ${name} has ${fields.length} fields; give it 1 to ${INDEX_FIELDS_MAX}, such as customer.id or -createdAt`;
  }
  const paths = new Set<string>();
  for (const field of fields) {
    const path = fieldName(parseField(field));
    const fault = paths.has(path) ? "is named twice" : fieldFault(field);
    if (fault !== undefined) return `the field ${JSON.stringify(field)} of the index ${name} ${fault}`;
    paths.add(path);
  }
  // Two arrays would need an entry for each pair of their elements.
  const arrays = new Set(parseFields(fields).flatMap(({ path, inElement }) => (inElement ? path.join(".") : [])));
  if (arrays.size <= 1) return undefined;
  return `the index ${name} reaches into the arrays ${[...arrays].join(" and ")}; give each array an index of its own`;
}

function fieldFault(field: string): string | undefined {
  const { path: outer, inElement = [] } = parseField(field);
  const path = [...outer, ...inElement];
  if (utf8(field).length > FIELD_BYTES_MAX) return `has more than ${FIELD_BYTES_MAX} bytes`;
  if (path.includes("")) return "has an empty name; write names with one dot between them, such as customer.id";
  if (field.includes(",")) return "has a comma; list the fields one by one";
  if (/[\p{Cc}\p{Surrogate}]/u.test(field)) return "has a control character, or half of a surrogate pair";
  if (path.some((name) => name !== name.trim())) return "has a name that begins or ends with a space";
  // An index on such a field would silently stay empty.
  if (/\[(\d+|\*)\]|\[\][^.[]/.test(field)) return "reaches into an array in another way than tags[] or items[].sku";
  if (/\[\].*\[/.test(field)) return "reaches into an array within an array; store those elements in one array";
  return path[0]?.startsWith(DESCENDING) ? "begins with more than one minus" : undefined;
}

/** Why a bucket of this type can have no index, or undefined if it can. */
export function indexRefusal({ type, cells }: BucketType): string | undefined {
  const stored = cells ?? type;
  if (stored === "register" || stored === "siblings") return undefined;
  const subject = cells === undefined ? `a bucket of type ${type}` : `a bucket with cells of type ${cells}`;
  const reason =
    stored === "redis"
      ? "the keys of Redis' clients are not JSON values"
      : `replicas merge a ${stored} part by part, so the merged value may be in no replica's index`;
  return `${subject} cannot have an index, because ${reason}; store JSON values in a bucket of type register or siblings`;
}

/** What is wrong with the indexes of a bucket, which are given by name, or undefined if nothing is. */
export function indexesFault(
  bucket: BucketType,
  indexes: Iterable<readonly [name: string, fields: readonly string[]]>,
): string | undefined {
  const all = [...indexes];
  if (all.length === 0) return undefined;
  if (all.length > INDEXES_MAX) {
    return `a bucket has at most ${INDEXES_MAX} indexes, not ${all.length}; one index also serves queries by its first fields`;
  }
  return indexRefusal(bucket) ?? all.map(([name, fields]) => indexFault(name, fields)).find(Boolean);
}
