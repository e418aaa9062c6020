/** Fixed episodes of the whole product; see docs/internals/testing.md. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { IN_ONE_DATACENTER, IN_REGIONS, testEpisode } from "./torture/product/fixed-episodes.js";
import { ACTIONS } from "./torture/product/script.js";
import { SYNC_FAULTS } from "./torture/schedule.js";

const SCRIPTS = [...IN_ONE_DATACENTER, IN_REGIONS];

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
  for (const script of IN_ONE_DATACENTER) testEpisode(script);
});
