/**
 * Aliases: the actors under which a replica changes the lives of a key (with-lives.ts).
 *
 * A context says that all earlier changes of an actor were seen, and a counter keeps one sum for each actor. If a replica
 * had the same actor in two lives, their merge would therefore remove its changes of the first one. With an alias for each
 * life, lives share no actor, and the ordinary merge of their states adds them up.
 *
 * An alias keeps the lower half of its actor, so that a client's context can still be compared after its life is gone.
 */
import type { Context } from "../causal-context.js";
import type { Stamp } from "../stamp.js";

const HALF_BITS = 32;
const HALF_MAX = 2 ** HALF_BITS - 1;

/** The stamp of a change within the life that began at `firstUs`. The alias always differs from the actor. */
export function aliasOf({ timeUs, actor }: Stamp, firstUs: number): Stamp {
  return { timeUs, actor: actor ^ (BigInt(1 + (firstUs % HALF_MAX)) << BigInt(HALF_BITS)) };
}

/** Whether a context has this change of a replica, or a later one, under whichever alias. */
export function isInHistory({ vector }: Context, { timeUs, actor }: Stamp): boolean {
  return vector.some((each) => each.timeUs >= timeUs && BigInt.asUintN(HALF_BITS, each.actor ^ actor) === 0n);
}
