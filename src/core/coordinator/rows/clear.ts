/**
 * Clears a range of a key's cells in one write, whatever their number. The rules for replicas are in
 * core/replica/rows/marks.ts.
 *
 * 1. A quorum is asked for a bound of its cells' stamps, and the clear is stamped above it. So it covers every cell
 *    that was acknowledged before, although clocks differ.
 * 2. The mark is written at the level, like any value.
 * 3. The client gets its response when no member can stamp a write below the mark any more. A later put at a quorum
 *    would meet the mark and be stamped again, but one at a lower level may not, and would be lost.
 *
 * Step 3 mostly costs nothing, because all wall clocks have passed the stamp by then. Otherwise a member is asked to
 * raise its hybrid clock. If it does not respond, the clear waits until that member's wall clock has passed the stamp
 * (Spanner's commit wait). Nobody can raise the clock of a client, so the clear also waits for its own wall clock.
 *
 * A put at a low level can still be cleared if the clear does not know that its clock is behind: if the put was
 * retried, if its node has a new disk or a clock that was set back, or if that node has never answered a ping in time.
 */

import { compareBytes, MalformedBytes, NO_BYTES } from "../../../util/bytes.js";
import { RequestTime } from "../../../util/request-time.js";
import { DEFAULT_HEDGE } from "../../config/cluster.js";
import type { Level } from "../../config/limits.js";
import { EMPTY_CONTEXT } from "../../crdt/causal-context.js";
import { BEHIND_ALL_SORTS, ClearMark, type SortRange } from "../../crdt/rows/clear-mark.js";
import type { Stamp } from "../../crdt/stamp.js";
import type { NodeId } from "../../ports.js";
import type { MessageOf, Refused } from "../../rpc/messages.js";
import type { CoordinatorDeps } from "../deps.js";
import { hereOf, locate, locateRecord } from "../locate.js";
import { countedResponses, planFor, readLevelBefore } from "../quorum.js";
import { QuorumRequest } from "../quorum-request.js";
import { cannotStamp } from "../repeated-write.js";
import { ReplicaCalls } from "../replica-calls.js";
import type { Checked } from "../requests.js";
import {
  type Failed,
  type FailureKind,
  failureBeforeSending,
  type ReadRequest,
  type RestartOptions,
  refusalToStamp,
  type WriteOutcome,
} from "../requests.js";
import { writeState } from "../write.js";

export interface ClearDeps extends CoordinatorDeps {
  readonly peers: {
    /** All other nodes that may coordinate a write. */
    readonly others: readonly NodeId[];
    /** A peer's wall clock minus this node's, in milliseconds; undefined while that is unknown. */
    readonly skew: { offsetMs(node: NodeId): number | undefined };
  };
}

export interface ClearRequest extends Checked {
  readonly bucket: string;
  readonly key: Uint8Array;
  /** The first sort key of the range. Without it the range begins with the key's first cell. */
  readonly from: Uint8Array | undefined;
  /** The first sort key after the range. Without it the range ends with the key's last cell. */
  readonly to: Uint8Array | undefined;
  readonly level: Level;
  readonly timeoutMs: number;
}

/** Why a bucket refuses a clear. */
const ONLY_REGISTER_CELLS =
  "only cells of the type register can be cleared in one write, and not with `writes: agreed`: delete the cells of this bucket page by page";

/** Clears one range; `done` is called exactly once. The context of the outcome has the stamp of the clear. */
export function clear(deps: ClearDeps, request: ClearRequest, done: (outcome: WriteOutcome) => void): void {
  const { bucket, level, from = NO_BYTES, to = BEHIND_ALL_SORTS } = request;
  const refuse = (kind: FailureKind, detail: string) =>
    done({ ok: false, failure: failureBeforeSending(kind, level, detail) });
  const refusal = refusalToStamp(deps, request);
  if (refusal !== undefined) return done({ ok: false, failure: refusal });
  if (deps.latticeOf(bucket).hasMarks !== true) return refuse("type-mismatch", ONLY_REGISTER_CELLS);
  const { storageKey, replicas, otherLayoutReplicas } = locate(deps, { bucket, key: request.key });
  const plan = planFor(level, replicas, hereOf(deps), otherLayoutReplicas);
  if (!plan.ok) return done({ ok: false, failure: failureBeforeSending(plan.kind, level, plan.detail, plan) });
  if (compareBytes(from, to) >= 0) return done({ ok: true, context: EMPTY_CONTEXT, replicas: [] });
  const path = new ClearPath(deps, request, { from, to }, done);
  const asking = {
    storageKey,
    level: readLevelBefore(level, replicas.length),
    timeoutMs: request.timeoutMs,
    hedge: DEFAULT_HEDGE,
  };
  askReplicas(deps, asking, (found) => path.stamp(found));
}

