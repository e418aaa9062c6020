/**
 * The model of a key with a sliding expiry: each write adds one to it, and sets a new deadline.
 *
 * A write stays until its own deadline at least, whatever a replica has missed or its clock has shown. It is gone once
 * a deadline has passed before which no later write began. All times are true times, in milliseconds since 1970.
 */

export interface Acknowledgement {
  readonly atMs: number;
  readonly isByMajority: boolean;
}

export interface SlidingWrite {
  /** The member that it adds, if the key is a collection. */
  readonly name: string;
  readonly begunMs: number;
  readonly deadlineMs: number;
  /** The era of loss-history.ts in which it began. */
  readonly era: number;
  /** Set once the write is acknowledged. */
  acknowledged?: Acknowledgement;
}

export interface SlidingRead {
  readonly begunMs: number;
  readonly endedMs: number;
  readonly isFromAll: boolean;
  /** How much too early the nodes may find a write expired that has begun at this time. */
  earlyMs(writeBegunMs: number): number;
  /** How much too late they may find a key expired. */
  readonly lateMs: number;
}

/** Whether a read from a majority must meet what was acknowledged so. */
export function meets(read: SlidingRead, { atMs, isByMajority }: Acknowledgement): boolean {
  return atMs < read.begunMs && (isByMajority || read.isFromAll);
}

/** The writes that a read from a majority must show. */
export function dueWrites(writes: readonly SlidingWrite[], read: SlidingRead): SlidingWrite[] {
  return writes.filter(({ acknowledged, begunMs, deadlineMs }) => {
    const isSeen = acknowledged !== undefined && meets(read, acknowledged);
    return isSeen && deadlineMs - read.earlyMs(begunMs) > read.endedMs;
  });
}

/** The writes that a read may show. `writes` are in the order in which they began. */
export function possibleWrites(writes: readonly SlidingWrite[], read: SlidingRead): SlidingWrite[] {
  const lastsUntil = ({ deadlineMs }: SlidingWrite) => deadlineMs + read.lateMs;
  let first = writes.length;
  for (let neededMs = read.begunMs; first > 0; first--) {
    const write = writes[first - 1] as SlidingWrite;
    if (lastsUntil(write) < neededMs) break;
    neededMs = Math.min(neededMs, write.begunMs);
  }
  return writes.slice(first);
}
