/**
 * Logs how many old records of a restored disk were removed, and why. There may be millions, so they are summed up.
 */

import type { Cancel, Clock, Log } from "../ports.js";
import { bucketIn } from "../replica/storage-keys.js";
import { publicNameOf } from "../ring/generations.js";
import type { Removal } from "./doubtful-fate.js";

const INTERVAL_MS = 1000;

const OUTCOMES: Readonly<Record<Removal, string>> = {
  discard: "discarded, because the other replicas have deleted or changed them since, and know of no lost data",
  "shelve-accepted-loss":
    "shelved, because the other replicas lack them, and a loss of data was accepted since: see `murmur shelf list`",
  "shelve-no-witness":
    "shelved, because the other replicas lack them, but may all have lost their data since: see `murmur shelf list`",
};

export class RemovalLog {
  /** What was removed since the last lines. */
  private readonly sums = new Map<Removal, { records: number; readonly buckets: Set<string> }>();
  private cancelFlush: Cancel | undefined;

  constructor(private readonly deps: { readonly clock: Clock; readonly log: Log }) {}

  add(removal: Removal, storageKey: Uint8Array): void {
    const sum = this.sums.getOrInsertComputed(removal, () => ({ records: 0, buckets: new Set() }));
    sum.records++;
    sum.buckets.add(publicNameOf(bucketIn(storageKey)));
    this.cancelFlush ??= this.deps.clock.after(INTERVAL_MS, () => this.flush());
  }

  flush(): void {
    this.cancelFlush?.();
    this.cancelFlush = undefined;
    for (const [removal, { records, buckets }] of this.sums) {
      const subject =
        records === 1 ? "1 old record of this restored disk was" : `${records} old records of this restored disk were`;
      this.deps.log.warn(`${subject} ${OUTCOMES[removal]}`, { records, buckets: [...buckets].sort().join(", ") });
    }
    this.sums.clear();
  }
}
