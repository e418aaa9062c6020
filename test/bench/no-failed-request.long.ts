/** The benches in which no request may fail, each run tiny. */
import { test } from "node:test";
import { assertRuns, NO_FAILED_REQUEST } from "./shape.js";

for (const name of NO_FAILED_REQUEST) test(`bench ${name}`, () => assertRuns(name));
