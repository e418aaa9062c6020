/**
 * Checks that partial decoding (src/core/crdt/packed/partial-decoding.ts) gives the same results as whole decoding,
 * byte for byte. The laws and the histories of each type call these checks with all their random states.
 */
import assert from "node:assert/strict";
import { withIds } from "../../../../src/core/crdt/idempotency/idempotency.js";
import type { GrowthLimits, Lattice, SetOrMap } from "../../../../src/core/crdt/lattice.js";
import { map, packedMap } from "../../../../src/core/crdt/map.js";
import type { StampedChange } from "../../../../src/core/crdt/operation.js";
import { StateInBytes } from "../../../../src/core/crdt/packed/partial-decoding.js";
import { packedRedis } from "../../../../src/core/crdt/redis/redis-packed.js";
import { packedSet } from "../../../../src/core/crdt/set.js";

/** The lattices that leave even the smallest states packed. */
const ALWAYS_PACKED = new Map([packedSet(0), packedMap(0), packedRedis(0)].map((each) => [each.name, withIds(each)]));

export function alwaysPacked<State>(lattice: Lattice<State>): Lattice<unknown> {
  return ALWAYS_PACKED.get(lattice.name) ?? (lattice as Lattice<unknown>);
}

export function checkChangeInBytes<State>(
  lattice: Lattice<State>,
  before: State,
  change: StampedChange,
  limits: GrowthLimits,
): void {
  const packed = alwaysPacked(lattice);
  const encoded = inBytes(lattice, before);
  const left = lattice.removeObserved?.(before, change);
  const packedLeft = packed.removeObserved?.(encoded.state, change);
  if (left === undefined || left === before) assert.equal(packedLeft, left && encoded.state);
  else assertSame(packed.encode(packedLeft), lattice.encode(left));
  // Each has its own copy of the change, because results are remembered by the change.
  const own = { ...change };
  const changed = encoded.change(own, limits);
  const refusal = lattice.refusal(before, change, limits);
  if (refusal !== undefined) return assert.deepEqual(changed, refusal);
  assert.ok("after" in changed);
  const after = lattice.mutate(before, change);
  if (after === before) assert.equal(changed.after, encoded);
  assertSame(changed.after.bytes, lattice.encode(after));
  assert.deepEqual(changed.seen, lattice.seenBy(after, change));
  assert.deepEqual(packed.responsesTo?.(encoded.state, own).responses, lattice.responsesTo?.(before, change).responses);
  assert.equal(packed.responsesTo?.(encoded.state, own).hasLost, lattice.responsesTo?.(before, change).hasLost);
  checkReads(lattice, after, changed.after.state, change.stamp.timeUs / 1000);
}

export function checkMergeInBytes<State>(lattice: Lattice<State>, a: State, b: State): void {
  const ours = inBytes(lattice, a);
  const theirs = inBytes(lattice, b);
  const { both, theirLast } = ours.merge(theirs);
  const join = lattice.merge(a, b);
  if (join === a) assert.equal(both, ours);
  else assertSame(both.bytes, lattice.encode(join));
  assert.deepEqual(theirLast, lattice.lastStamp(b));
  assert.equal(alwaysPacked(lattice).supersedes?.(ours.state, theirs.state), lattice.supersedes?.(a, b));
  checkReads(lattice, join, both.state, (theirLast?.timeUs ?? 0) / 1000);
}

/** Checks all that can be read of a state. `state` is the same as `whole`, with partial decoding. */
function checkReads<State>(lattice: Lattice<State>, whole: State, state: unknown, nowMs: number): void {
  const packed = alwaysPacked(lattice);
  if (packed === lattice) return;
  const view = lattice.view(whole, nowMs);
  assert.deepEqual(packed.view(state, nowMs), view);
  assert.deepEqual(packed.lastStamp(state), lattice.lastStamp(whole));
  assert.equal(packed.isDead(state, nowMs), lattice.isDead(whole, nowMs));
  assert.equal(packed.entriesSize?.(state), packed.entriesSize?.(whole));
  if (lattice.name === "redis") return;
  if (lattice.name === "map" && whole !== lattice.bottom) checkFolding(lattice.encode(whole), Math.round(nowMs * 1000));
  const { collection, context } = packed.viewInParts?.(state, nowMs) ?? assert.fail("a set or a map has parts");
  const [content] = view.contents;
  assert.deepEqual(context, view.context);
  assert.equal(collection === undefined, content === undefined);
  if (content !== undefined)
    checkParts(collection as SetOrMap, JSON.parse(Buffer.from(content.value).toString()).value);
}

/** Checks what forgetting ids does to the pending increments of a map. */
function checkFolding(bytes: Uint8Array, upToUs: number): void {
  const expected = withIds(map);
  const packed = withIds(packedMap(0));
  const decoded = expected.decode(bytes);
  const encoded = packed.decode(bytes);
  assertSame(packed.forgettable(encoded, upToUs), expected.forgettable(decoded, upToUs));
  assertSame(packed.encode(packed.forget(encoded, upToUs)), expected.encode(expected.forget(decoded, upToUs)));
}

function checkParts(collection: SetOrMap, value: string[] | Record<string, unknown>): void {
  const entries = new Map(Array.isArray(value) ? value.map((name) => [name, ""]) : Object.entries(value));
  assert.equal(collection.size(), entries.size);
  for (const name of [...entries.keys(), "a", "b", "c", "", "nobody has it"]) {
    const json = collection.get(name);
    assert.deepEqual(json && JSON.parse(json), entries.get(name));
  }
}

function inBytes<State>(lattice: Lattice<State>, state: State): StateInBytes<unknown> {
  return StateInBytes.of(alwaysPacked(lattice), state === lattice.bottom ? undefined : lattice.encode(state));
}

function assertSame(bytes: Uint8Array, expected: Uint8Array): void {
  assert.deepEqual(Buffer.from(bytes), Buffer.from(expected));
}
