/**
 * `murmurdb/testing`: a real cluster on this machine, for the tests of applications that use MurmurDB.
 *
 * Each node is a process that runs the code of production, on a free port, with its data in a temporary folder. Tests
 * can stop nodes, cut their connections and slow them down. `stop` removes everything; if a test forgets it or is
 * killed, this happens by itself.
 */
import { locateProcessFiles } from "./processes.js";

export * from "./start.js";

locateProcessFiles(import.meta.dirname);
