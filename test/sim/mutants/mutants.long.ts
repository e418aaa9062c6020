/**
 * The simulation kills the mutants.
 *
 * The recorded seeds are tried first. After a change of the store they may pass, and then other seeds are tried,
 * which takes minutes per mutant on a slow machine. So this test has a time limit, and takes only mutants of the record;
 * `npm run mutants` tries all and writes it.
 *
 * A few mutants that seeds seldom kill are not in the record. They name a test that must fail instead.
 */
import assert from "node:assert/strict";
import { availableParallelism } from "node:os";
import { test } from "node:test";
import { testDirected } from "./directed.js";
import { hunt, SEEDS_MAX, SoundBuild } from "./hunt.js";
import { isDirected } from "./mutant.js";
import { MUTANTS } from "./mutants.js";
import { readKills } from "./record.js";

const HUNT_MS_MAX = 5 * 60_000;
const KILLED_LEAST = 15;

test(`mutants are killed within ${SEEDS_MAX} seeds that pass without a defect`, async () => {
  const endMs = performance.now() + HUNT_MS_MAX;
  const kills = readKills();
  const sound = new SoundBuild();
  const left = MUTANTS.filter(({ name }) => kills.has(name));
  const killed: string[] = [];
  const surviving: string[] = [];
  const lane = async () => {
    for (let mutant = left.shift(); mutant !== undefined && performance.now() < endMs; mutant = left.shift()) {
      const known = kills.get(mutant.name)?.seed;
      const kill = await hunt(mutant, sound, { known, seedsMax: SEEDS_MAX, endMs });
      if (kill !== undefined) killed.push(mutant.name);
      else if (performance.now() < endMs) surviving.push(`${mutant.name}: ${mutant.defect}`);
    }
  };
  try {
    await Promise.all(Array.from({ length: availableParallelism() }, lane));
    assert.deepEqual(surviving, []);
    assert.deepEqual(sound.failed, []);
    assert.ok(killed.length >= KILLED_LEAST, `only ${killed.length} were killed in time: ${killed.join(", ")}`);
  } finally {
    await sound.close();
  }
});

testDirected(MUTANTS.filter(isDirected));
