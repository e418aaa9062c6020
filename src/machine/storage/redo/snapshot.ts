/**
 * A snapshot of a store for another process than its node. It has every write that was acknowledged before it was
 * opened, whether the node runs or was killed, and it changes no file.
 */
import { hasRedoMark } from "../format.js";
import type { Connection } from "../open.js";
import { type Entries, Table } from "../table.js";
import { type LeftLog, leftLogOf, readLogFile } from "./left-log.js";
import { Overlay } from "./overlay.js";
import { readPosition } from "./position.js";

/** A log that is read while its node appends to it, or restarts, may seem to have a fault. A real one stays. */
const TRIES_MAX = 3;

export interface Snapshot extends Pick<LeftLog, "writes" | "fault"> {
  readonly entries: Entries;
}

/** The snapshot lasts until the connection is closed. */
export function openSnapshot(reader: Connection): Snapshot {
  const table = new Table(reader);
  for (let tries = 1; ; tries++) {
    // The log is read first. Whatever the node writes over meanwhile, SQLite has committed before the snapshot.
    const log = readLogFile(reader.name);
    table.open();
    if (!hasRedoMark(reader)) return { entries: table, writes: [], fault: undefined };

    const { writes, fault } = leftLogOf(log, readPosition(reader));
    if (fault !== undefined && tries < TRIES_MAX) continue;
    const entries = new Overlay(table, writes);
    return { entries, writes: entries.writes, fault };
  }
}
