/**
 * What the problems behind the client's errors are about. It is no field of an error, since only the client acts on it.
 */

import type { ProblemSubject } from "../api/problem.js";
import { type ErrorFacts, errorOf, MurmurError } from "./errors.js";

const SUBJECTS = new WeakMap<MurmurError, ProblemSubject>();

/** Many refusals of a parameter, a header or a field name it only as the first word of their detail. */
const LEADING_NAME = /^((?:reads\[\d+\]\.)?[\w-]+)(?::| (?:takes|is|has|addresses) )/;

export function problemSubjectOf(problem: ProblemSubject & { readonly detail?: string | undefined }): ProblemSubject {
  const { parameter, missing, existing, detail } = problem;
  if ((parameter ?? missing ?? existing) !== undefined) return { parameter, missing, existing };
  return { parameter: LEADING_NAME.exec(String(detail))?.[1] };
}

/** Makes the error of a failed attempt. */
export function errorOfAttempt(failure: ErrorFacts & { readonly subject?: ProblemSubject }): MurmurError {
  const error = errorOf(failure);
  if (failure.subject !== undefined) SUBJECTS.set(error, failure.subject);
  return error;
}

/** What a node has said that it does not have, if that has caused this error. */
export function missingIn(error: unknown): ProblemSubject["missing"] {
  return error instanceof MurmurError ? SUBJECTS.get(error)?.missing : undefined;
}
