/**
 * Problems: every error that a client can get, as `application/problem+json` (RFC 9457).
 *
 * A problem is a value. The function that finds a mistake returns one, and its protocol sends it. Codes are a
 * closed set, so that a client can switch over them; details are sentences for people.
 */

import type { Level, Limits } from "../core/config/limits.js";
import type { ProblemAnswer } from "./answers.js";

/** Status and title of every code. The comments are the meanings in docs/reference/http.md. */
export const PROBLEMS = {
  /** A part of the request is not valid. */
  "bad-request": { status: 400, title: "Bad request" },
  /** The token is missing, wrong, revoked or expired. See docs/security.md. */
  unauthorized: { status: 401, title: "A token is needed" },
  /**
   * The token lacks a role, or a web page of another origin has tried to change data. A node that is embedded in
   * another program also refuses to change its log level, and to stop unless that program handles the request. See
   * docs/operations.md.
   */
  forbidden: { status: 403, title: "Forbidden" },
  /** The key has no value, or the path does not exist. */
  "not-found": { status: 404, title: "Not found" },
  /** The bucket has no index of this name. */
  "no-such-index": { status: 404, title: "The bucket has no such index" },
  /** The path does not support this method. The header `Allow` lists those that it supports. */
  "method-not-allowed": { status: 405, title: "Method not allowed" },
  /** The request took too long to arrive (`headersDeadlineMs`, `bodyDeadlineMs`). */
  "request-timeout": { status: 408, title: "The request did not arrive in time" },
  /** A change of members or buckets does not fit the cluster's current state. Nothing was done. */
  conflict: { status: 409, title: "Does not fit the cluster as it is now" },
  /** The operation does not fit the type of the bucket, or of this field of a map. */
  "type-mismatch": { status: 409, title: "Not an operation of this bucket's type" },
  /** The key has 100 values that the write does not replace. Read the key, and put with the context of that read. */
  "too-many-siblings": { status: 409, title: "Too many concurrent values" },
  /** A counter would go beyond ±(2^53-1). */
  "out-of-range": { status: 409, title: "Out of the range of a counter" },
  /** The delete of a counter needs a newer context, or no context. See docs/types.md. */
  "outdated-context": { status: 409, title: "Changed since the context was read" },
  /** The bucket has no feed. See docs/feed.md. */
  "no-feed": { status: 409, title: "This bucket has no feed" },
  /** The bucket was dropped. Create it again before you use its name. */
  "bucket-dropped": { status: 410, title: "This bucket was dropped" },
  /** The feed cannot go on from this cursor. Begin again with `after=start`. See docs/feed.md. */
  "cursor-expired": { status: 410, title: "The feed cannot go on from this cursor" },
  /** The key has seen a higher fencing token. See docs/agreement.md. */
  fenced: { status: 412, title: "A higher fencing token was here before" },
  /** The condition in `If-Match` or `If-None-Match` does not hold. */
  "precondition-failed": { status: 412, title: "The precondition does not hold" },
  /** This `Idempotency-Key` was already used for a different operation on the key. */
  "id-reused": { status: 422, title: "Another operation has this Idempotency-Key" },
  /** The key already remembers too many idempotency keys. See docs/idempotency.md. */
  "too-many-ids": { status: 429, title: "The key remembers too many Idempotency-Keys" },
  /** The body or the batch is too large, or the key would become too large. */
  "too-large": { status: 413, title: "Too large" },
  /** The URL is longer than `targetBytesMax`. */
  "uri-too-long": { status: 414, title: "The address is too long" },
  /** The request has a `Content-Encoding`, or the body of a POST is not JSON. */
  "unsupported-media-type": { status: 415, title: "Unsupported media type" },
  /** The header `Expect: cluster=NAME` names another cluster. */
  "expectation-failed": { status: 417, title: "Expectation failed" },
  /** The request's host is not in `security.allowedHosts`. See docs/reference/configuration.md. */
  "unknown-host": { status: 421, title: "Not a host of this node" },
  /** The headers are larger than `headerBytesMax`. */
  "headers-too-large": { status: 431, title: "The headers are too large" },
  /** The node has hit a bug. Look at its log. */
  internal: { status: 500, title: "Internal error of this node" },
  /** The request has a `Transfer-Encoding` other than `chunked`. */
  "not-built": { status: 501, title: "Not built yet" },
  /**
   * Too few replicas are reachable, or a node does not know the bucket. Nothing was sent to the replicas. See
   * docs/reference/configuration.md.
   */
  unavailable: { status: 503, title: "Too few replicas are reachable" },
  /** What a session has seen is on none of the replicas that have answered. Nothing was written. See docs/consistency.md. */
  behind: { status: 503, title: "The reachable replicas are behind this session" },
  /** Too many replicas have refused the request. */
  failed: { status: 503, title: "Too many replicas refused" },
  /** The disks of all replicas were replaced, so the key may be lost. See docs/disks.md. */
  "data-lost": { status: 503, title: "May be lost with the disks of all replicas" },
  /** Too few replicas have built the index so far. `murmur index list` shows the progress. */
  "index-building": { status: 503, title: "The index is not built yet" },
  /** The request was refused before any work was done. The header `Retry-After` says when to try again. */
  overloaded: { status: 503, title: "Too busy" },
  /** This node is stopping, and has done nothing. */
  draining: { status: 503, title: "This node is stopping" },
  /** This node's clock is off, or has not been compared with the other clocks yet. Ask another node. */
  "clock-skew": { status: 503, title: "This node's clock may be off" },
  /** Some replicas have answered in time, but not enough for the consistency level. */
  timeout: { status: 504, title: "Too few replicas answered in time" },
  /** The disks of too many replicas are full. See docs/disks.md. */
  "disk-full": { status: 507, title: "A disk is full" },
} as const satisfies Record<string, { status: number; title: string }>;

export type ProblemCode = keyof typeof PROBLEMS;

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
export type ProblemSubject = Pick<ProblemAnswer, "parameter" | "missing" | "existing">;

export class Problem {
  constructor(
    readonly code: ProblemCode,
    readonly detail: string,
    /** More headers for the answer, as a flat list of names and values. */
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
  get answer(): ProblemAnswer {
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
    return JSON.stringify(this.answer);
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

export function overloaded(detail: string): Problem {
  return new Problem("overloaded", detail, RETRY_AFTER);
}

/**
 * The header that asks a client to wait one second: long enough to relieve the node, and short enough for the timeout
 * of most clients.
 */
export const RETRY_AFTER = ["Retry-After", "1"];

/** The end of the refusal of a header or field that only agreed buckets support. */
export const ONLY_AGREED =
  "is for keys of a bucket with `writes: agreed`: elsewhere two replicas could decide differently. " +
  "A bucket that has held a key cannot become one, so make a new one: `murmur bucket create NAME --writes agreed`";

const ECHO_CHARACTERS_MAX = 40;

/** A text that a client has sent, in quotes. A long one is cut. */
export function quoted(text: string): string {
  return JSON.stringify(text.length <= ECHO_CHARACTERS_MAX ? text : `${text.slice(0, ECHO_CHARACTERS_MAX)}…`);
}

export const PROBLEM_TYPE = "application/problem+json";
