/**
 * Publish and subscribe over all nodes. A message arrives at most once, and nothing is stored.
 *
 * A node sends each message to all peers that are up, as Redis Cluster does. So a subscription is known only to its own
 * node, and is effective at once. The requests of a node are numbered: a peer drops a repeated or overtaken one, and
 * tells its subscribers of a gap when it has missed one.
 *
 * A peer that has lately been late is *stalled*. It is still sent every message, but no publisher waits for its
 * response.
 *
 * If a node restarts before its peers take it for down, subscribers are not told that its last messages were lost. The
 * publishers of those messages have got an error, or `unreached`.
 */

import { NO_BYTES, utf8 } from "../../util/bytes.js";
import { Glob } from "../../util/glob.js";
import type { Limits } from "../config/limits.js";
import type { Cancel, NodeId } from "../ports.js";
import type { MessageOf } from "../rpc/messages.js";
import type { Rpc } from "../rpc/rpc.js";
import type { Turn } from "../turn.js";
import { DeliveryQueue } from "./delivery-queue.js";

export interface PublishedMessage {
  readonly channel: string;
  readonly bytes: Uint8Array;
}

/** What a subscription is for. An inbox is a channel of the node's own use, which no client and no pattern reaches. */
export interface Topic {
  readonly kind: "channel" | "pattern" | "inbox";
  readonly name: string;
}

export interface Subscriber {
  onMessage(message: PublishedMessage): void;
  /** Called when messages of any channel may have been missed. */
  onGap(): void;
}

export interface PublishOutcome {
  /** How many subscriptions each message has matched, at all nodes that have responded. */
  readonly receivers: readonly number[];
  /** Nodes that are down or late. */
  readonly unreached: readonly NodeId[];
}

/**
 * The methods that the HTTP and Redis servers use. They call them outside of turns, and are called back outside of
 * turns.
 */
export type PubSubApi = Pick<
  PubSub,
  "publish" | "count" | "countReceivers" | "sendToInbox" | "keepInbox" | "subscribe" | "topics" | "isBehind"
>;

interface PubSubDeps {
  readonly turn: Turn;
  readonly rpc: Pick<Rpc, "call">;
  readonly limits: Pick<
    Limits,
    "publishWaitMs" | "subscribedItemsMax" | "patternBytesMax" | "requestDeadlineMs" | "pingIntervalMs"
  >;
  /** The other members of the cluster. The list changes when the members do. */
  readonly others: readonly NodeId[];
  isAlive(node: NodeId): boolean;
}

/**
 * The prefix of a question for the number of subscribers. A message to the inbox whose name is this prefix and a
 * channel reaches nobody, and its reply has the count of that channel's subscribers.
 */
const COUNTING = "subscribers of ";
/** The same for the subscribers of patterns that match a channel. */
const COUNTING_PATTERNS = "patterns of ";

/** How long a peer counts as stalled after it was last late, unless it responds in time before. */
const STALLED_MS = 5000;

/** Peers do not wait for a node that delivers slowly. Beyond so many waiting bytes, it drops their messages. */
const WAITING_BYTES_MAX = 32 * 1024 * 1024;
const MESSAGE_BYTES = 256;

type Publish = MessageOf<"publish">;

/**
 * The bucket whose roles a token needs for a channel or pattern: the name before its first colon. Returns undefined if
 * there is no such name, and then the token needs the roles for all buckets.
 */
export function scopeOf(name: string): string | undefined {
  return /^([\w.-]+):/.exec(name)?.[1];
}

/** Whether messages are compared with patterns. Those to inboxes are not, and need not wait for any that are. */
function meetPatterns(messages: readonly PublishedMessage[], isDirect: boolean): boolean {
  return !isDirect || messages.some(({ channel }) => channel.startsWith(COUNTING_PATTERNS));
}

