/**
 * `npm run mutants`: every mutant must be killed, by the test that it names or else by a seed.
 *
 *     npm run mutants                      all of them, the recorded seeds first
 *     npm run mutants -- NAME ...          these alone
 *     npm run mutants -- --write           those that the long tests run, and writes the records
 *     npm run mutants -- --fresh           without the record
 *     npm run mutants -- --hunt NAME       looks for a seed although the mutant names a test
 *     npm run mutants -- --seeds 50        runs at most so many seeds for each
 *     npm run mutants -- --threads 1       runs so many mutants at a time
 *
 * The exit code is 1 when a mutant survives, and when a seed fails without a defect.
 */

import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { whyTestSpares } from "./directed.js";
import { recordKill, unprovenMutants } from "./fingerprints.js";
import { hunt, SoundBuild } from "./hunt.js";
import { isDirected, type Mutant } from "./mutant.js";
import { MUTANTS, SEEDED_MUTANTS } from "./mutants.js";
import { readKills, writeKills } from "./record.js";

const { values: flags, positionals } = parseArgs({
  options: {
    fresh: { type: "boolean", default: false },
    hunt: { type: "boolean", default: false },
    write: { type: "boolean", default: false },
    seeds: { type: "string" },
    threads: { type: "string", default: String(availableParallelism()) },
  },
  allowPositionals: true,
});

const unknown = positionals.filter((word) => !MUTANTS.some(({ name }) => name === word));
if (unknown.length > 0) {
  process.stderr.write(`there is no mutant ${unknown.join(", ")}; there are:\n`);
  process.stderr.write(MUTANTS.map(({ name }) => `  ${name}\n`).join(""));
  process.exit(2);
}
const all = flags.write ? [...unprovenMutants(), ...SEEDED_MUTANTS] : MUTANTS;
const chosen = positionals.length === 0 ? all : MUTANTS.filter(({ name }) => positionals.includes(name));
const left = [...chosen];
const kills = new Map(readKills());
const sound = new SoundBuild();
let killed = 0;
await Promise.all(Array.from({ length: Number(flags.threads) }, lane)).finally(() => sound.close());
process.stdout.write(`${killed} of ${chosen.length} mutants killed\n`);
process.exitCode = killed === chosen.length ? 0 : 1;

async function lane(): Promise<void> {
  for (let mutant = left.shift(); mutant !== undefined; mutant = left.shift()) {
    const startedMs = performance.now();
    const verdict = await killerOf(mutant).then(
      (killer) => {
        killed++;
        return `killed by ${killer}`;
      },
      (error: Error) => `NOT KILLED: ${error.message}`,
    );
    process.stdout.write(`${mutant.name} (${((performance.now() - startedMs) / 1000).toFixed(1)} s): ${verdict}\n`);
  }
}

/** Says what has killed the mutant, and throws if nothing has. */
async function killerOf(mutant: Mutant): Promise<string> {
  if (isDirected(mutant) && !flags.hunt) {
    const reason = await whyTestSpares(mutant);
    if (reason !== undefined) throw new Error(reason);
    if (flags.write) recordKill(mutant);
    return mutant.killedBy[0];
  }
  const known = flags.fresh ? undefined : kills.get(mutant.name)?.seed;
  const triesMax = flags.seeds === undefined ? undefined : Number(flags.seeds);
  const { kill, tries } = await hunt(mutant, sound, { known, triesMax });
  if (kill === undefined) throw new Error(`it survives ${tries} seeds`);
  kills.set(mutant.name, kill);
  // The record is written after each kill, so that a hunt can be broken off.
  if (flags.write) writeKills(kills, MUTANTS);
  return `seed ${kill.seed}, at try ${tries}: ${kill.by}`;
}
