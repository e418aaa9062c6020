/**
 * The plan of a load test: which requests are sent, how many and for how long. The same plan with the same seed gives
 * the same requests at the same times.
 */

import { assert } from "../../util/assert.js";
import { below, fraction, type Random } from "../../util/seeded-random.js";
import { lowerBound } from "../../util/sorted.js";

/**
 * When requests are due.
 *
 * `poisson`: an open loop at a given rate, independent of the responses.
 * `closed`: a closed loop, always with as many requests under way as allowed. It finds the highest throughput of a
 * cluster, but says nothing about latency.
 * `each`: one write for every key, as fast as `closed`.
 */
type Arrivals =
  { readonly kind: "poisson"; readonly perSecond: number } | { readonly kind: "closed" } | { readonly kind: "each" };

export type Distribution = "uniform" | "zipfian";

/**
 * One of the things between which a run alternates: the cluster with a hedging policy (undefined: the bucket's own), or
 * the floor of this machine (floor.ts).
 */
export type Side = { readonly kind: "cluster"; readonly hedge?: string | undefined } | { readonly kind: "floor" };

export const SLOT_MS = 1000;

/** A second of the schedule. All requests that are due in it go to one side. */
export interface Slot {
  /** The index of the slot's side in the plan. */
  readonly side: number;
  /** The round in which the slot's requests count, or undefined if they only warm up. */
  readonly round: number | undefined;
}

/** The kinds of requests; see mix.ts. */
export interface Mix {
  /** The share of reads, from 0 (writes only) to 1 (reads only). */
  readonly readShare: number;
  /**
   * What is read: by default one key. With `latest` the newest keys are the most popular; `scan` reads a range of keys
   * with their values.
   */
  readonly reads?: "latest" | "scan" | undefined;
  /**
   * What is written: by default an existing key. `insert` writes a new key; `read-modify-write` is a read and then a
   * write, timed as one.
   */
  readonly writes?: "insert" | "read-modify-write" | undefined;
}

export interface LoadPlan extends Mix {
  /** Base URLs of the nodes. */
  readonly urls: readonly string[];
  /**
   * `client`: through `MurmurClient`, which chooses the node and hedges by itself.
   * `http`: plain HTTP to a random one of `urls`, and to no other node.
   */
  readonly via: "client" | "http";
  /** The option `datacenter` of the client. */
  readonly datacenter?: string | undefined;
  /** The access token, or undefined if none is needed. */
  readonly token?: string | undefined;
  /** The certificate authorities that sign the certificates of the nodes (PEM), for `https://`. */
  readonly ca?: string | undefined;
  readonly bucket: string;
  /** The number of different keys. Inserts add keys with the ranks from this one on. */
  readonly keys: number;
  readonly distribution: Distribution;
  readonly valueBytes: number;
  /** The consistency level of reads, and below that of writes. Undefined stands for the bucket's own. */
  readonly readLevel?: string | undefined;
  readonly writeLevel?: string | undefined;
  /** Whether gets and puts are calls of sessions, if `via` is `client`. */
  readonly inSessions?: boolean | undefined;
  /** What is measured. The default is the cluster, with the bucket's hedging policy. */
  readonly sides?: readonly Side[];
  /** One slot for each second of `lastingMs`. By default all requests go to the first side, and count. */
  readonly slots?: readonly Slot[];
  readonly arrivals: Arrivals;
  /** The time in which requests become due. After it, the run waits for the last responses. */
  readonly lastingMs: number;
  /** A request without a response is given up after this time. */
  readonly timeoutMs: number;
  /** The most requests under way at the same time. Above it, a request that is due waits, and its wait counts. */
  readonly underWayMax: number;
  readonly seed: number | string;
}

/** The exponent of Zipf's law in the workloads of YCSB. */
export const ZIPF_EXPONENT = 0.99;

/** The most keys of a plan. A Zipf distribution needs a table with an entry for each key. */
export const KEYS_MAX = 1_000_000;

/**
 * The key with this rank; 0 is the most popular. The hash of the key spreads popular keys over the nodes. The bucket may
 * have the user's own keys too, so the name is one that only the bench uses.
 */
export function keyName(rank: number): string {
  return `murmur-bench-${rank}`;
}

/** The times at which requests are due, in order, in milliseconds since the start. */
export interface Schedule {
  /** The next of these times; undefined after the last one. `nowMs` is the present time. */
  next(nowMs: number): number | undefined;
}

export function scheduleOf({ arrivals, lastingMs, keys }: LoadPlan, random: Random): Schedule {
  switch (arrivals.kind) {
    case "poisson":
      return poisson(random, arrivals.perSecond, lastingMs);
    case "closed":
      return { next: (nowMs) => (nowMs < lastingMs ? nowMs : undefined) };
    case "each":
      return atOnce(keys);
  }
}

/** The schedule of many independent clients. The gaps are exponentially distributed, so bursts are included. */
export function poisson(random: Random, perSecond: number, lastingMs: number): Schedule {
  assert(perSecond > 0, "the rate is positive");
  const meanGapMs = 1000 / perSecond;
  let dueMs = 0;
  return {
    next: () => {
      dueMs -= Math.log(1 - fraction(random)) * meanGapMs;
      return dueMs < lastingMs ? dueMs : undefined;
    },
  };
}

function atOnce(count: number): Schedule {
  let made = 0;
  return { next: (nowMs) => (made++ < count ? nowMs : undefined) };
}

/** Draws the rank of a key: 0 is the most popular. */
export type DrawKey = (random: Random) => number;

/** `uniform`: all keys are equally probable. `zipfian`: a few popular keys get most requests, as in YCSB. */
export function drawKey(distribution: Distribution, keys: number): DrawKey {
  assert(Number.isInteger(keys) && keys > 0 && keys <= KEYS_MAX, "there is at least one key, and a table holds them");
  return distribution === "uniform" ? (random) => below(random, keys) : zipfian(keys);
}

/**
 * An exact Zipf distribution, by binary search in the summed probabilities. The usual formula (Gray and others 1994)
 * needs no table, but is only an approximation.
 */
function zipfian(keys: number): DrawKey {
  const sums = new Float64Array(keys);
  let sum = 0;
  for (let rank = 0; rank < keys; rank++) {
    sum += (rank + 1) ** -ZIPF_EXPONENT;
    sums[rank] = sum;
  }
  return (random) => {
    const drawn = fraction(random) * sum;
    return lowerBound(0, keys - 1, (rank) => (sums[rank] as number) <= drawn);
  };
}
