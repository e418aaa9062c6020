/**
 * Finds out what the writer of a Redis expiry has seen, because the expiry replaces only that
 * (core/crdt/redis/redis-expiry.ts).
 *
 * It must see the expiries that were acknowledged before, or an EXPIRE could not shorten its key. The read of a quorum
 * may miss one of a lower level, or may fail. So the replica that is to make the edit is read too, unless it was in the
 * quorum: it has mostly made the earlier edits.
 */
import { type Context, EMPTY_CONTEXT, joinContexts } from "../crdt/causal-context.js";
import type { EditRedis, Op } from "../crdt/operation.js";
import { deadlineOf } from "../crdt/redis/redis-expiry.js";
import { CLOCKS_DIFFER_MS, type Stamp } from "../crdt/stamp.js";
import type { NodeId } from "../ports.js";
import type { Refused } from "../rpc/messages.js";
import type { CoordinatorDeps } from "./deps.js";
import type { ReplicaCalls } from "./replica-calls.js";
import type { ReplicaCall, WriteRequest } from "./requests.js";

export class SeenExpiries {
  private context = EMPTY_CONTEXT;
  /** The replicas whose states were read. */
  private readonly sources = new Set<NodeId>();
  /** A time that is above the stamps of all writes before this call, unless the clocks are wrong. */
  private readonly beganUs: number;

  /** Returns undefined for a write that names no such expiry. */
  static of(deps: CoordinatorDeps, { op, bucket }: WriteRequest, storageKey: Uint8Array): SeenExpiries | undefined {
    if (op.kind !== "edit-redis") return undefined;
    const deadlineMs = deadlineOf(op);
    if (deadlineMs === undefined || !deps.clusterVersion.has(13)) return undefined;
    return new SeenExpiries(deps, bucket, storageKey, op, deadlineMs);
  }

  private constructor(
    private readonly deps: CoordinatorDeps,
    private readonly bucket: string,
    private readonly storageKey: Uint8Array,
    private readonly op: EditRedis,
    private readonly deadlineMs: number,
  ) {
    this.beganUs = Math.max((op.nowMs + CLOCKS_DIFFER_MS) * 1000, deps.hybridClock.last.timeUs);
  }

  onQuorumRead(state: unknown, replicas: readonly ReplicaCall[]): void {
    this.context = joinContexts(this.context, this.seenIn(state));
    for (const call of replicas)
      if (call.respondedMs !== undefined && call.state !== "failed") this.sources.add(call.node);
  }

  /** Takes the state of a further read. That is made only to find what came before the call. */
  onRead(encoded: Uint8Array | undefined): void {
    const { deps, storageKey, bucket } = this;
    const { state } = deps.collections.stateOf(storageKey, deps.latticeOf(bucket), encoded);
    this.context = joinContexts(this.context, this.beforeCall(this.seenIn(state)));
  }

  hasRead(replica: NodeId): boolean {
    return this.sources.has(replica);
  }

  /** Reads a replica. Calls `onFailed` if it refuses that, or if its connection ends. */
  read(replica: NodeId, calls: ReplicaCalls, onRead: () => void, onFailed: (refusal?: Refused) => void): void {
    let isAwaited = true;
    const watch = () =>
      calls.after(this.deps.limits.updateRetryAfterMs, () => {
        if (!isAwaited) return;
        if (this.deps.isConnected(replica)) return watch();
        isAwaited = false;
        onFailed();
      });
    watch();

    calls.send(replica, { kind: "read", storageKeys: [this.storageKey] }, (reply) => {
      // Without a reply, the write's own timeout ends it.
      if (reply === undefined || !isAwaited || calls.isFinished) return;
      isAwaited = false;
      if (reply.kind === "refused") return onFailed(reply);
      this.sources.add(replica);
      this.onRead(reply.responses[0]?.state);
      onRead();
    });
  }

  /**
   * The operation with what its writer has seen. If the reads have used up half of its window, to replace an extension
   * that was made meanwhile would end the key nearly at once.
   */
  toOp(): Op {
    const { kind, nowMs: beganMs, edits } = this.op;
    const nowMs = this.deps.hybridClock.nowMs();
    const isLate = nowMs - beganMs >= this.deadlineMs - nowMs;
    return { kind, nowMs: beganMs, edits, seen: isLate ? this.beforeCall(this.context) : this.context };
  }

  private seenIn(state: unknown): Context {
    return this.deps.latticeOf(this.bucket).seenIn?.(state) ?? EMPTY_CONTEXT;
  }

  /**
   * The context without what was stamped while this call was running. A stamp that lies ahead is from a wrong clock, and
   * stays. So clocks can keep an EXPIRE from shortening its key only if its reads take longer than they differ.
   */
  private beforeCall({ vector, dots }: Context): Context {
    const { beganUs } = this;
    const nowUs = this.deps.hybridClock.nowMs() * 1000;
    const isDuringCall = ({ timeUs }: Stamp) => timeUs > beganUs && timeUs <= nowUs;
    return { vector: vector.map((last) => (isDuringCall(last) ? { timeUs: beganUs, actor: last.actor } : last)), dots };
  }
}
