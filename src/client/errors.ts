/**
 * The errors of the client. Each says in `mayHaveApplied` whether its write may have been applied.
 */

import { FunctionScope } from "./conditional/function-scope.js";
import type { ErrorCode } from "./types/closed-sets.js";

/** The fields of an error. Most of them come from the problem+json of a node. */
export interface ErrorFacts {
  readonly code: string;
  readonly detail: string;
  readonly status?: number | undefined;
  readonly level?: string | number | undefined;
  readonly required?: number | undefined;
  readonly received?: number | undefined;
  readonly alive?: number | undefined;
  readonly mayHaveApplied?: boolean | undefined;
  readonly node?: string | undefined;
  readonly cause?: unknown;
}

/** The base class of all errors of the client. */
export class MurmurError extends Error {
  // Each class says its name, because bundlers shorten the names of classes.
  override name = "MurmurError";
  /** The kind of error as a word for programs to compare, such as `unavailable` or `timeout`. */
  readonly code: ErrorCode | (string & {});
  /** A sentence that explains the error to people. Its words may change between releases. */
  readonly detail: string;
  /** The HTTP status, if a node responded. */
  readonly status: number | undefined;
  /** The consistency level that was not met. */
  readonly level: string | number | undefined;
  /** How many replicas of the key the consistency level needs. */
  readonly required: number | undefined;
  /** How many replicas responded. */
  readonly received: number | undefined;
  /** How many replicas the node believes to be alive. */
  readonly alive: number | undefined;
  /** True if the outcome of a write is unknown. False if it was not applied and will not be, and always for reads. */
  readonly mayHaveApplied: boolean;
  /** The address of the node that got the last request. */
  readonly node: string | undefined;

  constructor(facts: ErrorFacts) {
    super(`${facts.code}: ${facts.detail}`, facts.cause === undefined ? undefined : { cause: facts.cause });
    this.code = facts.code;
    this.detail = facts.detail;
    this.status = facts.status;
    this.level = facts.level;
    this.required = facts.required;
    this.received = facts.received;
    this.alive = facts.alive;
    this.mayHaveApplied = facts.mayHaveApplied ?? false;
    this.node = facts.node;
  }
}

/** Too few replicas of the key are reachable, an index is not built yet, or no node serves requests now. */
export class UnavailableError extends MurmurError {
  override name = "UnavailableError";
}

/** Too few replicas responded in time. A write may have been applied: see `mayHaveApplied`. */
export class TimeoutError extends MurmurError {
  override name = "TimeoutError";
}

/** A node, or a limit of this client, rejected the call before any work was done. */
export class OverloadedError extends MurmurError {
  override name = "OverloadedError";
}

/** So many replicas failed (full disks, corrupt records) that the consistency level was not met. */
export class FailedError extends MurmurError {
  override name = "FailedError";
}

/** The request is not valid. Retrying it does not help. */
export class BadRequestError extends MurmurError {
  override name = "BadRequestError";
}

/** The connection failed before a response came. `mayHaveApplied` is true if a write may have reached the node. */
export class ConnectionError extends MurmurError {
  override name = "ConnectionError";
}

/** The client was closed. */
export class ClosedError extends MurmurError {
  override name = "ClosedError";
}

/** One of several values that were written concurrently. */
export interface Sibling<Value = unknown> {
  /** Parsed JSON, a string for `text/*`, else a Uint8Array. */
  readonly value: Value;
  /** The content type with which this value was written. */
  readonly contentType: string;
  /** When this value was written, if a `get` has `written: true`. */
  readonly written?: Written;
}

/** The timestamp of a write. */
export interface Written {
  /** The time as in RFC 3339, with microseconds. */
  readonly time: string;
  /** The same time in microseconds since 1970. */
  readonly timeUs: number;
  /** The id of the store that made the timestamp. It is all zeros if a client has set it. */
  readonly actor: string;
  /** The node that has this store, if that is known. */
  readonly node?: string | undefined;
}

