/** The episodes that the long tests run. They lie in two files of tests, each of which has its own time limit. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { reasonToSkip } from "../../upgrade/releases.js";
import { COVERAGE } from "./coverage.js";
import { LAST_RELEASE } from "./earlier-release.js";
import { runEpisode } from "./episode.js";
import { drawScript, type Script } from "./script.js";

/**
 * When the cards change, choose seeds that pass the first test of torture-product.long.ts again, and whose steps restart
 * few nodes. With an archive, an episode would wait some minutes for its cuts.
 */
export const IN_ONE_DATACENTER: readonly Script[] = [2280, 3794].map((seed) => ({
  ...drawScript(seed, { hasRegions: false }),
  hasArchive: false,
}));
export const IN_REGIONS: Script = inRegions(128);

/** Such an episode has more nodes, so it takes only the steps that the others lack, and a drop beside them. */
function inRegions(seed: number): Script {
  const script = drawScript(seed, { hasRegions: true });
  const kinds = ["cut region", "recreate", "work in a cut", "outage"];
  const steps = kinds.flatMap((kind) => script.steps.find((step) => step.kind === kind) ?? []);
  return { ...script, steps, hasArchive: false };
}

export function testEpisode(script: Script): void {
  test(`seed ${script.seed}`, { skip: (script.isMixed && reasonToSkip(LAST_RELEASE)) || false }, async () => {
    const { failure, tally } = await runEpisode(script);
    assert.equal(failure, undefined, `${failure?.violation}\nthe script, history and logs are in ${failure?.folder}`);
    const doors = new Set(Object.keys(tally.counts).map((name) => name.split(" ")[0]));
    for (const door of Object.keys(COVERAGE)) assert.ok(doors.has(door), `no call of ${door} has succeeded`);
  });
}
