/** The failures of the node, as errors by which DynamoDB's clients know whether to try again. */
import type { Failure } from "../../../core/coordinator/coordinator.js";
import { DynamoError } from "../errors.js";

type Kind = readonly [type: string, status: number];
const THROTTLED: Kind = ["ThrottlingException", 400];
const UNKNOWN_OUTCOME: Kind = ["InternalServerError", 500];
const UNAVAILABLE: Kind = ["ServiceUnavailable", 503];
const KINDS: Partial<Record<Failure["kind"], Kind>> = {
  overloaded: THROTTLED,
  "too-many-ids": THROTTLED,
  "too-large": ["ValidationException", 400],
};

export class NodeFailure extends DynamoError {
  constructor(readonly failure: Failure) {
    const { kind, detail, mayHaveApplied } = failure;
    const [type, status] = mayHaveApplied ? UNKNOWN_OUTCOME : (KINDS[kind] ?? UNAVAILABLE);
    super(type, mayHaveApplied ? `${detail}; the write may have been applied` : detail, {}, status);
  }
}

export function throttled(message: string): DynamoError {
  return new DynamoError(THROTTLED[0], message);
}

export function hasChangedNothing(thrown: unknown): boolean {
  return thrown instanceof NodeFailure ? !thrown.failure.mayHaveApplied : thrown instanceof DynamoError;
}
