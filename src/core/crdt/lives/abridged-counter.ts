/**
 * The part of a counter on which a shared write makes its increments (`Lattice.partFor`).
 *
 * A busy counter has thousands of pending increments, and each further one would copy and add up that list. So each life
 * is *abridged*: one sum stands for its list until the write has ended. It has the same value and the same context.
 */
import { type Counter, contextOf, counter, NOTHING_PENDING, type Pending, sumPending } from "../counter.js";
import type { Part } from "../lattice.js";
import type { Op } from "../operation.js";
import { compareStamps } from "../stamp.js";
import { type InnerLattice, shareActors } from "./lifetimes.js";
import { expiringOf, mapParts, partsOf, type WithLives } from "./lives-state.js";

/** A pending increment, or the sum that stands for those in `summed`. */
type Abridged = Pending[number] & { readonly summed?: Pending };

const INNER: InnerLattice<Counter> = { ...counter, contextOf };

export function abridgedCounter(state: WithLives<Counter>, ops: readonly Op[]): Part<WithLives<Counter>> | undefined {
  if (ops.some(({ kind }) => kind !== "add") || hasOverlap(state)) return undefined;
  const own = mapParts(state, abridge);
  return { state: own, elsewhereBytes: 0, rejoin: (changed) => (changed === own ? state : mapParts(changed, restore)) };
}

/** Whether two lives may have the same increment. A merge of their sums could not count it once. */
function hasOverlap(state: WithLives<Counter>): boolean {
  const parts = partsOf(expiringOf(state));
  return parts.some((part, index) => parts.slice(0, index).some((other) => shareActors(INNER, part, other)));
}

function abridge(state: Counter): Counter {
  const { pending } = state;
  const last = pending.at(-1);
  if (last === undefined) return state;
  const sum: Abridged = { ...last, by: sumPending(pending), summed: pending };
  return { ...state, pending: [sum] };
}

function restore(state: Counter): Counter {
  if (state.pending.length === 0) return state;
  const pending = NOTHING_PENDING.concat(...state.pending.map((each: Abridged) => each.summed ?? each));
  return { ...state, pending: pending.sort(compareStamps) };
}
