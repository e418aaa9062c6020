/**
 * The messages of a clear (core/coordinator/rows/clear.ts). Its mark travels in an ordinary `merge`.
 */

import { message } from "./declaration.js";
import { bool, bytes, bytesOrNone, u53 } from "./fields.js";

export const CLEAR_MESSAGES = {
  /** Asks a replica what a new clear of the key with this mark's storage key has to be stamped above. */
  "before-clear": message({ code: 82, lane: "small", work: "read", reply: "before-clear-reply" }).of({
    storageKey: bytes,
  }),
  "before-clear-reply": message({ code: 83, lane: "small" }).of({
    /** False if the response does not count: the replica rebuilds, its mark is damaged, or its clock is far off. */
    isReady: bool,
    /** An upper bound of the stamps of the replica's cells, in microseconds since 1970. */
    boundUs: u53,
    /** The encoded mark, if the key has one. */
    mark: bytesOrNone,
  }),

  /** Asks a member to stamp all later writes above this time, even after a restart. */
  "raise-clock": message({ code: 84, lane: "small", work: "write", reply: "raise-clock-reply" }).of({ aboveUs: u53 }),
  "raise-clock-reply": message({ code: 85, lane: "small" }).of({ isRaised: bool }),
};
