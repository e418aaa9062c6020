/**
 * A write begins while whatever would recognize its repetition still exists, or it never begins. Its caller may have
 * sent it again through another node, and gone on. If it began then, it would count twice or undo later writes.
 *
 * - A write that says when it was sent is refused once its idempotency key may be forgotten. The client does its part
 *   in client/requests/retry-window.ts.
 * - Of any other write, a node knows only whether it may have waited through a standstill of this process. An open
 *   connection proves nothing, because a proxy may keep it for a caller that has left.
 *
 * A node without peers refuses neither, since no repetition can have passed the write through another node.
 */

import { idNeededMs } from "../agreement/agreed-rules.js";
import type { Limits } from "../config/limits.js";
import { sentMsOf } from "../coordinator/repeated-write.js";
import type { WriteRequest } from "../coordinator/requests.js";
import type { Clock } from "../ports.js";

/** The number of standstills that had ended when some input reached this machine, or a lower number if that is unknown. */
export type Epoch = number;

export type TimedWrite = Pick<WriteRequest, "attempt" | "sentUs" | "id" | "callStamp" | "timeoutMs">;

interface LateWritesDeps {
  readonly clock: Pick<Clock, "nowMs" | "wallMs">;
  readonly limits: Limits;
  hasPeers(): boolean;
  /** Called when a standstill has ended. All that lies in the sockets then belongs to an earlier epoch. */
  onWake(): void;
}

const US_PER_MS = 1000;

export class LateWrites {
  /** The epoch of the input that arrives now. */
  epoch: Epoch = 0;
  private lastBeatMs: number | undefined;

  constructor(private readonly deps: LateWritesDeps) {}

  /** Called by a timer, many times a second. A standstill is a gap so long that the peers take this node for down. */
  beat(): void {
    const { clock, limits, onWake } = this.deps;
    const nowMs = clock.nowMs();
    const gapMs = nowMs - (this.lastBeatMs ?? nowMs);
    this.lastBeatMs = nowMs;
    if (gapMs <= limits.peerSilenceMsMax) return;
    this.epoch++;
    onWake();
  }

  /** Called when the timer ends, so that its silence does not count as a standstill. */
  stop(): void {
    this.lastBeatMs = undefined;
  }

  hasStoodStillSince(epoch: Epoch): boolean {
    // After a standstill, a request may come before the timer does.
    if (this.lastBeatMs !== undefined) this.beat();
    return epoch < this.epoch;
  }

  /** Whether a write must not begin because of a standstill. `sentUs` is its own time, if it has one. */
  isLate(epoch: Epoch, sentUs?: number): boolean {
    if (!this.hasStoodStillSince(epoch)) return false;
    const { clock, limits, hasPeers } = this.deps;
    // A time in the future comes from a wrong clock, and shows nothing.
    const isFresh = sentUs !== undefined && Math.abs(clock.wallMs() - sentUs / US_PER_MS) <= limits.peerSilenceMsMax;
    return !isFresh && hasPeers();
  }

  /**
   * Whether a write must not begin because of its own time. It may be on its way for half of the time for which its
   * idempotency key is remembered, which leaves the other half to the client's retries. A write with a longer timeout
   * may use that, since a large body may need it on a slow link.
   */
  isTooOld({ attempt, sentUs, id, callStamp, timeoutMs }: TimedWrite): boolean {
    const sentMs = attempt === undefined ? sentUs && sentUs / US_PER_MS : sentMsOf(attempt);
    // The stamp of a call loses to all later writes, however late it comes.
    if (sentMs === undefined || (callStamp !== undefined && id === undefined)) return false;

    const { clock, limits, hasPeers } = this.deps;
    const rememberedMs = idNeededMs(limits);
    return clock.wallMs() - sentMs > Math.min(rememberedMs, Math.max(rememberedMs / 2, timeoutMs)) && hasPeers();
  }
}
