/** The laws of a lattice, and the promise of expiry, for the states that random histories of expiring keys lead to. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { NEVER_MS } from "../../../../src/core/crdt/operation.js";
import { equalBytes, MalformedBytes } from "../../../../src/util/bytes.js";
import { below, between, happens, pick, SeededRandom } from "../../../../src/util/seeded-random.js";
import { RUNS } from "../arbitraries.js";
import { joinLaws } from "../laws.js";
import { ExpiringKey, TYPES, type Type, until } from "./expiring-key.js";

const REPLICAS = 3;
/** A history takes about as long as a few dozen runs of another property. */
const SEEDS = RUNS / 10;

/** A change that a replica has accepted. A touch has no mark. */
interface Accepted {
  readonly mark: number | undefined;
  readonly atMs: number;
  /** The deadline that its client was told. */
  readonly deadlineMs: number;
}

/** Random changes and merges of one key, with the facts that each replica has heard of. */
class History {
  readonly key: ExpiringKey;
  readonly states: unknown[] = [];
  private readonly random: SeededRandom;
  private readonly accepted: Accepted[] = [];
  private readonly known = Array.from({ length: REPLICAS }, () => new Set<Accepted>());
  private readonly deleted = new Set<number | undefined>();
  private marks = 0;
  private firstToRetry = 0;

  /** With `hasRemovedLives` there are votes, and so many steps that replicas give up their surplus of lives. */
  constructor(
    type: Type,
    seed: number,
    private readonly hasRemovedLives = false,
  ) {
    this.key = new ExpiringKey(type, REPLICAS);
    this.random = new SeededRandom(seed);
    for (let step = 0; step < (hasRemovedLives ? 90 : 24); step++) {
      const replica = below(this.random, REPLICAS);
      this.key.nowMs += between(this.random, 0, hasRemovedLives ? 60 : 30);
      this.step(replica);
      this.states.push(this.key.states[replica]);
      this.check(replica);
    }
  }

  private step(replica: number): void {
    const { random, key } = this;
    const kind = pick(random, ["mark", "mark", "mark", "send", "send", "touch", "rare"] as const);
    if (kind === "send") this.send(below(random, REPLICAS), replica);
    else if (kind === "mark") this.mark(replica);
    else if (kind === "touch") {
      const refusal = key.change(replica, { kind: "touch", expiry: until(key.nowMs + between(random, 1, 200)) });
      if (refusal === undefined) this.accept(replica, undefined);
    } else if (happens(random, 0.5)) this.delete(replica);
    else this.vote();
  }

  private send(from: number, to: number): void {
    this.key.send(from, to);
    for (const each of this.known[from] ?? []) this.known[to]?.add(each);
  }

  private mark(replica: number): void {
    const { random, key } = this;
    // Only changes with an even mark have an idempotency key.
    const lastEven = (this.marks - 1) & ~1;
    const mark = lastEven >= this.firstToRetry && happens(random, 0.2) ? lastEven : this.marks++;
    if (mark > 50) return;
    const isReplay = [...(this.known[replica] ?? [])].some((each) => each.mark === mark);
    const atMs = key.nowMs + pick(random, [10, 30, 100]);
    const expiry =
      !this.hasRemovedLives && happens(random, 0.04) ? undefined : { atMs, isDefault: happens(random, 0.5) };
    const before = key.expiryAt(replica);
    const refusal = key.mark(replica, mark, expiry, { idempotencyKey: mark % 2 === 0 ? `${mark}` : undefined });
    if (isReplay) assert.equal(key.expiryAt(replica), before, "a replay has changed the deadline");
    else if (refusal === undefined) this.accept(replica, mark, expiry?.atMs);
  }

  private accept(replica: number, mark: number | undefined, leastMs = 0): void {
    const { key } = this;
    const change = { mark, atMs: key.nowMs, deadlineMs: key.expiryAt(replica) ?? NEVER_MS };
    assert.ok(change.deadlineMs >= leastMs);
    this.accepted.push(change);
    this.known[replica]?.add(change);
  }

