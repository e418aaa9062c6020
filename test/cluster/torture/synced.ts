/**
 * Notes how far the log of a node was synced, from inside its process. Each sync is noted when it has ended, before a
 * write is acknowledged. So after a kill the note never claims too much, and all acknowledged writes lie before it.
 *
 * For this, the sync functions of node:fs are replaced. The store itself is the normal one.
 */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { INDEX_HEAD_BYTES, type LogMark, markOfIndex } from "./log-files.js";

/** `noteFile` is overwritten after each sync. */
export function noteSyncs(noteFile: string): void {
  const { fdatasync, fdatasyncSync } = fs;
  const note = fs.openSync(noteFile, "w");
  // Never closed: closing any descriptor of the index would release SQLite's locks on it.
  let index: number | undefined;
  const markOf = (descriptor: number): LogMark | undefined => {
    const path = fs.readlinkSync(`/proc/self/fd/${descriptor}`);
    if (!path.endsWith("-wal")) return undefined;
    index ??= fs.openSync(path.replace(/-wal$/, "-shm"), "r");
    const head = Buffer.alloc(INDEX_HEAD_BYTES);
    fs.readSync(index, head, 0, head.length, 0);
    return markOfIndex(head);
  };
  const write = (mark: LogMark | undefined): void => {
    if (mark !== undefined) fs.writeSync(note, `${mark.salts} ${String(mark.frames).padStart(10)}\n`, 0);
  };
  fs.fdatasync = Object.assign((descriptor: number, onDone: fs.NoParamCallback) => {
    const mark = markOf(descriptor);
    fdatasync(descriptor, (error) => {
      if (error === null) write(mark);
      onDone(error);
    });
  }, fdatasync);
  fs.fdatasyncSync = (descriptor: number) => {
    const mark = markOf(descriptor);
    fdatasyncSync(descriptor);
    write(mark);
  };
  syncBuiltinESMExports();
}

/** The note of a killed process. */
export function readNote(noteFile: string): LogMark | undefined {
  const [salts, frames] = fs.readFileSync(noteFile, "latin1").trim().split(/ +/);
  return salts === undefined || frames === undefined ? undefined : { salts, frames: Number(frames) };
}
