/**
 * What the servers of a document share without storing it: cursors (the awareness of Yjs) and stateless messages.
 *
 * A server that opens the document says hello, and the others answer with the cursors that they know. A lost message heals
 * by itself, because clients renew their cursors every 15 seconds. A stateless message is sent once, and its failure is reported.
 */
import { randomBytes } from "node:crypto";
import type { Document } from "@hocuspocus/server";
import { applyAwarenessUpdate, encodeAwarenessUpdate } from "y-protocols/awareness";
import { asBuffer, NO_BYTES } from "../../util/bytes.js";
import type { MurmurClient } from "../client.js";
import { MurmurError } from "../errors.js";
import { oneAtATime } from "./channels.js";
import { CALL } from "./retry.js";

/** A message has the id of its sender, one of these kinds, and its content. */
const KINDS = { hello: 0, cursors: 1, stateless: 2 } as const;
const ID_BYTES = 8;
/** A stateless message that has waited so long for those before it is given up, so that an outage builds no endless queue. */
const STATELESS_WAIT_MS_MAX = 30_000;

type Changed = Readonly<Record<"added" | "updated" | "removed", readonly number[]>>;

interface PresenceParts {
  readonly client: MurmurClient;
  readonly channel: string;
  readonly document: Document;
  /** Of the changes that come from other servers. */
  readonly origin: unknown;
  onError(error: Error): void;
  /** A broadcast has a filter, so it stays at this server. */
  onFiltered(): void;
}

export class Presence {
  private readonly id = randomBytes(ID_BYTES);
  /** Clients whose cursors are to be published. While a message is under way, they wait for the next. */
  private readonly changed = new Set<number>();
  private readonly publishChanged = oneAtATime(() => {
    const update = encodeAwarenessUpdate(this.parts.document.awareness, [...this.changed]);
    this.changed.clear();
    return this.publish(KINDS.cursors, update).catch(() => {});
  });
  /** True while the cursors of another server are applied. The origin alone does not tell, since other extensions use it too. */
  private isApplying = false;
  private lastStateless: Promise<void> = Promise.resolve();

  constructor(private readonly parts: PresenceParts) {}

  /** Shares until the document is destroyed. */
  async start(): Promise<void> {
    const { client, channel, document, origin } = this.parts;
    const onGap = () => {
      this.publish(KINDS.hello, NO_BYTES).catch(() => {});
      this.tell([...document.awareness.getStates().keys()]);
    };
    const onMessage = (message: Uint8Array) => this.onMessage(asBuffer(message));
    const subscription = await client.subscribe(channel, onMessage, { onGap, timeoutMs: CALL.timeoutMs });
    document.on("destroy", subscription.unsubscribe);
    document.awareness.on("update", ({ added, updated, removed }: Changed, from: unknown) => {
      if ((this.isApplying && from === origin) || from === "timeout") return;
      this.tell([...added, ...updated, ...removed].filter((id) => id !== document.clientID));
    });
    this.shareBroadcasts();
    onGap();
  }

  /** Resolves when the stateless messages so far are published or given up. */
  published(): Promise<void> {
    return this.lastStateless;
  }

  /** Wraps the document's method, because Hocuspocus' hook is not told of a filter. A function cannot be sent to other servers. */
  private shareBroadcasts(): void {
    const { document, onFiltered } = this.parts;
    const broadcastHere = document.broadcastStateless.bind(document);
    document.broadcastStateless = (payload, filter) => {
      broadcastHere(payload, filter);
      if (filter) onFiltered();
      else this.publishStateless(Buffer.from(payload));
    };
  }

  /** Publishes one message at a time, so that they arrive in order. */
  private publishStateless(content: Uint8Array): void {
    const endMs = performance.now() + STATELESS_WAIT_MS_MAX;
    const publish = () => {
      if (performance.now() < endMs) return this.publish(KINDS.stateless, content);
      const detail = `a stateless message has waited ${STATELESS_WAIT_MS_MAX / 1000} s, and is not sent to the other servers`;
      throw new MurmurError({ code: "timeout", detail });
    };
    this.lastStateless = this.lastStateless.then(publish).catch(this.parts.onError);
  }

  private tell(clients: readonly number[]): void {
    for (const client of clients) this.changed.add(client);
    if (clients.length > 0) this.publishChanged();
  }

  private async publish(kind: number, content: Uint8Array): Promise<void> {
    const { client, channel } = this.parts;
    await client.publish(channel, Buffer.concat([this.id, Uint8Array.of(kind), content]));
  }

  private onMessage(message: Buffer): void {
    const { document, onError } = this.parts;
    if (this.id.equals(message.subarray(0, ID_BYTES))) return;
    const [kind, content] = [message[ID_BYTES], message.subarray(ID_BYTES + 1)];
    try {
      if (kind === KINDS.hello) this.tell([...document.awareness.getStates().keys()]);
      else if (kind === KINDS.cursors) this.applyCursors(content);
      else if (kind === KINDS.stateless)
        for (const each of document.getConnections()) each.sendStateless(String(content));
    } catch (error) {
      onError(error as Error);
    }
  }

  private applyCursors(update: Uint8Array): void {
    this.isApplying = true;
    try {
      applyAwarenessUpdate(this.parts.document.awareness, update, this.parts.origin);
    } finally {
      this.isApplying = false;
    }
  }
}
