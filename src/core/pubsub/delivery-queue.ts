/**
 * Delivers messages in their order, and pauses when that has taken long. Each message is compared with all patterns, and
 * handed to each of its subscribers. So a batch of messages could otherwise keep the node from its clients and peers for
 * seconds, and fill its heap with copies that no socket has had the time to send.
 */

import type { Cancel, Clock } from "../ports.js";

/** So many steps of matching (util/glob.ts) take some tens of milliseconds at most. */
const STEPS_PER_PAUSE = 2_000_000;
/** Another request needs several passes of the event loop, which should all fit into one pause. */
const PAUSE_MS = 3;
/** To hand a short message to one subscriber takes about as long as so many steps. */
const STEPS_PER_SUBSCRIBER = 64;
const BYTES_PER_STEP = 32;
/** The rest of a longer message is sent as fast as its subscriber reads. */
const COUNTED_BYTES_MAX = 64 * 1024;

interface Delivery<Message> {
  readonly messages: readonly Message[];
  readonly receivers: number[];
  readonly deliver: (message: Message) => number;
  readonly done: (receivers: number[]) => void;
}

export class DeliveryQueue<Message> {
  private readonly waiting: Delivery<Message>[] = [];
  private steps = 0;
  private cancelPause: Cancel | undefined;

  constructor(private readonly clock: Pick<Clock, "after">) {}

  /** Calls `deliver` for each message, and then `done` with its results. Unless the queue pauses, it does so at once. */
  add(messages: readonly Message[], deliver: (message: Message) => number, done: (receivers: number[]) => void): void {
    this.waiting.push({ messages, receivers: [], deliver, done });
    if (this.waiting.length === 1) this.work();
  }

  get isPaused(): boolean {
    return this.waiting.length > 0;
  }

  countSteps(steps: number): void {
    this.steps += steps;
  }

  /** Counts the work of handing a message of so many bytes to its subscribers. */
  countSubscribers(subscribers: number, bytes: number): void {
    this.steps += subscribers * (STEPS_PER_SUBSCRIBER + Math.min(bytes, COUNTED_BYTES_MAX) / BYTES_PER_STEP);
  }

  stop(): void {
    this.cancelPause?.();
  }

  private work(): void {
    for (let first = this.waiting[0]; first !== undefined; first = this.waiting[0]) {
      const { messages, receivers, deliver, done } = first;
      while (receivers.length < messages.length) {
        if (this.steps >= STEPS_PER_PAUSE) return this.pause();
        receivers.push(deliver(messages[receivers.length] as Message));
      }
      this.waiting.shift();
      done(receivers);
    }
  }

  /** Subscribers get their messages after this turn, so the time of the pause begins with the next one. */
  private pause(): void {
    this.cancelPause = this.clock.after(0, () => {
      this.cancelPause = this.clock.after(PAUSE_MS, () => {
        this.steps = 0;
        this.work();
      });
    });
  }
}
