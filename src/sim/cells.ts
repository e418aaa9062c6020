/**
 * The keys of simulated clients are numbers. This file turns each number into a bucket, a key and a sort key.
 *
 * A cell of a row is a value of any type with a sort key. Each cell has a number of its own, so the checkers treat
 * it like any other key. Example: 2000103 is the cell with sort key "3" in row 1.
 */

import { ROW } from "../core/crdt/registry.js";
import { utf8 } from "../util/bytes.js";

/** The number of the first cell. Cells have numbers above those of all other keys. */
const FIRST_CELL = 2_000_000;
/** The most cells in one row. */
const CELLS_MAX = 100;
/** The rows whose cells have another type than `register`, which those before them have. */
const TYPED_ROWS = { counter: 50, set: 51, map: 52, siblings: 53 } as const;
export type CellType = keyof typeof TYPED_ROWS;

/** A bucket is named after its type (`SimClusterOptions.types`). Only the bucket of registers, `BUCKET`, is not. */
export const ROW_BUCKET = ROW;
/** The bucket of registers with agreed writes. */
export const AGREED_BUCKET = "agreed";
export const BUCKET = "b";

export interface Address {
  readonly bucket: string;
  readonly key: Uint8Array;
  readonly sort: Uint8Array | undefined;
}

export function cellOf(row: number, cell: number): number {
  return FIRST_CELL + row * CELLS_MAX + cell;
}

export function isCell(key: number): boolean {
  return key >= FIRST_CELL;
}

export function typedCellOf(type: CellType, cell: number): number {
  return cellOf(TYPED_ROWS[type], cell);
}

/** The type of a cell, or undefined for a register. */
export function typeOfCell(key: number): CellType | undefined {
  return (["siblings", "map", "set", "counter"] as const).find((type) => key >= typedCellOf(type, 0));
}

/** The number of the row's first cell; it stands for the row. */
export function rowOfCell(key: number): number {
  return key - ((key - FIRST_CELL) % CELLS_MAX);
}

export function keyOf(key: number): Uint8Array {
  return utf8(isCell(key) ? `row ${(rowOfCell(key) - FIRST_CELL) / CELLS_MAX}` : `key ${key}`);
}

/** The sort key of a cell. Sort keys are ordered by their bytes ("10" before "2"), not by number. */
export function sortOfCell(key: number): Uint8Array {
  return utf8(`${key - rowOfCell(key)}`);
}

/** The address of a cell, or of another key in `bucket`. */
export function addressOf(key: number, bucket = BUCKET): Address {
  if (!isCell(key)) return { bucket, key: keyOf(key), sort: undefined };
  return { bucket: rowBucketOf(key), key: keyOf(key), sort: sortOfCell(key) };
}

export function rowBucketOf(key: number): string {
  const type = typeOfCell(key);
  return type === undefined ? ROW_BUCKET : `${ROW} of ${type}`;
}

/** The buckets of drop-clients.ts. */
export const DROP_BUCKETS = ["recreated", "emptied", "pairs"] as const;
/** The bucket of conversion-clients.ts. */
export const CONVERTED_BUCKET = "converted";
/** The buckets of regional-clients.ts. */
export const REGIONAL_BUCKETS = ["regional", "regional-agreed", "regional-siblings"] as const;
