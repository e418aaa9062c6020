/**
 * A published message as Redis' subscribers get it. It is encoded once, and its memory counts once, however many of them
 * wait for it.
 */
import type { PublishedMessage } from "../../core/pubsub/pubsub.js";
import { bytesToMapKey } from "../../util/bytes.js";
import { encodeReply } from "./reply.js";

/** The replies of a subscriber. */
export interface MessageHolder {
  /** Called when a message that counted toward another holder counts toward this one from now on. */
  inherit(bytes: number): void;
}

/** A shorter message is copied, so that it leaves in one write with its neighbours. */
const COPIED_BYTES_MAX = 4096;

export class SharedMessage {
  /** Those that have not sent all of the message yet. It counts toward the first of them. */
  private readonly holders = new Set<MessageHolder>();
  private payer: MessageHolder | undefined;

  constructor(readonly bytes: Buffer) {}

  /** Returns whether the message counts toward this holder. `release` must follow. */
  hold(holder: MessageHolder): boolean {
    this.holders.add(holder);
    this.payer ??= holder;
    return this.payer === holder;
  }

  /** Returns whether the message has counted toward this holder. */
  release(holder: MessageHolder): boolean {
    this.holders.delete(holder);
    if (this.payer !== holder) return false;
    [this.payer] = this.holders;
    this.payer?.inherit(this.bytes.length);
    return true;
  }
}

const encoded = new WeakMap<PublishedMessage, string | SharedMessage>();

/** The last item of a message's push, which is the same for all subscriptions and both protocols. */
export function payloadOf(message: PublishedMessage): string | SharedMessage {
  return encoded.getOrInsertComputed(message, ({ bytes }) => {
    const text = encodeReply(bytesToMapKey(bytes), 2);
    return text.length <= COPIED_BYTES_MAX ? text : new SharedMessage(Buffer.from(text, "latin1"));
  });
}
