/**
 * Sends one step of a transaction to the owners of its cell. All steps leave a node here.
 */

import type { RequestTime } from "../../../util/request-time.js";
import { withFields } from "../../../util/with-fields.js";
import {
  type CoordinatorParts,
  type Failure,
  failureBeforeSending,
  locateRow,
  type Takeover,
} from "../../coordinator/coordinator.js";
import { NO_VERSION } from "../../crdt/agreed.js";
import type { Stamp } from "../../crdt/stamp.js";
import { bucketOfRow } from "../../replica/rows.js";
import { isDropped, isForgotten } from "../../ring/generations.js";
import type { AgreedRequest, TransactionStep } from "../../rpc/agreement-messages.js";
import { ForwardedProposal, type ProposalEnd, READING, withAbleOwners } from "../forwarded-proposal.js";

export interface StepOrder {
  readonly row: Uint8Array;
  readonly attempt: Stamp;
  readonly step: TransactionStep;
  readonly wanted?: Partial<AgreedRequest>;
  readonly takeover?: Takeover | undefined;
}

/** The pause before a step that has failed is sent again. */
const RETRY_MS = 50;

/** Asks about one attempt, and not about its call. */
export const PLAIN_VERDICT: TransactionStep = { kind: "verdict", beganMs: 0, refuses: false };

export const HELD: Failure = failureBeforeSending(
  "unavailable",
  "QUORUM",
  "a backup holds transactions back for a few seconds: try again",
);

const DROPPED: Failure = failureBeforeSending("unavailable", "QUORUM", "one of the buckets has just been dropped");
const WITHOUT_STATE = {
  kind: "propose-reply",
  state: undefined,
  version: undefined,
  mayHaveApplied: false,
  detail: "",
} as const;

/** Repeats a step until it has an answer or the time is over. After a failure it may still be made, at any time. */
export function sendStep(
  parts: CoordinatorParts,
  order: StepOrder,
  time: RequestTime,
  done: (end: ProposalEnd) => void,
): void {
  const { row, attempt, step, takeover } = order;
  const wanted = withFields(READING, order.wanted, { step });
  const send = () => {
    const known = answerAfterDrop(parts, order);
    if (known !== undefined) return parts.later(() => done(known));
    const place = withAbleOwners(parts, locateRow(parts, row));
    const input = { wanted, version: attempt, level: "QUORUM" as const, deadlineMs: time.remainingMs, takeover };
    new ForwardedProposal(parts, place, input, (end) => {
      if ("failure" in end && time.remainingMs > 2 * RETRY_MS) parts.clock.after(RETRY_MS, send);
      else done(end);
    }).begin();
  };
  if (step.kind === "lock" || step.kind === "verdict") return send();
  const cancelDeadline = parts.clock.after(time.remainingMs, () => {
    cancelWait();
    done({ failure: HELD });
  });
  const cancelWait = parts.backupHold.beforeStep(() => {
    cancelDeadline();
    send();
  });
}

/** The answer to a step in a dropped bucket, or undefined if the step has to be sent. */
function answerAfterDrop(
  { ring: { topology } }: CoordinatorParts,
  { row, attempt, step }: StepOrder,
): ProposalEnd | undefined {
  if (topology.drops === undefined || !isDropped(topology, bucketOfRow(row))) return undefined;
  if (step.kind === "lock" || step.kind === "decide") return { failure: DROPPED };
  if (!isForgotten(topology, bucketOfRow(row))) return undefined;
  if (step.kind !== "verdict") return { ...WITHOUT_STATE, status: "done" };
  // All commits were completed, so a lock that is left has none. But the values and the names of calls are gone.
  const isAboutLock = step === PLAIN_VERDICT && attempt !== NO_VERSION;
  return isAboutLock ? { ...WITHOUT_STATE, status: "barred" } : { failure: DROPPED };
}

/** Reads the version and the slot of a cell at its proposer, without any value. A verdict on no attempt changes nothing. */
export function lookAt(
  parts: CoordinatorParts,
  row: Uint8Array,
  time: RequestTime,
  done: (end: ProposalEnd) => void,
): void {
  sendStep(parts, { row, attempt: NO_VERSION, step: PLAIN_VERDICT }, time, done);
}

export function failureIn(ends: readonly ProposalEnd[]): Failure | undefined {
  return ends.find((end) => "failure" in end)?.failure;
}
