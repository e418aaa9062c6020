/**
 * The `ttl` for a value that the function of an `update` or a transaction has made from one that it has read, if the call
 * names none. A plain put would get its bucket's `ttl`. That would make a one-time code permanent in a bucket without
 * one, and would cut a longer life short in a bucket with one.
 */

import { badRequest } from "../errors.js";
import { learnBuckets } from "../requests/cluster-call.js";
import type { CallBounds } from "../requests/operation.js";
import type { ClientDeps } from "../shared.js";
import type { Address } from "../types/address.js";
import type { PutOptions } from "../types/options.js";
import { Renewal } from "../values/expiry.js";

export function namesExpiry({ ttl, expiresAt }: Pick<PutOptions, "ttl" | "expiresAt">): boolean {
  return (ttl ?? expiresAt ?? undefined) !== undefined;
}

/**
 * The result is a renewal or `none`, so a bucket whose `ttl` has just changed cannot turn one into the other.
 * Keeping the expiry would be a guess too, because a program may mean to confirm a reservation.
 */
export async function successorTtl(
  deps: ClientDeps,
  call: "update" | "tx.put",
  { bucket, key }: Address,
  expiresAt: Date | undefined,
  bounds: CallBounds,
): Promise<Renewal | "none"> {
  if (expiresAt === undefined) return "none";
  const { knownNodes, clock, world } = deps;
  // A bucket that the cluster file has got since the client has learned the cluster is not known yet.
  if (!knownNodes.knows(bucket)) await learnBuckets(deps, bounds);
  const ttlMs = knownNodes.ttlMsOf(bucket);
  const nowUs = clock.estimateUs(clock.times());
  const nowMs = nowUs === undefined ? world.wallMs() : nowUs / 1000;
  if (ttlMs !== undefined) return new Renewal(expiresAt.getTime() > nowMs + ttlMs ? "keep" : `${ttlMs}ms`);
  throw badRequest(
    `${call}: the key ${JSON.stringify(key)} in the bucket ${bucket} expires, and the call does not say what becomes of that; pass ttl: 'keep' to keep the expiry, ttl: 'none' to make the key permanent, or a new ttl`,
  );
}
