/**
 * Chooses the queue (ticket-queue.ts) in which a request waits, and reaches it.
 *
 * That is this node's own queue, which costs no message, unless one of the keys has had a conflict lately. Then all nodes
 * ask the same one, the *keeper*. It only hands out tickets: each request stays with its coordinator, so the death of a
 * keeper leaves no outcome unknown.
 */

import { TransientMap } from "../../../util/transient-map.js";
import type { CoordinatorDeps } from "../../coordinator/deps.js";
import type { NodeId } from "../../ports.js";
import type { MessageOf } from "../../rpc/messages.js";
import type { Rpc } from "../../rpc/rpc.js";
import { TicketQueue, type TicketReply, type TicketRequest } from "./ticket-queue.js";

/** For how long a key counts as contended, and how many keys do at most. */
const CONTENDED_MS = 3000;
const CONTENDED_MAX = 10_000;
/** The least time between two announcements of contended keys to all nodes. */
const ANNOUNCE_MS = 250;
/** How often a request that waits looks whether its keeper is still up. */
const WATCH_MS = 100;
/** The weight of the latest attempt in the usual time of attempts. */
const LATEST_SHARE = 0.25;

export interface TicketPeers {
  readonly rpc: Pick<Rpc, "call" | "tell">;
  readonly others: readonly NodeId[];
  readonly isConnected: (node: NodeId) => boolean;
}

type TicketDeps = Pick<CoordinatorDeps, "self" | "clock" | "later" | "isAlive" | "replicaLag" | "roundTripMsTo">;

export class Tickets {
  private readonly queue: TicketQueue;
  /** How long this node's recent commits have taken since their tickets were granted. */
  usualMs = 0;
  private readonly contendedUntil = new TransientMap<string, number>();
  /** The calls for whose next runs another node keeps the keys, as it has told this one. */
  private readonly expected = new TransientMap<string, NodeId>();
  private announcedMs = Number.NEGATIVE_INFINITY;
  private lastNumber: number;

  /** Without `peers`, all requests wait in this node's queue. */
  constructor(
    private readonly deps: TicketDeps,
    private readonly peers?: TicketPeers,
  ) {
    this.queue = new TicketQueue(deps);
    // A keeper may still have tickets of this node's former process.
    this.lastNumber = Math.max(0, Math.floor(deps.clock.wallMs())) * 100;
  }

  onRequest(
    from: NodeId,
    request: MessageOf<"take-ticket" | "end-ticket" | "contended-keys">,
    reply: (reply: TicketReply) => void,
  ): void {
    if (request.kind === "take-ticket") this.queue.take(from, request, reply);
    else if (request.kind === "end-ticket") this.queue.end(from, request);
    else this.noteContended(request.names);
  }

  newNumber(): number {
    return ++this.lastNumber;
  }

  noteDuration(durationMs: number): void {
    this.usualMs += (durationMs - this.usualMs) * (this.usualMs === 0 ? 1 : LATEST_SHARE);
  }

  /** The round trip to the farthest of these nodes. */
  farthestMsOf(nodes: readonly NodeId[]): number {
    return Math.max(0, ...nodes.map((node) => this.deps.roundTripMsTo(node)));
  }

  noteContended(names: readonly string[]): void {
    for (const name of names) {
      this.contendedUntil.set(name, this.deps.clock.nowMs() + CONTENDED_MS);
      if (this.contendedUntil.size > CONTENDED_MAX) this.contendedUntil.deleteOldest();
    }
  }

  /** Tells all nodes of contended keys, since one whose requests always win would never notice. */
  announce(names: readonly string[]): void {
    const nowMs = this.deps.clock.nowMs();
    if (nowMs < this.announcedMs + ANNOUNCE_MS) return;
    this.announcedMs = nowMs;
    for (const peer of this.peers?.others ?? []) {
      if (this.isUsable(peer)) this.peers?.rpc.tell(peer, { kind: "contended-keys", names });
    }
  }

  keeperOf(names: readonly string[], candidates: readonly NodeId[]): NodeId {
    const { self, replicaLag } = this.deps;
    if (!names.some((name) => this.isContended(name))) return self;
    return candidates.find((node) => node === self || (this.isUsable(node) && !replicaLag.isLate(node))) ?? self;
  }

  /** `done` is called once. It gets undefined if the keeper has refused, or was silent for `timeoutMs`. */
  take(keeper: NodeId, request: TicketRequest, timeoutMs: number, done: (reply?: TicketReply) => void): void {
    const { self, clock } = this.deps;
    const contended = request.keys.flatMap(({ name }) => (this.isContended(name) ? name : []));
    const onReply = (reply?: TicketReply) => {
      // Requests that take tickets have no conflicts, so their keys stay contended for as long as they have to wait.
      if (reply?.isContended) this.noteContended(contended);
      done(reply);
    };
    if (keeper === self) return this.queue.take(self, request, onReply);
    const call = request.caller?.name ?? "";
    const isExpected = this.expected.get(call) === keeper && !request.hasLost;
    this.expected.delete(call);
    // Such a call has its ticket already, and all others would wait for this round trip.
    if (isExpected) {
      this.peers?.rpc.tell(keeper, request);
      return onReply({ kind: "ticket-reply", status: "granted", isContended: true });
    }
    let isOver = false;
    const end = (reply?: TicketReply) => {
      if (isOver) return;
      isOver = true;
      cancelWatch();
      if (reply?.status === "granted" && request.hasLost && call !== "") {
        this.expected.set(call, keeper);
        clock.after(request.holdMs, () => this.expected.delete(call));
      }
      onReply(reply);
    };
    const watch = () => {
      if (this.isUsable(keeper)) cancelWatch = clock.after(WATCH_MS, watch);
      else end({ kind: "ticket-reply", status: "again", isContended: true });
    };
    let cancelWatch = clock.after(WATCH_MS, watch);
    this.peers?.rpc.call(keeper, request, timeoutMs, (reply) =>
      end(reply?.kind === "ticket-reply" ? reply : undefined),
    );
  }

  end(keeper: NodeId, request: MessageOf<"end-ticket">): void {
    if (keeper === this.deps.self) this.queue.end(keeper, request);
    else if (this.peers?.isConnected(keeper)) this.peers.rpc.tell(keeper, request);
  }

  isContended(name: string): boolean {
    const untilMs = this.contendedUntil.get(name);
    return untilMs !== undefined && untilMs > this.deps.clock.nowMs();
  }

  private isUsable(peer: NodeId): boolean {
    return this.peers?.isConnected(peer) === true && this.deps.isAlive(peer);
  }
}