  private delete(replica: number): void {
    const { key, random } = this;
    const hasContext = happens(random, 0.5) && key.marksAt(replica).length > 0;
    key.change(replica, { kind: "delete" }, hasContext ? { context: key.contextAt(replica) } : {});
    assert.deepEqual(key.marksAt(replica), [], "a delete has left a value");
    for (const { mark } of this.known[replica] ?? []) this.deleted.add(mark);
  }

  /** All replicas get the same state. Then one of them forgets old ids, and ends expired lives. */
  private vote(): void {
    if (!this.hasRemovedLives) return;
    const { key } = this;
    const { lattice } = key;
    for (const replica of [1, 2]) this.send(replica, 0);
    for (const replica of [1, 2]) this.send(0, replica);
    // A retry after its id is forgotten would count again.
    this.firstToRetry = this.marks;
    const upToUs = lattice.forgettableUs(key.states[0], (key.nowMs - 1) * 1000, Number.POSITIVE_INFINITY);
    if (upToUs > 0) key.store(0, lattice.forget(key.states[0], upToUs));
    key.store(0, lattice.merge(key.states[0], lattice.lives?.endBefore(key.states[0], key.nowMs * 1000)));
  }

  private check(replica: number): void {
    const { key } = this;
    const shown = key.marksAt(replica);
    const known = [...(this.known[replica] ?? [])];
    for (const { mark, deadlineMs } of known) {
      if (mark === undefined || deadlineMs <= key.nowMs || this.deleted.has(mark)) continue;
      assert.ok(shown.includes(mark), `${mark} has vanished before its deadline`);
    }
    // An expired change returns only through a chain of changes, each made before the deadline of an earlier one.
    let sinceMs = key.nowMs;
    for (const { atMs, deadlineMs } of known.toSorted((a, b) => b.deadlineMs - a.deadlineMs))
      if (deadlineMs > sinceMs) sinceMs = Math.min(sinceMs, atMs);
    for (const mark of shown) {
      const isPossible = known.some((each) => each.mark === mark && each.atMs >= sinceMs && each.deadlineMs > sinceMs);
      assert.ok(isPossible, `${mark} is shown, although it has expired or was never made`);
    }
  }
}

/** Any states of one history. Those of two histories would have one stamp for different changes. */
function statesOf(type: Type, seed: number): fc.Arbitrary<unknown> {
  const { key, states } = new History(type, seed);
  return fc.constantFrom(key.lattice.bottom, ...states);
}

for (const type of TYPES) {
  const { lattice } = new ExpiringKey(type);
  const bytesOf = (state: unknown) => (state === lattice.bottom ? new Uint8Array(0) : lattice.encode(state));
  const same = (a: unknown, b: unknown) => equalBytes(bytesOf(a), bytesOf(b));
  const law = (name: string, check: (seed: number) => void) =>
    test(`expiring ${type}: ${name}`, () => {
      for (let seed = 0; seed < SEEDS; seed++) assert.doesNotThrow(() => check(seed), `seed ${seed}`);
    });

  joinLaws({ ...lattice, name: `expiring ${type}` }, statesOf(type, 1));

  law("the laws hold in any history, and a change stays for as long as promised and no longer", (seed) => {
    const { states } = new History(type, seed);
    const { merge } = lattice;
    const random = new SeededRandom(seed);
    for (let round = 0; round < 10; round++) {
      const [a, b, c] = [pick(random, states), pick(random, states), pick(random, states)];
      const join = merge(a, b);
      assert.ok(same(join, merge(b, a)), "commutative");
      assert.ok(same(merge(join, c), merge(a, merge(b, c))), "associative");
      assert.ok(merge(join, a) === join && merge(join, b) === join, "idempotent");
    }
  });

  law("the promise also holds while lives and ids are removed, and the replicas converge", (seed) => {
    const { key } = new History(type, seed, true);
    key.syncAll();
    key.syncAll();
    assert.ok(key.states.every((state) => same(state, key.states[0])));
  });

  law("damaged bytes give a canonical state or MalformedBytes", (seed) => {
    const random = new SeededRandom(seed);
    const bytes = bytesOf(new History(type, seed % 8).states.at(-1)).slice();
    bytes[below(random, Math.min(bytes.length, 200))] = below(random, 256);
    try {
      assert.deepEqual([...lattice.encode(lattice.decode(bytes))], [...bytes]);
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error;
    }
  });
}
