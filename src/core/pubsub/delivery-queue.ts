/**
 * Delivers messages in their order, and pauses when matching them has taken long. Each message is compared with all
 * patterns, so a batch of messages could otherwise keep the node from its clients and peers for seconds.
 */

import type { Cancel, Clock } from "../ports.js";

/** So many steps of matching (util/glob.ts) take some tens of milliseconds at most. */
const STEPS_PER_PAUSE = 2_000_000;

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

  countSteps(steps: number): void {
    this.steps += steps;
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

  private pause(): void {
    this.cancelPause = this.clock.after(1, () => {
      this.steps = 0;
      this.work();
    });
  }
}
