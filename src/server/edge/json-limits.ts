/**
 * The limits of the JSON that a node parses from a client's request. They are checked before parsing, and no valid
 * request reaches them. Values that a node only stores have no such limits.
 */
import { unreachable } from "../../util/assert.js";
import { exceededBound, type JsonBounds, SMALL_JSON_BYTES } from "../../util/json-bounds.js";

/** The deepest valid requests, for maps and for DynamoDB's items, have about 70 levels. */
const LEVELS_MAX = 100;

/** An item has at most 409,600 elements. The densest valid request has a value for every four of its 16 MiB. */
export const DYNAMODB_ITEMS: JsonBounds = { levels: LEVELS_MAX, entries: 500_000, values: 4_200_000 };
/** A table with all its indexes and tags has a few thousand values. Any token may send some of these requests. */
export const DYNAMODB_TABLES: JsonBounds = { levels: LEVELS_MAX, entries: 50_000, values: 50_000 };

/**
 * A batch or a transaction has at most 10,000 items of fewer than 20 fields. What a `json` or an `op` holds does not
 * count, because an import must be able to send any value that a node has stored.
 */
export const HTTP_ITEMS: JsonBounds = { levels: LEVELS_MAX, entries: 200_000, values: 500_000, countedLevels: 3 };
/** The body of a POST to a key is an `op`. */
export const HTTP_OPERATION: JsonBounds = { ...HTTP_ITEMS, countedLevels: 0 };

/** Why a body must not be parsed, or undefined. A small body is left to the checks that can name a mistake's place. */
export function jsonExcess(body: Uint8Array, bounds: JsonBounds): string | undefined {
  const exceeded = body.length <= SMALL_JSON_BYTES ? undefined : exceededBound(body, bounds);
  switch (exceeded) {
    case undefined:
      return undefined;
    case "levels":
      return `is nested deeper than ${bounds.levels} levels; send deeper data as bytes or as a text`;
    case "entries":
      return `has a list or an object with more than ${bounds.entries} entries; send fewer in one request`;
    case "values":
      return `has more than ${bounds.values} JSON values; send fewer in one request`;
    default:
      return unreachable(exceeded);
  }
}
