/**
 * Stripped states: what is left of a state when its expired values have given back their bytes.
 *
 * A stripped state is above its original in the lattice, so it spreads by ordinary merges, and it supersedes the same
 * writes as the original. It needs no encoding of its own, so nodes of earlier releases merge it alike.
 *
 *   register  a tombstone with the stamp and the expiry of the value. Of two equal stamps the higher bytes win.
 *   siblings  the context without the values.
 *   redis     a tombstone that ends the expired lives.
 *   counter, set and map   the context without the lives.
 *
 * An agreed state changes only by agreement.
 */
import { equalBytes, MalformedBytes } from "../../util/bytes.js";
import { hasLives, mayHaveIds } from "./idempotency/idempotency.js";
import { redis } from "./redis/redis.js";
import { splitAt } from "./redis/redis-lives.js";
import { isExpiringRegister, type Register, register, tombstoneOf } from "./register.js";
import type { AnyLattice } from "./registry.js";
import { ClearMark } from "./rows/clear-mark.js";
import { type Siblings, siblings } from "./siblings.js";
import { CLIENT } from "./stamp.js";

const BEFORE_ALL_EXPIRIES = Number.NEGATIVE_INFINITY;
const AFTER_ALL_EXPIRIES = Number.MAX_SAFE_INTEGER;

/**
 * The encoded state without its values, or undefined if it cannot be stripped or would get no smaller. Idempotency keys
 * stay. Throws MalformedBytes if `encoded` is no state of this lattice.
 *
 * This function asks no clock, and the result has no value at any time. So it may be stored only when all replicas have
 * found the state expired.
 */
export function strippedState(lattice: AnyLattice, encoded: Uint8Array): Uint8Array | undefined {
  return strippedBy(lattice, encoded, AFTER_ALL_EXPIRIES);
}

/** Like `strippedState`, but only for a state whose values have all expired by `nowMs`. */
function strippedBy(lattice: AnyLattice, encoded: Uint8Array, nowMs: number): Uint8Array | undefined {
  const removalOf = removalFor(lattice, encoded);
  if (removalOf === undefined) return undefined;
  const state = lattice.decode(encoded);
  if (lattice.isAbsent(state, BEFORE_ALL_EXPIRIES) || !lattice.isAbsent(state, nowMs)) return undefined;
  // Another value may have the same stamp if a client chose it, and the tombstone would win over that one too.
  if (lattice.lastStamp(state)?.actor === CLIENT) return undefined;
  const stripped = lattice.encode(lattice.merge(state, removalOf(lattice, state, encoded)));
  return stripped.length < encoded.length ? stripped : undefined;
}

/** A register stripped if it has expired by `nowMs`, and otherwise `encoded` ITSELF. This is for readers, not for storing. */
export function strippedIfExpired(lattice: AnyLattice, encoded: Uint8Array, nowMs: number): Uint8Array {
  if (hasLives(encoded) || (!isExpiringRegister(encoded) && !mayHaveIds(encoded))) return encoded;
  return unlessMalformed(() => strippedBy(lattice, encoded, nowMs)) ?? encoded;
}

/** Whether a state is a stripped register. Stripped states of the other types look like deleted ones. */
export function isStrippedRegister(lattice: AnyLattice, state: unknown): boolean {
  if (lattice.name !== register.name || state instanceof ClearMark) return false;
  const stamp = lattice.isAbsent(state, BEFORE_ALL_EXPIRIES) ? lattice.lastStamp(state) : undefined;
  // A value with a client's stamp is never stripped, but a delete with one has the same form.
  if (stamp === undefined || stamp.actor === CLIENT) return false;
  // Of the states with this stamp, only a stripped one is not below the stripped one with the earliest expiry.
  return lattice.merge(state, tombstoneOf(stamp, 0)) === state;
}

/** The write of an encoded state. `before` may cost a read of the disk. */
interface Replacement {
  readonly after: Uint8Array | undefined;
  before(): Uint8Array | undefined;
}

/** Whether a write does nothing but strip values that have expired by `nowMs`. */
export function isOnlyStripping(lattice: AnyLattice, write: Replacement, nowMs: number): boolean {
  const { after } = write;
  if (after === undefined || removalFor(lattice, after) === undefined) return false;
  const stripped = unlessMalformed(() => {
    const before = lattice.isAbsent(lattice.decode(after), BEFORE_ALL_EXPIRIES) ? write.before() : undefined;
    return before && strippedBy(lattice, before, nowMs);
  });
  return stripped !== undefined && equalBytes(stripped, after);
}

function unlessMalformed(strip: () => Uint8Array | undefined): Uint8Array | undefined {
  try {
    return strip();
  } catch (error) {
    if (error instanceof MalformedBytes) return undefined;
    throw error;
  }
}

/** Makes the state that removes the values of `state` in a merge, and nothing else. */
type RemovalOf = (lattice: AnyLattice, state: unknown, encoded: Uint8Array) => unknown;

const REMOVALS = new Map<string, RemovalOf>([
  [register.name, removalOfRegister],
  [siblings.name, removalOfSiblings],
  [redis.name, removalOfRedis],
]);

function removalFor(lattice: AnyLattice, encoded: Uint8Array): RemovalOf | undefined {
  return hasLives(encoded) ? removalOfLives : REMOVALS.get(lattice.name);
}

function removalOfLives(lattice: AnyLattice, state: unknown): unknown {
  return lattice.lives?.endAll?.(state);
}

function removalOfRegister(lattice: AnyLattice, state: unknown): Register {
  const stamp = lattice.lastStamp(state);
  const expiresAtMs = lattice.view(state, BEFORE_ALL_EXPIRIES).contents[0]?.expiresAtMs;
  return stamp && tombstoneOf(stamp, expiresAtMs);
}

function removalOfSiblings(lattice: AnyLattice, state: unknown): Siblings {
  return { context: lattice.view(state, AFTER_ALL_EXPIRIES).context, store: [] };
}

/** Redis' clients send no idempotency keys, so the few states that have some are left as they are. */
function removalOfRedis(lattice: AnyLattice, _state: unknown, encoded: Uint8Array): unknown {
  if (mayHaveIds(encoded)) return lattice.bottom;
  return lattice.decode(redis.encode(splitAt(redis.decode(encoded), AFTER_ALL_EXPIRIES).shown));
}
