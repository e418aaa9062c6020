/** The model accepts what the guarantees allow, and nothing else. */
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { errorOf } from "./doors.js";
import { entriesOf } from "./entries.js";
import { type Effect, Model, NEVER, WHOLE_BUCKET } from "./model.js";

const HOUR_MS = 3_600_000;
const SLACK_MS = 100;
let timeMs: number;
let model: Model;
const now = () => ++timeMs;

beforeEach(() => {
  timeMs = 0;
  model = new Model(SLACK_MS, now);
  model.beginTtl(NEVER);
});

const put = (value: number, ttlMs?: number): Effect => ({ scope: "r1/", value, ttlMs });
const DROP: Effect = { scope: WHOLE_BUCKET };
const acknowledge = (effect: Effect) => model.write([effect], async () => {});
const fail = (effect: Effect, mayHaveApplied: boolean) =>
  assert.rejects(model.write([effect], () => Promise.reject(errorOf({ mayHaveApplied }))));

function allows(value: number | undefined, expiresAtMs?: number): boolean {
  const found = new Map(value === undefined ? [] : [["r1/", { value, expiresAtMs }]]);
  return model.faultOf(found, { beganMs: now(), endedMs: now() }, WHOLE_BUCKET) === undefined;
}

const allowed = () => [undefined, 1, 2, 3].filter((value) => allows(value));

test("an acknowledged write replaces earlier ones, a refused one nothing, and an unknown one may come at any time", async () => {
  assert.deepEqual(allowed(), [undefined]);
  await acknowledge(put(1));
  await fail(put(2), false);
  assert.deepEqual(allowed(), [1]);
  await fail(put(2), true);
  await acknowledge(put(3));
  assert.deepEqual(allowed(), [2, 3]);
});

test("a drop takes the writes before it, may take those beside it, and leaves later ones", async () => {
  await acknowledge(put(1));
  await model.write([DROP], () => acknowledge(put(2)));
  assert.deepEqual(allowed(), [undefined, 2]);
  await acknowledge(put(3));
  assert.deepEqual(allowed(), [3]);
});

test("a value has its own ttl, or one that its bucket had while it was written", async () => {
  await acknowledge(put(1));
  const endEarlierTtl = model.beginTtl(HOUR_MS);
  assert.deepEqual([allows(1, NEVER), allows(1, HOUR_MS)], [true, false]);
  await acknowledge(put(2));
  assert.deepEqual([allows(2, NEVER), allows(2, HOUR_MS)], [true, true]);
  endEarlierTtl();
  await acknowledge(put(3));
  assert.deepEqual([allows(3, NEVER), allows(3, HOUR_MS), allows(3, 2 * HOUR_MS)], [false, true, false]);
  await acknowledge(put(1, 1000));
  assert.deepEqual(allowed(), [1]);
  timeMs += 1000 + SLACK_MS;
  assert.deepEqual(allowed(), [undefined]);
});

test("a backup has the writes before it, may have those beside it, and lacks later ones", async () => {
  await acknowledge(put(1));
  const beganMs = now();
  await acknowledge(put(2));
  const backup = { beganMs, endedMs: now() };
  await acknowledge(put(3));
  model.rewind(backup);
  assert.deepEqual(allowed(), [1, 2]);
  model.settle(new Map([["r1/", { value: 1, expiresAtMs: NEVER }]]), { beganMs: now(), endedMs: now() });
  assert.deepEqual(allowed(), [1]);
});

test("a counter shows an increment that is lost, and one that has counted twice", async () => {
  for (const bit of [0, 1]) await acknowledge({ scope: `c0/${bit}/`, value: 1, ttlMs: "any" });
  const isAllowed = (value: number) =>
    model.faultOf(entriesOf([{ key: "c0", value }]), { beganMs: now(), endedMs: now() }, "c0/") === undefined;
  assert.deepEqual([1, 2, 3, 4, 5].filter(isAllowed), [3]);
});
