/**
 * Problems: every error that a client can get, as `application/problem+json` (RFC 9457).
 *
 * A problem is a value. The function that finds a mistake returns one, and its protocol sends it. Codes are a
 * closed set, so that a client can switch over them; details are sentences for people.
 */

import type { Level, Limits } from "../core/config/limits.js";
import { PROBLEMS, type ProblemCode } from "./problem-codes.js";
import type { ProblemResponse } from "./responses.js";

export { PROBLEMS, type ProblemCode };

/** What the coordinator knows about a request that did not meet its level. */
export interface Counts {
  readonly level: Level;
  readonly required: number;
  readonly received: number;
  readonly alive: number;
  /** Whether the write may have been made. It is false only if the write was certainly not made. */
  readonly mayHaveApplied: boolean;
}

/** What a problem is about, so that no program has to read its detail. */
export type ProblemSubject = Pick<ProblemResponse, "parameter" | "missing" | "existing" | "above">;

export class Problem {
  constructor(
    readonly code: ProblemCode,
    readonly detail: string,
    /** More headers for the response, as a flat list of names and values. */
    readonly headers: readonly string[] = [],
    readonly counts?: Partial<Counts>,
    /** The limits of this node that the request exceeds, by name, so that a client can keep to them. */
    readonly limits?: Partial<Limits>,
    readonly subject?: ProblemSubject,
  ) {}

  get status(): number {
    return PROBLEMS[this.code].status;
  }

  withHeaders(more: readonly string[]): Problem {
    return new Problem(this.code, this.detail, [...this.headers, ...more], this.counts, this.limits, this.subject);
  }

  about(subject: ProblemSubject): Problem {
    return new Problem(this.code, this.detail, this.headers, this.counts, this.limits, subject);
  }

  /** The body: the members of RFC 9457 first, then ours. */
  get response(): ProblemResponse {
    const { status, title } = PROBLEMS[this.code];
    const { level, required, received, alive, mayHaveApplied = false } = this.counts ?? {};
    return {
      type: `urn:murmur:problem:${this.code}`,
      title,
      status,
      detail: this.detail,
      code: this.code,
      level,
      required,
      received,
      alive,
      mayHaveApplied,
      limits: this.limits,
      ...this.subject,
    };
  }

  toJson(): string {
    return JSON.stringify(this.response);
  }
}

export const NO_SUCH_PATH: Problem = new Problem("not-found", "no such path; /openapi.json lists all paths").about({
  missing: "path",
});

export function badRequest(detail: string): Problem {
  return new Problem("bad-request", detail);
}

/** The refusal of a parameter. Its detail is the parameter's name, followed by `rest`. */
export function badParameter(parameter: string, rest: string): Problem {
  return badRequest(parameter + rest).about({ parameter });
}

/** The problem of a request that exceeds `limits`. */
export function limitProblem(code: ProblemCode, detail: string, limits: Partial<Limits>): Problem {
  return new Problem(code, detail, [], undefined, limits);
}

export function methodNotAllowed(method: string | undefined, allowed: string): Problem {
  return new Problem("method-not-allowed", `${method} is not for this path; it takes ${allowed}`, ["Allow", allowed]);
}

/** These words mark the refusal of a node that has no free connection, so that the CLI asks another node. */
export const CONNECTIONS_ARE_OPEN = "connections are open";

export function overloaded(detail: string): Problem {
  return new Problem("overloaded", detail, RETRY_AFTER);
}

/**
 * The header that asks a client to wait one second: long enough to relieve the node, and short enough for the timeout
 * of most clients.
 */
export const RETRY_AFTER = ["Retry-After", "1"];

/** The remedy for a call that needs a bucket of another type. Most often nobody has created the bucket at all. */
export function howToCreate(type: string, isOfCells = false): string {
  const [options, flags] = isOfCells
    ? [`type: 'row', cells: '${type}'`, `--type row --cells ${type}`]
    : [`type: '${type}'`, `--type ${type}`];
  const calls = `\`db.createBucket(NAME, { ${options} })\` or \`murmur bucket create NAME ${flags}\``;
  return `Give a bucket its type before its first write, as with ${calls}`;
}

const ECHO_CHARACTERS_MAX = 40;

/** A text that a client has sent, in quotes. A long one is cut. */
export function quoted(text: string): string {
  return JSON.stringify(text.length <= ECHO_CHARACTERS_MAX ? text : `${text.slice(0, ECHO_CHARACTERS_MAX)}…`);
}

export const PROBLEM_TYPE = "application/problem+json";
