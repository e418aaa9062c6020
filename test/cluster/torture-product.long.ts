/** Fixed episodes of the whole product; see docs/internals/testing.md. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { COVERAGE } from "./torture/product/coverage.js";
import { LAST_RELEASE } from "./torture/product/earlier-release.js";
import { runEpisode } from "./torture/product/episode.js";
import { ACTIONS, drawScript, type Script } from "./torture/product/script.js";
import { SYNC_FAULTS } from "./torture/schedule.js";
import { reasonToSkip } from "./upgrade/releases.js";

/**
 * When the cards change, choose seeds that pass the first test again, and whose steps restart few nodes. With an archive,
 * an episode would wait some minutes for its cuts.
 */
const SCRIPTS = [drawScript(2280, { hasRegions: false }), drawScript(3794, { hasRegions: false }), inRegions(128)].map(
  (script) => ({ ...script, hasArchive: false }),
);

/** Such an episode has more nodes, so it takes only the steps that the others lack, and a drop beside them. */
function inRegions(seed: number): Script {
  const script = drawScript(seed, { hasRegions: true });
  const kinds = ["cut region", "recreate", "work in a cut", "outage"];
  return { ...script, steps: kinds.flatMap((kind) => script.steps.find((step) => step.kind === kind) ?? []) };
}

test("the fixed episodes have every action of an operator, the fault hold, and slow and hung syncs", () => {
  const kinds = SCRIPTS.flatMap(({ steps }) => steps.map(({ kind }): string => kind));
  assert.deepEqual(
    [...Object.keys(ACTIONS), "hold", ...SYNC_FAULTS].filter((kind) => !kinds.includes(kind)),
    [],
  );
});

test("a fixed episode has a heavy caller", () =>
  assert.ok(SCRIPTS.some(({ workloads }) => workloads.includes("heavy"))));

// This process carries the messages of all nodes, and on a busy machine it would be too slow for more episodes at once.
describe("the guarantees hold for every door while an operator works", { concurrency: 2 }, () => {
  for (const script of SCRIPTS) {
    test(`seed ${script.seed}`, { skip: (script.isMixed && reasonToSkip(LAST_RELEASE)) || false }, async () => {
      const { failure, tally } = await runEpisode(script);
      assert.equal(failure, undefined, `${failure?.violation}\nthe script, history and logs are in ${failure?.folder}`);
      const doors = new Set(Object.keys(tally.counts).map((name) => name.split(" ")[0]));
      for (const door of Object.keys(COVERAGE)) assert.ok(doors.has(door), `no call of ${door} has succeeded`);
    });
  }
});
