/**
 * `murmurdb/opentelemetry`: makes a span and a duration of each call that a client publishes, by OpenTelemetry's
 * conventions for databases.
 */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import * as api from "@opentelemetry/api";
import { type Attributes, type Span, SpanKind, SpanStatusCode, type TracerProvider, trace } from "@opentelemetry/api";
import { checkFields } from "../checks/arguments.js";
import { badRequest, type MurmurError } from "../errors.js";
import { CALL_END, CALL_RESEND, CALL_START, SEND, TEXT_LENGTH_MAX, TRANSACTION } from "./channels.js";
import type { TracedAttempt, TracedCall, TracedOutcome, TracedSend, TracedTransaction } from "./types.js";

export type { TracedAttempt, TracedCall, TracedOutcome, TracedSend, TracedTransaction };

export interface TracingOptions {
  /** Default: the global provider, which may also be registered later. */
  readonly tracerProvider?: TracerProvider | undefined;
  /** Records the first keys of each call. */
  readonly keys?: boolean | undefined;
  /** Records the beginning of each request, and the messages of errors. Both may contain keys and values. */
  readonly queryText?: boolean | undefined;
}

const KEYS_MAX = 20;
const DURATION = {
  description: "Duration of database client operations.",
  unit: "s",
  advice: { explicitBucketBoundaries: [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10] },
};

/** Traces the calls of all clients of this thread. Returns a function after whose call no new span begins. */
export function traceCalls(options: TracingOptions = {}): () => void {
  checkFields("the options of traceCalls", options, ["tracerProvider", "keys", "queryText"]);
  for (const name of ["keys", "queryText"] as const) {
    if (typeof (options[name] ?? false) !== "boolean") throw badRequest(`traceCalls: ${name} takes true or false`);
  }
  const tracer = (options.tracerProvider ?? trace).getTracer("murmurdb");
  const spans = new Map<
    TracedCall,
    { readonly span: Span; readonly context: api.Context; readonly startedMs: number }
  >();
  const recordDuration = durationRecorder();
  let isStopped = false;
  const stopTransactions = listen(TRANSACTION.name, (transaction: TracedTransaction) => {
    const { perform } = transaction;
    const attributes = { "db.system.name": "murmurdb", "db.operation.name": "transaction" };
    transaction.perform = () =>
      tracer.startActiveSpan("transaction", { attributes }, async (span) => {
        try {
          return await perform();
        } catch (error) {
          markError(span, { ok: false, error }, false, options);
          throw error;
        } finally {
          span.setAttribute("murmurdb.runs", transaction.runs).end();
        }
      });
  });
  const stopStarts = listen(CALL_START.name, (call) => {
    const name = call.bucket === undefined ? call.operation : `${call.operation} ${call.bucket}`;
    // A background call would otherwise add to the trace of its first caller for ever.
    const root = call.isBackground;
    const span = tracer.startSpan(name, { kind: SpanKind.CLIENT, root, attributes: attributesOf(call, options) });
    const context = trace.setSpan(root ? api.ROOT_CONTEXT : api.context.active(), span);
    spans.set(call, { span, context, startedMs: performance.now() });
    call.traceparent ??= traceparentOf(span);
  });
  const stopSends = listen(SEND.name, (send: TracedSend) => {
    const { call, perform } = send;
    const context = (call && spans.get(call)?.context) ?? api.ROOT_CONTEXT;
    send.perform = () => api.context.with(context, perform);
  });
  const stopResends = listen(CALL_RESEND.name, (call) => {
    const { kind, node } = call.attempts.at(-1) as TracedAttempt;
    spans.get(call)?.span.addEvent(`murmurdb.${kind}`, serverOf(node));
  });
  const stopEnds = listen(CALL_END.name, (call) => {
    const begun = spans.get(call);
    spans.delete(call);
    if (begun !== undefined) {
      const seconds = (performance.now() - begun.startedMs) / 1000;
      recordDuration(seconds, end(begun.span, call, options));
    }
    if (isStopped) leaveIfIdle();
  });
  const leaveIfIdle = (): void => {
    if (spans.size > 0) return;
    stopResends();
    stopEnds();
  };
  return () => {
    isStopped = true;
    stopTransactions();
    stopStarts();
    stopSends();
    leaveIfIdle();
  };
}

