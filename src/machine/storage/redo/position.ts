/**
 * What store.db says about its redo log. While a log is in use, the store has the *mark* (format.ts) and a *position*:
 * the name of the log, and the number of the last group that SQLite has committed. Both change only in the transactions
 * that they describe.
 *
 * The position is the one row whose key is a text. SQLite sorts texts before all bytes, so no get or scan meets it.
 */
import { crc32 } from "node:zlib";
import { StorageDamage } from "../../../core/ports.js";
import { Reader, Writer, wordAt } from "../../../util/bytes.js";
import { damageOf } from "../errors.js";
import { setRedoMark } from "../format.js";
import type { Connection } from "../open.js";
import { NAME_BYTES } from "./records.js";

export const POSITION_KEY = "redo";
const CHECKSUM_OFFSET = NAME_BYTES + 8;

export interface Position {
  readonly name: Uint8Array;
  readonly number: number;
}

/** Returns undefined if the position is missing or damaged. */
export function readPosition(connection: Connection): Position | undefined {
  try {
    const row = connection.prepare("SELECT value FROM rows WHERE key = ?").pluck().get(POSITION_KEY);
    if (!(row instanceof Uint8Array) || row.length !== CHECKSUM_OFFSET + 4) return undefined;
    if (crc32(row.subarray(0, CHECKSUM_OFFSET)) !== wordAt(row, CHECKSUM_OFFSET)) return undefined;
    const reader = new Reader(row);
    return { name: reader.raw(NAME_BYTES), number: reader.u53() };
  } catch (error) {
    if (damageOf(error) instanceof StorageDamage) return undefined;
    throw error;
  }
}

/** Changes the mark and the position within the caller's transaction. */
export class PositionWriter {
  private readonly replace;

  constructor(private readonly connection: Connection) {
    this.replace = connection.prepare<[string, Uint8Array]>("REPLACE INTO rows (key, value) VALUES (?, ?)");
  }

  begin(name: Uint8Array): void {
    setRedoMark(this.connection, true);
    this.moveTo({ name, number: 0 });
  }

  moveTo({ name, number }: Position): void {
    const writer = new Writer(CHECKSUM_OFFSET + 4).raw(name).u53(number);
    this.replace.run(POSITION_KEY, writer.u32(crc32(writer.finish())).finish());
  }

  end(): void {
    setRedoMark(this.connection, false);
    this.connection.prepare("DELETE FROM rows WHERE key = ?").run(POSITION_KEY);
  }
}
