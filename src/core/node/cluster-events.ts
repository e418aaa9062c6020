/**
 * Which parts of a node hear of a change in the cluster, and in which order.
 */

import type { NodeId } from "../ports.js";
import type { Topology } from "../ring/topology.js";
import type { NodeDeps } from "./wiring.js";

/** Tells the parts that a peer is up that was down, or had never responded. */
export function onPeerUp({ background, coordinators, tokens, pubsub }: NodeDeps, peer: NodeId, nowMs: number): void {
  background.catchUp.onUp(peer);
  background.antiEntropy.wake(peer);
  tokens.exchange.compare(peer);
  pubsub.remind(peer);
  background.hintDelivery.onUp(peer);
  coordinators.breaker.onUp(peer, nowMs);
  coordinators.single.replicaLag.onUp(peer, nowMs);
}

/** Tells the parts that the ring has another topology. Its step may be the same, for example after a new bucket. */
export function onTopology(
  { incarnation, local, background, agreement, indexes, feeds }: NodeDeps,
  previous: Topology,
): void {
  // This may close a bucket, which the other parts must not use from now on.
  background.missedConversions.follow();
  local.merkle.addPlacements();
  background.schedule.follow();
  feeds.journals.follow();
  feeds.upkeep.wake();
  incarnation.follow(previous);
  background.antiEntropy.onTopology();
  indexes.upkeep.follow();
  agreement.closedBuckets.follow();
  background.bucketPurge.follow(previous);
}

/** Tells the parts that the topology has gone on to a later step. */
export function onStep({ background, agreement }: NodeDeps, previous: Topology): void {
  agreement.join.follow(previous);
  background.moves.wake();
}
