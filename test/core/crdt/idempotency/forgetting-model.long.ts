/**
 * A model of forgetting ids after one vote (core/repair/idempotency/surplus-ids.ts), on the real lattices.
 *
 * It visits every order in which two owners apply a few changes, hear of each other, and lose a disk. Wherever they could
 * vote, one of them forgets, and then each state that ever existed arrives late, as a hint would. The oracle is the same
 * merge without any forgetting.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { counter } from "../../../../src/core/crdt/counter.js";
import { withIds } from "../../../../src/core/crdt/idempotency/idempotency.js";
import type { Lattice } from "../../../../src/core/crdt/lattice.js";
import { packedMap } from "../../../../src/core/crdt/map.js";
import type { EditMap, Op } from "../../../../src/core/crdt/operation.js";
import { register } from "../../../../src/core/crdt/register.js";
import type { AnyLattice } from "../../../../src/core/crdt/registry.js";
import { packedSet } from "../../../../src/core/crdt/set.js";
import { siblings } from "../../../../src/core/crdt/siblings.js";
import { bytesToMapKey, equalBytes, textOf, utf8 } from "../../../../src/util/bytes.js";
import { idOf } from "../named-facts.js";

/** A change and its id. The same step twice is a repeat, which may reach the other owner. */
type Step = readonly [id: string, op: Op];

/** States are numbered, so that each distinct merge is computed once. */
class States {
  private readonly states: unknown[];
  private readonly numbers = new Map<string, number>();
  private readonly results = new Map<string, unknown>();

  constructor(readonly lattice: AnyLattice) {
    this.states = [lattice.bottom];
  }

  at(state: number): unknown {
    return this.states[state];
  }

  merge(a: number, b: number): number {
    return this.once(`${a}+${b}`, () => this.numberOf(this.lattice.merge(this.at(a), this.at(b))));
  }

  forget(state: number, upToUs: number): number {
    return this.once(`${state}-${upToUs}`, () => this.numberOf(this.lattice.forget(this.at(state), upToUs)));
  }

  apply(state: number, [id, op]: Step, timeUs: number, actor: number): number {
    const change = { op, id: idOf(id, op), stamp: { timeUs, actor: BigInt(actor) }, context: EMPTY_CONTEXT };
    return this.once(`${state} ${id} ${timeUs} ${actor}`, () =>
      this.numberOf(this.lattice.mutate(this.at(state), change)),
    );
  }

  agree(a: number, b: number, upToUs: number): boolean {
    const { forgettable, forgettableUs } = this.lattice;
    return this.once(
      `${a}=${b} ${upToUs}`,
      () =>
        forgettableUs(this.at(a), upToUs, Number.POSITIVE_INFINITY) === upToUs &&
        equalBytes(forgettable(this.at(a), upToUs), forgettable(this.at(b), upToUs)),
    );
  }

  shown(state: number): string {
    return this.once(`${state}`, () =>
      this.lattice
        .view(this.at(state), 0)
        .contents.map(({ value }) => textOf(value))
        .join(),
    );
  }

  private numberOf(state: unknown): number {
    if (state === this.lattice.bottom) return 0;
    const bytes = this.lattice.encode(state);
    const key = bytesToMapKey(bytes);
    if (!this.numbers.has(key)) this.numbers.set(key, this.states.push(this.lattice.decode(bytes)) - 1);
    return this.numbers.get(key) as number;
  }

  private once<Result>(key: string, compute: () => Result): Result {
    if (!this.results.has(key)) this.results.set(key, compute());
    return this.results.get(key) as Result;
  }
}

interface Rules {
  readonly losesDisk?: boolean;
  /** The amount that may count twice. */
  readonly doubled?: number;
}

/** An owner's state, and the state that it would have if no id were ever forgotten. */
type Twin = readonly [real: number, oracle: number];

interface World {
  readonly made: number;
  readonly owners: readonly Twin[];
  readonly actors: readonly number[];
  /** One earlier state, which is on its way. All are tried one after another. */
  readonly hint: Twin | undefined;
  /** The highest floor so far. */
  readonly floorUs: number;
}

const timeOf = (index: number) => 10 * (index + 1);

