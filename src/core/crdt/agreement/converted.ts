/**
 * The lattice of a converted bucket: one that held plain registers before its writes became agreed.
 *
 * The conversion rewrites no record. A plain record is *inherited*: it counts as a decided state whose ballot and version
 * are its stamp, until the first agreed write replaces it. Two inherited states merge as registers and keep their plain
 * bytes, so that the Merkle trees stay equal. An agreed state wins over them all. Inherited tombstones are collected
 * as those of registers, and inherited values expire as agreed ones.
 */
import { changesIn, type LatticeWithIds, withIds } from "../idempotency/idempotency.js";
import type { Lattice } from "../lattice.js";
import { register } from "../register.js";
import { compareStamps, type Stamp } from "../stamp.js";
import { type Agreed, agreed, NOTHING } from "./agreed.js";
import { KnownChanges, NO_CHANGES } from "./known-changes.js";

const PLAIN = withIds(register as Lattice<unknown>);
const AGREED = withIds(agreed as Lattice<unknown>);

/** A plain register in the shape of an agreed one. A copy of its fields lacks the plain state, and is an agreed state. */
class Inherited implements Agreed {
  readonly #plain: unknown;
  readonly stamp: Stamp;
  readonly version: Stamp;
  readonly tombstone: boolean;
  readonly contentType: string;
  readonly value: Uint8Array;
  readonly expiresAtMs: number | undefined;
  readonly fence = 0;
  readonly known = NO_CHANGES;

  constructor(plain: unknown) {
    const [content] = PLAIN.view(plain, Number.NEGATIVE_INFINITY).contents;
    this.#plain = plain;
    this.stamp = PLAIN.lastStamp(plain) as Stamp;
    this.version = this.stamp;
    this.tombstone = content === undefined;
    this.contentType = (content ?? NOTHING).contentType;
    this.value = (content ?? NOTHING).value;
    this.expiresAtMs = content?.expiresAtMs;
  }

  get plain(): unknown {
    return this.#plain;
  }
}

/** Whether a state of this lattice was read from a plain record. */
export function isInherited(state: unknown): boolean {
  return state instanceof Inherited;
}

/** Whether an encoded state of this lattice is a plain record. It looks at the first byte only. */
export function isPlainRecord(encoded: Uint8Array): boolean {
  return encoded[0] !== agreed.tag;
}

/** Decodes a record of an agreed bucket that may be a converted one. Throws MalformedBytes. */
export function decodeRecord(encoded: Uint8Array): Agreed {
  return isPlainRecord(encoded) ? new Inherited(PLAIN.decode(encoded)) : (agreed.decode(encoded) as Agreed);
}

/** The agreed state that a plain record stands for, with its idempotency keys. Proposers see no other form. */
export function asAgreedState(encoded: Uint8Array, idKeptMs: number): Agreed {
  const inherited = new Inherited(PLAIN.decode(encoded));
  const changes = changesIn(inherited.plain)
    .sort((a, b) => compareStamps(a.stamp, b.stamp))
    .map(({ id, body, stamp }) => ({ id, body, version: stamp, untilMs: Math.floor(stamp.timeUs / 1000) + idKeptMs }));
  return { ...inherited, known: KnownChanges.from(changes) };
}

/**
 * The plain state behind a state, or undefined if it is agreed or bottom. A request that was running at the switch may
 * bring a state that the lattice of registers has decoded.
 */
function plainOf(state: unknown): unknown {
  if (state instanceof Inherited) return state.plain;
  return state === undefined || "version" in (state as object) ? undefined : state;
}

function merge(a: unknown, b: unknown): unknown {
  if (a === undefined || b === undefined) return a ?? b;
  const [ours, theirs] = [plainOf(a), plainOf(b)];
  if (ours === undefined) return theirs === undefined ? AGREED.merge(a, b) : a;
  if (theirs === undefined) return b;

  const both = PLAIN.merge(ours, theirs);
  return both === ours ? a : both === theirs ? b : new Inherited(both);
}

/** Calls `use` with the lattice that a state belongs to. */
function byKind<Result>(state: unknown, use: (lattice: LatticeWithIds<unknown>, state: unknown) => Result): Result {
  const plain = plainOf(state);
  return plain === undefined ? use(AGREED, state) : use(PLAIN, plain);
}

export const converted: LatticeWithIds<unknown> = {
  ...AGREED,
  merge,
  decode: decodeRecord,
  encode: (state) => byKind(state, (lattice, own) => lattice.encode(own)),
  // A node that is no member may learn of the switch during a plain write. That write stays plain, so replicas refuse it.
  mutate: (state, change) => new Inherited(PLAIN.mutate(plainOf(state), change)),
  view: (state, nowMs) => byKind(state, (lattice, own) => lattice.view(own, nowMs)),
  isAbsent: (state) => byKind(state, (lattice, own) => lattice.isAbsent(own, Number.NEGATIVE_INFINITY)),
  lastStamp: (state) => byKind(state, (lattice, own) => lattice.lastStamp(own)),
  isDead: (state, nowMs) => byKind(state, (lattice, own) => lattice.isDead(own, nowMs)),
  deadFromMs: (state) => byKind(state, (lattice, own) => lattice.deadFromMs?.(own) ?? 0),
  oldestIdUs: (state) => byKind(state, (lattice, own) => lattice.oldestIdUs(own)),
  forgettableUs: (state, beforeUs, idsKept) =>
    byKind(state, (lattice, own) => lattice.forgettableUs(own, beforeUs, idsKept)),
  forgettable: (state, upToUs) => byKind(state, (lattice, own) => lattice.forgettable(own, upToUs)),
  forget: (state, upToUs) =>
    plainOf(state) === undefined ? state : new Inherited(PLAIN.forget(plainOf(state), upToUs)),
};
