/**
 * Mixes of requests: the workloads A to F of YCSB (Cooper and others 2010), and the drawing of their requests.
 */

import { pageToken } from "../../api/wire/page-token.js";
import { NO_BYTES, utf8 } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import { below, fraction, type Random } from "../../util/seeded-random.js";
import { type DrawKey, drawKey, keyName, type LoadPlan, type Mix } from "./plan.js";
import type { LoadRequest } from "./sender.js";

export const MIXES: Readonly<Record<string, Mix>> = {
  A: { readShare: 0.5 },
  B: { readShare: 0.95 },
  C: { readShare: 1 },
  D: { readShare: 0.95, reads: "latest", writes: "insert" },
  E: { readShare: 0.95, reads: "scan", writes: "insert" },
  F: { readShare: 0.5, writes: "read-modify-write" },
  reads: { readShare: 1 },
  writes: { readShare: 0 },
};

/** The longest scan of YCSB's workload E. All lengths up to it are equally probable. */
export const SCAN_KEYS_MAX = 100;

/** The `after` of a listing that begins with the key of this rank. */
export function scanStart(bucket: string, rank: number): string {
  // Listings count tokens from 0.
  const token = tokenOf(utf8(keyName(rank))) + 2n ** 63n;
  return pageToken(bucket, { token, key: NO_BYTES, sort: NO_BYTES });
}

/** Draws the requests of a plan. */
export class Requests {
  private readonly keyOf: DrawKey;
  private readonly value: Buffer;
  /** The rank of the next new key. */
  private nextRank: number;
  /** All keys up to this rank are written, or their writes have failed. */
  private latestRank: number;
  /** Inserts that have ended before one with a lower rank. */
  private readonly early = new Set<number>();

  constructor(
    private readonly plan: LoadPlan,
    private readonly random: Random,
  ) {
    this.keyOf = drawKey(plan.distribution, plan.keys);
    // Letters, so that a value is readable when a person looks at it.
    this.value = Buffer.from(Array.from({ length: plan.valueBytes }, () => 97 + below(random, 26)));
    this.nextRank = plan.arrivals.kind === "each" ? 0 : plan.keys;
    this.latestRank = this.nextRank - 1;
  }

  /** Draws the next request. With `isFloor` it goes to the floor, which takes reads only. */
  next(isFloor: boolean): LoadRequest {
    const { plan, random, value } = this;
    const target = below(random, plan.urls.length);
    if (plan.arrivals.kind === "each") return { target, rank: this.nextRank++, value };
    const isRead = fraction(random) < plan.readShare || isFloor;
    if (!isRead && plan.writes === "insert") return { target, rank: this.nextRank++, value };
    const rank = this.keyOf(random);
    if (!isRead) return { target, rank, value };
    if (plan.reads === "scan") return { target, rank, value: undefined, scanKeys: 1 + below(random, SCAN_KEYS_MAX) };
    return { target, rank: plan.reads === "latest" ? this.latestRank - rank : rank, value: undefined };
  }

  /** A new key is read only when its insert has ended. */
  onEnded({ rank }: LoadRequest): void {
    if (rank <= this.latestRank) return;
    this.early.add(rank);
    while (this.early.delete(this.latestRank + 1)) this.latestRank++;
  }
}
