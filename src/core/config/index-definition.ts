/**
 * The definition of a secondary index: its name, its fields, and the types of buckets that may have one.
 *
 * Users write a field as a path into a JSON value, such as `customer.id`. A minus before it orders the field downwards.
 * Fields are stored and sent in this written form.
 */
import { utf8 } from "../../util/bytes.js";
import type { BucketConfig } from "./cluster.js";

/** The most indexes of one bucket. Each one adds to the work of every write. */
export const INDEXES_MAX = 8;
/** The most fields of one index. */
export const INDEX_FIELDS_MAX = 4;
const FIELD_BYTES_MAX = 128;

export const INDEX_NAME = /^[A-Za-z][A-Za-z0-9_-]{0,63}$/;
const DESCENDING = "-";

export interface IndexField {
  /** The names of the properties that lead from a JSON value to the field. */
  readonly path: readonly string[];
  readonly isDescending: boolean;
}

type BucketType = Pick<BucketConfig, "type" | "cells">;

/** Parses the fields of an index, which `indexFault` has checked. */
export function parseFields(fields: readonly string[]): readonly IndexField[] {
  return fields.map(parseField);
}

function parseField(field: string): IndexField {
  const isDescending = field.startsWith(DESCENDING);
  return { path: field.slice(isDescending ? DESCENDING.length : 0).split("."), isDescending };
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
    const path = parseField(field).path.join(".");
    const fault = paths.has(path) ? "is named twice" : fieldFault(field);
    if (fault !== undefined) return `the field ${JSON.stringify(field)} of the index ${name} ${fault}`;
    paths.add(path);
  }
  return undefined;
}

function fieldFault(field: string): string | undefined {
  const { path } = parseField(field);
  if (utf8(field).length > FIELD_BYTES_MAX) return `has more than ${FIELD_BYTES_MAX} bytes`;
  if (path.includes("")) return "has an empty name; write names with one dot between them, such as customer.id";
  if (field.includes(",")) return "has a comma; list the fields one by one";
  if (/[\p{Cc}\p{Surrogate}]/u.test(field)) return "has a control character, or half of a surrogate pair";
  if (path.some((name) => name !== name.trim())) return "has a name that begins or ends with a space";
  // An index on such a field would silently stay empty.
  if (/\[(\d*|\*)\]/.test(field)) return "reaches into an array, which indexes cannot do; store the element in a field";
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
