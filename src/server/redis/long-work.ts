/**
 * Work that grows with the sum of many values, such as a union of large sets. It is written as a generator that yields
 * between its parts, so that a node can serve others in between, while a script's thread does it in one go.
 */
import { TimeSlices } from "../edge/queues/time-slices.js";

const slices = new TimeSlices();
/** Resolves when the last work that has asked to run alone has ended. */
let lastAlone: Promise<unknown> = Promise.resolve();

export class LongWork<Result> {
  constructor(private readonly parts: Iterator<void, Result>) {}

  atOnce(): Result {
    for (;;) {
      const part = this.parts.next();
      if (part.done) return part.value;
    }
  }

  async inSlices(): Promise<Result> {
    for (;;) {
      const part = await slices.run(() => this.parts.next());
      if (part.done) return part.value;
    }
  }

  /** Like `inSlices`, but after all other such work, so that only one at a time holds the memory of a partial result. */
  alone(): Promise<Result> {
    const result = lastAlone.then(() => this.inSlices());
    lastAlone = result.then(ignore, ignore);
    return result;
  }
}

function ignore(): void {}
