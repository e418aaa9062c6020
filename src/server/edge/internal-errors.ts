/**
 * Exceptions in the code that serves one request, in any protocol. Such a bug fails its request with an unknown
 * outcome, and the node goes on, since its state is whole. An exception that has broken off a turn of the core ends the
 * process.
 */

import { Problem } from "../../api/problem.js";
import type { Log, Meter } from "../../core/ports.js";
import { hasBrokenTurn } from "../../core/turn.js";
import { OnceAMinute } from "../../util/once-a-minute.js";

const UNKNOWN_OUTCOME = new Problem(
  "internal",
  "this node has met a bug while it served the request, so a write may have been made: see the log of this node",
  [],
  { mayHaveApplied: true },
);

export class InternalErrors {
  private readonly warnings = new OnceAMinute();

  constructor(
    private readonly meter: Meter,
    private readonly log: Log,
  ) {}

  /** Counts and logs an exception, and returns the problem of its request. `request` names the kind of request. */
  report(protocol: "http" | "redis" | "dynamodb", thrown: unknown, request?: string): Problem {
    if (hasBrokenTurn(thrown)) throw thrown;
    this.meter.count("murmur_internal_errors_total", { protocol });
    const times = this.warnings.count(performance.now());
    const error = thrown instanceof Error ? thrown.stack : String(thrown);
    if (times > 0) this.log.warn("internal error in a request; please report it", { protocol, request, error, times });
    return UNKNOWN_OUTCOME;
  }
}
