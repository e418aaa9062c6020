/**
 * Loaded into a node's process before the node: on SIGUSR2 it runs a full garbage collection and writes the remaining
 * memory to a file.
 */
import { renameSync, writeFileSync } from "node:fs";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** Memory after a full garbage collection. */
export interface Weight {
  readonly heapUsed: number;
  /** Memory outside the heap that belongs to objects in it. */
  readonly external: number;
}

/** The environment variable that names the file to write. */
export const WEIGHT_FILE = "MURMUR_WEIGHT_FILE";

const file = process.env[WEIGHT_FILE];
if (file !== undefined) {
  setFlagsFromString("--expose-gc");
  const collect: () => void = runInNewContext("gc");
  process.on("SIGUSR2", () => {
    // Twice: the second collection frees what the first one has finalized.
    collect();
    setImmediate(() => {
      collect();
      const { heapUsed, external }: Weight = process.memoryUsage();
      writeFileSync(`${file}.new`, JSON.stringify({ heapUsed, external }));
      renameSync(`${file}.new`, file);
    });
  });
}
