/** How long a simulated cluster may take to converge after the last fault. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NO_VERSION } from "../../src/core/crdt/agreement/agreed.js";
import { pageName } from "../../src/core/crdt/agreement/id-page.js";
import type { AnyLattice } from "../../src/core/crdt/registry.js";
import { storageKeyOfPage } from "../../src/core/replica/agreement/page-records.js";
import { encodeRecord, encodeStorageKey } from "../../src/core/replica/storage-keys.js";
import { convergeMsMax, forgetTimesMax } from "../../src/sim/invariants.js";
import { deadRecord } from "../../src/sim/script/short-limits.js";
import { NO_BYTES } from "../../src/util/bytes.js";

const SMALL = { nodes: 3, distanceMs: 0, commitMs: 0 };

test("a small cluster in one datacenter has the ten seconds that the manual names", () => {
  for (const nodes of [3, 9]) assert.equal(convergeMsMax({ ...SMALL, nodes }), 10_000);
});

test("many peers, distance and a slow disk each add time, but none doubles it", () => {
  for (const burden of [{ nodes: 25 }, { nodes: 7, distanceMs: 100 }, { commitMs: 200 }]) {
    const factor = convergeMsMax({ ...SMALL, ...burden }) / convergeMsMax(SMALL);
    assert.ok(factor > 1 && factor < 2, JSON.stringify(burden));
  }
});

test("a tombstone may need several passes only across a distance, or where entries may be hours old", () => {
  assert.equal(forgetTimesMax({ distanceMs: 0, limits: {} }), 1);
  assert.equal(forgetTimesMax({ distanceMs: 0, limits: { writeAgeMsMax: 2000 } }), 1);
  assert.ok(forgetTimesMax({ distanceMs: 0, limits: { writeAgeMsMax: 3_600_000 } }) > 1);
  assert.ok(forgetTimesMax({ distanceMs: 100, limits: {} }) > 1);
});

test("a page of ids is a leftover only after its two minutes, although it looks like a tombstone", () => {
  const cell = encodeStorageKey({ placement: 0, token: 1n, bucket: "b", key: Uint8Array.of(1), sort: NO_BYTES });
  const page = storageKeyOfPage(cell, pageName(60_000, NO_VERSION));
  const tombstones = { decode: () => undefined, isDead: () => true } as unknown as AnyLattice;
  const isLeftover = (key: Uint8Array, wallMs: number) =>
    deadRecord("n1", [{ key, value: encodeRecord(key, Uint8Array.of(0)) }], () => tombstones, wallMs) !== undefined;
  assert.deepEqual([isLeftover(cell, 0), isLeftover(page, 120_000), isLeftover(page, 180_000)], [true, false, true]);
});