function* worldsAfter(world: World, states: States, steps: readonly Step[], rules: Rules): Generator<World> {
  const { made, owners, actors, hint, floorUs } = world;
  const step = steps[made];
  for (const [index, own] of owners.entries()) {
    const [real, oracle] = own;
    const other = owners[1 - index] as Twin;
    const becoming = (...twin: Twin) => ({ ...world, owners: owners.with(index, twin) });
    // A repeat is promised to count once only while its id is remembered.
    if (step !== undefined && timeOf(steps.indexOf(step)) > floorUs) {
      const apply = (state: number) => states.apply(state, step, timeOf(made), actors[index] as number);
      yield { ...becoming(apply(real), apply(oracle)), made: made + 1 };
    }
    for (const sent of [other, hint ?? other])
      yield becoming(states.merge(real, sent[0]), states.merge(oracle, sent[1]));
    if (hint === undefined && real !== 0) yield { ...world, hint: own };
    if (rules.losesDisk && actors[index] === 1) yield { ...becoming(...other), actors: actors.with(index, 3) };
    for (let upToUs = timeOf(0); upToUs < timeOf(made); upToUs += timeOf(0)) {
      if (!states.agree(real, other[0], upToUs)) continue;
      yield { ...becoming(states.forget(real, upToUs), oracle), floorUs: Math.max(floorUs, upToUs) };
    }
  }
}

function faultIn({ owners, hint }: World, states: States, { doubled }: Rules): string | undefined {
  const countOf = (state: number) => Number(/-?\d+/.exec(states.shown(state)));
  const isRight = (real: number, oracle: number) =>
    states.shown(real) === states.shown(oracle) ||
    (doubled !== undefined && countOf(real) - countOf(oracle) === doubled);
  for (const [real, oracle] of owners) {
    if (!isRight(real, oracle)) return `${states.shown(real)} in place of ${states.shown(oracle)}`;
  }
  const [[a], [b]] = owners as [Twin, Twin];
  const late = hint?.[0] ?? b;
  const both = states.merge(a, late);
  if (both !== states.merge(late, a)) return "the merge is not commutative";
  if (states.merge(both, late) !== both || states.merge(both, a) !== both) return "the merge is not idempotent";
  // Only values are compared: a late copy of a repeated change may bring its id back, under its second stamp.
  const [left, right] = [states.merge(both, b), states.merge(a, states.merge(late, b))];
  return isRight(left, right) || isRight(right, left) ? undefined : "the merge is not associative";
}

/** The first fault in any world, or undefined. */
function explore(inner: Lattice<unknown>, steps: readonly Step[], rules: Rules = {}): string | undefined {
  const states = new States(withIds(inner));
  const empty: Twin = [0, 0];
  const worlds = new Map<string, World>([
    ["", { made: 0, owners: [empty, empty], actors: [1, 2], hint: undefined, floorUs: 0 }],
  ]);
  for (const world of worlds.values()) {
    const fault = faultIn(world, states, rules);
    if (fault !== undefined) return fault;
    for (const next of worldsAfter(world, states, steps, rules)) {
      worlds.set(`${next.made} ${next.owners} ${next.actors[0]} ${next.hint} ${next.floorUs}`, next);
    }
  }
  assert.ok(
    worlds.values().some(({ floorUs }) => floorUs > 0),
    "ids were forgotten",
  );
  return undefined;
}

const NO_FIELDS: EditMap = { kind: "edit-map", set: [], counters: [], sets: [], maps: [], remove: [] };
const add = (by: number): Op => ({ kind: "add", by });
const addWithin = (by: number): Op => ({
  ...NO_FIELDS,
  maps: [["m", { ...NO_FIELDS, counters: [["c", { kind: "add", by }]] }]],
});
const insert = (by: number): Op => ({ kind: "edit-set", add: [`${by}`], remove: [] });
const put = (by: number): Op => ({ kind: "put", contentType: "", value: utf8(`${by}`), expiresAtMs: undefined });

function scriptsOf(opOf: (by: number) => Op): Record<"growing" | "falling" | "deleting" | "repeating", Step[]> {
  const [a, b, c, down] = [1, 2, 4, -8].map((by): Step => [`${by}`, opOf(by)]) as [Step, Step, Step, Step];
  return {
    growing: [a, b, c],
    falling: [a, down, c],
    deleting: [a, b, ["gone", { kind: "delete" }]],
    repeating: [a, b, a],
  };
}

const COUNTING = [
  [counter as Lattice<unknown>, add],
  [packedMap(0), addWithin],
] as const;

for (const [inner, opOf] of [
  ...COUNTING,
  [packedSet(0), insert],
  [siblings as Lattice<unknown>, put],
  [register as Lattice<unknown>, put],
] as const) {
  test(`forgetting after one vote changes no value of a ${inner.name}, whatever arrives late`, () => {
    const { falling, deleting, repeating } = scriptsOf(opOf);
    if (inner.fold) assert.equal(explore(inner, falling, { losesDisk: inner.name === "counter" }), undefined);
    assert.equal(explore(inner, deleting), undefined);
    assert.equal(explore(inner, repeating), undefined);
  });
}

for (const [inner, opOf] of COUNTING) {
  test(`if a lost disk's change of a ${inner.name} arrives after it is forgotten, only its own repeat may count again`, () => {
    const [a, b] = scriptsOf(opOf).growing as [Step, Step];
    assert.equal(explore(inner, [a, b, b], { losesDisk: true, doubled: 2 }), undefined);
  });
}