export class PubSub {
  private readonly subscribers: Readonly<Record<Topic["kind"], Map<string, Set<Subscriber>>>> = {
    channel: new Map(),
    pattern: new Map(),
    inbox: new Map(),
  };
  /** The parsed form of each pattern that has subscribers. */
  private readonly globs = new Map<string, { readonly glob: Glob; readonly all: ReadonlySet<Subscriber> }>();
  private readonly deliveries: DeliveryQueue<PublishedMessage>;
  /** The memory of the peers' messages among the deliveries. */
  private waitingBytes = 0;
  private subscriptions = 0;
  private patternBytes = 0;
  private readonly session: number;
  private sequence = 0;
  /** The last request of each peer. */
  private readonly lastRequests = new Map<NodeId, Pick<Publish, "session" | "sequence">>();
  /** Peers that may have missed a request, and will be told the sequence. */
  private readonly reminders = new Map<NodeId, Cancel>();
  /** When each peer was last late, if it has not responded in time since. */
  private readonly lateAtMs = new Map<NodeId, number>();

  constructor(private readonly deps: PubSubDeps) {
    this.deliveries = new DeliveryQueue(deps.turn.world.clock);
    this.session = Math.max(0, Math.floor(deps.turn.world.clock.wallMs()));
  }

  /** Sends messages to all nodes. `done` is called exactly once, and waits for no peer longer than `publishWaitMs`. */
  publish(messages: readonly PublishedMessage[], done: (outcome: PublishOutcome) => void): void {
    this.deps.turn.run(() => {
      this.deps.turn.world.meter.count("murmur_published_total", undefined, messages.length);
      this.broadcast(messages, false, done);
    });
  }

  /** Whether messages wait for their delivery at this node. */
  get isBehind(): boolean {
    return this.deliveries.isPaused;
  }

  /** Sends a message to an inbox, at whichever node that is. `done` is called exactly once. */
  sendToInbox(name: string, bytes: Uint8Array, done: (hasArrived: boolean) => void): void {
    const onOutcome = ({ receivers: [count = 0] }: PublishOutcome) => done(count > 0);
    this.deps.turn.run(() => this.broadcast([{ channel: name, bytes }], true, onOutcome, []));
  }

  /**
   * Counts the subscriptions of each channel, without patterns, at all nodes that respond. `done` is called exactly
   * once.
   */
  count(channels: readonly string[], done: (counts: readonly number[]) => void): void {
    const questions = channels.map((name) => ({ channel: COUNTING + name, bytes: NO_BYTES }));
    this.deps.turn.run(() => this.broadcast(questions, true, ({ receivers }) => done(receivers)));
  }

  /** Counts as `count` does, but with patterns: the result is what `publish` would return now. */
  countReceivers(channels: readonly string[], done: (counts: readonly number[]) => void): void {
    const names = channels.flatMap((name) => [COUNTING + name, COUNTING_PATTERNS + name]);
    const questions = names.map((channel) => ({ channel, bytes: NO_BYTES }));
    const onOutcome = ({ receivers }: PublishOutcome): void =>
      done(channels.map((_, index) => (receivers[2 * index] ?? 0) + (receivers[2 * index + 1] ?? 0)));
    this.deps.turn.run(() => this.broadcast(questions, true, onOutcome));
  }

  /** Subscribes to a topic. Returns the function that ends the subscription, or undefined if this node has too many. */
  subscribe({ kind, name }: Topic, subscriber: Subscriber): Cancel | undefined {
    if (this.subscriptions >= this.deps.limits.subscribedItemsMax) return undefined;
    const byName = this.subscribers[kind];
    const bytes = kind === "pattern" ? utf8(name).length : 0;
    if (!byName.has(name)) {
      if (this.patternBytes + bytes > this.deps.limits.patternBytesMax) return undefined;
      this.patternBytes += bytes;
    }
    const all = byName.get(name) ?? new Set();
    if (kind === "pattern" && all.size === 0) this.globs.set(name, { glob: new Glob(name), all });
    byName.set(name, all.add(subscriber));
    this.countSubscriptions(1);
    return () => {
      if (!all.delete(subscriber)) return;
      this.countSubscriptions(-1);
      if (all.size > 0) return;
      byName.delete(name);
      if (kind === "pattern") this.globs.delete(name);
      this.patternBytes -= bytes;
    };
  }

