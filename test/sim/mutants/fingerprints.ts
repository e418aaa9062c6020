/**
 * The record of the mutants that their tests have killed (fingerprints.json). Each costs a process, so the long tests run
 * only those whose edits, edited files or file of tests have changed since. `npm run mutants` runs them all.
 */
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { changedFiles, SOUND_BUILD } from "./build.js";
import { type DirectedMutant, isDirected } from "./mutant.js";
import { MUTANTS } from "./mutants.js";

const RECORD_FILE = join(SOUND_BUILD, "..", "test", "sim", "mutants", "fingerprints.json");
const DIGITS = 16;

type Fingerprints = Readonly<Record<string, string | undefined>>;

export function fingerprintOf(mutant: DirectedMutant): string {
  const tests = readFileSync(join(SOUND_BUILD, "test", `${mutant.killedBy[0]}.js`), "utf8");
  const parts = [mutant.edits, mutant.killedBy, [...changedFiles(mutant)], tests];
  return createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, DIGITS);
}

function readFingerprints(): Fingerprints {
  return JSON.parse(readFileSync(RECORD_FILE, "utf8")) as Fingerprints;
}

/** The mutants that name a test, and are not known to have been killed as they are now. */
export function unprovenMutants(): DirectedMutant[] {
  const record = readFingerprints();
  return MUTANTS.filter(isDirected).filter((mutant) => record[mutant.name] !== fingerprintOf(mutant));
}

/** The record has the order of the mutants, and none that is gone. */
export function recordKill(mutant: DirectedMutant): void {
  const record: Fingerprints = { ...readFingerprints(), [mutant.name]: fingerprintOf(mutant) };
  const kept = MUTANTS.filter(isDirected).map(({ name }) => [name, record[name]]);
  writeFileSync(RECORD_FILE, `${JSON.stringify(Object.fromEntries(kept), undefined, 2)}\n`);
}
