/**
 * The bucket that a rewind compares and corrects. A record is read just before it is written, and again afterwards.
 * Only that second read decides whether it is right, so no checkpoint is needed to run a rewind again.
 */
import { randomUUID } from "node:crypto";
import type { ClusterStatus } from "../../api/reports/reports.js";
import { KEY64 } from "../../client/batch.js";
import { wholeBucketLevel } from "../bucket/clear.js";
import { bucketSettingsIn } from "../connection/bucket-names.js";
import type { Cluster } from "../connection/cluster.js";
import type { Write } from "../export/exported.js";
import { type Address, BucketReader } from "../export/from-cluster.js";
import { needsIdempotencyKey } from "../import/batches.js";
import { type Item, itemOf, type Sender } from "../import/sender.js";
import { type Correction, correctionsOf } from "./corrections.js";
import type { PastRecord } from "./walk.js";

export interface Comparison extends PastRecord {
  readonly present: readonly Write["content"][];
  /** Undefined if there is no value, which an agreed write takes as its condition. */
  readonly context?: string | undefined;
  readonly corrections: readonly Correction[];
}

const ATTEMPTS_MAX = 3;
const STILL_DIFFERENT = "it differs again after each write: stop the bucket's writers, and check this machine's clock";

export class LiveBucket {
  readonly settings: ClusterStatus["defaults"];
  readonly level: string;
  readonly reader: BucketReader;

  constructor(
    cluster: Cluster,
    status: ClusterStatus,
    readonly name: string,
    level: string | undefined,
  ) {
    this.settings = bucketSettingsIn(status, name);
    this.level = wholeBucketLevel(status, name, level);
    this.reader = new BucketReader(cluster, name, this.settings, this.level);
  }

  async *compare(records: readonly PastRecord[]): AsyncGenerator<Comparison> {
    const pasts = new Map(records.map(({ address, past }) => [address, past]));
    for await (const { address, writes, context } of this.reader.readEach([...pasts.keys()])) {
      const past = pasts.get(address) as PastRecord["past"];
      const present = writes.map(({ content }) => content);
      const corrections = correctionsOf(this.reader.type, present, past);
      yield { address, past, present, corrections, context: present.length === 0 ? undefined : context };
    }
  }

  /** Gives the records their past content. Returns those that still differ, each with the reason. */
  async correct(records: readonly PastRecord[], sender: Sender): Promise<(readonly [Address, string])[]> {
    const refusals = new Map<Address, string | undefined>();
    for (let attempt = 0, left = records; ; attempt++) {
      const differing: Omit<Comparison, "present">[] = [];
      for await (const { present, ...each } of this.compare(left))
        if (each.corrections.length > 0) differing.push(each);
      if (differing.length === 0 || attempt === ATTEMPTS_MAX)
        return differing.map(({ address }) => [address, refusals.get(address) ?? STILL_DIFFERENT]);

      // A batch writes a key once, so each further write of a record goes into another batch.
      for (let round = 0, due = differing; due.length > 0; round++) {
        const reasons = await sender.store(due.map((each) => this.itemOf(each, round)));
        for (const [index, { address }] of due.entries()) refusals.set(address, reasons[index]);
        due = due.filter(({ corrections }, index) => reasons[index] === undefined && corrections.length > round + 1);
      }
      left = differing;
    }
  }

  /** With the context or the version, a request that arrives twice or late removes nothing that was written since. */
  private itemOf({ address, context, corrections }: Omit<Comparison, "present">, round: number): Item {
    const { bucket, key = "", key64, sort } = address;
    const content = corrections[round] as Correction;
    const seen = this.settings.writes === "agreed" ? { version: context } : { context };
    if (content === "delete") return { bucket, key, [KEY64]: key64, sort, delete: true, ...seen };

    const write = { key, key64, sort, content };
    const idempotencyKey = needsIdempotencyKey(this.reader.type, write) ? randomUUID() : undefined;
    return { ...itemOf({ bucket, hasTtl: this.settings.ttlMs !== undefined }, write, idempotencyKey), ...seen };
  }
}
