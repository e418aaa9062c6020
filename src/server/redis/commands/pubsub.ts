/**
 * Publish and subscribe, on the channels that all clients of the cluster share (core/pubsub/pubsub.ts).
 */
import { entryNameOf } from "../../../core/crdt/encoding.js";
import { bytesOfText } from "../../../core/crdt/redis/redis-value.js";
import { type PublishedMessage, scopeOf } from "../../../core/pubsub/pubsub.js";
import type { Args, Commands, SessionCommand } from "../command.js";
import { payloadOf } from "../message-payload.js";
import { alreadyEncoded, push, quoted, Refusal, type Reply, several, unsupported } from "../reply.js";
import type { Session, TopicKind } from "../session.js";

/**
 * The channels and patterns to which Sentinel's clients subscribe while they connect. Any token may do so, since `listen`
 * checks the role again before it delivers a message.
 */
const SENTINEL_EVENTS = /^(\+?switch-master|\[-\+\][so]down|\+slave|\+sentinel|\+slave-reconf-done)$/;

/** Decodes the name of a channel or pattern. Throws a refusal if the session lacks the role for it. */
export function allowedChannel(session: Session, role: "read" | "write", name: string): string {
  const text = session.node.keyspace.channelOf(name);
  if (role === "write" || !SENTINEL_EVENTS.test(text)) session.allow(role, scopeOf(text));
  return text;
}

export function checkMessage(message: string, bytesMax: number): void {
  if (message.length > bytesMax) throw unsupported(`a message has at most ${bytesMax} bytes (valueBytesMax)`);
}

function publish(session: Session, [name, message]: Args): Promise<Reply> {
  const { node, limits, pacedRequests } = session.node.edge;
  const channel = allowedChannel(session, "write", name);
  checkMessage(message, limits.valueBytesMax);
  const messages = [{ channel, bytes: bytesOfText(message) }];
  const waiting = Number(node.pubsub.isBehind);
  pacedRequests.publishes += waiting;
  return new Promise((resolve) =>
    node.pubsub.publish(messages, ({ receivers }) => {
      pacedRequests.publishes -= waiting;
      resolve(receivers[0] ?? 0);
    }),
  );
}

function listen(session: Session, kind: TopicKind, name: string, text: string): (() => void) | undefined {
  const scope = scopeOf(text);
  const onMessage = (message: PublishedMessage) => {
    // The token may have been revoked, or has expired.
    if (session.roleRefusal("read", scope) !== undefined) return session.client.leave();
    const head = kind === "channel" ? ["message", name] : ["pmessage", name, entryNameOf(message.channel)];
    session.client.push(push([...head, alreadyEncoded("")]), payloadOf(message));
  };
  // Redis loses messages only together with the connection, so that is how its clients learn of a loss.
  const onGap = () => session.client.leave();
  return session.node.edge.node.pubsub.subscribe({ kind, name: text }, { onMessage, onGap });
}

const subscribe = (kind: TopicKind, word: string): SessionCommand => ({
  arity: -2,
  lane: "alone",
  isForSubscribers: true,
  run(session, names) {
    if (names.some((name) => /^__key(space|event)[@*]/.test(name))) {
      throw unsupported("keyspace notifications are not supported: nothing would come on this channel");
    }
    const own = session.subscriptions[kind];
    const fresh = [...new Set(names)].filter((name) => !own.has(name));
    const texts = fresh.map((name) => allowedChannel(session, "read", name));
    const ends = fresh.map((name, index) => listen(session, kind, name, texts[index] as string));
    if (ends.includes(undefined)) {
      for (const end of ends) end?.();
      throw new Refusal("TRYAGAIN this node has too many subscriptions (subscribedItemsMax, patternBytesMax)");
    }
    // `ends` is in the order of `fresh`, which is the order in which the new names first come.
    let taken = 0;
    const confirm = (name: string) => {
      if (!own.has(name)) own.set(name, ends[taken++] as () => void);
      return push([word, name, session.subscribed]);
    };
    return several(names.map(confirm));
  },
});

const unsubscribe = (kind: TopicKind, word: string): SessionCommand => ({
  arity: -1,
  lane: "alone",
  isForSubscribers: true,
  run(session, given) {
    const own = session.subscriptions[kind];
    const names = given.length > 0 ? given : [...own.keys()];
    const confirm = (name: string) => {
      own.get(name)?.();
      own.delete(name);
      return push([word, name, session.subscribed]);
    };
    return names.length === 0 ? push([word, null, session.subscribed]) : several(names.map(confirm));
  },
});

/** Counts the subscribers of all nodes: programs wait for as many responses as NUMSUB says. */
async function pubsub(session: Session, [subcommand, ...names]: Args): Promise<Reply> {
  const { pubsub } = session.node.edge.node;
  if (subcommand.toUpperCase() !== "NUMSUB")
    throw unsupported(`PUBSUB has only NUMSUB here, not ${quoted(subcommand)}`);
  const channels = names.map((name) => allowedChannel(session, "read", name));
  const counts = await new Promise<readonly number[]>((resolve) => pubsub.count(channels, resolve));
  return names.flatMap((name, index) => [name, counts[index] ?? 0]);
}

export const PUBSUB_COMMANDS: Commands = {
  PUBLISH: { arity: 3, run: publish, lane: "messages", inMulti: "queued" },
  SUBSCRIBE: subscribe("channel", "subscribe"),
  PSUBSCRIBE: subscribe("pattern", "psubscribe"),
  UNSUBSCRIBE: unsubscribe("channel", "unsubscribe"),
  PUNSUBSCRIBE: unsubscribe("pattern", "punsubscribe"),
  PUBSUB: { arity: -2, run: pubsub, lane: "alone" },
};
