/**
 * Tells our messages from those of others on the channel of a child process or a thread.
 *
 * Under `node --watch`, Node.js reports each loaded module there, and a preloaded monitoring agent may send anything. Our
 * messages are known by their shapes.
 */
import type { EventEmitter } from "node:events";
import { isObject } from "../../util/json-value.js";

export type IsOwn = (message: unknown) => boolean;

export const isNumber: IsOwn = (message) => typeof message === "number";

/** Accepts the objects that have one of these fields. */
export function hasField(...names: readonly string[]): IsOwn {
  return (message) => isObject(message) && names.some((name) => name in message);
}

/** Accepts the objects whose field `tag` has one of these values. */
export function hasTag(tag: string, values: readonly unknown[]): IsOwn {
  return (message) => isObject(message) && values.includes(message[tag]);
}

export function onOwnMessage<Message>(sender: EventEmitter, isOwn: IsOwn, receive: (message: Message) => void): void {
  sender.on("message", (message: Message) => {
    if (isOwn(message)) receive(message);
  });
}

/** Stays pending if the sender ends without such a message. */
export function nextOwnMessage<Message>(sender: EventEmitter, isOwn: IsOwn): Promise<Message> {
  return new Promise((resolve) => {
    const listener = (message: Message) => {
      if (!isOwn(message)) return;
      sender.off("message", listener);
      resolve(message);
    };
    sender.on("message", listener);
  });
}
