/** The record of the last hunt (killed.json). */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Kill } from "./hunt.js";
import { isDirected, type Mutant } from "./mutant.js";

const ROOT = join(import.meta.dirname, "../../../..");
const RECORD_FILE = join(ROOT, "test", "sim", "mutants", "killed.json");

export type Kills = ReadonlyMap<string, Kill>;

export function readKills(): Kills {
  return new Map(Object.entries(JSON.parse(readFileSync(RECORD_FILE, "utf8")) as Record<string, Kill>));
}

/** Writes the record, in the order of the mutants. Those that name a test are left out. */
export function writeKills(kills: Kills, mutants: readonly Mutant[]): void {
  const kept = mutants.flatMap((mutant) => {
    const kill = kills.get(mutant.name);
    return kill === undefined || isDirected(mutant) ? [] : [[mutant.name, kill] as const];
  });
  writeFileSync(RECORD_FILE, `${JSON.stringify(Object.fromEntries(kept), undefined, 2)}\n`);
}
