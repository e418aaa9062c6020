/**
 * Reads of a part of a set or a map: `?has=a&has=b`, `?size=true` and `?field=name`.
 *
 * The response is `{"found": …, "value": …}` with the status 200, also for a key without a value: it is an empty
 * collection.
 */

import type { BucketConfig } from "../core/config/cluster.js";
import type { View } from "../core/crdt/lattice.js";
import { utf8 } from "../util/bytes.js";
import { badRequest, howToCreate, Problem } from "./problem.js";

export type CollectionPart =
  | { readonly kind: "has"; readonly elements: readonly string[] }
  | { readonly kind: "size" }
  | { readonly kind: "field"; readonly name: string };

const TYPES: Readonly<Record<CollectionPart["kind"], readonly string[]>> = {
  has: ["set"],
  size: ["set", "map"],
  field: ["map"],
};

/** The part that a request asks for once it has named `added` too, or why it cannot ask for that. */
export function withPart(
  earlier: CollectionPart | undefined,
  added: CollectionPart,
  { type, cells = type }: BucketConfig,
): CollectionPart | Problem {
  const types = TYPES[added.kind];
  if (!types.includes(cells)) {
    const mismatch = `${added.kind} is for a ${types.join(" or a ")}, and this bucket has type ${cells}`;
    return new Problem("type-mismatch", `${mismatch}. ${howToCreate(types[0] as string, type === "row")}`);
  }
  if (earlier === undefined) return added;
  if (earlier.kind === "has" && added.kind === "has") {
    return { kind: "has", elements: [...earlier.elements, ...added.elements] };
  }
  return badRequest(`${earlier.kind} and ${added.kind} are different reads: send a request for each`);
}

/** The view whose only value is the response for a part. `view` is that of a read in parts. */
export function viewOfPart({ collection, context }: View, part: CollectionPart): View {
  const entries = collection !== undefined && "get" in collection ? collection : undefined;
  let json: string;
  if (part.kind === "field") {
    // The JSON of a field is not parsed, so that its numbers keep all their digits.
    const value = entries?.get(part.name);
    json = value === undefined ? '{"found":false}' : `{"found":true,"value":${value}}`;
  } else {
    const value =
      part.kind === "size" ? (entries?.size() ?? 0) : part.elements.map((each) => entries?.get(each) !== undefined);
    json = JSON.stringify({ found: entries !== undefined, value });
  }
  const content = { contentType: "application/json", value: utf8(json) };
  const expiresAtMs = entries?.expiresAtMs;
  return { contents: [expiresAtMs === undefined ? content : { ...content, expiresAtMs }], context };
}