  /** Opens an inbox for the life of the node. It is no client's, so it counts toward no limit and no metric. */
  keepInbox(name: string, onMessage: Subscriber["onMessage"]): void {
    this.subscribers.inbox.set(name, new Set([{ onMessage, onGap: () => {} }]));
  }

  /** The subscriptions at this node, by name. */
  topics(kind: Topic["kind"]): ReadonlyMap<string, ReadonlySet<unknown>> {
    return this.subscribers[kind];
  }

  onRequest(from: NodeId, request: Publish, reply: (message: MessageOf<"publish-reply">) => void): void {
    const { session, sequence, isDirect, messages } = request;
    const respond = (receivers: number[]) => reply({ kind: "publish-reply", receivers });
    const last = this.lastRequests.get(from);
    const known = last?.session === session ? last.sequence : 0;
    if (sequence <= known) return respond([]);
    this.lastRequests.set(from, { session, sequence });
    const isDropped = this.waitingBytes > WAITING_BYTES_MAX && meetPatterns(messages, isDirect);
    if (sequence > known + 1 || messages.length === 0 || isDropped) this.onGap();
    if (isDropped) return respond([]);
    const bytes = messages.reduce((sum, each) => sum + MESSAGE_BYTES + each.channel.length + each.bytes.length, 0);
    this.waitingBytes += bytes;
    this.deliverAll(messages, isDirect, (receivers) => {
      this.waitingBytes -= bytes;
      respond(receivers);
    });
  }

  /** Tells a peer how many requests it should have got. Without this it would notice a gap only at the next one. */
  remind(peer: NodeId): void {
    if (this.sequence > 0 && this.deps.isAlive(peer)) this.send(peer, [], false, () => {});
  }

  /**
   * Tells all subscribers that they may have missed messages. This is also called when a peer goes down: it may only be
   * cut off, and go on publishing.
   */
  onGap(): void {
    const { turn } = this.deps;
    if (this.subscriptions === 0) return;
    turn.world.meter.count("murmur_subscription_gaps_total", { cause: "peer" });
    turn.afterwards(() => {
      const sets = Object.values(this.subscribers).flatMap((byName) => [...byName.values()]);
      for (const all of sets) for (const subscriber of all) subscriber.onGap();
    });
  }

  stop(): void {
    this.deliveries.stop();
    for (const cancel of this.reminders.values()) cancel();
  }

  private broadcast(
    messages: readonly PublishedMessage[],
    isDirect: boolean,
    done: (outcome: PublishOutcome) => void,
    stalled = this.stalledPeers(),
  ): void {
    this.deliverAll(messages, isDirect, (receivers) => this.sendToPeers(messages, isDirect, receivers, done, stalled));
  }

  /** `receivers` has the counts of this node, and gets those of the peers added. */
  private sendToPeers(
    messages: readonly PublishedMessage[],
    isDirect: boolean,
    receivers: number[],
    done: (outcome: PublishOutcome) => void,
    stalled: readonly NodeId[],
  ): void {
    const { turn, limits, others, isAlive } = this.deps;
    const unreached = new Set(others);
    const asked = messages.length === 0 ? [] : others.filter(isAlive);
    if (messages.length > 0) this.sequence++;
    const awaited = new Set(asked.filter((peer) => !stalled.includes(peer)));
    const finish = () => {
      for (const peer of awaited) this.lateAtMs.set(peer, turn.world.clock.nowMs());
      awaited.clear();
      const outcome = { receivers: [...receivers], unreached: [...unreached] };
      turn.afterwards(() => done(outcome));
    };
    const cancel = awaited.size === 0 ? undefined : turn.world.clock.after(limits.publishWaitMs, finish);
    if (cancel === undefined) finish();
    for (const peer of asked) {
      this.send(peer, messages, isDirect, (counts) => {
        if (counts !== undefined) unreached.delete(peer);
        for (const [index, count] of receivers.entries()) receivers[index] = count + (counts?.[index] ?? 0);
        if (!awaited.delete(peer) || awaited.size > 0) return;
        cancel?.();
        finish();
      });
    }
  }

