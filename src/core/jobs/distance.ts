/**
 * How the short steps of work that yields grow with distance. Each step costs a round trip, so steps that suit a local
 * network would make far work many times slower, while the nodes only wait for the link.
 */

/** Below this round trip, the work on a message takes longer than its way. */
const SLOW_LINK_MS = 5;
/** A slice of small records takes about this much CPU time. */
const SLICE_WORK_MS = 1;

export function isSlowLink(roundTripMs: number): boolean {
  return roundTripMs >= SLOW_LINK_MS;
}

/** How many slices or steps are sent to replicas as one. Their work then takes about as long as the wait for the link. */
export function stepsPerRoundTrip(roundTripMs: number): number {
  return isSlowLink(roundTripMs) ? Math.floor(roundTripMs / SLICE_WORK_MS) : 1;
}

/**
 * How many short pages are sent to a client as one. This grows more slowly, because the round trip that a client
 * measures includes some of its own work on the page.
 */
export function pagesPerRoundTrip(roundTripMs: number): number {
  return Math.max(1, Math.floor(roundTripMs / SLOW_LINK_MS));
}
