/** The increments of a shared write give what they give one by one, and go over the counter's ids only once. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { type Counter, contextOf, counter } from "../../../../src/core/crdt/counter.js";
import { IdList } from "../../../../src/core/crdt/idempotency/id-list.js";
import { withIds } from "../../../../src/core/crdt/idempotency/idempotency.js";
import type { GrowthLimits } from "../../../../src/core/crdt/lattice.js";
import { withLives } from "../../../../src/core/crdt/lives/with-lives.js";
import type { Expiry, StampedChange } from "../../../../src/core/crdt/operation.js";
import { StateInBytes } from "../../../../src/core/crdt/packed/partial-decoding.js";
import { type AnyLattice, latticeNamed } from "../../../../src/core/crdt/registry.js";
import { below, happens, SeededRandom } from "../../../../src/util/seeded-random.js";
import { at, RUNS } from "../arbitraries.js";
import { idOf } from "../named-facts.js";

type Changes = [StampedChange, ...StampedChange[]];

const lattice = latticeNamed("counter") as AnyLattice;
const until = (atMs: number): Expiry => ({ atMs, isDefault: true });

function increment(name: string, nowMs: number, expiry?: Expiry, actor = 1n, by = 1): StampedChange {
  const op = { kind: "add", by, expiry } as const;
  return { op, id: idOf(name, { kind: "add", by }), stamp: at(nowMs * 1000, actor), context: EMPTY_CONTEXT, nowMs };
}

/** One increment in each millisecond. */
function increments(count: number, fromMs: number, expiry?: Expiry, actor = 1n): Changes {
  const make = (_: unknown, index: number) => increment(`${actor} ${fromMs + index}`, fromMs + index, expiry, actor);
  return Array.from({ length: count }, make) as Changes;
}

const stateAfter = (changes: readonly StampedChange[]) => changes.reduce(lattice.mutate, lattice.bottom);

/** The bytes after the changes, or the kind of the first refusal. */
function oneByOne(before: unknown, changes: Changes, limits: GrowthLimits): Uint8Array | string {
  let state = before;
  for (const change of changes) {
    const refusal = lattice.refusal(state, change, limits);
    if (refusal !== undefined) return refusal.kind;
    state = lattice.mutate(state, change);
  }
  return lattice.encode(state);
}

test("a shared write gives the same bytes or refusal as its increments alone, whatever lives the counter has", () => {
  for (let seed = 0; seed < RUNS; seed++) {
    const random = new SeededRandom(seed);
    const limits = { ...DEFAULT_LIMITS, keptIdsMax: 8 + below(random, 20) };
    let nowMs = 1000;
    const draw = (actor: bigint): StampedChange => {
      nowMs += 1 + below(random, 20);
      const expiry = seed % 4 === 0 || happens(random, 0.1) ? undefined : until(nowMs + 1 + below(random, 100));
      const change = increment(`${below(random, 100)}`, nowMs, expiry, actor, happens(random, 0.03) ? 2 ** 52 : 1);
      return happens(random, 0.1) ? { ...change, id: undefined } : change;
    };
    const replicas = [lattice.bottom, lattice.bottom];
    for (let step = 0; step < 12; step++) {
      const index = below(random, 2);
      replicas[index] = lattice.mutate(replicas[index], draw(BigInt(1 + index)));
    }
    const before = lattice.merge(replicas[0], replicas[1]);
    const changes = Array.from({ length: 12 }, () => draw(BigInt(1 + (seed % 3)))) as Changes;
    const shared = StateInBytes.of(lattice, lattice.encode(before)).changeAll(changes, limits);
    assert.deepEqual("kind" in shared ? shared.kind : shared.after.bytes, oneByOne(before, changes, limits), `${seed}`);
  }
});

const KEPT = 400;
const SHARED = 20;
const LATE = until(100_000);
const COUNTERS: Record<string, () => unknown> = {
  permanent: () => stateAfter(increments(KEPT, 1000)),
  expiring: () => stateAfter(increments(KEPT, 1000, LATE)),
  "in its second life": () => stateAfter([...increments(5, 100, until(200)), ...increments(KEPT, 1000, LATE)]),
  "permanent after a life": () => stateAfter([...increments(5, 100, until(200)), ...increments(KEPT, 1000)]),
  "created twice at once": () =>
    lattice.merge(stateAfter(increments(KEPT, 1000, LATE)), stateAfter(increments(KEPT, 2000, LATE, 2n))),
};

for (const [name, make] of Object.entries(COUNTERS)) {
  test(`a shared write copies the ids and pending increments only once if the counter is ${name}`, (context) => {
    const bytes = lattice.encode(make());
    let pendingCopied = 0;
    const mutate = (state: Counter, change: StampedChange) => {
      pendingCopied += state.pending.length;
      return counter.mutate(state, change);
    };
    const counting = {
      ...withIds(withLives({ ...counter, mutate }, contextOf)),
      partFor: lattice.partFor,
    } as AnyLattice;
    const copies = (["with", "withAll"] as const).map((method) => context.mock.method(IdList.prototype, method).mock);
    assert.ok("after" in StateInBytes.of(counting, bytes).changeAll(increments(SHARED, 5000, LATE), DEFAULT_LIMITS));
    const copiedLists = copies.flatMap(({ calls }) => calls.map((call) => (call.this as IdList).count));
    assert.equal(copiedLists.filter((count) => count >= KEPT).length, 1);
    assert.ok(pendingCopied < KEPT, `${pendingCopied} pending increments were copied`);
  });
}
