/** The programs that the long tests start most often, by the names of their bundles. */
import { fileURLToPath } from "node:url";

export const PROGRAMS = {
  command: fileURLToPath(new URL("../../src/cli/main.js", import.meta.url)),
  "test-node": fileURLToPath(new URL("../../src/testing/node-process.js", import.meta.url)),
};
