/**
 * Asks all nodes one question, within one topology version.
 *
 * Feeds and indexes are kept by each node for its own records, so their readers need all nodes and not the replicas of
 * one key. Which replies are enough is left to the caller. All of them are from the version at which this node is in
 * the end, so the caller can judge them by the ring as it is then.
 */

import { RequestTime } from "../../util/request-time.js";
import type { Cancel, Clock, NodeId } from "../ports.js";
import type { Ring } from "../ring/ring.js";
import type { Topology } from "../ring/topology.js";
import type { Refused, ReplyTo, Request, RequestOf } from "../rpc/messages.js";
import type { Rpc } from "../rpc/rpc.js";
import { type Allowance, fetchedBytesOf } from "./allowance.js";

export interface AskAllDeps {
  readonly clock: Clock;
  readonly ring: Pick<Ring, "self" | "topologyVersion" | "topology" | "members">;
  readonly rpc: Pick<Rpc, "call" | "topologyVersionOf">;
  readonly isAlive: (node: NodeId) => boolean;
}

export interface Question<Kind extends Request["kind"]> {
  requestFor(node: NodeId): RequestOf<Kind>;
  /** The timeout of the messages. A node that misses it is suspected of being down, so it must not be short. */
  readonly timeoutMs: number;
  /** How long to wait for late nodes. It is at most `timeoutMs`. */
  readonly patienceMs: number;
  /** A longer patience, which applies if the first one has ended without the replies of most nodes. */
  readonly patienceWithoutMajorityMs?: number;
  /** Whether the replies so far are enough, so that there is no need to wait for the others. */
  isEnough(replies: ReadonlyMap<NodeId, ReplyTo[Kind]>): boolean;
  /**
   * The nodes that have missed the patience of an earlier question, and have responded to none in time since. The
   * question keeps this set up to date. It asks these nodes too, but does not wait for them once most nodes have
   * responded.
   */
  readonly stalled?: Set<NodeId> | undefined;
  /** The memory for the replies. If one of them has no room, the question ends without any. */
  readonly allowance?: Allowance | undefined;
}

export interface AllReplies<Kind extends Request["kind"]> {
  readonly topology: Topology;
  /** All nodes that may have records. */
  readonly nodes: readonly NodeId[];
  readonly replies: ReadonlyMap<NodeId, ReplyTo[Kind]>;
  /** Why each other node has no reply, as words that follow its name: "is down". */
  readonly missing: ReadonlyMap<NodeId, string>;
}

/** The reason in `missing` for a node that was not asked. */
export const IS_DOWN = "is down";

/** The first wait for a node that is at another topology version. It doubles each time. */
const PAUSE_MS = 5;

/** The members of both layouts, and the nodes that leave but may still have records. */
export function nodesWithRecords({ members, topology }: AskAllDeps["ring"]): NodeId[] {
  return [...new Set([...members.map(({ id }) => id), ...topology.leaving])];
}

/** Asks the nodes that seem alive. `done` is called exactly once, at the end of the patience at the latest. */
export function askAll<Kind extends Request["kind"]>(
  deps: AskAllDeps,
  question: Question<Kind>,
  done: (all: AllReplies<Kind>) => void,
): void {
  new AskAll(deps, question, done).begin();
}

/** The replies of one topology version. */
interface Round<Kind extends Request["kind"]> {
  readonly topologyVersion: number;
  readonly nodes: readonly NodeId[];
  readonly replies: Map<NodeId, ReplyTo[Kind]>;
  readonly missing: Map<NodeId, string>;
  /** The nodes whose replies may still come. */
  readonly awaited: Set<NodeId>;
}

class AskAll<Kind extends Request["kind"]> {
  private readonly time: RequestTime;
  private readonly timers: Cancel[] = [];
  /** The present round, or undefined when the caller has its response. */
  private round: Round<Kind> | undefined;
  private patienceMs: number;

