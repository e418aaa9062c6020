/**
 * What the servers of a document share without storing it: cursors (the awareness of Yjs) and stateless messages.
 *
 * A server that opens the document says hello, and the others answer with the cursors that they know. A lost message heals
 * by itself, because clients renew their cursors every 15 seconds.
 */
import { randomBytes } from "node:crypto";
import type { Document } from "@hocuspocus/server";
import { applyAwarenessUpdate, encodeAwarenessUpdate } from "y-protocols/awareness";
import { asBuffer, NO_BYTES } from "../../util/bytes.js";
import type { MurmurClient } from "../client.js";
import { oneAtATime } from "./channels.js";
import { CALL } from "./retry.js";

/** A message has the id of its sender, one of these kinds, and its content. */
const KINDS = { hello: 0, cursors: 1, stateless: 2 } as const;
const ID_BYTES = 8;

type Changed = Readonly<Record<"added" | "updated" | "removed", readonly number[]>>;

interface PresenceParts {
  readonly client: MurmurClient;
  readonly channel: string;
  readonly document: Document;
  /** Of the changes that come from other servers. */
  readonly origin: unknown;
  onError(error: Error): void;
}

export class Presence {
  private readonly id = randomBytes(ID_BYTES);
  /** Clients whose cursors are to be published. While a message is under way, they wait for the next. */
  private readonly changed = new Set<number>();
  private readonly publishChanged = oneAtATime(() => {
    const update = encodeAwarenessUpdate(this.parts.document.awareness, [...this.changed]);
    this.changed.clear();
    return this.publish(KINDS.cursors, update);
  });

  constructor(private readonly parts: PresenceParts) {}

  /** Shares until the document is destroyed. */
  async start(): Promise<void> {
    const { client, channel, document, origin } = this.parts;
    const onGap = () => {
      void this.publish(KINDS.hello, NO_BYTES);
      this.tell([...document.awareness.getStates().keys()]);
    };
    const onMessage = (message: Uint8Array) => this.onMessage(asBuffer(message));
    const subscription = await client.subscribe(channel, onMessage, { onGap, timeoutMs: CALL.timeoutMs });
    document.on("destroy", subscription.unsubscribe);
    document.awareness.on("update", ({ added, updated, removed }: Changed, from: unknown) => {
      if (from === origin || from === "timeout") return;
      this.tell([...added, ...updated, ...removed].filter((id) => id !== document.clientID));
    });
    onGap();
  }

  publishStateless(payload: string): void {
    void this.publish(KINDS.stateless, Buffer.from(payload));
  }

  private tell(clients: readonly number[]): void {
    for (const client of clients) this.changed.add(client);
    if (clients.length > 0) this.publishChanged();
  }

  private async publish(kind: number, content: Uint8Array): Promise<void> {
    const { client, channel } = this.parts;
    await client.publish(channel, Buffer.concat([this.id, Uint8Array.of(kind), content])).catch(() => {});
  }

  private onMessage(message: Buffer): void {
    const { document, origin, onError } = this.parts;
    if (this.id.equals(message.subarray(0, ID_BYTES))) return;
    const [kind, content] = [message[ID_BYTES], message.subarray(ID_BYTES + 1)];
    try {
      if (kind === KINDS.hello) this.tell([...document.awareness.getStates().keys()]);
      else if (kind === KINDS.cursors) applyAwarenessUpdate(document.awareness, content, origin);
      else if (kind === KINDS.stateless)
        for (const each of document.getConnections()) each.sendStateless(String(content));
    } catch (error) {
      onError(error as Error);
    }
  }
}
