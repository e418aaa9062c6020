/** One counter, set or map with an expiry at several replicas, without a network. */
import assert from "node:assert/strict";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import { changeIdOf } from "../../../../src/core/coordinator/update.js";
import {
  type Context,
  EMPTY_CONTEXT,
  highestTimeUs,
  isEmptyContext,
} from "../../../../src/core/crdt/causal-context.js";
import type { Expiry, Op, OpRefusal, StampedChange } from "../../../../src/core/crdt/operation.js";
import { type AnyLattice, latticeNamed } from "../../../../src/core/crdt/registry.js";
import { textOf } from "../../../../src/util/bytes.js";

export const TYPES = ["counter", "set", "map"] as const;
export type Type = (typeof TYPES)[number];

/** Elements are so long that a few of them make a collection stay in its bytes. */
const PADDING = " ".repeat(300);
export const elementOf = (mark: number): string => `${mark}${PADDING}`;

export const until = (atMs: number): Expiry => ({ atMs, isDefault: false });

/** The change that leaves a mark, from 0 to 52. A value tells which marks it has, and shows one that counts twice. */
export function marking(type: Type, mark: number, expiry?: Expiry): Op {
  const add = { kind: "add", by: 2 ** mark } as const;
  const edit = { kind: "edit-set", add: [elementOf(mark)], remove: [] } as const;
  if (type === "counter") return { ...add, expiry };
  if (type === "set") return { ...edit, expiry };
  return { kind: "edit-map", set: [], counters: [["n", add]], sets: [["s", edit]], maps: [], remove: [], expiry };
}

function marksOfSum(sum: number): number[] {
  return [...sum.toString(2)].reverse().flatMap((digit, mark) => (digit === "1" ? mark : []));
}

function marksOfElements(elements: readonly string[]): number[] {
  return elements.map(Number).sort((a, b) => a - b);
}

interface ChangeOptions {
  readonly context?: Context;
  readonly idempotencyKey?: string | undefined;
  /** How far the stamp is ahead of the wall clock. */
  readonly aheadMs?: number;
}

export class ExpiringKey {
  readonly lattice: AnyLattice;
  readonly states: unknown[];
  nowMs = 1000;
  private readonly lastUs: number[];

  constructor(
    readonly type: Type,
    replicas = 3,
  ) {
    this.lattice = latticeNamed(type) as AnyLattice;
    this.states = new Array(replicas).fill(this.lattice.bottom);
    this.lastUs = new Array(replicas).fill(0);
  }

  stamped(replica: number, op: Op, options: ChangeOptions = {}): StampedChange {
    const { context = EMPTY_CONTEXT, idempotencyKey, aheadMs = 0 } = options;
    const aboveUs = Math.max(this.lattice.lastStamp(this.states[replica])?.timeUs ?? 0, highestTimeUs(context));
    const timeUs = Math.max((this.nowMs + aheadMs) * 1000, aboveUs + 1, (this.lastUs[replica] as number) + 1);
    this.lastUs[replica] = timeUs;
    const id = idempotencyKey === undefined ? undefined : changeIdOf(idempotencyKey, op);
    return { op, context, id, stamp: { timeUs, actor: BigInt(replica + 1) }, nowMs: this.nowMs };
  }

  /** Makes a change at a replica, as a coordinator and that replica do. Returns the kind of its refusal, if any. */
  change(replica: number, op: Op, options?: ChangeOptions): OpRefusal["kind"] | "outdated-context" | undefined {
    const { lattice } = this;
    const change = this.stamped(replica, op, options);
    const present = this.states[replica];
    const separates = lattice.removeObserved !== undefined && !isEmptyContext(change.context);
    const before = separates ? lattice.removeObserved?.(present, change) : present;
    if (before === undefined) return "outdated-context";
    const refusal = lattice.refusal(before, change, DEFAULT_LIMITS);
    if (refusal === undefined) this.store(replica, lattice.mutate(before, change));
    return refusal?.kind;
  }

  mark(replica: number, mark: number, expiry?: Expiry, options?: ChangeOptions): ReturnType<ExpiringKey["change"]> {
    return this.change(replica, marking(this.type, mark, expiry), options);
  }

  store(replica: number, state: unknown): void {
    const { lattice } = this;
    this.states[replica] = state === lattice.bottom ? state : lattice.decode(lattice.encode(state));
  }

  send(from: number, to: number): void {
    this.store(to, this.lattice.merge(this.states[to], this.states[from]));
  }

  syncAll(): void {
    for (const replica of this.states.keys()) this.send(replica, 0);
    for (const replica of this.states.keys()) this.send(0, replica);
  }

  contextAt(replica: number): Context {
    return this.lattice.view(this.states[replica], this.nowMs).context;
  }

  expiryAt(replica: number): number | undefined {
    return this.lattice.view(this.states[replica], this.nowMs).contents[0]?.expiresAtMs;
  }

  bytesAt(replica: number): number {
    return this.lattice.encode(this.states[replica]).length;
  }

  marksAt(replica: number): number[] {
    const [content] = this.lattice.view(this.states[replica], this.nowMs).contents;
    if (content === undefined) return [];
    const { value } = JSON.parse(textOf(content.value) as string);
    if (this.type === "counter") return marksOfSum(value);
    if (this.type === "set") return marksOfElements(value);
    assert.deepEqual(marksOfSum(value.n ?? 0), marksOfElements(value.s ?? []), "the fields of a map expire together");
    return marksOfSum(value.n ?? 0);
  }
}
