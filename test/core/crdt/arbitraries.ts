/**
 * Random stamps, contexts and states for the tests of lattices. Times and actors are few, so that equal and
 * neighbouring ones are common.
 */
import * as fc from "fast-check";
import {
  type Context,
  contextOfDot,
  contextUpTo,
  EMPTY_CONTEXT,
  joinContexts,
} from "../../../src/core/crdt/causal-context.js";
import type { Lattice } from "../../../src/core/crdt/lattice.js";
import type { Op, StampedChange } from "../../../src/core/crdt/operation.js";
import type { Stamp } from "../../../src/core/crdt/stamp.js";

/** The random cases of each property: all of them in a full run, fewer when somebody waits. Each run draws new ones. */
export const RUNS = process.env.MURMUR_REQUIRE_ALL === "1" ? 1000 : 200;

/** Never 0, because no stamp would be before it. */
const timeUs = fc.oneof(fc.integer({ min: 1, max: 4 }), fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }));
const actor = fc.oneof(fc.bigInt({ min: 0n, max: 2n }), fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }));

export const stamp: fc.Arbitrary<Stamp> = fc.record({ timeUs, actor }, { noNullPrototype: true });

export const context: fc.Arbitrary<Context> = fc
  .array(fc.tuple(stamp, fc.boolean()), { maxLength: 5 })
  .map((seen) =>
    seen.reduce<Context>(
      (all, [when, isAlone]) => joinContexts(all, isAlone ? contextOfDot(when) : contextUpTo(when)),
      EMPTY_CONTEXT,
    ),
  );

export const at = (timeUs: number, actor = 1n): Stamp => ({ timeUs, actor });

export function changeOf(op: Op, stamp: Stamp, context: Context = EMPTY_CONTEXT): StampedChange {
  return { op, stamp, context };
}

/**
 * States at the end of a random history. Each step changes one of the states so far, or merges two. The client of a
 * change may have seen a third.
 */
export function reachable<State>(lattice: Lattice<State>, op: fc.Arbitrary<Op>): fc.Arbitrary<State> {
  const change = fc.record({ on: fc.nat(), op, stamp, seen: fc.oneof(context, fc.nat()) });
  const merge = fc.record({ on: fc.nat(), with: fc.nat() });
  return fc.array(fc.oneof(change, merge), { maxLength: 8 }).map((steps) => {
    const states = [lattice.bottom];
    const stateAt = (index: number) => states[index % states.length] as State;
    for (const step of steps) {
      if ("with" in step) states.push(lattice.merge(stateAt(step.on), stateAt(step.with)));
      else {
        const seen = typeof step.seen === "number" ? lattice.view(stateAt(step.seen), 0).context : step.seen;
        states.push(lattice.mutate(stateAt(step.on), changeOf(step.op, step.stamp, seen)));
      }
    }
    return states.at(-1) as State;
  });
}
