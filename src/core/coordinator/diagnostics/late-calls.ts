/**
 * The last calls to replicas that took long, from which a slow request learns whom it has waited for.
 *
 * Requests share calls in many ways: coalesced reads and increments, batches, the queues of agreed keys. So a call does
 * not name its requests. It is found afterwards by its keys and its time, and a fast call leaves nothing behind.
 */

import { wordAt } from "../../../util/bytes.js";
import { TokenBucket } from "../../../util/token-bucket.js";
import type { NodeId } from "../../ports.js";
import { bucketIn, TOKEN_OFFSET } from "../../replica/storage-keys.js";
import type { Request } from "../../rpc/messages.js";
import type { SentCall } from "../../rpc/rpc.js";

/** A request may consist of several rounds, so a call is late at this share of the time at which a request is slow. */
const LATE_SHARE = 0.2;
const CALLS_MAX = 2048;
/**
 * Under load the usual call is late, and to note each would add to the load. So of the calls that cannot make a request
 * slow by themselves, only a burst is noted whole, and then so many in a second.
 */
const SAMPLED_PER_SECOND = 100;

/**
 * The calls that a request makes: those about its records and tickets, and those of its kinds in its bucket or in any.
 */
export interface CallFilter {
  readonly storageKeys: readonly Uint8Array[];
  readonly tickets: readonly string[];
  readonly kinds: readonly Request["kind"][];
  readonly bucket: string | undefined;
}

export interface ReplicaWait {
  readonly node: NodeId;
  /** For how long at least one late call to this node was open. */
  readonly ms: number;
  /** Whether the node has responded to all of these calls. */
  readonly answered: boolean;
}

/** What a call is about. It has no bytes of the request, which would keep large buffers alive. */
interface Subject {
  readonly bucket: string | undefined;
  /** Half of the token of each record, or the name of each ticket. */
  readonly names: readonly (number | string)[];
}

interface LateCall extends Subject {
  readonly to: NodeId;
  readonly kind: Request["kind"];
  readonly sentMs: number;
  readonly endedMs: number;
  readonly hasResponse: boolean;
}

export class LateCalls {
  private readonly calls: LateCall[] = [];
  private next = 0;
  private readonly lateMs: number;
  private readonly samples = new TokenBucket(CALLS_MAX);
  private sampledMs = 0;

  constructor(private readonly slowRequestMs: number) {
    this.lateMs = slowRequestMs * LATE_SHARE;
  }

  onEnded(sent: SentCall, nowMs: number, hasResponse: boolean): void {
    const tookMs = nowMs - sent.sentMs;
    if (tookMs < this.lateMs || (tookMs < this.slowRequestMs && !this.takesSample(nowMs))) return;
    const call = this.ifLate(sent, nowMs, hasResponse);
    if (call === undefined) return;
    this.calls[this.next] = call;
    this.next = (this.next + 1) % CALLS_MAX;
  }

  /** The waits of a request that began at `sinceMs` and ends now, the longest first. */
  waits(filter: CallFilter, open: Iterable<SentCall>, sinceMs: number, nowMs: number): ReplicaWait[] {
    // A request may have queued behind an earlier call, but not behind one whose response nobody has needed.
    const calls = this.calls.filter(
      (call) => call.endedMs - sinceMs >= this.lateMs && (call.hasResponse || call.sentMs >= sinceMs),
    );
    for (const sent of open) {
      const call = sent.sentMs >= sinceMs ? this.ifLate(sent, nowMs, false) : undefined;
      if (call !== undefined) calls.push(call);
    }
    const wanted = new Set([...filter.storageKeys.map(nameOf), ...filter.tickets]);
    const isOwn = ({ names, kind, bucket = filter.bucket }: LateCall): boolean =>
      names.some((name) => wanted.has(name)) || (filter.kinds.includes(kind) && bucket === (filter.bucket ?? bucket));
    const own = calls.filter(isOwn).sort((one, other) => one.sentMs - other.sentMs);
    const nodes = [...new Set(own.map(({ to }) => to))];
    return nodes.map((node) => waitFor(node, own, sinceMs)).sort((one, other) => other.ms - one.ms);
  }

  private takesSample(nowMs: number): boolean {
    const earned = (Math.max(0, nowMs - this.sampledMs) / 1000) * SAMPLED_PER_SECOND;
    this.samples.earn(100 * earned);
    this.sampledMs = nowMs;
    return this.samples.spend();
  }

  private ifLate({ to, request, sentMs }: SentCall, endedMs: number, hasResponse: boolean): LateCall | undefined {
    const subject = endedMs - sentMs < this.lateMs ? undefined : subjectOf(request);
    if (subject === undefined) return undefined;
    return { to, kind: request.kind, bucket: subject.bucket, names: subject.names, sentMs, endedMs, hasResponse };
  }
}

/** `calls` are in the order in which they were sent. Time in which several were open counts once. */
function waitFor(node: NodeId, calls: readonly LateCall[], sinceMs: number): ReplicaWait {
  const wait = { node, ms: 0, answered: true };
  let countedMs = sinceMs;
  for (const { to, sentMs, endedMs, hasResponse } of calls) {
    if (to !== node) continue;
    wait.ms += Math.max(0, endedMs - Math.max(countedMs, sentMs));
    wait.answered &&= hasResponse;
    countedMs = Math.max(countedMs, endedMs);
  }
  return wait;
}

/** Returns undefined for calls that no client waits for. */
function subjectOf(request: Request): Subject | undefined {
  switch (request.kind) {
    case "read":
      return ofStorageKeys(request.storageKeys);
    case "merge":
      return request.cause === "write" || request.cause === "read-repair" ? ofItems(request.entries) : undefined;
    case "update":
      return ofItems(request.changes);
    case "conditional-read":
    case "prepare":
      return ofItems(request.records);
    case "accept":
      return ofItems(request.proposals);
    case "propose":
    case "before-clear":
      return ofStorageKeys([request.storageKey]);
    case "range":
    case "reverse-range":
      return ofStorageKeys(request.spans.map(({ from }) => from));
    case "take-ticket":
      return { bucket: undefined, names: request.keys.map(({ name }) => name) };
    case "scan":
    case "find":
      return { bucket: request.bucket, names: [] };
    case "journal-read":
    case "publish":
      return { bucket: undefined, names: [] };
    default:
      return undefined;
  }
}

function ofItems(items: readonly { readonly storageKey: Uint8Array }[]): Subject {
  return ofStorageKeys(items.map(({ storageKey }) => storageKey));
}

function ofStorageKeys(storageKeys: readonly Uint8Array[]): Subject {
  return { bucket: storageKeys[0] && bucketIn(storageKeys[0]), names: storageKeys.map(nameOf) };
}

function nameOf(storageKey: Uint8Array): number {
  return wordAt(storageKey, TOKEN_OFFSET) | 0;
}
