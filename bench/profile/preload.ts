/**
 * Under `--profile`, a node loads this file first. It then runs V8's sampling profiler, and writes
 * the profile to a file when it gets a signal.
 */
import { renameSync, writeFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { isMainThread } from "node:worker_threads";
import { FOLDER_VARIABLE, profileFile, WRITE_SIGNAL } from "./files.js";

const folder = process.env[FOLDER_VARIABLE];

if (folder !== undefined && isMainThread) {
  const session = new Session();
  session.connect();
  await session.post("Profiler.enable");
  await session.post("Profiler.start");
  process.once(WRITE_SIGNAL, async () => {
    const { profile } = await session.post("Profiler.stop");
    const file = profileFile(folder, process.pid);
    writeFileSync(`${file}.part`, JSON.stringify(profile));
    renameSync(`${file}.part`, file);
  });
}
