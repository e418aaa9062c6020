/**
 * `require("murmurdb/testing")` for test runners that cannot require ES modules, such as jest before Node.js 24.9.
 *
 * `npm run build:cjs` compiles this file and the client to CommonJS, in dist/cjs. The processes of a cluster always run
 * the ES modules.
 */
import { join } from "node:path";
import { locateProcessFiles } from "./processes.js";

export * from "./start.js";

locateProcessFiles(join(__dirname, "../../src/testing"));
