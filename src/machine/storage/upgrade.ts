/**
 * Folds the redo log of a killed node into its store. Then copies a store with older tables into a file with those of a
 * new store.
 *
 * The copy has every entry, so it keeps the identity of the old file: the node is ready at its next start as
 * after any other, and needs no other replica. A crash leaves the old file or the new one (files.ts).
 */
import { existsSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { Log } from "../../core/ports.js";
import { bootId } from "../system/boot-id.js";
import { cacheFile } from "./cache-file.js";
import { fileSystemOf } from "./disk-room.js";
import { openErrorOf, StorageOpenError } from "./errors.js";
import { copyOf, removeCopy, shareIdentity } from "./files.js";
import { formatOf, hasRedoMark, NEW_STORE_FORMAT, raiseFormat, tableFormatOf, USUAL_FORMAT } from "./format.js";
import { closeFiles, openFiles, type StoreFiles, writeStore } from "./open.js";
import { RowCopier, replaceWithCopy } from "./rebuild.js";
import { OpenTransaction } from "./redo/open-transaction.js";

export interface Upgraded {
  /** Whether the store was copied. If not, it had the tables of a new store already. */
  readonly isCopied: boolean;
  /** Whether the store still needed its redo log. */
  readonly isLogFolded: boolean;
  readonly format: number;
  readonly formatBefore: number;
  readonly bytesBefore: number;
  readonly bytes: number;
}

const MIB = 1024 * 1024;

/** Upgrades the store in `dir`. If this throws `StorageOpenError`, the old store is still in place. */
export function upgradeStore(dir: string, log?: Log): Upgraded {
  const file = join(resolve(dir), "store.db");
  if (!existsSync(file)) throw new StorageOpenError(`there is no ${file}: name the folder of the data with --data`);
  cacheFile(file);
  const files = openFiles(dir, 0, log);
  try {
    const formatBefore = formatOf(files.writer);
    const bytesBefore = statSync(file).size;
    const isDue = tableFormatOf(files.writer) < NEW_STORE_FORMAT;
    const isLogFolded = hasRedoMark(files.writer);
    try {
      if (isLogFolded) foldLog(files, log);
      if (isDue) writeCopy(files, bytesBefore);
    } finally {
      closeFiles(files);
    }
    if (isDue) replace(file);
    const format = isDue ? Math.max(formatBefore, USUAL_FORMAT) : formatBefore;
    return { isCopied: isDue, isLogFolded, format, formatBefore, bytesBefore, bytes: statSync(file).size };
  } catch (error) {
    removeCopy(file);
    throw openErrorOf(dirname(file), error);
  } finally {
    files.lock.close();
  }
}

function foldLog(files: StoreFiles, log: Log | undefined): void {
  const error = new OpenTransaction(files, { walBytesMax: 0, isSynced: true, bootId: bootId(), log }).close();
  if (error === undefined) return;
  const remedy = error.isDamage
    ? "start the node, which rebuilds it"
    : "free some space on its disk, and run this again";
  throw new StorageOpenError(`the redo log cannot be written into ${files.file} (${error.detail}): ${remedy}`);
}

function writeCopy({ file, writer }: StoreFiles, bytes: number): void {
  // Checked before copying, so that other nodes on this disk do not find it full.
  if ((fileSystemOf(file)?.freeBytes ?? bytes) < bytes) {
    throw new StorageOpenError(`a copy of ${file} needs about ${Math.ceil(bytes / MIB)} MiB: free as much on its disk`);
  }
  writeStore(copyOf(file), "WAL", (to) => {
    const copy = new RowCopier(writer, to);
    copy.walk("ASC");
    raiseFormat(to, formatOf(writer));
    if (!copy.hasLost) return;
    throw new StorageOpenError(
      `${file} is damaged: start the node and run \`murmur repair\` first, or move its data directory aside if other replicas have its records`,
    );
  });
}

function replace(file: string): void {
  shareIdentity(file);
  if (replaceWithCopy(file)) return;
  throw new StorageOpenError(`another process, such as a backup, reads ${file}: run this again when it has ended`);
}
