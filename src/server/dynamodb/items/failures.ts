/**
 * The errors of operations on items that are no fault of the request.
 */
import type { Failure } from "../../../core/coordinator/requests.js";
import { DynamoError } from "../errors.js";
import { errorOfFailure } from "../failures.js";

/** An error that keeps the node's failure, by which its catcher decides whether to try again. */
export class NodeFailure extends DynamoError {
  constructor(readonly failure: Failure) {
    const { type, message, fields, status } = errorOfFailure(failure);
    super(type, message, fields, status);
  }
}

export function throttled(message: string): DynamoError {
  return new DynamoError("ThrottlingException", message);
}
