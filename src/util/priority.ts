/**
 * The two classes of service, and what nodes and clients must agree on about them.
 */

export const PRIORITIES = ["normal", "background"] as const;
/** `background` says that a request may wait while the cluster serves other clients. */
export type RequestPriority = (typeof PRIORITIES)[number];

export const PRIORITY_HEADER = "Murmur-Priority";
/** Marks a background request that others wait for. It is no third priority, since earlier releases would refuse one. */
export const URGENT_HEADER = "Murmur-Urgent";

/** In a request, how long it has waited for a connection. In a response, how long it has yielded as background work. */
export const WAITED_HEADER = "Murmur-Waited";

/**
 * A background request waits for at most this share of its timeout. It is well below the share after which a write
 * counts as late (core/coordinator/repeated-write.ts).
 */
export const BACKGROUND_WAIT_SHARE = 0.1;

/** The default timeout of background work, which leaves a large batch the time to run in slices. */
export const BACKGROUND_TIMEOUT_MS = 10_000;
