/**
 * Random histories of a few replicas, compared with a slow and obvious model of what each of them knows.
 *
 * The network keeps every state that was ever sent and delivers any of them at
 * any time: late, again, out of order, or never. A replica may lose what it has
 * not sent, and begin a new incarnation with another actor. Clients send the
 * context of any earlier reply, or none.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { type Context, EMPTY_CONTEXT, highestTimeUs } from "../../../src/core/crdt/causal-context.js";
import type { Lattice } from "../../../src/core/crdt/lattice.js";
import type { ChangeId, Op, StampedChange } from "../../../src/core/crdt/operation.js";
import type { Actor, Stamp } from "../../../src/core/crdt/stamp.js";
import { equalBytes, NO_BYTES } from "../../../src/util/bytes.js";
import { below, happens, pick, type Random, SeededRandom, shuffled } from "../../../src/util/seeded-random.js";
import { RUNS } from "./arbitraries.js";
import { checkChangeInBytes, checkMergeInBytes } from "./packed/partial-decoding.js";

/** The model of a lattice: a replica knows a set of facts, and a merge is their union. */
export interface Oracle<State, Facts> {
  readonly nothing: Facts;
  join(a: Facts, b: Facts): Facts;
  /** The facts of a replica after `change`. `seen` is what the client has seen; undefined: it sent no context. */
  change(facts: Facts, change: StampedChange, seen: Facts | undefined): Facts;
  /** What the client has seen after its change led to `after`. */
  seenBy(after: Facts, change: StampedChange, seen: Facts | undefined): Facts;
  /** Fails unless `state` shows exactly the same as the facts. */
  check(state: State, facts: Facts): void;
}

export interface Histories<State, Facts> {
  readonly oracle: Oracle<State, Facts>;
  op(random: Random): Op;
  /** The id of a change; undefined: it has none. */
  id?(random: Random, op: Op): ChangeId | undefined;
  /** Seeds and steps of histories that have failed once, and are always tested. */
  readonly failedOnce?: [seed: number, steps: number][];
}

interface Known<State, Facts> {
  readonly state: State;
  readonly facts: Facts;
}

interface Seen<State, Facts> {
  readonly context: Context;
  readonly facts: Facts;
  /** The join of all states from which its client got replies. */
  readonly source: Known<State, Facts>;
}

const REPLICAS = 3;
const STEPS_MAX = 30;

export function testHistories<State, Facts>(lattice: Lattice<State>, histories: Histories<State, Facts>): void {
  const seed = fc.integer({ min: 0, max: 2 ** 32 - 1 });
  const steps = fc.integer({ min: 1, max: STEPS_MAX });
  test(`${lattice.name}: ${RUNS} random histories end in the state of a slow model`, async () => {
    await fc.assert(
      fc.property(seed, steps, (seed, steps) => new History(lattice, histories, new SeededRandom(seed)).run(steps)),
      { numRuns: RUNS, examples: histories.failedOnce ?? [] },
    );
  });
}

class History<State, Facts> {
  private readonly replicas: Known<State, Facts>[];
  private readonly actors: Actor[] = [];
  private readonly sent: Known<State, Facts>[] = [];
  private readonly seen: Seen<State, Facts>[] = [];
  private readonly lastUs: number[] = new Array(REPLICAS).fill(0);
  private nextActor = 0n;

  constructor(
    private readonly lattice: Lattice<State>,
    private readonly histories: Histories<State, Facts>,
    private readonly random: Random,
  ) {
    const nothing = { state: lattice.bottom, facts: histories.oracle.nothing };
    this.replicas = new Array(REPLICAS).fill(nothing);
    for (let replica = 0; replica < REPLICAS; replica++) this.actors.push(this.nextActor++);
  }

  run(steps: number): void {
    for (let step = 0; step < steps; step++) this.step(below(this.random, REPLICAS));
    const everything = [...this.replicas, ...this.sent.slice(0, 2)];
    for (let replica = 0; replica < REPLICAS; replica++) this.deliver(replica, everything);
    const [first, ...others] = this.replicas as [Known<State, Facts>, ...Known<State, Facts>[]];
    for (const { state } of others) {
      // Replicas that know the same have the same bytes, and a merge changes nothing.
      assert.ok(equalBytes(this.bytesOf(state), this.bytesOf(first.state)));
      assert.equal(this.lattice.merge(first.state, state), first.state);
    }
  }

