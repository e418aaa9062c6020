/**
 * What an index takes from a JSON value. A *tuple* has one value for each field of the index. A JSON value has one tuple,
 * or one for each element if the index is on an array.
 */
import type { IndexField } from "../config/index-definition.js";
import { orderedText } from "./ordered-text.js";
import { type FieldValue, isFieldValue } from "./terms.js";

export type Tuple = readonly FieldValue[];

/** Why a value has no tuple. `not-scalar` means that a field is an object or an array. */
export type NoTuple = "not-json" | "missing-field" | "not-scalar" | "not-array";

/** The tuples of a result of `jsonOfContent`, of which some may be equal, or the reason why it has none. */
export function tuplesOf(fields: readonly IndexField[], json: unknown): Tuple[] | NoTuple {
  if (json === undefined) return "not-json";
  const arrayField = fields.find(({ inElement }) => inElement !== undefined);
  const elements = arrayField === undefined ? [json] : valueAt(json, arrayField.path);
  if (!Array.isArray(elements)) return elements === undefined ? "missing-field" : "not-array";
  const tuples: Tuple[] = [];
  let reason: NoTuple = "missing-field";
  for (const element of elements) {
    const tuple = tupleOf(fields, json, element);
    if (typeof tuple === "string") reason = tuple;
    else tuples.push(tuple);
  }
  return tuples.length === 0 ? reason : tuples;
}

/** Why a value has no tuple, or undefined if it has one. This stops at the first element of an array that has one. */
export function noTupleReason(fields: readonly IndexField[], json: unknown): NoTuple | undefined {
  if (elementsOf(fields, json).some((element) => typeof tupleOf(fields, json, element) !== "string")) return undefined;
  const tuples = tuplesOf(fields, json);
  return typeof tuples === "string" ? tuples : undefined;
}

/** The elements of the array that an index is on. There are none if it is on no array, or the value has none. */
export function elementsOf(fields: readonly IndexField[], json: unknown): readonly unknown[] {
  const arrayField = fields.find(({ inElement }) => inElement !== undefined);
  const elements = arrayField && valueAt(json, arrayField.path);
  return Array.isArray(elements) ? elements : [];
}

function tupleOf(fields: readonly IndexField[], json: unknown, element: unknown): Tuple | NoTuple {
  const tuple: FieldValue[] = [];
  for (const { path, inElement, type } of fields) {
    let value = inElement === undefined ? valueAt(json, path) : valueAt(element, inElement);
    if (type !== undefined) value = typeof value === "string" ? orderedText(type, value) : undefined;
    if (value === undefined) return "missing-field";
    if (!isFieldValue(value)) return "not-scalar";
    tuple.push(value);
  }
  return tuple;
}

/** Only a value's own properties count, so a field named `constructor` or `length` is not found in every value. */
export function valueAt(json: unknown, path: readonly string[]): unknown {
  let value = json;
  for (const name of path) {
    if (typeof value !== "object" || value === null || Array.isArray(value) || !Object.hasOwn(value, name)) {
      return undefined;
    }
    value = (value as Record<string, unknown>)[name];
  }
  return value;
}