/** What a quorum has of a key. */
interface Found {
  readonly ok: true;
  readonly boundUs: number;
  readonly mark: ClearMark | undefined;
}

interface Asking extends Pick<ReadRequest, "level" | "timeoutMs" | "hedge" | "restarts"> {
  /** The storage key of the key's mark. */
  readonly storageKey: Uint8Array;
}

function askReplicas(deps: CoordinatorDeps, request: Asking, done: (found: Found | Failed) => void): void {
  const plan = planFor(request.level, locateRecord(deps, request.storageKey).replicas, hereOf(deps));
  if (!plan.ok) return done({ ok: false, failure: failureBeforeSending(plan.kind, request.level, plan.detail, plan) });
  new BoundQuestion(deps, request, plan, { kind: "before-clear", storageKey: request.storageKey }, done).begin();
}

class BoundQuestion extends QuorumRequest<"before-clear", Found> {
  declare protected readonly request: Asking;
  private readonly responded = new Set<NodeId>();
  private boundUs = 0;
  private mark: ClearMark | undefined;

  protected beginAgain(again: RestartOptions): void {
    askReplicas(this.deps, { ...this.request, ...again }, this.done);
  }

  protected onReply(node: NodeId, reply: MessageOf<"before-clear-reply"> | Refused): void {
    if (reply.kind === "refused" || !reply.isReady) return this.onUncounted(node, reply);
    try {
      const mark = reply.mark === undefined ? undefined : ClearMark.decode(reply.mark);
      if (mark !== undefined) this.mark = this.mark?.merge(mark) ?? mark;
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error;
      return this.onUncounted(node, reply);
    }
    this.boundUs = Math.max(this.boundUs, reply.boundUs);
    this.responded.add(node);
  }

  protected received(): number {
    return countedResponses(
      this.plan.groups,
      ({ replicas }) => replicas.filter(({ node }) => this.responded.has(node)).length,
    );
  }

  protected respond(): void {
    this.done({ ok: true, boundUs: this.boundUs, mark: this.mark });
  }
}

type Written = Extract<WriteOutcome, { ok: true }>;

/** The stamps of a node that was killed are at most this far ahead. */
const OWN_CLOCK_WAIT_MS_MAX = 2000;

class ClearPath {
  private readonly time: RequestTime;

  constructor(
    private readonly deps: ClearDeps,
    private readonly request: ClearRequest,
    private readonly range: SortRange,
    private readonly done: (outcome: WriteOutcome) => void,
  ) {
    this.time = new RequestTime(deps.clock, request.timeoutMs);
  }

  stamp(found: Found | Failed): void {
    const { deps } = this;
    if (!found.ok) {
      const detail = `a clear must first ask a majority of the replicas for their timestamps: ${found.failure.detail}`;
      return this.done({ ok: false, failure: { ...found.failure, level: this.request.level, detail } });
    }
    // The age is taken before the clock ticks, so that the entry never seems younger than it is.
    const createdAtUs = deps.entryAges.nowUs();
    const calls = new ReplicaCalls(deps, this.time.remainingMs, () => {
      calls.finish();
      this.refuse("timeout", `the disk of ${deps.self} is too slow to give this clear a timestamp in time`);
    });
    const aboveUs = Math.max(found.boundUs, found.mark?.lastTimeUsIn(this.range) ?? 0);
    deps.hybridClock.tick(aboveUs, (stamp) => {
      if (calls.isFinished) return;
      calls.finish();
      if (stamp === undefined) this.refuse("disk-full", cannotStamp(deps.self));
      else if (stamp.timeUs > deps.hybridClock.latestSaneUs()) this.refuseAhead(aboveUs);
      else this.write(found.mark, stamp, createdAtUs);
    });
  }

  /** No member would raise its clock above an insane mark, so that mark would cover puts that come after the clear. */
  private refuseAhead(aboveUs: number): void {
    const seconds = Math.max(1, Math.ceil((aboveUs - this.deps.hybridClock.latestSaneUs()) / 1e6));
    const cause = "a replica has a cell or a cleared range whose timestamp is more than clockSkewMsMax ahead";
    const remedy = `check the clocks, and try again in ${seconds} s or delete the cells page by page`;
    this.refuse("unavailable", `${cause}: ${remedy}`);
  }

