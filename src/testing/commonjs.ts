/**
 * `require("murmurdb/testing")` for test runners that cannot require ES modules. Jest is one of them, even on Node.js 26,
 * unless it runs with `--experimental-vm-modules`.
 *
 * `npm run build:cjs` compiles this file and the client to CommonJS, in dist/cjs. The processes of a cluster always run
 * the ES modules.
 */
import { join } from "node:path";
import { locateProcessFiles } from "./processes.js";

export * from "./start.js";

locateProcessFiles(join(__dirname, "../../src/testing"));
