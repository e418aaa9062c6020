/** Loaded into a node's processes by archive-volume.long.ts. Freezes the volume in the middle of the next copy. */
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";

const volume = process.env.MURMUR_TEST_VOLUME as string;
const request = join(volume, "freeze");
const { openSync } = fs;

fs.openSync = (path, ...rest) => {
  if (/unfinished.*\.db$/.test(String(path)) && fs.existsSync(request)) {
    fs.rmSync(request);
    execFileSync("fsfreeze", ["--freeze", volume]);
  }
  return openSync(path, ...rest);
};
syncBuiltinESMExports();
