/**
 * How coordinators see the other nodes: which of them are worth asking, and which messages they understand.
 */

import type { CircuitBreaker } from "../coordinator/circuit-breaker.js";
import type { CoordinatorParts } from "../coordinator/coordinator.js";
import { expiryRefusalFor } from "../coordinator/expire.js";
import type { MemberAbilities } from "../membership/member-abilities.js";
import type { Peers } from "../membership/peers.js";
import type { Clock, NodeId } from "../ports.js";

interface ViewParts {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly peers: Pick<Peers, "isAlive" | "can" | "hasHad">;
  readonly memberAbilities: Pick<MemberAbilities, "lacking">;
  readonly breaker: Pick<CircuitBreaker, "isOpen">;
  /** Whether a peer that stops waits for the end of this node's running requests. */
  readonly isAwaitedBy: (peer: NodeId) => boolean;
}

type ReplicaView = Pick<
  CoordinatorParts,
  | "isAlive"
  | "isDraining"
  | "canCheckClock"
  | "canAgree"
  | "isBeforeAgreement"
  | "canReadReverse"
  | "canEditRedis"
  | "expiryRefusal"
>;

export function replicaViewOf({ self, clock, peers, memberAbilities, breaker, isAwaitedBy }: ViewParts): ReplicaView {
  return {
    isAlive: (node) => peers.isAlive(node) && !breaker.isOpen(node, clock.nowMs()),
    isDraining: (node) => isAwaitedBy(node) && peers.can(node, "stopping"),
    canCheckClock: (node) => node !== self && peers.can(node, "clock-check"),
    canAgree: (node) => peers.can(node, "agreement"),
    isBeforeAgreement: (node) => !peers.hasHad(node, "agreement"),
    canReadReverse: (node) => peers.can(node, "reverse-range"),
    canEditRedis: (node) => peers.can(node, "redis"),
    expiryRefusal: () => expiryRefusalFor(memberAbilities.lacking("agreed-expiry")),
  };
}
