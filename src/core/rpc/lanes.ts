/**
 * Lanes: the order in which messages leave for a peer.
 *
 * `laneOf` chooses a lane by a message's declaration and size. `LaneQueue` holds the frames that wait for one peer.
 * `control` leaves first, because failure detection must not wait behind data. Then comes `small`, which clients wait
 * for, and then `bulk`, which repairs in the background.
 */

import type { Limits } from "../config/limits.js";
import type { Lane } from "../ports.js";
import { type Message, traitsOf } from "./messages.js";

/** A message larger than this would hold up those behind it, and takes the bulk lane. */
const SMALL_BYTES_MAX = 64 * 1024;

/** The lane of a message of so many bytes. (A cancellation takes the lane of its request: see `Rpc.call`.) */
export function laneOf(message: Message, bytes: number): Lane {
  const declared = traitsOf(message).lane;
  const lane = typeof declared === "string" ? declared : declared(message as never, bytes);
  return lane === "small" && bytes > SMALL_BYTES_MAX ? "bulk" : lane;
}

/** The queue of one lane. */
class FrameQueue {
  private frames: Uint8Array[] = [];
  /** The index of the first frame that has not left. */
  private first = 0;
  /** The frames before this index may leave. */
  private released = 0;
  bytes = 0;

  constructor(
    private readonly bytesMax: number,
    private readonly frameBytes: number,
  ) {}

  get mayLeave(): boolean {
    return this.first < this.released;
  }

  /** Queues a frame. Returns false if there is no room, and the frame is dropped. */
  push(frame: Uint8Array): boolean {
    const bytes = this.frameBytes + frame.length;
    if (this.bytes + bytes > this.bytesMax) return false;
    this.frames.push(frame);
    this.bytes += bytes;
    return true;
  }

  release(): void {
    this.released = this.frames.length;
  }

  /** Moves released frames to `into` until they reach `bytesMax`; returns their bytes. */
  take(bytesMax: number, into: Uint8Array[]): number {
    if (!this.mayLeave) return 0;
    let bytes = 0;
    while (this.mayLeave && bytes < bytesMax) {
      const frame = this.frames[this.first++] as Uint8Array;
      into.push(frame);
      bytes += this.frameBytes + frame.length;
    }
    this.bytes -= bytes;
    // The array is compacted only when as many frames have left as remain, so that each is copied at most once.
    if (this.first > 0 && 2 * this.first >= this.frames.length) {
      this.frames = this.first === this.frames.length ? [] : this.frames.slice(this.first);
      this.released -= this.first;
      this.first = 0;
    }
    return bytes;
  }

  /** Drops all frames, and returns their number. */
  clear(): number {
    const count = this.frames.length - this.first;
    this.frames = [];
    this.first = 0;
    this.released = 0;
    this.bytes = 0;
    return count;
  }
}

/** The largest size of each lane, for one peer. */
export function laneBytes(limits: Pick<Limits, "controlQueueBytesMax" | "peerQueueBytesMax">): Record<Lane, number> {
  const { controlQueueBytesMax: control, peerQueueBytesMax: data } = limits;
  return { control, small: data, bulk: data };
}

/**
 * The frames that wait for one peer.
 *
 * With each write to the socket at least one bulk frame leaves; otherwise a large value would never leave while small
 * frames keep coming.
 *
 * Each lane has a limit in bytes of its own, so that no lane takes the room of another. A frame that does not fit is
 * dropped, as the transport allows.
 */
export class LaneQueue {
  private readonly control: FrameQueue;
  private readonly small: FrameQueue;
  private readonly bulk: FrameQueue;

  /**
   * The first argument has the size of each lane. `frameBytes` is what each frame costs in addition to its own bytes.
   */
  constructor({ control, small, bulk }: Readonly<Record<Lane, number>>, frameBytes: number) {
    this.control = new FrameQueue(control, frameBytes);
    this.small = new FrameQueue(small, frameBytes);
    this.bulk = new FrameQueue(bulk, frameBytes);
  }

  /** Queues a frame in a lane. Returns false if that lane has no room, and the frame is dropped. */
  push(frame: Uint8Array, lane: Lane): boolean {
    if (lane === "control") return this.control.push(frame);
    return lane === "small" ? this.small.push(frame) : this.bulk.push(frame);
  }

  /** Allows all frames that are queued now to leave. */
  release(): void {
    this.control.release();
    this.small.release();
    this.bulk.release();
  }

  /** Whether released frames wait. */
  get mayLeave(): boolean {
    return this.control.mayLeave || this.small.mayLeave || this.bulk.mayLeave;
  }

  /** Takes released frames in the order of the lanes until they reach `bytesMax`, and at least one bulk frame. */
  take(bytesMax: number): Uint8Array[] {
    const frames: Uint8Array[] = [];
    const { control, small, bulk } = this;
    let leftBytes = bytesMax - control.take(bytesMax, frames);
    leftBytes -= small.take(leftBytes, frames);
    bulk.take(Math.max(1, leftBytes), frames);
    return frames;
  }

  /** Drops all frames; returns their number. */
  clear(): number {
    return this.control.clear() + this.small.clear() + this.bulk.clear();
  }
}
