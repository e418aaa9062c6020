/** Fixed episodes of the whole product; see docs/internals/testing.md. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { COVERAGE } from "./torture/product/coverage.js";
import { LAST_RELEASE } from "./torture/product/earlier-release.js";
import { runEpisode } from "./torture/product/episode.js";
import { ACTIONS, drawScript } from "./torture/product/script.js";
import { SYNC_FAULTS } from "./torture/schedule.js";
import { reasonToSkip } from "./upgrade/releases.js";

/**
 * When the cards change, choose seeds that pass the first test again, and whose steps restart few nodes. With an archive,
 * an episode would wait some minutes for its cuts.
 */
const SCRIPTS = [2280, 3794].map((seed) => ({ ...drawScript(seed), hasArchive: false }));

test("the fixed episodes have every action of an operator, the fault hold, and slow and hung syncs", () => {
  const kinds = SCRIPTS.flatMap(({ steps }) => steps.map(({ kind }): string => kind));
  assert.deepEqual(
    [...Object.keys(ACTIONS), "hold", ...SYNC_FAULTS].filter((kind) => !kinds.includes(kind)),
    [],
  );
});

test("a fixed episode has a heavy caller", () =>
  assert.ok(SCRIPTS.some(({ workloads }) => workloads.includes("heavy"))));

describe("the guarantees hold for every door while an operator works", { concurrency: true }, () => {
  for (const script of SCRIPTS) {
    test(`seed ${script.seed}`, { skip: (script.isMixed && reasonToSkip(LAST_RELEASE)) || false }, async () => {
      const { failure, tally } = await runEpisode(script);
      assert.equal(failure, undefined, `${failure?.violation}\nthe script, history and logs are in ${failure?.folder}`);
      const doors = new Set(Object.keys(tally.counts).map((name) => name.split(" ")[0]));
      for (const door of Object.keys(COVERAGE)) assert.ok(doors.has(door), `no call of ${door} has succeeded`);
    });
  }
});
