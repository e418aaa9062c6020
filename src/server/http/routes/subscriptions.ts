/**
 * The streams on which clients get published messages, as Server-Sent Events.
 *
 * One stream serves any number of channels and patterns, and later requests change them. Behind a load balancer such a
 * request reaches any node, so each stream has an inbox, named by its id, to which that node passes the change on.
 */

import { randomUUID } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import { overloaded, Problem } from "../../../api/problem.js";
import type { Cancel } from "../../../core/ports.js";
import { type PublishedMessage, scopeOf, type Topic } from "../../../core/pubsub/pubsub.js";
import { asBuffer, textOf } from "../../../util/bytes.js";
import { ANY_TOKEN } from "../../edge/access.js";
import type { Edge } from "../../edge/edge.js";
import { SharedMessage } from "../../edge/shared-message.js";
import { DRAINING } from "../server/connections.js";
import { beginEvents } from "./events.js";
import { SHARING_BYTES, SubscriberOutput } from "./subscriber-output.js";

export interface SubscriptionChange {
  readonly isAdded: boolean;
  readonly topics: readonly Topic[];
}

const FULL = overloaded("this node has as many subscriptions as it may have (subscribedItemsMax, patternBytesMax)");
const NO_SUCH_STREAM = new Problem("not-found", "no node that was reached has this stream; open a new one");

/** Why the token of a request may not subscribe to these topics. */
export function topicsRefusal(edge: Edge, request: IncomingMessage, topics: readonly Topic[]): Problem | undefined {
  const needs = topics.map(({ name }) => ({ role: "read" as const, bucket: scopeOf(name) }));
  return edge.access?.rolesRefusal(request.headers, needs);
}

export class Subscriptions {
  private readonly streams = new Map<string, Stream>();
  private heartbeat: NodeJS.Timeout | undefined;

  constructor(private readonly edge: Edge) {}

  /** Responds to a GET with a stream, and to a HEAD with its headers. Returns why it does not. */
  open(request: IncomingMessage, response: ServerResponse, topics: readonly Topic[]): Problem | undefined {
    const { edge, streams } = this;
    if (response.destroyed) return undefined;
    if (edge.draining) return DRAINING;
    const stream = new Stream(edge, request, response);
    const refusal = stream.listen() ?? stream.change({ isAdded: true, topics });
    if (refusal !== undefined || !beginEvents(request, response)) {
      stream.unsubscribeAll();
      return refusal;
    }
    streams.set(stream.id, stream);
    this.heartbeat ??= setInterval(() => this.beat(), edge.limits.subscriberHeartbeatMs);
    response.on("close", () => {
      stream.unsubscribeAll();
      streams.delete(stream.id);
      if (streams.size > 0) return;
      clearInterval(this.heartbeat);
      this.heartbeat = undefined;
    });
    stream.send("hello", { node: edge.node.self, stream: stream.id, heartbeatMs: edge.limits.subscriberHeartbeatMs });
    return undefined;
  }

  /** Changes a stream of any node. Resolves when that is effective, or has ended the stream, or with a refusal. */
  async change(id: string, change: SubscriptionChange): Promise<Problem | undefined> {
    const own = this.streams.get(id);
    if (own !== undefined) return own.change(change);
    const bytes = Buffer.from(JSON.stringify(change));
    const hasArrived = await new Promise<boolean>((resolve) => this.edge.node.pubsub.sendToInbox(id, bytes, resolve));
    return hasArrived ? undefined : NO_SUCH_STREAM;
  }

  close(): void {
    for (const stream of this.streams.values()) stream.end(DRAINING);
  }

  private beat(): void {
    const isCutOff = this.edge.reports.cutOff() !== undefined;
    for (const stream of this.streams.values()) stream.beat(isCutOff);
  }
}

/** A text as the binary string of its UTF-8. */
const binary = (text: string) => Buffer.from(text).toString("latin1");

/** The fields of a message's event. They are encoded once, however many streams get them. */
const encoded = new WeakMap<PublishedMessage, string | SharedMessage>();

function fieldsOf(message: PublishedMessage): string | SharedMessage {
  return encoded.getOrInsertComputed(message, ({ channel, bytes }) => {
    const text = textOf(bytes);
    const data = text === undefined ? { channel, base64: asBuffer(bytes).toString("base64") } : { channel, text };
    const fields = Buffer.from(`${JSON.stringify(data).slice(1)}\n\n`);
    return fields.length <= SHARING_BYTES ? fields.toString("latin1") : new SharedMessage(fields);
  });
}

