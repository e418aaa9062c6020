/**
 * What the load generator sends its requests through: the client library (client.ts), plain HTTP (http.ts), or the floor
 * of this machine (floor.ts).
 */
import type { Replica } from "../../client/options.js";

export interface LoadRequest {
  /** The index of the node, for a sender that does not choose one by itself. */
  readonly target: number;
  /** The rank of its key. */
  readonly rank: number;
  /** What it writes; undefined: it is a read. */
  readonly value: Buffer | undefined;
  /** Only for a scan: how many keys it lists and then reads, from its key on. */
  readonly scanKeys?: number;
}

/** Undefined after a success, else the code of a node's problem or a network error, or one of the codes below. */
export type ErrorCode = string | undefined;

/** The key has no value. That is an answer, not an error: values may expire. */
export const NO_VALUE = "no-value";
/** The time was over before an answer came. */
export const NO_ANSWER = "no-answer";
/** Too many requests were under way until its time was over. */
export const NEVER_SENT = "never-sent";
/** Too many requests were under way when it was due, and the plan does not let it wait (`failsBeyondMax`). */
export const NO_ROOM = "no-room";

/** Requests that got no answer. Their durations count as latencies, because a client would have waited so long. */
export const SILENT: ReadonlySet<string> = new Set([NO_ANSWER, NEVER_SENT, "timeout"]);

/** `replicas`: those that the node has asked. They may be left out if it has not hedged. */
export type OnEnded = (errorCode: ErrorCode, replicas?: readonly Replica[]) => void;

export interface Sender {
  /** How many reads it has sent to a second node. */
  readonly hedges: number;
  /** Resolves when it can send. */
  open?(): Promise<void>;
  /** Whether a request to this node can leave now. */
  hasRoom?(target: number): boolean;
  /** Sends a request. `ended` is called exactly once, later. `restMs`: what is left of the plan's timeout. */
  ask(request: LoadRequest, restMs: number, ended: OnEnded): void;
  close(): void;
}

/**
 * How many spare replicas a node has asked because another one was slow.
 *
 * A spare has the role `hedge` only if it has answered. If not, it is `late`, like a first replica that a spare has
 * beaten. A spare in place of a replica that failed is no hedge.
 */
export function hedgesAmong(replicas: readonly Replica[]): number {
  let late = 0;
  let answeredSpares = 0;
  for (const { role, state } of replicas) {
    if (role === "late") late++;
    if (role === "hedge") answeredSpares++;
    if (state === "failed") answeredSpares--;
  }
  return Math.max(late, answeredSpares);
}
