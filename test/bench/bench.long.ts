/** The benches, each run tiny. more-benches.long.ts has the rest. */
import { test } from "node:test";
import { BENCHES } from "../../bench/benches.js";
import { assertRuns, IN_PARTS } from "./shape.js";

/** Starts two clusters of six hosts, and needs root and more tools than the tests have. */
const BY_HAND = "datacenters";

for (const name of BENCHES.keys())
  if (![BY_HAND, "redis", ...IN_PARTS].includes(name)) test(`bench ${name}`, () => assertRuns(name));
