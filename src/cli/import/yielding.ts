/**
 * Tells the user when an import is slow because the nodes let it wait for other clients.
 */

import type { ProgressState } from "../output/terminal.js";

/** The note stays for so long after a batch has waited, so that it does not flicker. */
const SHOWN_MS = 2000;

export class YieldingNote {
  private untilMs = 0;

  readonly onYielded = (): void => {
    this.untilMs = performance.now() + SHOWN_MS;
  };

  addTo(state: ProgressState): ProgressState {
    return performance.now() < this.untilMs ? { ...state, text: `${state.text}, yielding to clients` } : state;
  }
}
