/**
 * What proposers and readers take from the reply of an acceptor.
 */

import { agreed } from "../crdt/agreed.js";
import type { AgreementAnswer, AgreementReply, AgreementStatus } from "../rpc/agreement-messages.js";
import type { Refused } from "../rpc/messages.js";

/** Why an owner has not taken part, for people. */
const REASONS: Readonly<Record<AgreementStatus, string>> = {
  ok: "has agreed",
  behind: "has promised a later change",
  "not-member": "has a new disk or an old copy of it, and takes part again in about a minute",
  "other-writes": "does not know this bucket as agreed",
  "clock-skew": "has a clock that is off",
  unconfirmed: "has just started",
  overloaded: "is too busy",
  "disk-full": "has a full disk",
  damaged: "has a damaged record of this key",
  malformed: "does not understand the message",
};

export function reasonOf(answer: AgreementAnswer | undefined, reply: AgreementReply | Refused | undefined): string {
  if (answer !== undefined) return REASONS[answer.status];
  return reply?.kind === "refused" ? `refused (${reply.reason})` : "did not answer";
}

/**
 * The answer in a reply. Throws MalformedBytes for a state that cannot be read, while its frame can still be dropped
 * for that.
 */
export function answerIn(reply: AgreementReply | Refused | undefined): AgreementAnswer | undefined {
  const answer = reply?.kind === "agreement-reply" ? reply.answers[0] : undefined;
  if (answer?.state !== undefined) agreed.decode(answer.state);
  return answer;
}
