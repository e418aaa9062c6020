/**
 * Reads from a response, or from a broken connection, why an attempt has failed and whether it may have been applied.
 * What follows from that is decided in retry.ts.
 */

import type { ProblemCode, ProblemSubject } from "../../api/problem.js";
import type { HttpOutcome } from "../connection/messages.js";
import type { ErrorFacts } from "../errors.js";
import { problemSubjectOf } from "../problem-subjects.js";
import { parsedProblem } from "./foreign-responses.js";

export interface Failure {
  /** The code of the node's problem, or "connection". */
  readonly code: string;
  /** False: the request was never sent, or it certainly had no effect. */
  readonly mayHaveApplied: boolean;
  /** The node's Retry-After. */
  readonly retryAfterMs: number | undefined;
  /** How many replicas the level needs. If set, the replicas have refused, and not the node that called them. */
  readonly required?: number | undefined;
  /** Something else than a node has responded: see foreign-responses.ts. */
  readonly isForeign?: boolean;
  /** The refusal holds for all attempts of the call, also for those that are still under way. */
  readonly isFinal?: boolean;
  /** Set if the write needs a second round, whose timestamp must exceed this time. */
  readonly aboveUs?: number | undefined;
}

export type FailureCode = ProblemCode | "connection";

/** With these codes, `mayHaveApplied` in the node's response is reliable. */
const TRUSTED: ReadonlySet<string> = new Set<FailureCode>([
  "unavailable",
  "behind",
  "timeout",
  "failed",
  "overloaded",
  "clock-skew",
  "draining",
  "disk-full",
  "not-built",
]);

/** The limits of a node that a request exceeded, by name. */
export type ServerLimits = Readonly<Record<string, unknown>>;

/** Why one attempt has failed, as the node has told it or as the connection shows. */
export type AttemptFailure = Failure &
  ErrorFacts & { readonly limits?: ServerLimits | undefined; readonly subject?: ProblemSubject };

/** The failure behind a response that is an error, or behind a missing response. `node` is the address of the node. */
export function failureOf(outcome: HttpOutcome, isWrite: boolean, node: string): AttemptFailure {
  if (outcome.kind === "broken") {
    const { wasSent, reason } = outcome;
    const detail = `no answer from ${node}: ${reason}`;
    return { code: "connection", detail, mayHaveApplied: isWrite && wasSent, retryAfterMs: undefined, node };
  }
  return failureOfResponse(outcome.status, outcome.headers["retry-after"], outcome.body, isWrite, node);
}

export function failureOfResponse(
  status: number,
  retryAfter: string | undefined,
  body: Uint8Array,
  isWrite: boolean,
  node: string,
): AttemptFailure {
  const problem = parsedProblem(body);
  const isForeign = problem.code === undefined;
  const { code = `status-${status}`, detail = detailOfStatus(node, status) } = problem;
  const subject = problemSubjectOf({ ...problem, detail });
  return {
    code,
    detail: inWordsOfCallers(detail, subject),
    subject,
    isForeign,
    status,
    level: problem.level,
    required: problem.required,
    received: problem.received,
    alive: problem.alive,
    mayHaveApplied: isWrite && (isForeign || mayHaveBeenApplied(status, code, problem.mayHaveApplied)),
    retryAfterMs: secondsMs(retryAfter),
    aboveUs: aboveUsOf(problem),
    limits: typeof problem.limits === "object" && problem.limits !== null ? problem.limits : undefined,
    node,
  };
}

/** What the problem of a write, or an item of a batch, says about a second round. */
export function aboveUsOf({ code, above }: { readonly code?: unknown; readonly above?: unknown }): number | undefined {
  return code === "superseded" && typeof above === "number" ? above : undefined;
}

/** Describes a response without a node's problem. Most errors may come from the proxy of a node that is down. */
function detailOfStatus(node: string, status: number): string {
  const isOtherServer = status <= 400 || status === 404 || status === 405;
  const remedy = isOtherServer ? ", but is not a MurmurDB node: check the address, or the route of its proxy" : "";
  return `${node} answered ${status}${remedy}`;
}

/** Nodes name parameters and headers, which callers know as options and methods. */
const CALLERS_NAMES: ReadonlyMap<string, string> = new Map([
  ["r", "consistency"],
  ["w", "consistency"],
  ["Murmur-Context", "context"],
  ["Idempotency-Key", "idempotencyKey"],
  ["If-Match", "a conditional write"],
  ["If-None-Match", "a conditional write"],
]);

function inWordsOfCallers(detail: string, { parameter = "" }: ProblemSubject): string {
  const name = CALLERS_NAMES.get(parameter);
  const beginsWithIt = detail.startsWith(`${parameter} `) || detail.startsWith(`${parameter}:`);
  return name !== undefined && beginsWithIt ? name + detail.slice(parameter.length) : detail;
}

/** Whether a write may have been applied. `claimed`: what the response says. It counts only if a node has sent it. */
export function mayHaveBeenApplied(status: number, code: string | undefined, claimed: boolean | undefined): boolean {
  const isCertain = (status >= 400 && status < 500) || (code !== undefined && TRUSTED.has(code));
  return isCertain ? claimed === true : true;
}

/** The failure behind a success whose JSON is not that of a node. */
export function failureOfForeignJson(node: string, isWrite: boolean): AttemptFailure {
  const detail = `${node} answered 200 with JSON that is not a node's, so it is not a MurmurDB node`;
  return { code: "bad-answer", detail, isForeign: true, mayHaveApplied: isWrite, retryAfterMs: undefined, node };
}

const MS_PER_SECOND = 1000;

/** Retry-After as milliseconds. Nodes write it in seconds, never as a date. */
function secondsMs(retryAfter: string | undefined): number | undefined {
  if (retryAfter === undefined || !/^\d{1,6}$/.test(retryAfter)) return undefined;
  return Number(retryAfter) * MS_PER_SECOND;
}
