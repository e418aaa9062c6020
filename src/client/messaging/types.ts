/**
 * The options and results of publish and subscribe.
 */

import type { MurmurError } from "../errors.js";
import type { Abort, CallOptions } from "../types/options.js";
import type { Duration } from "../types/temporal.js";

/** Options of `publish`. */
export type PublishOptions = Pick<CallOptions, "timeoutMs" | "signal">;

/** The result of `publish`. */
export interface PublishResult {
  /** How many subscribers got the message. A client counts once for each of its channels and patterns that match. */
  readonly receivers: number;
  /** Nodes that are down, late or unable to deliver messages. Their subscribers may have missed the message. */
  readonly unreached: readonly string[];
}

/** The function that gets each message of a subscription, as bytes, and the name of its channel. */
export type MessageListener = (message: Uint8Array, channel: string) => void;

/** Options of `subscribe`. */
export interface SubscribeOptions {
  /** With true, the channel's name is a glob pattern, such as `orders:*`. */
  readonly pattern?: boolean | undefined;
  /** Called when messages may have been missed, as after a move to another node: read the current state again. */
  readonly onGap?: (() => void) | undefined;
  /** Called at each failed attempt to move to another node. The client goes on trying. */
  readonly onError?: ((error: MurmurError) => void) | undefined;
  /** How many milliseconds to wait until the subscription is effective. Default: the `timeoutMs` of the client. */
  readonly timeoutMs?: number | Duration | undefined;
  /** An AbortSignal that ends the subscription. While that is not effective yet, the call rejects with its reason. */
  readonly signal?: Abort | undefined;
}

/** A subscription to a channel or a pattern. It keeps the process alive until it ends, which `await using` or `using` does at the end of the block. */
export interface Subscription {
  /** Ends the subscription: its listener is not called any more. */
  unsubscribe(): void;
  [Symbol.dispose](): void;
  [Symbol.asyncDispose](): Promise<void>;
}
