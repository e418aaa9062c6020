/** The shrunk scripts with which histories have found the mutants of call-mutants.ts, by the names of these. */
import { readFileSync, writeFileSync } from "node:fs";
import type { Script } from "./script.js";

const FILE = new URL("../../../../test/sim/calls/found.jsonl", import.meta.url);

export function foundScripts(): Map<string, Script> {
  const lines = readFileSync(FILE, "utf8").split("\n");
  return new Map(lines.filter((line) => line !== "").map((line) => JSON.parse(line)));
}

export function recordFound(mutant: string, script: Script): void {
  const entries = [...foundScripts().set(mutant, script)];
  writeFileSync(FILE, entries.map((entry) => `${JSON.stringify(entry)}\n`).join(""));
}
