/**
 * Ends a change of a counter, set or map that was made without a read, if a replica held changes that it had not seen.
 *
 *     At a level that needs a majority, a change follows every change that was acknowledged before it began.
 *
 * Each of those is at some replica that acknowledges the new state, and that replica says so in its reply. Usually none
 * does, and the call ends after one round trip. Otherwise it goes on, without making its change again:
 *
 * 1. The states are merged, and a majority stores the merged state, as in a read. The result comes from that state.
 * 2. A plain field of a map shows the value with the highest stamp. If an unseen value hides that of the call, the replicas
 *    are asked what they held when the call began. An earlier value makes the call *raise* its field, which sets it
 *    again under a higher stamp. A later value stays, as in a register (write-rounds.ts).
 * 3. The other replies to the write may arrive meanwhile. If enough replicas for the level hold no value that hides a field,
 *    then no such value was acknowledged before the call, which ends at once. Between distant replicas that is the usual
 *    end, because their answers about the past are too vague to spare a raise.
 *
 * What a change does to the expiry cannot be mended afterwards, so a replica that is unsure of that has the key read first.
 */

import { each } from "../../util/each.js";
import { DEFAULT_HEDGE } from "../config/cluster.js";
import {
  type Context,
  contextOfDot,
  EMPTY_CONTEXT,
  isEmptyContext,
  joinContexts,
  lastStampOf,
} from "../crdt/causal-context.js";
import { isWholeWhenPruned } from "../crdt/dot-store.js";
import type { View } from "../crdt/lattice.js";
import type { Fields } from "../crdt/map-fields.js";
import { type EditMap, NEVER_MS, type Op } from "../crdt/operation.js";
import { fieldsFor, raiseOf, setsPlainField, withOwnEffects } from "../crdt/own-effects.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { Stamp } from "../crdt/stamp.js";
import type { NodeId } from "../ports.js";
import type { More } from "../rpc/merge-result.js";
import type { OwnUpdate } from "../rpc/own-replies.js";
import type { CoordinatorDeps } from "./deps.js";
import { type Group, type Plan, WriteTally } from "./quorum.js";
import { ReadPath, type StateOutcome } from "./read.js";
import type { ReplicaCalls } from "./replica-calls.js";
import {
  type Failure,
  type MergedState,
  opsOf,
  type ReadRequest,
  showsValue,
  type WriteOutcome,
  type WriteRequest,
} from "./requests.js";

/** A change that a replica has made without a read. */
export interface UnreadUpdate {
  readonly replica: NodeId;
  readonly updated: OwnUpdate;
  /** A time of that replica's clock up to which the call certainly runs. */
  readonly untilUs: number;
}

/** The write of such a change, which enough replicas have acknowledged. */
interface StoredChange {
  readonly unread: UnreadUpdate;
  readonly request: WriteRequest;
  readonly storageKey: Uint8Array;
  readonly plan: Plan;
  readonly calls: Pick<ReplicaCalls, "elapsedMs" | "remainingMs">;
  readonly acknowledged: readonly NodeId[];
  /** What those of them hold that hold more. */
  readonly more: ReadonlyMap<NodeId, More>;
}

interface UnseenChangesHost {
  respond(context: Context, view?: View): void;
  /** The change is stored, so every failure has an unknown outcome. */
  fail(failure: Pick<Failure, "kind" | "detail">): void;
  write(request: WriteRequest, done: (outcome: WriteOutcome) => void): void;
}

const US_PER_MS = 1000;
/** A replica that does not say what it has held may use this share of the time that is left. */
const HELD_SHARE = 0.5;