  /** If half of the cluster or more seems stalled, this node may be the slow one itself, and waits for all. */
  private stalledPeers(): readonly NodeId[] {
    const { turn, others } = this.deps;
    if (this.lateAtMs.size === 0) return [];
    for (const [peer, atMs] of this.lateAtMs)
      if (turn.world.clock.nowMs() - atMs > STALLED_MS) this.lateAtMs.delete(peer);
    return 2 * this.lateAtMs.size <= others.length ? [...this.lateAtMs.keys()] : [];
  }

  /** Sends messages to one peer. `onResponse` gets undefined if the peer may not have got the request. */
  private send(
    peer: NodeId,
    messages: readonly PublishedMessage[],
    isDirect: boolean,
    onResponse: (receivers: readonly number[] | undefined) => void,
  ): void {
    const { turn, rpc, limits } = this.deps;
    if (!turn.world.transport.isConnected(peer)) return onResponse(undefined);
    const request = { kind: "publish", session: this.session, sequence: this.sequence, isDirect, messages } as const;
    const sentMs = turn.world.clock.nowMs();
    rpc.call(peer, request, limits.requestDeadlineMs, (reply) => {
      const nowMs = turn.world.clock.nowMs();
      if (reply !== undefined && nowMs - sentMs < limits.publishWaitMs) this.lateAtMs.delete(peer);
      else if (this.lateAtMs.has(peer)) this.lateAtMs.set(peer, nowMs);
      if (reply?.kind === "publish-reply") return onResponse(reply.receivers);
      this.remindLater(peer);
      onResponse(undefined);
    });
  }

  private remindLater(peer: NodeId): void {
    const { turn, limits } = this.deps;
    if (this.reminders.has(peer)) return;
    const cancel = turn.world.clock.after(limits.pingIntervalMs, () => {
      this.reminders.delete(peer);
      this.remind(peer);
    });
    this.reminders.set(peer, cancel);
  }

  private deliverAll(
    messages: readonly PublishedMessage[],
    isDirect: boolean,
    done: (receivers: number[]) => void,
  ): void {
    const deliver = (message: PublishedMessage) => this.deliver(message, isDirect);
    if (meetPatterns(messages, isDirect)) this.deliveries.add(messages, deliver, done);
    else done(messages.map(deliver));
  }

  /** Delivers a message to this node's subscribers after the turn, and returns how many subscriptions it matches. */
  private deliver(message: PublishedMessage, isDirect: boolean): number {
    const { channel, inbox } = this.subscribers;
    if (isDirect && message.channel.startsWith(COUNTING)) {
      return channel.get(message.channel.slice(COUNTING.length))?.size ?? 0;
    }
    if (isDirect && message.channel.startsWith(COUNTING_PATTERNS)) {
      return this.byPattern(message.channel.slice(COUNTING_PATTERNS.length)).length;
    }
    const byName = (isDirect ? inbox : channel).get(message.channel) ?? [];
    const matched = [...byName, ...(isDirect ? [] : this.byPattern(message.channel))];
    this.deliveries.countSubscribers(matched.length, message.channel.length + message.bytes.length);
    this.deps.turn.afterwards(() => {
      for (const subscriber of matched) subscriber.onMessage(message);
    });
    return matched.length;
  }

  private byPattern(channel: string): Subscriber[] {
    const matched: Subscriber[] = [];
    for (const { glob, all } of this.globs.values()) {
      const before = glob.steps;
      if (glob.matches(channel)) for (const subscriber of all) matched.push(subscriber);
      this.deliveries.countSteps(1 + glob.steps - before);
    }
    return matched;
  }

  private countSubscriptions(change: number): void {
    this.subscriptions += change;
    this.deps.turn.world.meter.gauge("murmur_subscriptions", this.subscriptions);
  }
}
