/**
 * What the problems behind the client's errors are about. It is no field of an error, since only the client acts on it.
 */

import type { ProblemSubject } from "../api/problem.js";
import { type ErrorFacts, errorOf, MurmurError } from "./errors.js";
import { problemSubjectOf } from "./requests/earlier-releases.js";

const SUBJECTS = new WeakMap<MurmurError, ProblemSubject>();

/** Makes the error of a failed attempt. */
export function errorOfAttempt(failure: ErrorFacts & { readonly subject?: ProblemSubject }): MurmurError {
  const error = errorOf(failure);
  if (failure.subject !== undefined) SUBJECTS.set(error, failure.subject);
  return error;
}

/** What a node has said that it does not have, if that has caused this error. */
export function missingIn(error: unknown): ProblemSubject["missing"] {
  return error instanceof MurmurError ? (SUBJECTS.get(error) ?? problemSubjectOf(error)).missing : undefined;
}
