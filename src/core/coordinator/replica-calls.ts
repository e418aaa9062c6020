/**
 * Sends the calls of one request to its replicas, notes the times of each call, and watches the request's deadline.
 *
 * It serves reads and writes, and knows nothing of consistency levels or states. After `finish` the client no longer
 * waits, but late responses still arrive, and read repair still uses them.
 */

import { assert } from "../../util/assert.js";
import { RequestTime } from "../../util/request-time.js";
import type { Cancel, Clock, NodeId } from "../ports.js";
import type { KeepHint, Merge, OnReply, Request, RequestOf } from "../rpc/messages.js";
import type { CancelRequest, RpcCall } from "../rpc/rpc.js";
import type { Copies } from "./batching/waiting-copies.js";
import type { ReplicaCall } from "./requests.js";

/** A call to one replica, as it is reported to the client. */
interface TrackedCall {
  readonly node: NodeId;
  readonly askedMs: number;
  readonly role: ReplicaCall["role"];
  respondedMs: number | undefined;
  state: ReplicaCall["state"];
  cancelRequest: CancelRequest | undefined;
  hintFor?: NodeId;
}

interface ReplicaCallsHost {
  readonly clock: Clock;
  readonly call: RpcCall;
  readonly self: NodeId;
}

export class ReplicaCalls {
  private readonly time: RequestTime;
  private readonly calls: TrackedCall[] = [];
  /** The calls that ask for a hint to be kept. They are listed apart, because the keeper may be a replica too. */
  private readonly hintCalls: TrackedCall[] = [];
  private readonly timers: Cancel[] = [];
  private finished = false;

  /** `onDeadline` is called once, unless `finish` comes first. */
  constructor(
    private readonly host: ReplicaCallsHost,
    timeoutMs: number,
    onDeadline: () => void,
  ) {
    this.time = new RequestTime(host.clock, timeoutMs);
    this.after(timeoutMs, onDeadline);
  }

  get isFinished(): boolean {
    return this.finished;
  }

  get elapsedMs(): number {
    return this.time.elapsedMs;
  }

  /** The time left until the deadline, which is at least a millisecond. */
  get remainingMs(): number {
    return this.time.remainingMs;
  }

  /** Sends a request; the callback gets the reply, or undefined if there is none until the deadline. */
  send<Kind extends Request["kind"]>(node: NodeId, request: RequestOf<Kind>, onReply: OnReply<Kind>): CancelRequest {
    return this.host.call(node, request, this.remainingMs, onReply);
  }

  /** Sends like `send`, and lists the call in the report that the client gets. */
  ask<Kind extends Request["kind"]>(
    node: NodeId,
    role: "first" | "hedge",
    request: RequestOf<Kind>,
    onReply: OnReply<Kind>,
  ): void {
    const call = this.trackedCall(node, role);
    call.cancelRequest = this.send(node, request, this.noting(call, onReply));
  }

  /** Like `ask`, for a write that does not wait for this reply. */
  copy(copies: Copies, node: NodeId, merge: Merge, onReply: OnReply<"merge">): void {
    copies.send(node, merge, this.remainingMs, this.noting(this.trackedCall(node, "first"), onReply));
  }

  private noting<Kind extends Request["kind"]>(call: TrackedCall, onReply: OnReply<Kind>): OnReply<Kind> {
    return (reply) => {
      if (reply !== undefined) {
        call.respondedMs = this.time.elapsedMs;
        call.state = reply.kind === "refused" ? "failed" : "same";
      }
      onReply(reply);
    };
  }

  /**
   * Asks a node to keep a hint, and waits for `leastMs` even if the deadline comes earlier. The call is reported only
   * while the client waits.
   */
  askToKeep(node: NodeId, request: KeepHint, onKept: (isKept: boolean) => void, leastMs = 0): void {
    const call = this.newCall(node, "hint");
    call.hintFor = request.target;
    if (!this.finished) this.hintCalls.push(call);
    this.host.call(node, request, Math.max(leastMs, this.remainingMs), (reply) => {
      const isKept = reply?.kind === "keep-hint-reply" && reply.kept[0] === true;
      if (reply !== undefined) call.respondedMs = this.time.elapsedMs;
      call.state = isKept ? "same" : "failed";
      onKept(isKept);
    });
  }

  hasAsked(node: NodeId): boolean {
    return this.callTo(node) !== undefined;
  }

  /** Whether a response or a refusal has come. */
  hasResponded(node: NodeId): boolean {
    return this.callTo(node)?.respondedMs !== undefined;
  }

  /** Cancels a call whose response is no longer needed and has not arrived. */
  cancelRequest(node: NodeId): void {
    const call = this.callTo(node);
    if (call === undefined || call.respondedMs !== undefined) return;
    call.cancelRequest?.();
    call.cancelRequest = undefined;
  }

  /** Sets the state that the client sees for this replica. */
  setState(node: NodeId, state: ReplicaCall["state"]): void {
    const call = this.callTo(node);
    if (call !== undefined) call.state = state;
  }

  /** Runs `fn` after `delayMs`, unless the request is finished by then. */
  after(delayMs: number, fn: () => void): void {
    this.timers.push(this.host.clock.after(delayMs, fn));
  }

  /** Stops all timers, because the client is about to get its result. */
  finish(): void {
    assert(!this.finished, "a request is answered exactly once");
    this.finished = true;
    for (const cancel of this.timers) cancel();
  }

  /** Lists all calls for the client in the order of sending: first those to replicas, then those for hints. */
  report(): ReplicaCall[] {
    const reported = ({ node, askedMs, respondedMs, role, state, hintFor }: TrackedCall): ReplicaCall => {
      const call = { node, askedMs, respondedMs, role: respondedMs === undefined ? "late" : role, state };
      return hintFor === undefined ? call : { ...call, hintFor };
    };
    return (this.hintCalls.length === 0 ? this.calls : [...this.calls, ...this.hintCalls]).map(reported);
  }

  /** The entry of a replica in the report. A replica that is asked a second time keeps its one entry. */
  private trackedCall(node: NodeId, role: "first" | "hedge"): TrackedCall {
    const known = this.callTo(node);
    if (known !== undefined) {
      known.respondedMs = undefined;
      known.state = "pending";
      return known;
    }

    const call = this.newCall(node, node === this.host.self ? "self" : role);
    this.calls.push(call);
    return call;
  }

  private newCall(node: NodeId, role: ReplicaCall["role"]): TrackedCall {
    return {
      node,
      askedMs: this.time.elapsedMs,
      role,
      respondedMs: undefined,
      state: "pending",
      cancelRequest: undefined,
    };
  }

  private callTo(node: NodeId): TrackedCall | undefined {
    for (const call of this.calls) if (call.node === node) return call;
    return undefined;
  }
}
