/**
 * Reads the redo log that another process has written: one that was killed, or a node that is still running.
 */
import { readFileSync } from "node:fs";
import type { Write } from "../../../core/ports.js";
import { NO_BYTES, textOf } from "../../../util/bytes.js";
import { errorCode } from "../errors.js";
import type { Position } from "./position.js";
import { bodiesIn, groupsAfter, HEADER_NUMBER } from "./records.js";

export interface LeftLog {
  /** The writes that SQLite has not committed, in their order. */
  readonly writes: readonly Write[];
  /** The position after these writes, or undefined if that of the store is unreadable. */
  readonly position: Position | undefined;
  /** Why acknowledged writes may be missing, as the end of a sentence about the log. */
  readonly fault: string | undefined;
}

/** The bytes of the log of the store in `file`. A log that the disk cannot read counts as a missing one. */
export function readLogFile(file: string): Buffer {
  try {
    return readFileSync(`${file}-redo`);
  } catch (error) {
    if (/^(ENOENT|EIO)$/.test(errorCode(error))) return Buffer.from(NO_BYTES);
    throw error;
  }
}

/** Compares a log with the position of a store that has the mark. */
export function leftLogOf(log: Buffer, committed: Position | undefined, bootId?: string): LeftLog {
  if (committed === undefined)
    return { writes: [], position: undefined, fault: "cannot be used, because its position in the store is damaged" };

  const bodies = bodiesIn(log, committed.name, committed.number);
  const { writes, lastNumber } = groupsAfter(bodies, committed.number);
  const position = { name: committed.name, number: lastNumber };
  const header = bodies.get(HEADER_NUMBER);
  if (header === undefined) {
    const fault = log.length === 0 ? "is missing or unreadable" : "is damaged, or belongs to another store";
    return { writes, position, fault };
  }

  // A power cut leaves holes in a log that is not synced. The hybrid clock notices that cut by itself.
  const unsyncedInBoot = textOf(header);
  const mayHaveHoles = bootId !== undefined && unsyncedInBoot !== "" && unsyncedInBoot !== bootId;
  const hasGap = bodies.keys().some((number) => number > lastNumber);
  return { writes, position, fault: hasGap && !mayHaveHoles ? "has a gap or a damaged record" : undefined };
}
