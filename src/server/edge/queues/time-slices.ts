/**
 * Time slices for the parts of large requests, such as the commands of a pipeline on large collections, or the items of a
 * batch. Each is quick, but all in one pass of the event loop would keep the node from its other clients and its peers.
 */
import { setImmediate as nextPass } from "node:timers/promises";

/** No further part begins in a pass that has spent so long on them. */
const SLICE_MS = 10;

export class TimeSlices {
  /** When the first work of this pass began, or undefined if there was none. */
  private begunMs: number | undefined;
  private passEnded: Promise<void> = Promise.resolve();

  /** Does `work` at once if this pass has time left, and otherwise in a later one. */
  async run<Result>(work: () => Result): Promise<Result> {
    while (this.begunMs !== undefined && performance.now() - this.begunMs > SLICE_MS) await this.passEnded;
    if (this.begunMs === undefined) {
      this.begunMs = performance.now();
      this.passEnded = nextPass().then(() => {
        this.begunMs = undefined;
      });
    }
    return work();
  }
}
