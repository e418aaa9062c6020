/**
 * Lets the models judge reads of single elements.
 */

import type { View } from "../core/crdt/lattice.js";
import { utf8 } from "../util/bytes.js";
import { PAIR, REMOVABLE } from "./checkers/map-model.js";
import { ELEMENTS } from "./script/draw-changes.js";
import type { UpdatedType } from "./script/script.js";

const FIELDS = [...new Set([...REMOVABLE, ...PAIR].map((path) => path.split("/")[0] as string))];

/** Puts a set or a map together from lookups of all names that clients use, so that its model can judge it. */
export function wholeViewOf(type: UpdatedType, view: View): View {
  const { collection, context } = view;
  if (collection === undefined || !("get" in collection)) return view;
  const names = (type === "set" ? ELEMENTS : FIELDS).filter((name) => collection.get(name) !== undefined);
  if (names.length !== collection.size()) throw new Error(`a ${type} of ${names} has the size ${collection.size()}`);

  const json = type === "set" ? JSON.stringify(names) : `{${names.map((name) => `"${name}":${collection.get(name)}`)}}`;
  return { contents: [{ contentType: "application/json", value: utf8(`{"value":${json}}`) }], context };
}
