/** Runs the file of tests that its argument names, with the loader of load.ts. */
import { setFlagsFromString } from "node:v8";
// These are loaded before the flags change, because Node's code cache does not hold after that.
import "node:assert/strict";
import "node:test";
import { load } from "./load.js";

// Most of these processes end before optimising their code pays.
setFlagsFromString("--no-opt");
setFlagsFromString("--semi-space-growth-factor=16");
await load(process.argv[2] as string);
