/**
 * How coordinators see the other nodes: which of them are worth asking, and which messages they understand.
 */

import type { CircuitBreaker } from "../coordinator/circuit-breaker.js";
import type { CoordinatorParts } from "../coordinator/coordinator.js";
import type { Peers } from "../membership/peers.js";
import type { Clock, NodeId } from "../ports.js";
import type { Ring } from "../ring/ring.js";
import { layoutForReads } from "../ring/topology.js";

interface ViewParts {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly ring: Pick<Ring, "layout" | "onTopology">;
  readonly peers: Pick<Peers, "isAlive" | "can" | "hasHad">;
  readonly breaker: Pick<CircuitBreaker, "isOpen">;
  /** Whether a peer that stops waits for the end of this node's running requests. */
  readonly isAwaitedBy: (peer: NodeId) => boolean;
}

type ReplicaView = Pick<
  CoordinatorParts,
  | "isAlive"
  | "isDraining"
  | "canCheckClock"
  | "haveOwnersChangedSince"
  | "canAgree"
  | "isBeforeAgreement"
  | "canReadConditionally"
  | "canReadReverse"
  | "canStripRanges"
  | "canMakeFurther"
  | "canEditRedis"
>;

const US_PER_MS = 1000;

export function replicaViewOf(parts: ViewParts): ReplicaView {
  const { self, clock, ring, peers, breaker, isAwaitedBy } = parts;
  // This time is by the monotonic clock, so that a wall clock which was wrong at that moment has no lasting effect.
  let ownersChangedMs = clock.nowMs();
  ring.onTopology((previous) => {
    if (layoutForReads(previous).version !== ring.layout.version) ownersChangedMs = clock.nowMs();
  });
  return {
    isAlive: (node) => peers.isAlive(node) && !breaker.isOpen(node, clock.nowMs()),
    isDraining: (node) => isAwaitedBy(node) && peers.can(node, "stopping"),
    canCheckClock: (node) => node !== self && peers.can(node, "clock-check"),
    haveOwnersChangedSince: (timeUs) => timeUs < (clock.wallMs() - (clock.nowMs() - ownersChangedMs)) * US_PER_MS,
    canAgree: (node) => peers.can(node, "agreement"),
    isBeforeAgreement: (node) => !peers.hasHad(node, "agreement"),
    canReadConditionally: (node) => node === self || peers.can(node, "same-state"),
    canReadReverse: (node) => peers.can(node, "reverse-range"),
    canMakeFurther: (node) => peers.can(node, "further-changes"),
    canStripRanges: (node) => peers.can(node, "stripped-ranges"),
    canEditRedis: (node) => peers.can(node, "redis"),
  };
}
