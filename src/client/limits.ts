/**
 * The limits of a client, with their defaults. An application may set each of them by name:
 * `new MurmurClient({ nodes, limits: { socketsMax: 8 } })`. The comments make the table in docs/reference/client.md.
 */
const KIB = 1024;
const MIB = 1024 * KIB;
const SECOND_MS = 1000;

export const CLIENT_LIMITS = {
  /** The time for a whole call, retries included, if the call has no `timeoutMs`. Nodes have the same default. */
  timeoutMs: 2 * SECOND_MS,
  /** The node gets this much less time than the call has left, so that its own, detailed error arrives in time. */
  answerMarginMs: 20,
  /** The longest timeout that is sent to a node. Nodes reject more than their `requestDeadlineMsMax`. */
  serverTimeoutMsMax: 30 * SECOND_MS,
  /**
   * The maximum number of calls in flight. One more rejects with an OverloadedError. Feeds and watches may have as
   * many requests again.
   */
  requestsPendingMax: 4096,
  /**
   * The most connections to one node. Further requests wait for a free one. Calls for single keys may use this many,
   * and all other calls as many again. Each request of a feed or a watch has a further connection.
   */
  socketsMax: 64,
  /** An idle connection is closed after this time: before the node closes it, or a request could be lost. */
  idleSocketMs: 30 * SECOND_MS,
  /**
   * This many requests to a node go over HTTP. Then the client asks it for a connection with frames, which cost a
   * fraction, and goes on over HTTP if the node does not know them.
   */
  framesAfter: 16,
  /** The largest response. It is large enough for a node's largest value. */
  answerBytesMax: 64 * MIB,

  /**
   * The most requests that are sent for one call. A call that is rejected as `overloaded` is retried until its timeout,
   * unless you lower this limit, `retryPercent` or `retryTokensMax`.
   */
  attemptsMax: 8,
  /** The wait before the first retry is a random time up to this bound. The bound doubles with each retry. */
  backoffMs: 10,
  /** The highest bound of a wait before a retry. */
  backoffMsMax: 500,
  /**
   * After a node has responded with "unavailable", other nodes are preferred for this time. It may have just started.
   */
  unavailableRestMs: 100,
  /** The budget of retries in percent of all calls, so that they never multiply an overload. */
  retryPercent: 20,
  /** How many unused retries are saved for later. */
  retryTokensMax: 50,

  /** A slow read is sent to a second node when the first exceeds its usual time, but not earlier than this. */
  hedgeMsMin: 2,
  /** A slow read of one key is sent to a second node after this time at the latest. */
  hedgeMsMax: 250,
  /** A slow read is sent to a second node after this time as long as the usual time of the first is unknown. */
  hedgeUnmeasuredMs: 50,
  /** The budget of hedged reads in percent of all reads. */
  hedgePercent: 10,
  /** How many unused hedges are saved for later. */
  hedgeTokensMax: 50,
  /** A measured latency counts half after this time. */
  latencyHalfLifeMs: 30 * SECOND_MS,

  /** After this many broken connections in a row, a node gets no more requests. One refused connection is enough. */
  failuresMax: 3,
  /** The first wait before a probe in the background checks whether the node is back. Each further wait is doubled. */
  probeMs: 100,
  /** The longest wait before a probe. */
  probeMsMax: 2 * SECOND_MS,
  /** The time for a probe. It is longer than for a call, because a paused node responds when it continues. */
  probeTimeoutMs: 10 * SECOND_MS,
  /** With a list in `datacenter`, the client leaves a datacenter that is silent for this time, and probes it this often. */
  fallbackAfterMs: SECOND_MS,

  /** The time after which the client asks again which nodes and buckets the cluster has. */
  refreshMs: 30 * SECOND_MS,
  /** After errors the client refreshes its view of the cluster earlier, but not more often than this. */
  refreshMsMin: SECOND_MS,
  /** The timeout of a request that refreshes the client's view of the cluster. */
  refreshTimeoutMs: 5 * SECOND_MS,
  /** The most coalesced increments of a bucket that wait for a result. Each takes about 300 bytes; one more is refused. */
  sumCallsMax: 262_144,
  /** The most requests with sums at a time, for a bucket or one `addMany`. Further increments wait and are added up. */
  sumRequestsMax: 4,
  /** The most keys whose last context is remembered. Above it, the least recently used key is dropped. */
  contextsMax: 10_000,
} as const;

/** The limits of a client by name. The option `limits` of `MurmurClient` sets any of them. */
export type ClientLimits = { readonly [Name in keyof typeof CLIENT_LIMITS]: number };

/** Limits that must not be 0, because the client could then send nothing. */
export const AT_LEAST_ONE: ReadonlySet<string> = new Set<keyof ClientLimits>([
  "requestsPendingMax",
  "socketsMax",
  "answerBytesMax",
  "attemptsMax",
  "failuresMax",
  "fallbackAfterMs",
  "latencyHalfLifeMs",
  "sumCallsMax",
  "sumRequestsMax",
]);
