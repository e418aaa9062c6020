/**
 * The limit on the length of indexed arrays, which bounds the entries that one write of a client changes.
 *
 * Only coordinators apply it. A replica indexes every array whole, so queries also find a longer one that was stored
 * before its index was created, or through a node of an earlier release.
 */
import type { Index } from "../config/bucket-features.js";
import { INDEX_ELEMENTS_MAX, isOnArray, parseFields } from "../config/index-definition.js";
import type { Op } from "../crdt/operation.js";
import { jsonFor } from "./terms.js";
import { valueAt } from "./tuples.js";

/** An element takes a character and a comma at least, so shorter values need not be parsed. */
const BYTES_MIN = 2 * INDEX_ELEMENTS_MAX;

/** Why an operation is refused in a bucket with these indexes, or undefined if it is not. */
export function longArrayRefusal(op: Op, indexesOfBucket: () => readonly Index[] | undefined): string | undefined {
  if (op.kind !== "put" || op.value.length <= BYTES_MIN) return undefined;
  const onArrays = indexesOfBucket()?.filter(isOnArray) ?? [];
  if (onArrays.length === 0) return undefined;
  const indexes = onArrays.map(({ name, fields }) => ({ name, parsedFields: parseFields(fields) }));
  const json = jsonFor(indexes, op);
  for (const { name, parsedFields } of indexes) {
    const path = parsedFields.find(({ inElement }) => inElement !== undefined)?.path ?? [];
    const array = valueAt(json, path);
    if (Array.isArray(array) && array.length > INDEX_ELEMENTS_MAX) {
      return `the array ${path.join(".")} has ${array.length} elements, and the index ${name} takes at most ${INDEX_ELEMENTS_MAX}: split the array over several keys`;
    }
  }
  return undefined;
}
