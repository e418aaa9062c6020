/**
 * How a node stops without leaving the outcome of a write unknown at another node.
 *
 * A coordinator cannot tell what a silent replica has done. So a node that stops goes on responding until nobody counts
 * on it any more:
 *
 * 1. It finishes the agreed changes that it has begun as their proposer, and refuses further ones. Only then do
 *    coordinators turn to another proposer, because two proposers of one cell may lose track of a change. Before
 *    that, its own transactions get a moment to free their keys.
 * 2. It sends `stopping` to its peers. They take it for down, so their new requests do without it.
 * 3. Each peer replies when the requests that it had begun before have ended.
 *
 * A coordinator that is not a member is not waited for, so its writes may end with an unknown outcome.
 */

import { RequestTime } from "../../util/request-time.js";
import type { AgreedCells } from "../agreement/agreed-cells.js";
import type { Limits } from "../config/limits.js";
import type { Peers } from "../membership/peers.js";
import type { NodeId, World } from "../ports.js";
import type { Rpc } from "../rpc/rpc.js";

interface DrainDeps {
  readonly world: Pick<World, "clock" | "transport">;
  readonly limits: Pick<Limits, "peerSilenceMsMax">;
  readonly rpc: Pick<Rpc, "call">;
  readonly peers: Pick<Peers, "others" | "isAlive" | "announceStop" | "gossipFor">;
  readonly agreedCells: Pick<AgreedCells, "drain" | "isIdle">;
  readonly transactions: { readonly isIdle: boolean };
}

const CHECK_MS = 5;
/** The share of the time that transactions may take. Other nodes finish those that are left. */
const TRANSACTIONS_SHARE = 0.25;

/** Drains this node, which is about to stop. `onDrained` comes once, after `timeoutMs` at the latest. */
export function drain(deps: DrainDeps, timeoutMs: number, onDrained: () => void): void {
  const { world, rpc, peers, agreedCells, transactions } = deps;
  const time = new RequestTime(world.clock, timeoutMs);
  const waitUntil = (isDone: () => boolean, then: () => void) => {
    if (isDone() || time.elapsedMs >= timeoutMs) then();
    else world.clock.after(CHECK_MS, () => waitUntil(isDone, then));
  };
  const finished = new Set<NodeId>();
  // A peer that goes down meanwhile, or stops too, is not waited for.
  const awaited = () => peers.others.filter((peer) => peers.isAlive(peer) && !finished.has(peer));
  const tell = (peer: NodeId) =>
    rpc.call(peer, { kind: "stopping", gossip: peers.gossipFor(peer) }, time.remainingMs, () => finished.add(peer));
  const announce = () => {
    peers.announceStop();
    const told = awaited();
    for (const peer of told) tell(peer);
    waitUntil(() => !awaited().some((peer) => told.includes(peer)), onDrained);
  };
  waitUntil(
    () => transactions.isIdle || time.elapsedMs >= timeoutMs * TRANSACTIONS_SHARE,
    () => {
      agreedCells.drain();
      waitUntil(() => agreedCells.isIdle, announce);
    },
  );
}

/** A peer that stops, and waits for the requests that were running when it said so. */
interface StoppingPeer {
  /** The number of the last of these requests. */
  readonly last: number;
  running: number;
  reply(): void;
}

/** Stands for this node among the peers that wait. */
const OWN_WAIT = Symbol("own wait");

/** Counts the running requests of clients, and tells stopping peers when the requests that they wait for have ended. */
export class RunningRequests {
  private running = 0;
  private last = 0;
  private readonly stoppingPeers = new Map<NodeId | typeof OWN_WAIT, StoppingPeer>();

  get isEmpty(): boolean {
    return this.running === 0;
  }

  /** Returns the number of the request, for `end`. */
  begin(): number {
    this.running++;
    return ++this.last;
  }

  end(request: number): void {
    this.running--;
    if (this.stoppingPeers.size === 0) return;
    for (const [node, peer] of this.stoppingPeers) {
      if (request > peer.last || --peer.running > 0) continue;
      this.stoppingPeers.delete(node);
      peer.reply();
    }
  }

  /** Calls `reply` when all requests that are running now have ended. */
  onStopping(node: NodeId | typeof OWN_WAIT, reply: () => void): void {
    if (this.isEmpty) reply();
    else this.stoppingPeers.set(node, { last: this.last, running: this.running, reply });
  }

  /** The same for a part of this node. A later call takes the place of one that still waits. */
  afterRunning(onEnded: () => void): void {
    this.onStopping(OWN_WAIT, onEnded);
  }

  /** Whether a peer has said that it stops, and still waits for this node's reply. */
  isAwaitedBy(node: NodeId): boolean {
    return this.stoppingPeers.has(node);
  }
}