  private write(present: ClearMark | undefined, stamp: Stamp, createdAtUs: number): void {
    const { deps, time } = this;
    const { bucket, key, level } = this.request;
    const mark = new ClearMark([{ ...this.range, stamp }]);
    const { clearedRangesMax } = deps.limits;
    if (
      present !== undefined &&
      present.merge(mark).ranges.length > Math.max(clearedRangesMax, present.ranges.length)
    ) {
      const remedy =
        "clear a range that contains earlier ones, such as all from the first cell on, or delete the cells page by page";
      return this.refuse(
        "too-large",
        `the key has ${present.ranges.length} cleared ranges (clearedRangesMax): ${remedy}`,
      );
    }
    const late = deps.peers.others.filter(
      (node) => !deps.isAlive(node) && this.behindMs(node, stamp) >= time.remainingMs,
    );
    if (late.length > 0) return this.refuse("unavailable", this.whyLate(late, stamp));
    const request = { bucket, key, level, timeoutMs: time.remainingMs };
    writeState(deps, request, { state: mark, stamp, createdAtUs }, (outcome) => {
      if (!outcome.ok) return this.done(outcome);
      deps.meter.count("murmur_clears_total");
      this.awaitOwnClock(stamp, () => this.awaitClocks(stamp, outcome));
    });
  }

  /**
   * A client stamps its puts by a copy of the wall clock. The clear may be ahead of that after a restart, or above the put
   * of a distant client. A longer lead comes from a wrong clock, and must not fail the clear.
   */
  private awaitOwnClock({ timeUs }: Stamp, onPassed: () => void): void {
    const { clock } = this.deps;
    const aheadMs = (timeUs + 1 - clock.wallUs()) / 1000;
    if (aheadMs > 0 && aheadMs <= Math.min(OWN_CLOCK_WAIT_MS_MAX, this.time.remainingMs / 2))
      clock.after(aheadMs, onPassed);
    else onPassed();
  }

  /** Responds when each member has raised its hybrid clock above the stamp, or its wall clock has passed it. */
  private awaitClocks(stamp: Stamp, written: Written): void {
    const { deps } = this;
    // This node's ticks are above the stamp already, but its puts do not follow ticks that are ahead (commit-wait.ts).
    const behind = new Set([deps.self, ...deps.peers.others].filter((node) => this.behindMs(node, stamp) > 0));
    if (behind.size === 0) return this.done(written);
    const calls = new ReplicaCalls(deps, this.time.remainingMs, () => {
      calls.finish();
      const detail = `the range is cleared, but ${this.whyLate([...behind], stamp)}`;
      const failure = failureBeforeSending("timeout", this.request.level, detail);
      this.done({ ok: false, failure: { ...failure, mayHaveApplied: true, replicas: written.replicas } });
    });
    const onPassed = (node: NodeId) => {
      if (calls.isFinished || !behind.delete(node) || behind.size > 0) return;
      calls.finish();
      this.done(written);
    };
    for (const node of behind) {
      calls.after(this.behindMs(node, stamp), () => onPassed(node));
      calls.send(node, { kind: "raise-clock", aboveUs: stamp.timeUs }, (reply) => {
        if (reply?.kind === "raise-clock-reply" && reply.isRaised) onPassed(node);
      });
    }
  }

  /** For how long a member's wall clock will not be above a stamp. */
  private behindMs(node: NodeId, { timeUs }: Stamp): number {
    const { clock, limits, peers } = this.deps;
    const offsetMs = peers.skew.offsetMs(node) ?? 0;
    // A measured lead may be an error of the measurement. A node that lags by more than the limit coordinates nothing.
    const lagMs = offsetMs < -limits.clockSkewMsMax ? 0 : Math.max(0, -offsetMs);
    return Math.max(0, (timeUs + 1 - clock.wallUs()) / 1000 + lagMs);
  }

  private whyLate(nodes: readonly NodeId[], stamp: Stamp): string {
    const behindMs = Math.ceil(Math.max(...nodes.map((node) => this.behindMs(node, stamp))));
    const danger = `for ${behindMs} ms a put through ${nodes.join(" or ")}, which cannot be reached, could get an earlier timestamp than this clear`;
    return `${danger}: give the clear a timeout that is longer by that time, and check the clocks`;
  }

  private refuse(kind: FailureKind, detail: string): void {
    this.done({ ok: false, failure: failureBeforeSending(kind, this.request.level, detail) });
  }
}
