/**
 * Seeds kill all mutants that name no test. Each runs on its recorded seed, and on others only if it survives that.
 * `npm run mutants -- --write` records them anew.
 */
import assert from "node:assert/strict";
import { availableParallelism } from "node:os";
import { after, describe, test } from "node:test";
import { hunt, SoundBuild } from "./hunt.js";
import { SEEDED_MUTANTS } from "./mutants.js";
import { readKills } from "./record.js";

describe("a seed kills the mutant", { concurrency: availableParallelism() }, () => {
  const kills = readKills();
  const sound = new SoundBuild();
  after(() => sound.close());
  for (const mutant of SEEDED_MUTANTS) {
    test(mutant.name, async (context) => {
      const known = kills.get(mutant.name)?.seed;
      const { kill, tries } = await hunt(mutant, sound, { known });
      assert.ok(kill, `it survives ${tries} seeds, so a checker is blind or it needs a test: ${mutant.defect}`);
      if (kill.seed !== known) context.diagnostic(`its record is outdated, and ${tries} seeds were run`);
    });
  }
});
