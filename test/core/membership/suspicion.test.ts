/** Lifeguard's suspicion timeout, and how a node's own health changes its waits. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Awareness, confirmationsWanted, suspicionTimeoutMs } from "../../../src/core/membership/swim.js";

const PERIOD_MS = 1000;
const OPTIONS = { members: 100, periodMs: PERIOD_MS, factor: 5, spread: 6 };

test("Lifeguard 4.2: each confirmation shortens the wait, the first one most, down to the minimum", () => {
  const waits = [0, 1, 2, 3, 4].map((confirmations) => Math.round(suspicionTimeoutMs(OPTIONS, confirmations)));
  // log 2 / log 4 is a half, log 3 / log 4 is 0.79 of the way from 60 s to 10 s.
  assert.deepEqual(waits, [60_000, 35_000, 20_376, 10_000, 10_000]);
});

test("SWIM's fixed timeout is a spread of one, and grows with the logarithm of the cluster", () => {
  const least = (members: number) => suspicionTimeoutMs({ ...OPTIONS, members, spread: 1 }, 0) / PERIOD_MS;
  assert.deepEqual([3, 10, 100, 1000].map(least).map(Math.round), [5, 5, 10, 15]);
});

test("a cluster where no node can confirm does not wait for confirmations", () => {
  assert.deepEqual([2, 3, 4, 5, 1000].map(confirmationsWanted), [0, 1, 2, 3, 3]);
  assert.equal(suspicionTimeoutMs({ ...OPTIONS, members: 2 }, 0), 5000);
  assert.equal(suspicionTimeoutMs({ ...OPTIONS, members: 3 }, 0), 30_000);
  assert.equal(suspicionTimeoutMs({ ...OPTIONS, members: 3 }, 1), 5000);
});

test("Lifeguard 4.1: a node that misses answers waits longer, up to a limit, and recovers with answers in time", () => {
  const awareness = new Awareness(8);
  assert.equal(awareness.scaleTimeout(500), 500);
  awareness.onAcked();
  awareness.onMissed(3);
  assert.deepEqual([awareness.score, awareness.scaleTimeout(500)], [3, 2000]);
  awareness.onMissed(99);
  assert.equal(awareness.scaleTimeout(500), 4500);
  for (let responses = 0; responses < 8; responses++) awareness.onAcked();
  assert.equal(awareness.score, 0);
});
