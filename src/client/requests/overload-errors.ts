/**
 * The errors of calls beyond a limit of the client.
 *
 * A stack trace costs more than a whole put, so an overloaded client would spend its time on the calls that it refuses.
 * One error in each second has a trace, which is enough to find the caller.
 */

import { OverloadedError } from "../errors.js";

const TRACE_INTERVAL_MS = 1000;

/** The error of a call that has waited for a connection to a working node until its time was nearly over. */
export function unsentError(node: string): OverloadedError {
  const detail = "the call was not sent, because other calls filled the connections to its node; send fewer at once";
  return new OverloadedError({ code: "overloaded", detail, mayHaveApplied: false, node });
}

export class OverloadErrors {
  private nextTraceMs = Number.NEGATIVE_INFINITY;

  create(detail: string, nowMs: number): OverloadedError {
    const facts = { code: "overloaded", detail };
    if (nowMs >= this.nextTraceMs) {
      this.nextTraceMs = nowMs + TRACE_INTERVAL_MS;
      return new OverloadedError(facts);
    }

    const { stackTraceLimit } = Error;
    // Unlike an assignment, `Reflect.set` does not throw if the application has frozen `Error`.
    Reflect.set(Error, "stackTraceLimit", 0);
    try {
      return new OverloadedError(facts);
    } finally {
      Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
    }
  }
}
