/**
 * The way for a loop to go on from a callback that may be called at once.
 *
 * If such a callback began the next step by a call, each step would add to the stack, and the input would decide how
 * deep that grows. A trampoline runs the next step when the present one has returned. That needs no turn of the event loop.
 */

export class Trampoline {
  private readonly steps: (() => void)[] = [];
  private isRunning = false;

  /** Runs `step` at once, or after the step that is running and those that wait. */
  run(step: () => void): void {
    this.add(step);
    this.drain();
  }

  /** Lets `step` wait for the next `drain`, or for the one that is running. */
  add(step: () => void): void {
    this.steps.push(step);
  }

  /** Runs the waiting steps in their order, unless a step is running. If one throws, the others go on waiting. */
  drain(): void {
    if (this.isRunning || this.steps.length === 0) return;
    this.isRunning = true;
    try {
      while (this.steps.length > 0) this.steps.shift()?.();
    } finally {
      this.isRunning = false;
    }
  }
}
