/**
 * The changes of the cluster that wait at one node. Of all commands that were decided on the same state only one has an
 * effect, so changes that ran side by side would only undo each other's work.
 */
import { Problem } from "../../api/problem.js";

const WAITING_MAX = 1000;

export class ChangeQueue {
  private last: Promise<unknown> = Promise.resolve();
  private added = 0;
  private ended = 0;
  /** The response for all changes up to the number `upTo` that have not begun. */
  private refusal: { readonly upTo: number; readonly problem: Problem } | undefined;

  /** Runs `change` when all earlier ones have ended. */
  add<Result>(change: () => Promise<Result>): Promise<Result | Problem> {
    if (this.added - this.ended >= WAITING_MAX) {
      const detail = `${WAITING_MAX} changes of the cluster wait at this node, and nothing was done: try again later`;
      return Promise.resolve(new Problem("unavailable", detail));
    }
    const number = ++this.added;
    const result = this.last.then<Result | Problem>(() =>
      this.refusal !== undefined && number <= this.refusal.upTo ? this.refusal.problem : change(),
    );
    const onEnd = () => this.ended++;
    this.last = result.then(onEnd, onEnd);
    return result;
  }

  /** Refuses all changes that wait now with this problem, so that they do not run into it one after the other. */
  refuseWaiting(problem: Problem): void {
    this.refusal = { upTo: this.added, problem };
  }
}
