/** A simulated cluster with one node in each region, in which time is counted in round trips. */
import assert from "node:assert/strict";
import { acceptorsOf } from "../../../src/core/agreement/proposer.js";
import { locate } from "../../../src/core/coordinator/locate.js";
import type { SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { keyOf, kindOf, TransactionCluster } from "./transactions/transaction-cluster.js";

type Outcome = Parameters<typeof kindOf>[0];

export class Regions extends TransactionCluster {
  private serial = 0;

  constructor(
    readonly roundTripMs = 200,
    options: Partial<SimClusterOptions> = {},
  ) {
    const nodes = options.nodes ?? 3;
    const regions = Array.from({ length: nodes - (options.spares ?? 0) }, (_, index) => [`dc${index}`, 1]);
    super({
      partitions: 8,
      place: (index) => ({ datacenter: `dc${index}`, rack: "r" }),
      replication: Object.fromEntries(regions),
      distanceMs: roundTripMs / 2,
      ...options,
    });
    this.startAll(2000 + 30 * roundTripMs);
  }

  storageKeyOf(key: string): Uint8Array {
    return locate(this.partsOf("n1").coordinators.single, keyOf(key)).storageKey;
  }

  /** A new key, whose first replica is another node than `at`. */
  newKey(at: string): string {
    const firstOf = (key: string) => acceptorsOf(this.member("n1").ring, this.storageKeyOf(key)).prepareSet[0];
    const keys = Array.from({ length: 50 }, () => `key-${this.serial++}`);
    return keys.find((key) => firstOf(key) !== at) as string;
  }

  /** How many round trips in a row some requests take. They must succeed. */
  roundTripsOf(...requests: readonly (() => Outcome)[]): number {
    const beganMs = this.clock.nowMs();
    for (const request of requests) assert.equal(kindOf(request()), "ok");
    return Math.round((this.clock.nowMs() - beganMs) / this.roundTripMs);
  }
}