  constructor(
    private readonly deps: AskAllDeps,
    private readonly question: Question<Kind>,
    private readonly done: (all: AllReplies<Kind>) => void,
  ) {
    this.time = new RequestTime(deps.clock, question.timeoutMs);
    this.patienceMs = question.patienceMs;
  }

  begin(): void {
    this.timers.push(this.deps.clock.after(this.patienceMs, () => this.onOutOfPatience()));
    this.askRound();
  }

  private newRound(): Round<Kind> {
    const { ring } = this.deps;
    const nodes = nodesWithRecords(ring);
    const missing = new Map(nodes.map((node) => [node, "is late"]));
    return { topologyVersion: ring.topologyVersion, nodes, replies: new Map(), missing, awaited: new Set() };
  }

  private askRound(): void {
    const { ring, isAlive } = this.deps;
    const round = this.newRound();
    this.round = round;
    for (const node of round.nodes) {
      if (node === ring.self || isAlive(node)) this.ask(round, node, PAUSE_MS);
      else round.missing.set(node, IS_DOWN);
    }
    if (round.awaited.size === 0) this.finish(round);
  }

  private ask(round: Round<Kind>, node: NodeId, pauseMs: number): void {
    const { rpc, ring, clock } = this.deps;
    round.awaited.add(node);
    rpc.call<Kind>(node, this.question.requestFor(node), this.time.remainingMs, (reply) => {
      if (reply !== undefined && this.time.elapsedMs < this.patienceMs) this.question.stalled?.delete(node);
      if (this.round !== round) return;
      if (ring.topologyVersion !== round.topologyVersion) return this.askRound();
      if (reply === undefined || rpc.topologyVersionOf(node) === round.topologyVersion || node === ring.self) {
        return this.onReply(round, node, reply);
      }
      // The one of the two nodes that is behind has seen the later topology version in a frame, and learns it soon.
      round.missing.set(node, "is at another step of a change of the cluster");
      const askAgain = () => this.round === round && this.ask(round, node, 2 * pauseMs);
      this.timers.push(clock.after(pauseMs, askAgain));
    });
  }

  private onReply(round: Round<Kind>, node: NodeId, reply: ReplyTo[Kind] | Refused | undefined): void {
    if (reply !== undefined && this.question.allowance?.take(fetchedBytesOf(reply), "arrived") !== undefined) {
      return this.finish(this.newRound());
    }
    round.awaited.delete(node);
    if (isRefused(reply)) round.missing.set(node, `has refused (${reply.reason})`);
    else if (reply !== undefined) {
      round.missing.delete(node);
      round.replies.set(node, reply);
    }
    if (!this.isWorthWaiting(round) || this.question.isEnough(round.replies)) this.finish(round);
  }

  private isWorthWaiting(round: Round<Kind>): boolean {
    return [...round.awaited].some((node) => !(hasMajority(round) && this.question.stalled?.has(node)));
  }

  private onOutOfPatience(): void {
    const { round } = this;
    const furtherMs = (this.question.patienceWithoutMajorityMs ?? 0) - this.patienceMs;
    if (furtherMs > 0 && round !== undefined && !hasMajority(round)) {
      this.patienceMs = this.question.patienceWithoutMajorityMs as number;
      this.timers.push(this.deps.clock.after(furtherMs, () => this.onOutOfPatience()));
      return;
    }

    for (const node of round?.awaited ?? []) this.question.stalled?.add(node);
    this.finish(round?.topologyVersion === this.deps.ring.topologyVersion ? round : this.newRound());
  }

  private finish({ nodes, replies, missing }: Round<Kind>): void {
    this.round = undefined;
    for (const cancel of this.timers) cancel();
    this.done({ topology: this.deps.ring.topology, nodes, replies, missing });
  }
}

export function hasMajority({ nodes, replies }: Pick<AllReplies<Request["kind"]>, "nodes" | "replies">): boolean {
  return 2 * replies.size > nodes.length;
}

function isRefused(reply: { readonly kind: string } | undefined): reply is Refused {
  return reply?.kind === "refused";
}
