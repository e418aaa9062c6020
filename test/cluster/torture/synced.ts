/**
 * Notes how far the two logs of a node were synced, from inside its process. Each sync is noted when it has ended, before a
 * write is acknowledged. So after a kill the note never claims too much, and all acknowledged writes lie before it.
 *
 * For this, the sync functions of node:fs are replaced. The store itself is the normal one.
 */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { INDEX_HEAD_BYTES, type LogMark, markOfIndex, redoNameOf, redoRecordsOf } from "./log-files.js";

/** The last record of a redo log that was synced. */
export interface RedoMark {
  readonly name: string;
  readonly number: number;
}

/** `noteFile` is overwritten after each sync. It outlasts the process, because the next one may die before it syncs. */
export function noteSyncs(noteFile: string): void {
  const { fdatasync, fdatasyncSync, writeSync } = fs;
  const openNote = (file: string) => fs.openSync(file, fs.constants.O_RDWR | fs.constants.O_CREAT);
  const notes = { wal: openNote(noteFile), redo: openNote(`${noteFile}.redo`) };
  const pathOf = (descriptor: number) => fs.readlinkSync(`/proc/self/fd/${descriptor}`);
  const write = (note: number, name: string, count: number) => writeSync(note, lineOf(name, count), 0);
  // Never closed: closing any descriptor of the index would release SQLite's locks on it.
  let index: number | undefined;
  let appended: RedoMark | undefined;

  /** Returns the function that notes the end of this sync. */
  const beginSync = (descriptor: number): (() => void) => {
    const path = pathOf(descriptor);
    const redo = appended;
    if (path.endsWith("-redo") && redo !== undefined) return () => write(notes.redo, redo.name, redo.number);
    if (!path.endsWith("-wal")) return () => {};
    index ??= fs.openSync(path.replace(/-wal$/, "-shm"), "r");
    const head = Buffer.alloc(INDEX_HEAD_BYTES);
    fs.readSync(index, head, 0, head.length, 0);
    const { salts, frames } = markOfIndex(head);
    return () => write(notes.wal, salts, frames);
  };
  fs.fdatasync = Object.assign((descriptor: number, onDone: fs.NoParamCallback) => {
    const onSynced = beginSync(descriptor);
    fdatasync(descriptor, (error) => {
      if (error === null) onSynced();
      onDone(error);
    });
  }, fdatasync);
  fs.fdatasyncSync = (descriptor: number) => {
    const onSynced = beginSync(descriptor);
    fdatasyncSync(descriptor);
    onSynced();
  };
  fs.writeSync = ((descriptor: number, bytes: Buffer, ...place: [number, number, number]) => {
    if (place.length === 3 && pathOf(descriptor).endsWith("-redo")) {
      const [record] = redoRecordsOf(bytes);
      if (record !== undefined) appended = { name: redoNameOf(bytes), number: record.number };
    }
    return writeSync(descriptor, bytes, ...place);
  }) as typeof fs.writeSync;
  syncBuiltinESMExports();
}

/** The note of a killed process about its WAL. */
export function readNote(noteFile: string): LogMark | undefined {
  const [salts, frames] = wordsOf(noteFile);
  return salts === undefined || frames === undefined ? undefined : { salts, frames: Number(frames) };
}

export function writeNote(noteFile: string, { salts, frames }: LogMark): void {
  fs.writeFileSync(noteFile, lineOf(salts, frames));
}

/** All lines have one length, so that each replaces the one before. */
function lineOf(name: string, count: number): string {
  return `${name} ${String(count).padStart(10)}\n`;
}

export function readRedoNote(noteFile: string): RedoMark | undefined {
  const [name, number] = wordsOf(`${noteFile}.redo`);
  return name === undefined || number === undefined ? undefined : { name, number: Number(number) };
}

function wordsOf(file: string): string[] {
  return fs.existsSync(file) ? fs.readFileSync(file, "latin1").trim().split(/ +/) : [];
}
