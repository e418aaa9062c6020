/**
 * One request of a session. Mostly it only tells the node what the session has seen of the key.
 *
 * A node asks all replicas for what has overflowed, and for what it cannot find. If a quorum had that, a read of that
 * quorum is enough, so the client makes one, and the request does not fail while a minority is down.
 */

import { ALL_REPLICAS, ALL_REPLICAS_TEXT, hasAllSeen, parseSeen, seenTextOfRegister } from "../../core/crdt/seen.js";
import type { ReceivedResponse } from "../connection/messages.js";
import { MurmurError } from "../errors.js";
import { countdown } from "../requests/cluster-call.js";
import type { RequestDeps } from "../requests/deps.js";
import type { InSession } from "../requests/key-request.js";
import { IF_ABSENT, type KeyRequest, sendKeyRequest } from "../requests/key-request.js";
import { type CallBounds, isPatient } from "../requests/operation.js";
import { isTransient } from "../requests/retry.js";
import type { Consistency } from "../types/options.js";
import type { BucketQuorums } from "./bucket-quorums.js";
import { isOne, isQuorum } from "./levels.js";
import { needsQuorum, type SessionCall } from "./seen-keys.js";

/** What a response tells its session. */
export interface Seen {
  readonly seen: string;
  readonly isReset: boolean;
  /** The level of the request, if it is known, and the datacenter of its coordinator. */
  readonly level: Consistency | undefined;
  readonly datacenter: string | undefined;
}

export class SessionRequest implements InSession {
  readonly seen: string | undefined;
  private datacenter: string | undefined;

  constructor(
    private readonly call: SessionCall,
    private level: Consistency | undefined,
    private readonly quorums: BucketQuorums,
    private readonly onSeen: (seen: Seen) => void,
  ) {
    this.seen = needsQuorum(call) ? undefined : call.seen;
    this.datacenter = quorums.datacenter;
  }

  onResponse(response: ReceivedResponse): void {
    const { headers } = response;
    const level = this.level ?? (headers["murmur-level"] as Consistency | undefined);
    const isReset = headers["murmur-reset"] !== undefined;
    this.onSeen({ seen: seenIn(response), isReset, level, datacenter: this.datacenter });
  }

  send(shared: RequestDeps, request: KeyRequest, bounds: CallBounds): void {
    const leftMs = countdown(shared, bounds.timeoutMs);
    const rest = (): CallBounds => ({ timeoutMs: leftMs(), signal: bounds.signal, isPatient: isPatient(bounds) });
    if (this.seen === undefined) {
      const isOwnQuorumRead = request.method === "GET" && (isOne(this.level) || isQuorum(this.level));
      if (isOwnQuorumRead) this.sendWith(shared, undefined, request, bounds);
      else this.sendAfterQuorumRead(shared, request, bounds, rest, request.onFailed);
      return;
    }

    const onFailed = (error: unknown): void => {
      const isBehind = error instanceof MurmurError && error.code === "behind" && !error.mayHaveApplied;
      if (!isBehind || !this.call.isOnQuorum) return request.onFailed(error);
      // Without a quorum, the first error says best what is missing.
      const onNoQuorum = (next: unknown) =>
        request.onFailed(next instanceof MurmurError && isTransient(next) ? error : next);
      try {
        this.sendAfterQuorumRead(asBegun(shared), request, rest(), rest, onNoQuorum);
      } catch (refusal) {
        request.onFailed(refusal);
      }
    };
    this.sendWith(shared, this.seen, { ...request, onFailed }, bounds);
  }

  /** Learns what a quorum has of the key, and sends the request as if the session had seen that. */
  private sendAfterQuorumRead(
    shared: RequestDeps,
    request: KeyRequest,
    bounds: CallBounds,
    rest: () => CallBounds,
    onFailed: KeyRequest["onFailed"],
  ): void {
    const { address } = request;
    const onResponse = (response: ReceivedResponse): void => {
      const found = seenIn(response);
      const isReset = lacks(found, this.call.seen, shared.knownNodes.lastTypeOf(address.bucket) === "register");
      this.sendWith(asBegun(shared), found === ALL_REPLICAS_TEXT ? undefined : found, request, rest(), isReset);
    };
    const read = {
      method: "GET",
      level: this.quorums.readLevel(undefined),
      query: "",
      headers: IF_ABSENT,
      body: undefined,
    } as const;
    sendKeyRequest(shared, { ...read, address, onResponse, onFailed }, bounds, "");
  }

  /** Without `seen`, the request itself goes to a quorum. */
  private sendWith(
    shared: RequestDeps,
    seen: string | undefined,
    request: KeyRequest,
    bounds: CallBounds,
    isReset = false,
  ): void {
    const isAtQuorum = seen === undefined && this.raiseToQuorum(request.method !== "GET");
    const onResponse = (given: ReceivedResponse, node: string): void => {
      const response = isReset ? { ...given, headers: { ...given.headers, "murmur-reset": "true" } } : given;
      // The client may have fallen back to another datacenter during the call.
      this.datacenter = shared.knownNodes.nodes.find(({ url }) => url === node)?.datacenter ?? this.datacenter;
      this.onResponse(response);
      request.onResponse(response, node);
    };
    const sent = seen ?? (isAtQuorum ? "" : ALL_REPLICAS_TEXT);
    sendKeyRequest(shared, { ...request, level: this.level, onResponse }, bounds, sent);
  }

  /** Returns whether the level of the request then includes all majorities that the session has used. */
  private raiseToQuorum(isWrite: boolean): boolean {
    const { level, quorums } = this;
    const needed = quorums.readLevel(level);
    if (!isWrite) {
      if (isOne(level) || isQuorum(level)) this.level = needed;
      return this.level === needed;
    }
    // The level that a node chooses for a write may be above a quorum.
    if (level !== undefined && isOne(level) && needed === "QUORUM") this.level = needed;
    return isQuorum(this.level) && String(this.level).toUpperCase() === String(needed).toUpperCase();
  }
}

/** A client that drains still sends the further requests of a call. */
function asBegun(shared: RequestDeps): RequestDeps {
  return { ...shared, isBegun: true };
}

/** A direct response has no `Murmur-Seen`, and is given only if its context is all that the session has now seen. */
function seenIn({ headers, context, replicas }: ReceivedResponse): string {
  const seen = headers["murmur-seen"] as string | undefined;
  return seen ?? (replicas ? seenTextOfRegister(String(context)) : ALL_REPLICAS_TEXT);
}

/** Whether a state is known to lack something that the session had seen. */
function lacks(foundText: string, seenText: string, isRegister: boolean): boolean {
  const [found = ALL_REPLICAS, seen = ALL_REPLICAS] = [parseSeen(foundText), parseSeen(seenText)];
  return found !== ALL_REPLICAS && seen !== ALL_REPLICAS && !hasAllSeen(found, seen, isRegister);
}
