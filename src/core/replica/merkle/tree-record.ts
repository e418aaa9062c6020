/**
 * The record in which the leaves of one partition are saved.
 *
 * A record is valid only in the files in which it was written. A copy may lack records that the saved tree counts, if
 * it was made while they changed; with these sums it would look complete to its peers.
 */

import { Reader, Writer } from "../../../util/bytes.js";
import type { Storage, Write } from "../../ports.js";
import { isUnusable, unlessDamaged } from "../damage.js";
import { ownRecord, SPACE, stateOfRecord } from "../storage-keys.js";
import type { LogPosition } from "./change-log.js";
import { addSum, SUM_WORDS } from "./leaves.js";

/** The storage keys of all tree records; `to` is the first key behind them. */
export const ALL_TREES = { from: Uint8Array.of(SPACE.trees), to: Uint8Array.of(SPACE.trees + 1) };

const RECORD_FORMAT = 3;

export interface TreeRecord {
  /** How many partitions a placement has, and how many leaves a partition. */
  readonly partitions: number;
  readonly leaves: number;
  /** The leaves count the log's entries before this position. */
  readonly position: LogPosition;
  /** The words of the leaves, or undefined if the partition has no records. */
  readonly words: Uint32Array | undefined;
}

export function treeKey(placement: number, partition: number): Uint8Array {
  return new Writer(6).u8(SPACE.trees).u8(placement).u32(partition).finish();
}

export function putTree(storage: Storage, key: Uint8Array, tree: TreeRecord): Write {
  const { partitions, leaves, position, words } = tree;
  const writer = new Writer(96 + (words?.byteLength ?? 0)).u8(RECORD_FORMAT).u32(partitions).u32(leaves);
  writer.text(storage.identity()).u32(position.id).u53(position.index);
  if (words !== undefined) writer.words(words);
  return ownRecord(key, writer.finish());
}

/** Reads a record. It is `unusable` if it is damaged, has an unknown format, or belongs to other files. */
export function readTree(storage: Storage, key: Uint8Array): TreeRecord | "absent" | "unusable" {
  try {
    const record = storage.durable(key);
    if (record === undefined) return "absent";
    const reader = new Reader(stateOfRecord(key, record));
    if (reader.u8() !== RECORD_FORMAT) return "unusable";
    const partitions = reader.u32();
    const leaves = reader.u32();
    if (reader.text() !== storage.identity()) return "unusable";
    const position = { id: reader.u32(), index: reader.u53() };
    const words = reader.remaining === 0 ? undefined : reader.words(leaves * SUM_WORDS);
    reader.end();
    return { partitions, leaves, position, words };
  } catch (error) {
    if (!isUnusable(error)) throw error;
    return "unusable";
  }
}

/** Reads the first record of the store. */
export function readFirstTree(storage: Storage): ReturnType<typeof readTree> {
  return unlessDamaged(() => {
    const [first] = storage.scan(ALL_TREES.from, ALL_TREES.to, 1);
    return first === undefined ? "absent" : readTree(storage, first.key);
  }, "unusable");
}

/** The words of a record for a tree with so many leaves. If the record has more, neighbours are added up. */
export function wordsFor({ leaves, words }: TreeRecord, wanted: number): Uint32Array {
  if (words !== undefined && leaves === wanted) return words;
  const joined = new Uint32Array(wanted * SUM_WORDS);
  for (let leaf = 0; words !== undefined && leaf < leaves; leaf++) {
    addSum(joined, words, Math.floor((leaf * wanted) / leaves) * SUM_WORDS, leaf * SUM_WORDS);
  }
  return joined;
}