/** `get` with `single: true` found several values. Choose or merge them, and `put` the result with this `context`. */
export class SiblingsError extends MurmurError {
  override name = "SiblingsError";
  /** The values of the siblings. */
  readonly values: readonly unknown[];

  constructor(
    readonly siblings: readonly Sibling[],
    readonly context: string,
    node: string | undefined,
  ) {
    super({
      code: "siblings",
      detail: `the key has ${siblings.length} siblings; put one value with this context`,
      status: 300,
      node,
    });
    this.values = siblings.map(({ value }) => value);
  }
}

// Bundlers copy this module, and one client may serve several copies. So each class also knows the errors of its twins.
for (const [name, errorClass] of Object.entries({
  ...{ MurmurError, UnavailableError, TimeoutError, OverloadedError, FailedError },
  ...{ BadRequestError, ConnectionError, ClosedError, SiblingsError },
})) {
  const brand = Symbol.for(`murmurdb.${name}`);
  Object.defineProperty(errorClass.prototype, brand, { value: true });
  Object.defineProperty(errorClass, Symbol.hasInstance, {
    value(this: unknown, error: unknown): boolean {
      // An application's subclass inherits this function, but has no brand of its own.
      return this === errorClass ? brand in Object(error) : Function.prototype[Symbol.hasInstance].call(this, error);
    },
  });
}

const CLASS_OF: Readonly<Record<string, new (facts: ErrorFacts) => MurmurError>> = {
  unavailable: UnavailableError,
  "clock-skew": UnavailableError,
  behind: UnavailableError,
  draining: UnavailableError,
  "index-building": UnavailableError,
  timeout: TimeoutError,
  connection: ConnectionError,
  overloaded: OverloadedError,
  failed: FailedError,
  "disk-full": FailedError,
  closed: ClosedError,
};

/** Makes an error of the class that belongs to its code. */
export function errorOf(facts: ErrorFacts): MurmurError {
  const known = Object.hasOwn(CLASS_OF, facts.code) ? CLASS_OF[facts.code] : undefined;
  if (known !== undefined) return new known(facts);
  const { status = 0 } = facts;
  return status >= 400 && status < 500 ? new BadRequestError(facts) : new MurmurError(facts);
}

export function closedError(): ClosedError {
  return new ClosedError({ code: "closed", detail: "this client is closed; make a new one" });
}

export function badResponse(expected: string, node: string, mayHaveApplied: boolean): MurmurError {
  const detail = `the node did not answer with ${expected}`;
  return new MurmurError({ code: "bad-answer", detail, mayHaveApplied, node });
}

export function badRequest(detail: string): BadRequestError {
  return new BadRequestError({ code: "bad-request", detail });
}

/** Completes the error of a call for the application, and returns it: see explanations/call-errors.ts. */
export interface Explainer {
  explain(error: unknown, call: string): unknown;
}

/**
 * The promise of a request. Its errors name the function that called the client.
 *
 * An error is created when a response arrives, so its stack has only frames of the client. But if an async function
 * awaits this promise, V8 knows that function. So the stack is captured again here. Only errors cost this time.
 */
export async function promised<Result>(
  begin: (resolve: (result: Result) => void, reject: (reason: unknown) => void) => void,
  errors?: Explainer,
  call = "",
): Promise<Result> {
  try {
    return await FunctionScope.noteRequest(new Promise<Result>(begin));
  } catch (error) {
    errors?.explain(error, call);
    if (error instanceof MurmurError) nameCaller(error, promised);
    throw error;
  }
}

/** Gives an error the stack of the caller of `callee`. The async function `callee` calls this after an `await`. */
export function nameCaller(error: MurmurError, callee: (...words: never[]) => unknown): void {
  const { stack = "" } = error;
  // An error that was made without a trace stays so: see requests/overload-errors.ts.
  if (!stack.includes("\n")) return;
  Error.captureStackTrace(error, callee);
  // No async function awaits the promise, so the new stack does not name the caller. The first stack may name it, if
  // the arguments were refused before anything was sent.
  if (!error.stack?.includes("at async ")) error.stack = stack;
}
