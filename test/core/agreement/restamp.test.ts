/** Which overtaken writes get a new version from the proposer. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { UNTOUCHED } from "../../../src/core/agreement/agreed-rules.js";
import { restamped } from "../../../src/core/agreement/restamp.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { KnownChanges } from "../../../src/core/crdt/agreement/known-changes.js";
import type { Stamp } from "../../../src/core/crdt/stamp.js";
import { idOf } from "./busy-cluster.js";

const at = (timeUs: number): Stamp => ({ timeUs, actor: 1n });

/** The new version of a write with version 10, at a cell with version 50 that has room for two ids. */
function versionAt(nowMs: number, knownUs: readonly number[], timeoutMs = 60_000): Stamp | undefined {
  const known = KnownChanges.of(...knownUs.map((timeUs) => ({ ...idOf(timeUs), version: at(timeUs), untilMs: 0 })));
  const moment = { ballot: at(60), nowMs, limits: { ...DEFAULT_LIMITS, keptIdsMax: 2 } };
  return restamped({ ...UNTOUCHED, version: at(50), known }, { id: idOf(1), version: at(10), timeoutMs }, moment);
}

test("the new version is the next one, and no node could make it too", () => {
  assert.equal(versionAt(1, [])?.timeUs, 51);
  assert.notEqual(versionAt(1, [])?.actor, 1n);
});

test("a write whose id may be forgotten gets no new version", () => {
  assert.equal(versionAt(40_000, [50]), undefined);
  assert.equal(versionAt(1, [40, 50]), undefined);
  assert.equal(versionAt(40_000, [9, 50])?.timeUs, 51);
});

test("a write whose sender has given up gets no new version", () => {
  assert.equal(versionAt(101, [9], 100), undefined);
});
