/**
 * The PubSub adapter of ShareDB.
 *
 * ShareDB's clients notice a lost operation only when the next one comes. So the heads of documents with subscribers are read
 * after each gap, and at intervals for a server that has died between its commit and its message. A client that gets a last
 * operation that is ahead of its version fetches the others.
 */

import { randomUUID } from "node:crypto";
import ShareDB from "sharedb";
import { tryParseJson } from "../../util/exact-json.js";
import type { Subscription } from "../client.js";
import { badRequest, type MurmurError } from "../errors.js";
import type { Duration } from "../types/temporal.js";
import { channelOf, oneAtATime, Poller, type PollTimes, pollTimesOf } from "./channels.js";
import { CALL, isOutage, retryInOutage } from "./retry.js";
import { MurmurShareDB, type Op, passToCallback } from "./sharedb-db.js";

export interface MurmurPubSubOptions {
  readonly db: MurmurShareDB;
  /** How often a document with subscribers is read, in case a message was lost. Default: after 5 s, and every 30 s while it is idle. */
  readonly pollMs?: number | Duration | undefined;
}

/** A callback that gets an error or null. Only `never` fits both ours and those of @types/sharedb, whose codes are numbers. */
type Callback = (error: never) => void;

/** A channel of ShareDB with subscribers in this process. */
interface Subscribed {
  readonly subscription: Subscription;
  readonly poller: Poller;
  /** The channel's document in each collection. The names `a.b` `c` and `a` `b.c` share a channel. */
  readonly documents: Map<string, { readonly id: string; v: number }>;
}

/** The messages of a channel that wait for the one under way, each as JSON. */
interface Waiting {
  readonly messages: string[];
  bytes: number;
  readonly sent: Promise<void>;
}

const POLL_TIMES: PollTimes = { firstMs: 5000, idleMs: 30_000 };
/** The bytes that fit into one message. More is dropped, and subscribers get it from the store. */
const WAITING_BYTES_MAX = 1_000_000;

export class MurmurPubSub extends ShareDB.PubSub {
  private readonly db: MurmurShareDB;
  private readonly pollTimes: PollTimes;
  private readonly sender = randomUUID();
  private readonly channels = new Map<string, Subscribed>();
  private readonly subscribing = new Map<string, Promise<void>>();
  private readonly waiting = new Map<string, Waiting>();
  private readonly lastSent = new Map<string, Promise<unknown>>();
  private isClosed = false;

  constructor(options: MurmurPubSubOptions) {
    super();
    if (!(options?.db instanceof MurmurShareDB))
      throw badRequest("MurmurPubSub needs the adapter, as in new MurmurPubSub({ db: new MurmurShareDB({ client }) })");
    this.db = options.db;
    this.pollTimes = pollTimesOf(options.pollMs, POLL_TIMES);
    // ShareDB reads a document after it has subscribed to its channel. That tells which document the channel is for.
    this.db.onRead = (collection, id, v) => {
      const documents = this.channels.get(`${collection}.${id}`)?.documents;
      if (documents?.has(collection) === false) documents.set(collection, { id, v });
    };
  }

  override close(callback?: (error: null) => void): void {
    this.isClosed = true;
    for (const channel of [...this.channels.keys()]) this._unsubscribe(channel, () => {});
    super.close(callback);
  }

  /** Before version 7, ShareDB calls this for each client that comes while the channel is being subscribed to. They share one. */
  protected _subscribe(channel: string, callback: Callback): void {
    const subscribed = this.subscribing.getOrInsertComputed(channel, () =>
      this.join(channel).finally(() => this.subscribing.delete(channel)),
    );
    passToCallback(subscribed, (error) => {
      // The client that got its response before this one may have left at once, and ended the subscription.
      if (error === null && !this.isClosed && !this.channels.has(channel)) this._subscribe(channel, callback);
      else callback(error as never);
    });
  }

