/**
 * How many pages a fetch (transfer.ts) may ask one peer for at a time.
 *
 * A page from far away spends most of its time on the link, so several in flight are nearly as many times faster. But
 * if the link is narrow or the peer is overloaded, further pages only queue up, delay clients' messages, and time out.
 * So the window grows only while a page takes little longer than a bare round trip, as in TCP Vegas.
 */

import type { Limits } from "../config/limits.js";
import { isSlowLink } from "../jobs/distance.js";

type WindowLimits = Pick<Limits, "syncBatchBytesMax" | "syncDeadlineMs" | "peerQueueBytesMax">;

export const WINDOW_PAGES_MAX = 8;
const WINDOW_BYTES_MAX = 8 * 1024 * 1024;

/** What a session knows when a page has come. */
export interface PageSample {
  /** The shortest time in which the peer has replied to any request. */
  readonly roundTripMs: number;
  readonly pageMs: number;
  readonly pageBytes: number;
}

/** The window after a page has come. A session begins with a window of 1. */
export function nextWindow(
  pages: number,
  { roundTripMs, pageMs, pageBytes }: PageSample,
  limits: WindowLimits,
): number {
  if (!isSlowLink(roundTripMs)) return 1;
  const hasQueued = pageMs > Math.min(2 * roundTripMs, limits.syncDeadlineMs / 4);

  // Any page may be a full one, and the peer drops the replies that do not fit into its queue.
  const bytesMax = Math.min(WINDOW_BYTES_MAX, limits.peerQueueBytesMax / 2);
  const fitting = Math.floor(bytesMax / Math.max(pageBytes, limits.syncBatchBytesMax));
  return Math.max(1, Math.min(hasQueued ? pages - 1 : pages + 1, fitting, WINDOW_PAGES_MAX));
}
