/**
 * Projections: the parts of an item that a read returns.
 */
import type { Item } from "../values/value.js";
import { addPath, addToBatch } from "./paths.js";
import type { Reader } from "./reader.js";
import type { PathTree } from "./tree.js";

export type Projection = PathTree<true>;

export function parseProjection(reader: Reader): Projection {
  const projection: Projection = new Map();
  do {
    reader.complain(addPath(projection, reader.path(), true));
  } while (reader.accept(","));
  return projection;
}

export function project(projection: Projection, item: Item): Item {
  return addToBatch(projection, item, (value) => value);
}

/** The attributes with which the paths begin. */
export function projectedNames(projection: Projection): string[] {
  return [...projection.keys()] as string[];
}
