/**
 * What the load generator sends its requests through: the client library (client.ts), plain HTTP (http.ts), or the floor
 * of this machine (floor.ts).
 */
import type { Replica } from "../../client/types/options.js";

export interface LoadRequest {
  /** The index of the node, for a sender that does not choose one by itself. */
  readonly target: number;
  /** The rank of the request's key. */
  readonly rank: number;
  /** The value to write, or undefined for a read. */
  readonly value: Buffer | undefined;
  /** How many keys a scan lists and then reads, from its key on. Other requests do not have this field. */
  readonly scanKeys?: number;
}

/**
 * How a request has ended: undefined after a success, and otherwise the code of a node's problem, of a network error,
 * or one of those below.
 */
export type ErrorCode = string | undefined;

/** The key has no value. That is a response, not an error: values may expire. */
export const NO_VALUE = "no-value";
/** The time was over before a response came. */
export const NO_RESPONSE = "no-answer";
/** Too many requests were under way until its time was over. */
export const NEVER_SENT = "never-sent";

/** Requests that got no response. Their durations count as latencies, because a client would have waited so long. */
export const SILENT: ReadonlySet<string> = new Set([NO_RESPONSE, NEVER_SENT, "timeout"]);

/**
 * Called when a request has ended. `replicas` are those that the node has asked; they may be left out if it has not
 * hedged.
 */
export type OnEnded = (errorCode: ErrorCode, replicas?: readonly Replica[]) => void;

/** How many reads a sender has sent to a second node, and for how many it has held that back. */
export interface ClientHedges {
  readonly sent: number;
  readonly withoutBudget: number;
  readonly withoutSpare: number;
}

export const NO_HEDGES: ClientHedges = { sent: 0, withoutBudget: 0, withoutSpare: 0 };

export interface Sender {
  readonly hedges: ClientHedges;
  /** Resolves when the sender is ready to send. */
  open?(): Promise<void>;
  /** Sends a request. `ended` is called exactly once, later. `remainingMs`: what is left of the plan's timeout. */
  ask(request: LoadRequest, remainingMs: number, ended: OnEnded): void;
  close(): void;
}

/**
 * How many spare replicas a node has asked because another one was slow.
 *
 * A spare has the role `hedge` only if it has replied. If not, it is `late`, like a first replica that a spare has
 * beaten. A spare in place of a replica that failed is no hedge.
 */
export function hedgesAmong(replicas: readonly Replica[]): number {
  let late = 0;
  let repliedSpares = 0;
  for (const { role, state } of replicas) {
    if (role === "late") late++;
    if (role === "hedge") repliedSpares++;
    if (state === "failed") repliedSpares--;
  }
  return Math.max(late, repliedSpares);
}
