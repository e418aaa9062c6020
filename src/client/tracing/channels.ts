/**
 * Publishes the calls of all clients on `node:diagnostics_channel`.
 */

import { channel } from "node:diagnostics_channel";
import { asBuffer } from "../../util/bytes.js";
import type { BucketLevels } from "../cluster/ring-view.js";
import type { HttpRequest, ReceivedResponse } from "../connection/messages.js";
import { MurmurError } from "../errors.js";
import { callersContext } from "../time/callers-context.js";
import { type Subject, subjectOf } from "./subject.js";
import type { TracedAttempt, TracedCall, TracedOutcome, TracedSend, TracedTransaction } from "./types.js";

export const CALL_START = channel("murmurdb:call:start");
export const CALL_RESEND = channel("murmurdb:call:resend");
export const CALL_END = channel("murmurdb:call:end");
export const TRANSACTION = channel("murmurdb:transaction");
export const SEND = channel("murmurdb:send");

/** A value may have megabytes, which no collector of traces takes. */
export const TEXT_LENGTH_MAX = 1024;
const ID_LENGTH_MAX = 200;

export function isTraced(): boolean {
  return CALL_START.hasSubscribers || CALL_RESEND.hasSubscribers || CALL_END.hasSubscribers || SEND.hasSubscribers;
}

/** Lets subscribers wrap a transaction, so that its calls are made in their context. `perform` counts its runs. */
export function traceTransaction<Result>(perform: (count: { runs: number }) => Promise<Result>): Promise<Result> {
  const transaction: TracedTransaction = { runs: 0, perform: () => perform(transaction) };
  TRANSACTION.publish(transaction);
  return transaction.perform() as Promise<Result>;
}

/** Lets subscribers choose the context in which a request is sent, which is the one that wrappers of `http` see. */
export function traceSend<Result>(call: TracedCall | undefined, perform: () => Result): Result {
  if (!SEND.hasSubscribers) return perform();
  const send: TracedSend = { call, perform };
  SEND.publish(send);
  return send.perform() as Result;
}

interface TraceDeps {
  readonly knownNodes: { consistencyOf(bucket: string): BucketLevels | undefined };
  readonly isBackground?: boolean;
}

export class CallTrace {
  readonly call: TracedCall & { attempts: TracedAttempt[]; outcome: TracedOutcome | undefined };
  private readonly inContext = callersContext();

  /** `request` is that of the first attempt. */
  constructor(deps: TraceDeps, request: HttpRequest, isWrite: boolean, subject: Subject = subjectOf(request)) {
    const { operation, bucket, buckets, index, level, items, keys, isFollowing } = subject;
    const defaults = bucket === undefined ? undefined : deps.knownNodes.consistencyOf(bucket);
    this.call = {
      operation,
      bucket,
      buckets,
      index,
      level: level === "default" ? defaults?.[isWrite ? "write" : "read"].toString() : level,
      items,
      isBackground: isFollowing === true || deps.isBackground === true,
      attempts: [],
      outcome: undefined,
      keys: () => keys,
      text: () => textOf(request),
    };
  }

  onAttempt(node: string, isHedge: boolean): void {
    const { call } = this;
    const isFirst = call.attempts.length === 0;
    const laterKind = isHedge ? "hedge" : "retry";
    call.attempts.push({ kind: isFirst ? "first" : laterKind, node });
    if (isFirst) CALL_START.publish(call);
    else this.inContext(() => CALL_RESEND.publish(call));
  }

  /** Adds the ids that subscribers have given to the call. */
  withIds(request: HttpRequest): HttpRequest {
    const { traceparent, requestId } = this.call;
    const ids = [...idHeader("traceparent", traceparent), ...idHeader("X-Request-Id", requestId)];
    return ids.length === 0 ? request : { ...request, headers: [...request.headers, ...ids] };
  }

  onResponse(node: string, { status, body }: ReceivedResponse): void {
    this.end({ ok: true, node, status, failedItems: this.call.operation === "batch" ? failedIn(body) : undefined });
  }

  onFailed(error: unknown): void {
    const facts = error instanceof MurmurError ? error : undefined;
    this.end({ ok: false, node: facts?.node ?? this.call.attempts.at(-1)?.node, status: facts?.status, error });
  }

  private end(outcome: TracedOutcome): void {
    this.call.outcome = outcome;
    this.inContext(() => CALL_END.publish(this.call));
  }
}

/** An id often comes from the program's own callers, so no character in it may break the request. */
function idHeader(name: string, id: string | undefined): string[] {
  const text = String(id ?? "").slice(0, ID_LENGTH_MAX);
  return text === "" ? [] : [name, text.replace(/[^ -~]/g, "?")];
}

function textOf({ method, path, body }: HttpRequest): string {
  const value = body === undefined ? "" : ` ${asBuffer(body).toString("utf8", 0, TEXT_LENGTH_MAX)}`;
  return `${method} ${path}${value}`.slice(0, TEXT_LENGTH_MAX);
}

/** The call has taken the response, so it is a JSON object. Its fields are checked only later. */
function failedIn(body: Uint8Array): number | undefined {
  const { results } = JSON.parse(asBuffer(body).toString());
  if (!Array.isArray(results)) return undefined;
  return results.filter((item) => item?.status >= 400 && item.status !== 404 && item.status !== 412).length;
}