export class UnseenChanges {
  private readonly lattice: AnyLattice;
  private readonly ops: readonly Op[];
  /** The state that the change has left at its replica. */
  private knownOwn: unknown;
  /** The replicas that have acknowledged the write since it had enough, with what they hold beyond it. */
  private readonly lateReplies: [NodeId, More | undefined][] = [];
  /** It is set while the replicas are asked what they held, and ends that wait if the late replies suffice. */
  private examineLateReplies: (() => void) | undefined;

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly stored: StoredChange,
    private readonly host: UnseenChangesHost,
  ) {
    this.lattice = deps.latticeOf(stored.request.bucket);
    this.ops = opsOf(stored.request);
  }

  begin(): void {
    const { deps, stored, host } = this;
    deps.meter.count("murmur_updates_merged_total");
    const context = this.contextAlone();
    if (context !== undefined) return host.respond(context);

    const { bucket, key, sort, level } = stored.request;
    const timeoutMs = stored.calls.remainingMs;
    // What is merged here counts as old as the write.
    const known = { states: [], readAtUs: stored.unread.updated.createdAtUs };
    const hedge = DEFAULT_HEDGE;
    const read = { bucket, key, sort, level, timeoutMs, hedge, known, readRepair: true, isInParts: true };
    new ReadOfReplies(deps, read, stored, (found) =>
      found.ok ? this.onMerged(found) : host.fail(found.failure),
    ).begin();
  }

  onLateReply(node: NodeId, more: More | undefined): void {
    this.lateReplies.push([node, more]);
    this.examineLateReplies?.();
  }

  /**
   * The context of all replies, if the call needs no more than that. This spares a set its second write. A
   * session needs more, because a majority must hold what it has seen.
   */
  private contextAlone(): Context | undefined {
    const { deps, lattice } = this;
    const { request, unread, more } = this.stored;
    if (showsValue(request) || request.seen !== undefined || this.ops.some(setsPlainField)) return undefined;
    let joined = unread.updated.seen;
    for (const held of more.values()) {
      const { context } =
        held.as === "context" ? held : lattice.view(lattice.decode(held.state), deps.hybridClock.nowMs());
      if (isEmptyContext(context)) return undefined;
      joined = joinContexts(joined, context);
    }
    return isWholeWhenPruned(joined) ? joined : undefined;
  }

  private onMerged(merged: MergedState): void {
    const { deps, lattice, ops } = this;
    if (!ops.some(setsPlainField)) return this.respond(merged);

    const nowMs = deps.hybridClock.nowMs();
    const own = fieldsFor(lattice, this.own, ops, nowMs);
    const all = fieldsFor(lattice, merged.state, ops, nowMs);
    const raiseUpTo = (timeUs: number) => raiseOf(ops as readonly EditMap[], own, all, timeUs);
    if (raiseUpTo(Number.POSITIVE_INFINITY) === undefined) return this.respond(merged);

    const isHarmless = this.testOfHarmless(own, nowMs);
    if (this.areEnough(isHarmless)) return this.respond(merged);
    this.examineLateReplies = () => {
      if (!this.areEnough(isHarmless)) return;
      this.examineLateReplies = undefined;
      this.respond(merged);
    };
    this.askWhatWasHeld((heldUs) => {
      if (this.examineLateReplies === undefined) return;
      this.examineLateReplies = undefined;
      this.raise(raiseUpTo(heldUs), merged);
    });
  }

  /** Returns a test of whether a reply shows that its replica holds no value that hides one of the `own` fields. */
  private testOfHarmless(own: Fields, nowMs: number): (more: More | undefined) => boolean {
    const { lattice, ops } = this;
    return (more) => {
      if (more?.as !== "state") return more === undefined;
      const theirs = fieldsFor(lattice, lattice.decode(more.state), ops, nowMs);
      return raiseOf(ops as readonly EditMap[], own, theirs, Number.POSITIVE_INFINITY) === undefined;
    };
  }

  /** Whether the replicas whose replies are harmless meet the level. Without a late one they cannot. */
  private areEnough(isHarmless: (more: More | undefined) => boolean): boolean {
    const { plan, acknowledged, more } = this.stored;
    const late = this.lateReplies.filter(([, held]) => isHarmless(held));
    if (late.length === 0) return false;
    const tally = new WriteTally(plan.groups, false, plan.otherLayoutGroups);
    for (const [node] of late) tally.onAcknowledged(node);
    for (const node of acknowledged) if (isHarmless(more.get(node))) tally.onAcknowledged(node);
    return tally.isEnough();
  }

  /**
   * Finds a time that no value exceeds which was acknowledged before the call began. A replica that does not remember it,
   * or has stopped since its reply, counts as having held all. The call then comes after the concurrent ones too.
   */
  private askWhatWasHeld(onHeld: (heldUs: number) => void): void {
    const { deps } = this;
    const { storageKey, calls, more } = this.stored;
    const agoUs = Math.floor(calls.elapsedMs * US_PER_MS);
    const question = { kind: "held", storageKey, stamp: this.stamp, agoUs, clockAtArrival: undefined } as const;
    const ask = (node: NodeId, onAnswer: (heldUs: number) => void) => {
      // Only the relay of its datacenter has reached that replica.
      if (!deps.isConnected(node)) return onAnswer(Number.POSITIVE_INFINITY);
      deps.call(node, question, calls.remainingMs * HELD_SHARE, (reply) =>
        onAnswer((reply?.kind === "held-reply" ? reply.heldUs : undefined) ?? Number.POSITIVE_INFINITY),
      );
    };
    each([...more.keys()], ask, (answers) => onHeld(Math.max(...answers)));
  }

  private raise(edit: EditMap | undefined, merged: MergedState): void {
    if (edit === undefined) return this.respond(merged);
    const { deps, host, stored } = this;
    const { bucket, key, sort, level } = stored.request;
    deps.meter.count("murmur_fields_raised_total");

    // The key may expire meanwhile, and an edit without an expiry would then create a permanent one.
    const atMs = this.lattice.deadFromMs?.(merged.state) || NEVER_MS;
    const expiry = atMs === NEVER_MS ? undefined : { atMs, isDefault: true };
    const request: WriteRequest = {
      bucket,
      key,
      sort,
      op: { ...edit, expiry },
      context: EMPTY_CONTEXT,
      found: merged,
      raise: stored.unread,
      isMinimal: true,
      level,
      timeoutMs: stored.calls.remainingMs,
    };
    host.write(request, (outcome) => (outcome.ok ? this.respond(merged, outcome.context) : host.fail(outcome.failure)));
  }

  /** `raised` is the context after a raise. The result does not show what else that covers, so only its stamp counts. */
  private respond({ state }: MergedState, raised = EMPTY_CONTEXT): void {
    const { deps, lattice, ops, host } = this;
    const { request } = this.stored;
    const nowMs = deps.hybridClock.nowMs();
    const seen = lattice.seenBy(state, { op: request.op, context: request.context, stamp: this.stamp, nowMs });
    const raise = isEmptyContext(seen) ? undefined : lastStampOf(raised);
    const context = raise === undefined ? seen : joinContexts(seen, contextOfDot(raise));
    host.respond(
      context,
      showsValue(request) ? lattice.view(withOwnEffects(lattice, state, ops, nowMs), nowMs) : undefined,
    );
  }

  /** The stamp of the change, or of the last one of a shared write. */
  private get stamp(): Stamp {
    return this.lattice.lastStamp(this.own) as Stamp;
  }

  private get own(): unknown {
    const { decoded, state } = this.stored.unread.updated;
    this.knownOwn ??= decoded ?? this.lattice.decode(state);
    return this.knownOwn;
  }
}

/**
 * A read whose first responses are the replies to the write, so that it only has to repair. If a reply had no room for its
 * state, the read asks the replicas as any other does.
 */
class ReadOfReplies extends ReadPath {
  private hasReplies = false;

  constructor(
    deps: CoordinatorDeps,
    request: ReadRequest,
    private readonly stored: StoredChange,
    done: (found: StateOutcome) => void,
  ) {
    super(deps, request, stored.storageKey, stored.plan, done);
  }

  override begin(): void {
    const { acknowledged, more, unread } = this.stored;
    this.hasReplies = more.values().every((held) => held.as === "state");
    if (!this.hasReplies) return super.begin();

    for (const node of acknowledged) {
      const held = more.get(node);
      this.tally.onResponded(node, this.decoded(held?.as === "state" ? held.state : unread.updated.state), true);
    }
    this.repairBehind();
    this.decide();
  }

  protected override spareOf(group: Group): NodeId | undefined {
    if (!this.hasReplies) return super.spareOf(group);
    return group.replicas.find(({ node, alive }) => alive && !this.stored.acknowledged.includes(node))?.node;
  }
}
