/**
 * The pace of the nodes in tests. On a busy machine a process may stand still for seconds. With the limits of
 * production its peers would take it for down, and it would refuse requests or let them time out.
 */
import { parseDocument } from "yaml";
import type { Limits } from "../src/core/config/limits.js";

/** No stall takes this long. It is the timeout of clients too. */
export const PATIENCE_MS = 20_000;

/** The time for a command of a cluster, such as `start` or `heal`. */
export const COMMAND_MS_MAX = 120_000;

/** Limits that apply unless a test sets them itself. */
export type Pace = Partial<Limits>;

/**
 * For tests that go on after they have killed, paused or cut off a node: until it counts as down, syncs and changes of
 * the layout wait for it. In all else the nodes are patient.
 */
export const DETECTS_FAILURES: Pace = {
  requestDeadlineMs: PATIENCE_MS,
  handshakeDeadlineMs: PATIENCE_MS,
  admissionWaitMs: PATIENCE_MS,
  shedLagMs: PATIENCE_MS,
  mergeMsMax: PATIENCE_MS,
};

/** The default of all harnesses. */
export const PATIENT: Pace = { ...DETECTS_FAILURES, peerSilenceMsMax: PATIENCE_MS, publishWaitMs: PATIENCE_MS };

/** The same for tests that also fail if a running node counts as down: they wait some seconds longer for each failure. */
export const DETECTS_FAILURES_SLOWLY: Pace = { ...DETECTS_FAILURES, peerSilenceMsMax: 5000 };

/** For tests of how the defaults themselves cope with faults and overload. */
export const PRODUCTION: Pace = {};

/** Adds the limits of a pace to lines of a cluster file, unless the lines set them. */
export function withPace(lines: string, pace: Pace): string {
  if (Object.keys(pace).length === 0) return lines;
  const document = parseDocument(lines);
  for (const [name, value] of Object.entries(pace)) {
    if (!document.hasIn(["limits", name])) document.setIn(["limits", name], value);
  }
  return document.toString({ lineWidth: 0 });
}
