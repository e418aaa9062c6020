/**
 * What the client publishes on `node:diagnostics_channel`. docs/tracing.md names the channels.
 */

/** One request to the cluster, with all its retries and hedges. All messages about it are the same object. */
export interface TracedCall {
  /** What is asked for, such as `get`, `put` or `batch`. */
  readonly operation: string;
  /** Undefined if the call concerns several buckets, or none. */
  readonly bucket: string | undefined;
  /** The buckets of a batch or a transaction that has several. */
  readonly buckets?: readonly string[] | undefined;
  /** The index of a query. */
  readonly index: string | undefined;
  /** The consistency level of the call, or else of its bucket if the client has learned it. In a batch, writes decide. */
  readonly level: string | undefined;
  /** How many reads, writes and checks a batch or a transaction has. */
  readonly items: number | undefined;
  /** The call follows a feed, or sends the increments of many callers. So it is not part of any one caller's work. */
  readonly isBackground: boolean;
  /** The attempts so far. */
  readonly attempts: readonly TracedAttempt[];
  /** Undefined until the call has ended. */
  readonly outcome: TracedOutcome | undefined;
  /** A subscriber to the call's start may set this. It is sent as `traceparent`, which `murmur slow` shows. */
  traceparent?: string | undefined;
  /** As `traceparent`, for the header `X-Request-Id`. */
  requestId?: string | undefined;
  /** Returns the keys that the call names. Keys are no field, so that a logged message does not show them. */
  keys(): string[];
  /** Returns the beginning of the HTTP request, with keys and values, but without headers. */
  text(): string;
}

/** A call of `db.transaction`, before it begins. */
export interface TracedTransaction {
  /** How often its function has been started so far. */
  readonly runs: number;
  /** Makes the whole transaction. A subscriber may replace this by a function that calls it. */
  perform: () => Promise<unknown>;
}

/** A request, before it is sent. */
export interface TracedSend {
  /** Undefined if the client sends it for itself: to learn the cluster, to probe a node, or for subscriptions. */
  readonly call: TracedCall | undefined;
  /** Sends the request. A subscriber may replace this by a function that calls it at once, and returns its result. */
  perform: () => unknown;
}

export interface TracedAttempt {
  readonly kind: "first" | "retry" | "hedge";
  /** The address of the node. */
  readonly node: string;
}

export interface TracedOutcome {
  /** False: the call has failed with `error`. */
  readonly ok: boolean;
  /** The address of the node that has responded, or that was asked last. */
  readonly node: string | undefined;
  /** The HTTP status, if a node has responded. */
  readonly status: number | undefined;
  /** How many items of a batch have failed. A missing key and an unmet condition do not count. */
  readonly failedItems?: number | undefined;
  /** A MurmurError, or the reason of the caller's signal. Its message may name keys. */
  readonly error?: unknown;
}