class Stream {
  /** The stream's id is random, because whoever knows it can change the stream. */
  readonly id = randomUUID();
  /** The function that cancels each subscription, by the kind and name of its topic. */
  private readonly subscribed = new Map<string, Cancel>();
  /** The bucket whose role each topic needs, by kind and name. */
  private readonly scopes = new Map<string, string | undefined>();
  /** Whether the client reads too slowly. It then gets nothing until it has read all that was sent. */
  private isDropping = false;
  private readonly output: SubscriberOutput;

  constructor(
    private readonly edge: Edge,
    private readonly request: IncomingMessage,
    private readonly response: ServerResponse,
  ) {
    this.output = new SubscriberOutput(response, edge.backPressure);
  }

  /** Subscribes to the inbox, which also brings the gaps: once for the whole stream. */
  listen(): Problem | undefined {
    const onMessage = ({ bytes }: PublishedMessage) => {
      const refusal = this.change(JSON.parse(asBuffer(bytes).toString()));
      if (refusal !== undefined) this.end(refusal);
    };
    const onGap = () => this.send("gap", { cause: "peer" });
    const cancel = this.edge.node.pubsub.subscribe({ kind: "inbox", name: this.id }, { onMessage, onGap });
    if (cancel !== undefined) this.subscribed.set("inbox", cancel);
    return cancel === undefined ? FULL : undefined;
  }

  change({ isAdded, topics }: SubscriptionChange): Problem | undefined {
    const refusal = topicsRefusal(this.edge, this.request, topics);
    if (refusal !== undefined) return refusal;
    for (const topic of topics) {
      const key = `${topic.kind} ${topic.name}`;
      if (isAdded && !this.subscribed.has(key)) {
        const cancel = this.subscribe(topic);
        if (cancel === undefined) return FULL;
        this.subscribed.set(key, cancel);
        this.scopes.set(key, scopeOf(topic.name));
      } else if (!isAdded) {
        this.subscribed.get(key)?.();
        this.subscribed.delete(key);
        this.scopes.delete(key);
      }
    }
    return undefined;
  }

  unsubscribeAll(): void {
    for (const cancel of this.subscribed.values()) cancel();
  }

  beat(cutOff: boolean): void {
    // The token may have been revoked, has expired, or has lost a role. That also ends a stream without messages.
    const { access } = this.edge;
    const needs = () => [...new Set(this.scopes.values())].map((bucket) => ({ role: "read" as const, bucket }));
    const { headers } = this.request;
    const refusal = access?.refusal(headers, ANY_TOKEN) ?? access?.rolesRefusal(headers, needs());
    if (refusal === undefined) this.send("heartbeat", { cutOff });
    else this.end(refusal);
  }

  send(event: string, data: object): void {
    if (this.hasRoom()) this.output.write(binary(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`));
  }

  end({ code, detail }: Problem): void {
    const isRead = this.output.unreadBytes === 0;
    this.send("bye", { code, detail });
    if (isRead) this.output.end();
    else this.response.destroy();
  }

  private subscribe(topic: Topic): Cancel | undefined {
    const pattern = topic.kind === "pattern" ? `"pattern":${JSON.stringify(topic.name)},` : "";
    const head = binary(`event: message\ndata: {${pattern}`);
    const needs = [{ role: "read" as const, bucket: scopeOf(topic.name) }];
    const onMessage = (message: PublishedMessage) => {
      if (!this.hasRoom()) return;
      const refusal = this.edge.access?.rolesRefusal(this.request.headers, needs);
      if (refusal !== undefined) return this.end(refusal);
      const fields = fieldsOf(message);
      if (typeof fields === "string") return this.output.write(head + fields);
      this.output.write(head);
      this.output.writeShared(fields);
    };
    // The subscription of the stream's inbox reports each gap, once for all topics.
    return this.edge.node.pubsub.subscribe(topic, { onMessage, onGap() {} });
  }

  private hasRoom(): boolean {
    const { edge, response } = this;
    if (response.writableEnded || response.destroyed || this.isDropping) return false;
    if (this.output.unreadBytes <= edge.limits.subscriberBytesPendingMax) return true;
    this.isDropping = true;
    edge.meter.count("murmur_subscription_gaps_total", { cause: "slow" });
    response.once("drain", () => {
      this.isDropping = false;
      this.send("gap", { cause: "slow" });
    });
    return false;
  }
}
