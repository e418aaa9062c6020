/**
 * What proposers and readers take from the reply of an acceptor.
 */

import { refusalText } from "../coordinator/circuit-breaker.js";
import { agreed } from "../crdt/agreement/agreed.js";
import type { AgreementReply, AgreementResponse, AgreementStatus } from "../rpc/agreement-messages.js";
import type { Refused } from "../rpc/messages.js";

/** Why a replica has not taken part, for people. */
const REASONS: Readonly<Record<AgreementStatus, string>> = {
  ok: "has agreed",
  same: "has the same value",
  behind: "has promised a later change",
  "not-member": "has a new disk or an old copy of it, and takes part again in about a minute",
  "other-writes": "does not know this bucket as agreed",
  "clock-skew": "has a clock that is off",
  unconfirmed: "has just started",
  overloaded: "is too busy",
  "disk-full": "has a full disk",
  damaged: "has a damaged record of this key",
  malformed: "does not understand the message",
  "in-doubt": "has failed while it stored the change",
};

export function reasonOf(response: AgreementResponse | undefined, reply: AgreementReply | Refused | undefined): string {
  if (response !== undefined) return REASONS[response.status];
  return reply?.kind === "refused" ? refusalText(reply) : "did not answer";
}

/** Whether the reply to an accept with a base shows that the replica has not stored the state, and never will. */
export function isFinalRefusal(reply: AgreementReply | Refused | undefined): boolean {
  if (reply?.kind !== "agreement-reply") return reply !== undefined;
  const status = reply.responses[0]?.status;
  return status !== undefined && status !== "ok" && status !== "in-doubt";
}

/**
 * The response in a reply. Throws MalformedBytes for a state that cannot be read, while its frame can still be dropped
 * for that.
 */
export function responseIn(reply: AgreementReply | Refused | undefined): AgreementResponse | undefined {
  const response = reply?.kind === "agreement-reply" ? reply.responses[0] : undefined;
  if (response?.state !== undefined) agreed.decode(response.state);
  return response;
}
