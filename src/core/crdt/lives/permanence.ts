/**
 * Tells whether an absent counter, set or map has been permanent (with-lives.ts).
 *
 * A replica that has missed the delete of a permanent value takes further changes without an expiry, and these would make
 * a new life of the key permanent too. So such a life begins only when all replicas have the delete
 * (core/coordinator/update.ts).
 *
 * A removal from a key that never had a permanent value also leaves a tombstone. Its stamp has the actor `CLIENT`, which
 * adds no value, so that it cannot be taken for the delete of one.
 */
import { NEVER_MS, type StampedChange } from "../operation.js";
import { CLIENT } from "../stamp.js";
import { hasValueIn, type InnerLattice, presentAt } from "./lifetimes.js";
import type { Expiring } from "./lives-state.js";

/** Whether the key is absent, and the last value that it had was permanent. */
export function wasPermanent<Inner>(inner: InnerLattice<Inner>, state: Expiring<Inner>, nowMs: number): boolean {
  if (presentAt(inner, state, nowMs).deadlineMs !== 0) return false;
  // A removal that names an expiry begins a life that never has a value.
  const life = state.lives.findLast(({ reachMs }) => reachMs > 0);
  if (life?.reachMs === NEVER_MS) return true;
  const deletedUs = inner.lastStamp(state.lasting)?.timeUs ?? 0;
  return hasHadValue(inner, state.lasting) && (life?.firstUs ?? 0) <= deletedUs;
}

/** Changes the part of a state that has no expiry. */
export function mutateLasting<Inner>(inner: InnerLattice<Inner>, lasting: Inner, change: StampedChange): Inner {
  const after = inner.mutate(lasting, change);
  const concernsValue = hasValueIn(inner, after) || hasValueIn(inner, lasting) || hasHadValue(inner, lasting);
  return concernsValue ? after : inner.mutate(lasting, withoutActor(change));
}

/** The delete as `mutateLasting` has made it. */
export function deleteAsMade<Inner>(inner: InnerLattice<Inner>, after: Inner, change: StampedChange): StampedChange {
  return hasHadValue(inner, after) ? change : withoutActor(change);
}

function withoutActor(change: StampedChange): StampedChange {
  return { ...change, stamp: { timeUs: change.stamp.timeUs, actor: CLIENT } };
}

function hasHadValue<Inner>(inner: InnerLattice<Inner>, lasting: Inner): boolean {
  return lasting !== inner.bottom && inner.lastStamp(lasting)?.actor !== CLIENT;
}