/** Unlike a tracer, a meter does not follow a provider that is registered later. Before 1.3 the API has no metrics. */
function durationRecorder(): (seconds: number, attributes: Attributes) => void {
  let provider: api.MeterProvider | undefined;
  let histogram: api.Histogram | undefined;
  return (seconds, attributes) => {
    if (provider !== api.metrics?.getMeterProvider()) {
      provider = api.metrics.getMeterProvider();
      histogram = provider.getMeter("murmurdb").createHistogram("db.client.operation.duration", DURATION);
    }
    histogram?.record(
      seconds,
      Object.fromEntries(Object.entries(attributes).filter(([, value]) => value !== undefined)),
    );
  };
}

/** The header of W3C Trace Context. Without an SDK a span has no ids, and there is none. */
function traceparentOf(span: Span): string | undefined {
  const context = span.spanContext();
  if (!trace.isSpanContextValid(context)) return undefined;
  return `00-${context.traceId}-${context.spanId}-${context.traceFlags.toString(16).padStart(2, "0")}`;
}

function listen<Message = TracedCall>(name: string | symbol, onMessage: (message: Message) => void): () => void {
  const listener = (message: unknown): void => onMessage(message as Message);
  subscribe(name, listener);
  return () => void unsubscribe(name, listener);
}

function namesOf({ operation, bucket }: TracedCall): Attributes {
  return { "db.system.name": "murmurdb", "db.operation.name": operation, "db.collection.name": bucket };
}

function attributesOf(call: TracedCall, { keys, queryText }: TracingOptions): Attributes {
  const shortened = (key: string): string => key.slice(0, TEXT_LENGTH_MAX);
  return {
    ...namesOf(call),
    // By the conventions, a single item is no batch.
    "db.operation.batch.size": call.items === 1 ? undefined : call.items,
    "db.query.text": queryText ? call.text() : undefined,
    "murmurdb.buckets": call.buckets?.slice(0, KEYS_MAX),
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

/** Ends the span. Returns those of its attributes that have few values, as a metric needs them. */
function end(span: Span, call: TracedCall, options: TracingOptions): Attributes {
  const outcome = call.outcome as TracedOutcome;
  const ofOutcome = { "db.response.status_code": outcome.status?.toString(), ...serverOf(outcome.node) };
  const errorType = markError(span, outcome, call.isBackground, options);
  span.setAttributes({
    ...ofOutcome,
    "murmurdb.retries": call.attempts.filter(({ kind }) => kind === "retry").length,
    "murmurdb.hedges": call.attempts.filter(({ kind }) => kind === "hedge").length,
    "murmurdb.failed_items": outcome.failedItems,
  });
  span.end();
  return { ...namesOf(call), ...ofOutcome, "error.type": errorType };
}

type Result = Omit<TracedOutcome, "node" | "status">;

/** Notes on the span what went wrong, if anything did, and returns its type. */
function markError(
  span: Span,
  result: Result,
  isBackground: boolean,
  { queryText }: TracingOptions,
): string | undefined {
  // The reason of a signal can be anything, and an error may come from another copy of the client.
  const error: Partial<MurmurError> = Object(result.error);
  const errorType = errorTypeOf(result, error, isBackground);
  span.setAttributes({ "error.type": errorType, "murmurdb.may_have_applied": error.mayHaveApplied });
  if (errorType !== undefined)
    span.setStatus({ code: SpanStatusCode.ERROR, message: (queryText && error.message) || errorType });
  return errorType;
}

/** Undefined: nothing went wrong. */
function errorTypeOf(outcome: Result, error: Partial<MurmurError>, isBackground: boolean): string | undefined {
  if (outcome.ok) return outcome.failedItems ? "failed-items" : undefined;
  const type = typeof error.code === "string" ? error.code : (outcome.error instanceof Error && error.name) || "_OTHER";
  if (error.mayHaveApplied) return type;
  // An unmet condition is an everyday response to `create`, `update` and locks, and a feed ends only by being stopped.
  const isStopped = isBackground && (type === "closed" || type === "AbortError");
  return type === "precondition-failed" || isStopped ? undefined : type;
}
