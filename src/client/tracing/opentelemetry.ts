/**
 * `murmurdb/opentelemetry`: makes a span of each call that a client publishes, by OpenTelemetry's conventions for databases.
 */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { type Attributes, type Span, SpanKind, SpanStatusCode, type TracerProvider, trace } from "@opentelemetry/api";
import { checkFields } from "../arguments.js";
import { badRequest, type MurmurError } from "../errors.js";
import { CALL_END, CALL_RESEND, CALL_START, TEXT_LENGTH_MAX } from "./channels.js";
import type { TracedAttempt, TracedCall, TracedOutcome } from "./types.js";

export type { TracedAttempt, TracedCall, TracedOutcome };

export interface TracingOptions {
  /** Default: the global provider, which may also be registered later. */
  readonly tracerProvider?: TracerProvider | undefined;
  /** Records the first keys of each call. */
  readonly keys?: boolean | undefined;
  /** Records the beginning of each request, and the messages of errors. Both may contain keys and values. */
  readonly queryText?: boolean | undefined;
}

const KEYS_MAX = 20;

/** Traces the calls of all clients of this thread. Returns a function after whose call no new span begins. */
export function traceCalls(options: TracingOptions = {}): () => void {
  checkFields("the options of traceCalls", options, ["tracerProvider", "keys", "queryText"]);
  for (const name of ["keys", "queryText"] as const) {
    if (typeof (options[name] ?? false) !== "boolean") throw badRequest(`traceCalls: ${name} takes true or false`);
  }
  const tracer = (options.tracerProvider ?? trace).getTracer("murmurdb");
  const spans = new Map<TracedCall, Span>();
  let isStopped = false;
  const stopStarts = listen(CALL_START.name, (call) => {
    const name = call.bucket === undefined ? call.operation : `${call.operation} ${call.bucket}`;
    // A background call would otherwise add to the trace of its first caller for ever.
    const root = call.isBackground;
    const span = tracer.startSpan(name, { kind: SpanKind.CLIENT, root, attributes: attributesOf(call, options) });
    spans.set(call, span);
    call.traceparent ??= traceparentOf(span);
  });
  const stopResends = listen(CALL_RESEND.name, (call) => {
    const { kind, node } = call.attempts.at(-1) as TracedAttempt;
    spans.get(call)?.addEvent(`murmurdb.${kind}`, serverOf(node));
  });
  const stopEnds = listen(CALL_END.name, (call) => {
    const span = spans.get(call);
    spans.delete(call);
    if (span !== undefined) end(span, call, options);
    // Node.js 20 skips the next subscriber if one leaves while a message is published.
    if (isStopped) queueMicrotask(leaveIfIdle);
  });
  const leaveIfIdle = (): void => {
    if (spans.size > 0) return;
    stopResends();
    stopEnds();
  };
  return () => {
    isStopped = true;
    stopStarts();
    leaveIfIdle();
  };
}

/** The header of W3C Trace Context. Without an SDK a span has no ids, and there is none. */
function traceparentOf(span: Span): string | undefined {
  const context = span.spanContext();
  if (!trace.isSpanContextValid(context)) return undefined;
  return `00-${context.traceId}-${context.spanId}-${context.traceFlags.toString(16).padStart(2, "0")}`;
}

function listen(name: string | symbol, onCall: (call: TracedCall) => void): () => void {
  const listener = (message: unknown): void => onCall(message as TracedCall);
  subscribe(name, listener);
  return () => void unsubscribe(name, listener);
}

function attributesOf(call: TracedCall, { keys, queryText }: TracingOptions): Attributes {
  const shortened = (key: string): string => key.slice(0, TEXT_LENGTH_MAX);
  return {
    "db.system.name": "murmurdb",
    "db.operation.name": call.operation,
    "db.collection.name": call.bucket,
    // By the conventions, a single item is no batch.
    "db.operation.batch.size": call.items === 1 ? undefined : call.items,
    "db.query.text": queryText ? call.text() : undefined,
    "murmurdb.consistency.level": call.level,
    "murmurdb.index.name": call.index,
    "murmurdb.keys": keys ? call.keys().slice(0, KEYS_MAX).map(shortened) : undefined,
    ...serverOf(call.attempts[0]?.node),
  };
}

function serverOf(node: string | undefined): Attributes {
  if (node === undefined || !URL.canParse(node)) return {};
  const { hostname, port, protocol } = new URL(node);
  const defaultPort = protocol === "https:" ? 443 : 80;
  return { "server.address": hostname.replace(/^\[|\]$/g, ""), "server.port": Number(port || defaultPort) };
}

function end(span: Span, call: TracedCall, { queryText }: TracingOptions): void {
  const outcome = call.outcome as TracedOutcome;
  // The reason of a signal can be anything, and an error may come from another copy of the client.
  const error: Partial<MurmurError> = Object(outcome.error);
  const errorType = errorTypeOf(outcome, error, call.isBackground);
  span.setAttributes({
    "db.response.status_code": outcome.status?.toString(),
    "error.type": errorType,
    "murmurdb.retries": call.attempts.filter(({ kind }) => kind === "retry").length,
    "murmurdb.hedges": call.attempts.filter(({ kind }) => kind === "hedge").length,
    "murmurdb.failed_items": outcome.failedItems,
    "murmurdb.may_have_applied": error.mayHaveApplied,
    ...serverOf(outcome.node),
  });
  if (errorType !== undefined)
    span.setStatus({ code: SpanStatusCode.ERROR, message: (queryText && error.message) || errorType });
  span.end();
}

/** Undefined: nothing went wrong. */
function errorTypeOf(outcome: TracedOutcome, error: Partial<MurmurError>, isBackground: boolean): string | undefined {
  if (outcome.ok) return outcome.failedItems ? "failed-items" : undefined;
  const type = typeof error.code === "string" ? error.code : (outcome.error instanceof Error && error.name) || "_OTHER";
  if (error.mayHaveApplied) return type;
  // An unmet condition is an everyday answer to `create`, `update` and locks, and a feed ends only by being stopped.
  const isStopped = isBackground && (type === "closed" || type === "AbortError");
  return type === "precondition-failed" || isStopped ? undefined : type;
}
