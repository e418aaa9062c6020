/** Three simulated regions with round trips of 70 (us–eu), 140 (us–ap) and 220 ms (eu–ap), and the bytes between them. */
import assert from "node:assert/strict";
import type { Level } from "../../../../src/core/config/limits.js";
import { locate } from "../../../../src/core/coordinator/locate.js";
import type { Failed, WriteOutcome, WriteRequest } from "../../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../../src/core/crdt/operation.js";
import type { Message } from "../../../../src/core/rpc/messages.js";
import type { SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../../src/util/bytes.js";
import { QUORUM, TransactionCluster, textIn } from "../../agreement/transactions/transaction-cluster.js";
import { type Crossing, messageIn, watchCrossings } from "../datacenter-cluster.js";

export const REGIONS = ["us", "eu", "ap"] as const;
export type Region = (typeof REGIONS)[number];
export const US_EU_MS = 70;

/** The messages that an idle cluster sends too. */
const IDLE: ReadonlySet<Message["kind"]> = new Set(["ping", "pong", "push-pull", "push-pull-reply"]);

export function putOp(value: string, expiresAtMs?: number): Op {
  return { kind: "put", contentType: "application/json", value: utf8(value), expiresAtMs };
}

/** Returns an outcome that must be a success. */
export function succeeded<Outcome extends { readonly ok: boolean }>(outcome: Outcome): Extract<Outcome, { ok: true }> {
  assert.ok(outcome.ok, (outcome as Partial<Failed>).failure?.detail);
  return outcome as Extract<Outcome, { ok: true }>;
}

/** The nodes are dealt out in turn: n1 is in us, n2 in eu, n3 in ap, n4 in us again. */
export class ThreeRegions extends TransactionCluster {
  private readonly crossings: Crossing[];

  constructor(options: Partial<SimClusterOptions> = {}) {
    super({
      nodes: 9,
      place: (index) => ({ datacenter: REGIONS[index % REGIONS.length] as Region, rack: `r${index}` }),
      replication: { us: 3, eu: 3, ap: 3 },
      distanceMs: { us: { eu: 35, ap: 70 }, eu: { ap: 110 } },
      bucket: {},
      types: ["counter", "set", "row", "row of counter"],
      ...options,
      buckets: { accounts: { isAgreed: true }, ...options.buckets },
      limits: { pingIntervalMs: 1000, peerSilenceMsMax: 3200, ...options.limits },
    });
    this.crossings = watchCrossings(this);
    this.startAll(5000);
  }

  regionOf(node: string): Region {
    return REGIONS[this.ids.indexOf(node) % REGIONS.length] as Region;
  }

  nodesIn(region: Region): string[] {
    return this.ids.filter((node) => this.regionOf(node) === region);
  }

  isolate(region: Region): void {
    this.network.partition([this.nodesIn(region), this.ids.filter((node) => this.regionOf(node) !== region)]);
  }

  replicasOf(bucket: string, key: string): string[] {
    const { replicas } = locate(this.partsOf("n1").coordinators.single, { bucket, key: utf8(key) });
    return replicas.map(({ node }) => node);
  }

  requestOf(bucket: string, key: string, op: Op, more: Partial<WriteRequest> = {}): WriteRequest {
    return { bucket, key: utf8(key), op, context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: 2000, ...more };
  }

  change(at: string, bucket: string, key: string, op: Op, more: Partial<WriteRequest> = {}): WriteOutcome {
    return succeeded(this.write(at, this.requestOf(bucket, key, op, more)));
  }

  valueAt(at: string, bucket: string, key: string, level: Level = "QUORUM"): string | undefined {
    return textIn(succeeded(this.read(at, { ...QUORUM, bucket, key: utf8(key), level })).view);
  }

  msOf(work: () => unknown): number {
    const beganMs = this.clock.nowMs();
    work();
    return this.clock.nowMs() - beganMs;
  }

  /** The frames that have left their region during some work and the second after it, without those of membership. */
  crossingsOf(work: () => unknown): Crossing[] {
    this.crossings.length = 0;
    work();
    this.run(1000);
    return this.crossings.filter((crossing) => !IDLE.has(messageIn(crossing).message.kind));
  }

  /** The bytes of those frames. Anti-entropy counts only as far as it moves records. */
  bytesOf(work: () => unknown): number {
    const isComparison = (crossing: Crossing) => /^sync-(shared|blocks)/.test(messageIn(crossing).message.kind);
    return this.crossingsOf(work).reduce((sum, each) => sum + (isComparison(each) ? 0 : each.frame.length), 0);
  }
}
