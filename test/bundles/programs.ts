/** The programs that the long tests start most often, by the names of their bundles. */

import { join } from "node:path";

export const PROGRAMS = {
  command: join(import.meta.dirname, "../../src/cli/main.js"),
  "test-node": join(import.meta.dirname, "../../src/testing/node-process.js"),
};
