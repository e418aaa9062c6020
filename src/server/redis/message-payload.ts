/**
 * A published message as Redis' subscribers get it. It is encoded once, and its memory counts once, however many of them
 * wait for it.
 */
import type { PublishedMessage } from "../../core/pubsub/pubsub.js";
import { bytesToMapKey } from "../../util/bytes.js";
import { SharedMessage } from "../edge/shared-message.js";
import { encodeReply } from "./reply.js";

/** A shorter message is copied, so that it leaves in one write with its neighbours. */
const COPIED_BYTES_MAX = 4096;

const encoded = new WeakMap<PublishedMessage, string | SharedMessage>();

/** The last item of a message's push, which is the same for all subscriptions and both protocols. */
export function payloadOf(message: PublishedMessage): string | SharedMessage {
  return encoded.getOrInsertComputed(message, ({ bytes }) => {
    const text = encodeReply(bytesToMapKey(bytes), 2);
    return text.length <= COPIED_BYTES_MAX ? text : new SharedMessage(Buffer.from(text, "latin1"));
  });
}
