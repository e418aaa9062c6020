/**
 * The model of the deadline of a merged Redis key: an expiry replaces only those that its writer has seen, and of
 * concurrent ones the longest wins. All times are true times, and PERSIST has an infinite deadline.
 *
 * A writer has seen nothing that began after its call had ended, however late its edit arrives. At QUORUM it has seen
 * all that a majority had acknowledged before its call.
 */

export interface ExpiryCall {
  readonly deadlineMs: number;
  readonly begunMs: number;
  /** When the call succeeded or failed. It is infinite while the call runs. */
  endedMs: number;
  isAcknowledgedByMajority: boolean;
}

export interface AllowedDeadlines {
  /** The key lasts until this time at least. */
  readonly leastMs: number;
  /** The deadlines that no later call must have replaced. */
  readonly unreplacedMs: readonly number[];
}

/** What a read from a majority may show. `calls` are in the order in which they began. */
export function allowedDeadlines(calls: readonly ExpiryCall[], readBegunMs: number): AllowedDeadlines | undefined {
  const due = calls.findLast((call) => call.isAcknowledgedByMajority && call.endedMs < readBegunMs);
  if (due === undefined) return undefined;
  const mayFollow = calls.filter(({ endedMs }) => endedMs >= due.begunMs);
  const unreplaced = calls.filter((call) => !call.isAcknowledgedByMajority || call.endedMs >= due.begunMs);
  const leastMs = Math.min(...mayFollow.map(({ deadlineMs }) => deadlineMs));
  return { leastMs, unreplacedMs: unreplaced.map(({ deadlineMs }) => deadlineMs) };
}