  /** Delivers everything in any order, and one state twice. */
  private deliver(replica: number, everything: readonly Known<State, Facts>[]): void {
    for (const known of shuffled(this.random, [...everything, pick(this.random, everything)])) {
      this.replicas[replica] = this.join(this.replicas[replica] as Known<State, Facts>, known);
    }
    this.checkReplica(replica);
  }

  private bytesOf(state: State): Uint8Array {
    return state === this.lattice.bottom ? NO_BYTES : this.lattice.encode(state);
  }

  private step(replica: number): void {
    const known = this.replicas[replica] as Known<State, Facts>;
    const choice = below(this.random, 16);
    if (choice < 7) this.change(replica, known);
    else if (choice < 10) this.sent.push(known);
    else if (choice === 10) this.renew(replica);
    else if (choice < 13 && known.state !== this.lattice.bottom) this.look(known);
    else if (this.sent.length > 0) this.replicas[replica] = this.join(known, pick(this.random, this.sent));
    this.checkReplica(replica);
  }

  private checkReplica(replica: number): void {
    const { state, facts } = this.replicas[replica] as Known<State, Facts>;
    this.histories.oracle.check(state, facts);
  }

  private change(replica: number, own: Known<State, Facts>): void {
    const { lattice, random } = this;
    const { oracle } = this.histories;
    const seen = this.seen.length > 0 && happens(random, 0.5) ? pick(random, this.seen) : undefined;
    // If the lattice needs it, the coordinator first reads enough replicas to have everything that the client has seen.
    const readsFirst = lattice.removeObserved !== undefined && seen !== undefined;
    const known = readsFirst ? this.join(own, seen.source) : own;
    const context = seen?.context ?? EMPTY_CONTEXT;
    const op = this.histories.op(random);
    const id = this.histories.id?.(random, op);
    const change = { op, stamp: this.nextStamp(replica, known.state, context), context, id };
    if (lattice.refusal(known.state, change, DEFAULT_LIMITS) !== undefined) return;
    let before = known.state;
    if (lattice.removeObserved !== undefined && readsFirst) {
      const left = lattice.removeObserved(before, change);
      if (left === undefined) return;
      before = left;
    }
    const state = lattice.mutate(before, change);
    checkChangeInBytes(lattice, before, change, DEFAULT_LIMITS);
    const facts = oracle.change(known.facts, change, seen?.facts);
    this.replicas[replica] = { state, facts };
    const source = seen === undefined ? { state, facts } : this.join({ state, facts }, seen.source);
    this.seen.push({
      context: lattice.seenBy(state, change),
      facts: oracle.seenBy(facts, change, seen?.facts),
      source,
    });
  }

  /** A stamp above those of the actor, the key and the client. Otherwise the actors' clocks are independent. */
  private nextStamp(replica: number, state: State, context: Context): Stamp {
    const knownUs = Math.max(this.lattice.lastStamp(state)?.timeUs ?? 0, highestTimeUs(context));
    const timeUs = Math.max(this.lastUs[replica] as number, knownUs) + 1 + below(this.random, 3);
    this.lastUs[replica] = timeUs;
    return { timeUs, actor: this.actors[replica] as Actor };
  }

  /** A read by a client. */
  private look({ state, facts }: Known<State, Facts>): void {
    this.seen.push({ context: this.lattice.view(state, 0).context, facts, source: { state, facts } });
  }

  /** A replica loses its last changes. Others may have them, so it begins a new incarnation. */
  private renew(replica: number): void {
    const nothing = { state: this.lattice.bottom, facts: this.histories.oracle.nothing };
    this.actors[replica] = this.nextActor++;
    this.replicas[replica] = this.sent.length > 0 ? pick(this.random, this.sent) : nothing;
  }

  private join(a: Known<State, Facts>, b: Known<State, Facts>): Known<State, Facts> {
    // States are sent as bytes.
    const travelled = b.state === this.lattice.bottom ? b.state : this.lattice.decode(this.lattice.encode(b.state));
    const state = this.lattice.merge(a.state, travelled);
    checkMergeInBytes(this.lattice, a.state, b.state);
    return { state, facts: this.histories.oracle.join(a.facts, b.facts) };
  }
}
