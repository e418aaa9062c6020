/**
 * `murmurdb/testing`: a real cluster on this machine, for the tests of applications that use MurmurDB.
 *
 * Each node is a process that runs the code of production, on a free port, with its data in a temporary folder. Tests
 * can stop nodes, cut their connections and slow them down. `stop` removes everything; if a test forgets it or is
 * killed, this happens by itself.
 */
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { locateProcessFiles } from "./processes.js";

export * from "./start.js";

// Jest 29 gives an ES module no `import.meta.dirname`.
locateProcessFiles(dirname(fileURLToPath(import.meta.url)));
