/**
 * What a call of the client tells the operation that carries it out (operation.ts).
 */

import type { ClusterClock } from "../cluster/cluster-clock.js";
import type { Endpoint } from "../connection/endpoint.js";
import type { HttpRequest, ReceivedResponse } from "../connection/messages.js";
import type { Subject } from "../tracing/subject.js";
import type { AttemptFailure } from "./attempt-failure.js";
import type { PageKind } from "./page-times.js";

export interface ClientCall {
  /** A `key` call goes to a replica of its one key. A `bulk` call is a batch or a page, which any node can serve. */
  readonly kind: "key" | "bulk";
  readonly isWrite: boolean;
  /** The replicas of the call's key, or of one of its keys. The list is empty until the ring is learned. */
  readonly replicas: readonly Endpoint[];
  /** Whether a `bulk` request goes to the first of these replicas, as one about a single key does. */
  readonly beginsAtReplica?: boolean;
  /** Whether a `bulk` request is so little work that its time tells whether the node lags, as that of a `key` call does. */
  readonly isBrief?: boolean | undefined;
  /** The kind of a brief `bulk` read, whose usual time says when it is late. */
  readonly page?: PageKind | undefined;
  /** Whether the request is sent to a second node as soon as the first is slower than usual. */
  readonly mayHedge: boolean;
  /** Whether each write has an idempotency key or a stamp, so that the call may be retried after an unknown outcome. */
  readonly isIdempotent: boolean;
  /** The cluster's clock. With it, each attempt of a register's write says when the first attempt was sent. */
  readonly clock: ClusterClock | undefined;
  /** Until this time the node may hold back the response to a long poll or a commit, so silence is no bad sign. */
  readonly waitsUntilMs?: number | undefined;
  /** Whether a read waits for the vote of the given addresses, as every write does: see cluster-vote.ts. */
  readonly awaitsVote?: boolean | undefined;
  /** What a trace says of the call, if its request does not tell. */
  readonly subject?: Subject;
  /** Makes the request of one attempt. `repeatedMs` is the time since an attempt that may have been applied. */
  request(timeoutMs: number, repeatedMs: number | undefined): HttpRequest;
  /**
   * Gets each response but foreign errors, until the call has ended. Returns true for the result, false for an error, and a failure if a
   * part was refused, which `request` then repeats. `isUnknown` says that another attempt may have been applied.
   */
  take(response: ReceivedResponse, from: Endpoint, isUnknown: boolean): boolean | AttemptFailure;
  /** Gets the error, unless a response was the result: a MurmurError, or the reason of the signal. */
  onFailed(reason: unknown): void;
}

/** The defaults of a call that any node can serve: it is neither hedged nor repeated after an unknown outcome. */
export const BULK_CALL = {
  kind: "bulk",
  replicas: [],
  mayHedge: false,
  isIdempotent: false,
  clock: undefined,
} as const;
