/**
 * The node's own failures and refusals, as errors of DynamoDB's API.
 */

import type { Problem } from "../../api/problem.js";
import type { Failure } from "../../core/coordinator/requests.js";
import { problemOf } from "../edge/failure-problems.js";
import { DynamoError } from "./errors.js";
import { wireErrorOf } from "./wire.js";

export function errorOfProblem(problem: Problem): DynamoError {
  const { type, message, status } = wireErrorOf(problem);
  return new DynamoError(type, message, {}, status);
}

/** A write that may have been made is always a 500. */
export function errorOfFailure(failure: Failure): DynamoError {
  return errorOfProblem(problemOf(failure, []));
}
