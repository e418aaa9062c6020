/** A simulated cluster with an agreed bucket, and short ways to use its key `k` with an expiry. */
import assert from "node:assert/strict";
import { type BucketConfig, DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { ReadRequest, WriteRequest } from "../../../src/core/coordinator/requests.js";
import type { View } from "../../../src/core/crdt/lattice.js";
import type { NodeId } from "../../../src/core/ports.js";
import { partitionOf } from "../../../src/core/ring/layout.js";
import { SIM_EPOCH_MS } from "../../../src/sim/clock.js";
import type { SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";
import { BUCKET, IndexedCluster, putOf } from "../indexed-cluster.js";

export const KEY = { bucket: BUCKET, key: utf8("k") } as const;
export const READ = { ...KEY, level: "QUORUM", timeoutMs: 2000, hedge: DEFAULT_HEDGE, readRepair: true } as const;
export const HOUR_MS = 3_600_000;

export class ExpiringCluster extends IndexedCluster {
  /** The owner that proposes the changes of `k`, and another owner. */
  readonly proposer: NodeId;
  readonly other: NodeId;

  /** Nothing is swept, unless the options have limits of their own. */
  constructor(options: Partial<SimClusterOptions> = {}, settings: Partial<BucketConfig> = {}) {
    super(
      { partitions: 4, limits: { tombstoneCollectionIntervalMs: HOUR_MS }, ...options },
      { isAgreed: true, ...settings },
    );
    const { owners, partitions } = this.layout;
    [this.proposer, this.other] = (owners[0]?.[partitionOf(partitions, tokenOf(KEY.key))] ?? []) as [NodeId, NodeId];
  }

  /** The true time after this delay, in milliseconds since 1970. */
  timeIn(delayMs: number): number {
    return SIM_EPOCH_MS + Math.floor(this.clock.nowMs()) + delayMs;
  }

  /** Writes `k`, and returns "ok" or the kind of the failure. */
  set(json: unknown, ttlMs?: number, options: Partial<WriteRequest> = {}): string {
    const outcome = this.write(this.other, { ...putOf("k", json, ttlMs && this.timeIn(ttlMs)), ...options });
    return outcome.ok ? "ok" : outcome.failure.kind;
  }

  view(options: Partial<ReadRequest> = {}): View {
    const outcome = this.read(this.other, { ...READ, ...options });
    assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
    return outcome.view;
  }

  get(options: Partial<ReadRequest> = {}): unknown {
    return jsonIn(this.view(options));
  }

  /** Sets all clocks back by an hour, and lets the nodes get used to that. */
  setClocksBack(): void {
    this.run(100);
    for (const id of this.ids) this.nodeClock(id).jump(-HOUR_MS);
    this.run(3000);
  }
}

export function jsonIn({ contents: [content] }: View): unknown {
  return content && JSON.parse(textOf(content.value) as string);
}
