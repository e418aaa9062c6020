/**
 * The responses that clients have not read yet, in any protocol.
 */

import type { Socket } from "node:net";
import type { Limits } from "../../core/config/limits.js";
import type { Meter } from "../../core/ports.js";

/** The holder of a client's unread bytes: a response of node:http, or a connection that many responses share. */
export interface BufferedOutput {
  readonly req: { readonly socket: Socket };
  readonly writableLength: number;
}

/** Responses with fewer unread bytes are ignored: they will fit into the buffers of the sockets soon. */
const LEAST_BYTES = 16 * 1024;

/** A client that has taken no byte for so long has stalled. */
export const STALL_MS = 1000;
/** The sums of unread bytes are used for so long before they are counted again. */
const RECOUNT_MS = 5;

/** How far a client has read, and since when. */
interface Progress {
  sentBytes: number;
  sinceMs: number;
  /** The unread bytes when they were last counted. */
  leftBytes: number;
}

/**
 * Back-pressure: limits the memory for responses that clients do not read.
 *
 * Responses that are being read count toward the budget of reads (read-budget.ts), so a node fetches no faster than its
 * clients read. Those of stalled clients do not, or one such client would stop all large reads. Instead, all unread
 * responses together have a limit. Beyond it, connections are closed: the stalled ones first, and among those the one
 * with the oldest response. That client may connect again.
 */
export class BackPressure {
  /** Unread responses, the oldest first. Those that were read meanwhile are removed at the next count. */
  private readonly responses = new Map<BufferedOutput, Progress>();
  private countedMs = 0;
  private flowing = 0;
  /** All unread bytes, and those that were read since the last count. */
  private bytes = 0;

  constructor(
    private readonly meter: Meter,
    private readonly limits: Pick<Limits, "answerBytesPendingMax">,
  ) {}

  /** The unread bytes of the clients that have not stalled. */
  get flowingBytes(): number {
    if (this.responses.size > 0 && performance.now() - this.countedMs > RECOUNT_MS) this.count();
    return this.flowing;
  }

  /** Counts a response that was written to its end. */
  add(response: BufferedOutput): void {
    const left = bytesLeft(response);
    if (left < LEAST_BYTES) return;
    const nowMs = performance.now();
    const progress = this.responses.getOrInsert(response, { sentBytes: -1, sinceMs: nowMs, leftBytes: 0 });
    this.bytes += left - progress.leftBytes;
    if (!this.hasStalled(response)) this.flowing += left - progress.leftBytes;
    progress.leftBytes = left;
    // To count all responses for each new one would take the square of their number.
    if (this.bytes <= this.limits.answerBytesPendingMax && nowMs - this.countedMs <= RECOUNT_MS) return;
    let excess = this.count() - this.limits.answerBytesPendingMax;
    if (excess <= 0) return;
    const all = [...this.responses.keys()];
    const stalled = all.filter((each) => each !== response && this.hasStalled(each));
    for (const slow of new Set([...stalled, ...all.filter((each) => each !== response)])) {
      if (excess <= 0) return;
      excess -= bytesLeft(slow);
      this.cut(slow);
    }
  }

  hasStalled(response: BufferedOutput): boolean {
    return this.countedMs - (this.responses.get(response)?.sinceMs ?? this.countedMs) > STALL_MS;
  }

  cut(response: BufferedOutput): void {
    this.responses.delete(response);
    this.meter.count("murmur_answers_cut_total");
    response.req.socket.destroy();
    if (this.responses.size === 0) this.flowing = 0;
  }

  /** Returns all unread bytes, and notes how many of them are flowing. */
  private count(): number {
    this.countedMs = performance.now();
    this.flowing = 0;
    this.bytes = 0;
    for (const [response, progress] of this.responses) {
      const left = bytesLeft(response);
      if (left === 0) this.responses.delete(response);
      const sentBytes = sentBytesOf(response.req.socket);
      if (sentBytes !== progress.sentBytes) progress.sinceMs = this.countedMs;
      progress.sentBytes = sentBytes;
      if (!this.hasStalled(response)) this.flowing += left;
      progress.leftBytes = left;
      this.bytes += left;
    }
    return this.bytes;
  }
}

function bytesLeft(response: BufferedOutput): number {
  return response.req.socket.destroyed ? 0 : response.writableLength;
}

interface SocketHandle {
  readonly bytesWritten?: number;
  readonly writeQueueSize?: number;
  /** The TCP connection below TLS. */
  readonly _parent?: SocketHandle;
}

/** The bytes that the system has taken from a socket. Its public counts stand still until a whole write has ended. */
export function sentBytesOf(socket: Socket): number {
  const handle = (socket as { _handle?: SocketHandle | null })._handle;
  const { bytesWritten = 0, writeQueueSize = 0 } = handle?._parent ?? handle ?? {};
  return bytesWritten - writeQueueSize;
}
