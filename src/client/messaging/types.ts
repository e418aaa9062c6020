/**
 * The options and results of publish and subscribe.
 */
import type { MurmurError } from "../errors.js";
import type { CallOptions } from "../options.js";

export type PublishOptions = Pick<CallOptions, "timeoutMs" | "signal">;

export interface PublishResult {
  /** How many got the message. A client counts once for each of its channels and patterns that match. */
  readonly receivers: number;
  /** Nodes that are down, late or of an earlier release. Their subscribers may have missed the message. */
  readonly unreached: readonly string[];
}

/** Gets each message, as a Buffer. */
export type MessageListener = (message: Uint8Array, channel: string) => void;

export interface SubscribeOptions {
  /** The name is a glob pattern, such as `orders:*`. */
  readonly pattern?: boolean | undefined;
  /** Called when messages may have been missed, as after a move to another node: read what they are about again. */
  readonly onGap?: (() => void) | undefined;
  /** Called at each failed attempt to move to another node. The client goes on trying. */
  readonly onError?: ((error: MurmurError) => void) | undefined;
  /** Milliseconds until the subscription is effective. Default: the `timeoutMs` of the client. */
  readonly timeoutMs?: number | undefined;
}

export interface Subscription {
  /** Ends the subscription: its listener is not called any more. */
  unsubscribe(): void;
}