  private async join(channel: string): Promise<void> {
    if (this.channels.has(channel)) return;
    const poll = oneAtATime(() => this.poll(channel).catch(() => this.channels.get(channel)?.poller.hurry()));
    const onMessage = (message: Uint8Array) => this.onMessage(channel, String(message));
    const attempt = () =>
      this.db.client.subscribe(this.nameOf(channel), onMessage, { onGap: poll, timeoutMs: CALL.timeoutMs });
    const subscription = await retryInOutage(attempt, () => !this.isClosed);
    if (this.isClosed) return subscription.unsubscribe();
    this.channels.set(channel, { subscription, poller: new Poller(this.pollTimes, poll), documents: new Map() });
  }

  protected _unsubscribe(channel: string, callback: Callback): void {
    const subscribed = this.channels.get(channel);
    this.channels.delete(channel);
    subscribed?.subscription.unsubscribe();
    subscribed?.poller.stop();
    process.nextTick(callback);
  }

  /** Subscribers in this process get the message directly, also in an outage. */
  protected _publish(channels: readonly string[], data: unknown, callback: Callback): void {
    const json = JSON.stringify(data);
    for (const channel of channels) process.nextTick(() => this.deliver(channel, JSON.parse(json)));
    passToCallback(Promise.all(channels.map((channel) => this.send(channel, json))), (error) =>
      callback(error as never),
    );
  }

  /** One message at a time for each channel, so that they arrive in order. Those that wait share the next. */
  private send(channel: string, json: string): Promise<void> {
    let waiting = this.waiting.get(channel);
    if (waiting === undefined) {
      const messages = [JSON.stringify(this.sender)];
      const sent = (this.lastSent.get(channel) ?? Promise.resolve()).then(() => this.publishAll(channel, messages));
      const ended: Promise<unknown> = sent
        .catch(() => {})
        .then(() => this.lastSent.get(channel) === ended && this.lastSent.delete(channel));
      waiting = { messages, bytes: 0, sent };
      this.waiting.set(channel, waiting);
      this.lastSent.set(channel, ended);
    }
    waiting.bytes += Buffer.byteLength(json) + 1;
    if (waiting.bytes <= WAITING_BYTES_MAX) waiting.messages.push(json);
    return waiting.sent;
  }

  private async publishAll(channel: string, messages: readonly string[]): Promise<void> {
    this.waiting.delete(channel);
    try {
      await this.db.client.publish(this.nameOf(channel), `[${messages.join(",")}]`);
    } catch (error) {
      // ShareDB makes an error event of it, which ends a process that has no listener.
      if (isOutage(error) || this.isClosed) return;
      if ((error as MurmurError).code !== "closed") throw error;
      this.db.onError(error as Error, channel);
    }
  }

  private onMessage(channel: string, json: string): void {
    const [sender, ...messages] = parsedList(json);
    if (sender !== this.sender) for (const data of messages) this.deliver(channel, data);
  }

  private deliver(channel: string, data: unknown): void {
    const { c = "", v = 0 } = (data ?? {}) as Partial<Op> & { readonly c?: string };
    const document = this.channels.get(channel)?.documents.get(c);
    if (document !== undefined) document.v = Math.max(document.v, v + 1);
    this.channels.get(channel)?.poller.hurry();
    this._emit(channel, data);
  }

  private async poll(channel: string): Promise<void> {
    for (const [collection, document] of this.channels.get(channel)?.documents ?? []) {
      const op = await this.db.lastOp(collection, document.id);
      if (op === undefined || op.v < document.v) continue;
      this.deliver(channel, { ...op, c: collection, d: document.id, m: undefined });
    }
  }

  private nameOf(channel: string): string {
    return channelOf(this.db.heads.name, "sharedb", JSON.stringify([this.db.prefix, channel]));
  }
}

/** Anybody with a token may publish on a channel, so what is no list of messages is ignored. */
function parsedList(json: string): readonly unknown[] {
  const list = tryParseJson(json);
  return Array.isArray(list) ? list : [];
}
