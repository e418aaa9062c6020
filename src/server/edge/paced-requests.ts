/**
 * The admitted requests that wait in a queue of their own. They are no sign of an overload (admission.ts), since other
 * requests pass them.
 */
import type { ReadBudget } from "./read-budget.js";

export class PacedRequests {
  /** Redis' PUBLISH commands that wait until earlier messages have been handed to their subscribers. */
  publishes = 0;

  constructor(private readonly readBudget: Pick<ReadBudget, "pacedRequests">) {}

  get pacedRequests(): number {
    return this.readBudget.pacedRequests + this.publishes;
  }
}
