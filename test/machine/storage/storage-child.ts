/**
 * A process with a storage, for tests that kill it or let its disk fail.
 *
 *     storage-child.js write <dir>       writes for ever; prints the name of each acknowledged row
 *     storage-child.js sync-fails <dir>  the second sync fails; prints the acknowledged rows
 *     storage-child.js no-room <dir>     writes until a commit fails; prints the error, and the remaining rows
 *     storage-child.js recovers <dir>    overwrites rows until a commit fails; prints when one succeeds again, and closes
 *     storage-child.js killed <dir> <n>  is killed while it opens, before its nth step that changes the disk
 */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { TIGHT_LIMITS } from "./storage-real.js";

const WRITERS = 8;
const ROWS_MAX = 100_000;
const [mode, dir = "", stepsMax = ""] = process.argv.slice(2);

if (mode === "sync-fails") {
  const { fdatasync } = fs;
  let calls = 0;
  fs.fdatasync = ((file: number, onDone: fs.NoParamCallback) => {
    calls += 1;
    if (calls < 2) fdatasync(file, onDone);
    else setImmediate(onDone, Object.assign(new Error("EIO: i/o error, fdatasync"), { code: "EIO" }));
  }) as typeof fs.fdatasync;
  syncBuiltinESMExports();
}

if (mode === "killed") {
  let steps = 0;
  const step = () => {
    steps += 1;
    if (steps === Number(stepsMax)) process.kill(process.pid, "SIGKILL");
  };
  const { fsyncSync, ftruncateSync, renameSync } = fs;
  const before =
    <Values extends unknown[]>(change: (...values: Values) => void) =>
    (...values: Values) => {
      step();
      change(...values);
    };
  Object.assign(fs, {
    fsyncSync: before(fsyncSync),
    ftruncateSync: before(ftruncateSync),
    renameSync: before(renameSync),
  });
  syncBuiltinESMExports();
}

// Loaded after the change above, so that it takes effect.
const { openStorage } = await import("../../../src/machine/storage/storage.js");
const storage = openStorage({ dir, durability: "group", limits: TIGHT_LIMITS });
if (mode === "killed") process.exit();

/**
 * Waits while the pipe is full, where `fs.writeSync` throws EAGAIN: a fast disk acknowledges more than the pipe takes.
 */
function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

function write(name: string, value: Uint8Array, onDone: (failure: string | undefined) => void): void {
  storage.commit([{ key: Buffer.from(name), value }], (error) => onDone(error?.kind));
  storage.release();
}

/** Writes one row after the other, each when the one before is acknowledged. */
function writeOn(writer: number, row: number): void {
  const name = `${writer}/${row}`;
  write(name, Buffer.alloc(400, row), (failure) => {
    if (mode === "no-room" && failure !== undefined) {
      say(`${failure} ${storage.scan(Buffer.from("0/"), Buffer.from("0/~"), ROWS_MAX).length === row}`);
      process.exit();
    }
    say(name);
    if (row < ROWS_MAX) writeOn(writer, row + 1);
  });
}

/** The rows fit into the database file, but their pages soon fill the WAL. */
function overwriteOn(round: number, hasFailed: boolean): void {
  write(`${round % 20}`, Buffer.alloc(3000, round), (failure) => {
    if (failure !== undefined || !hasFailed) return void setImmediate(overwriteOn, round + 1, failure !== undefined);
    storage.close(() => say("recovered"));
  });
}

if (mode === "recovers") overwriteOn(0, false);
else for (let writer = 0; writer < (mode === "write" ? WRITERS : 1); writer++) writeOn(writer, 0);
