/**
 * Updates: changes that depend on the present value, of a counter, set, map or siblings.
 *
 * One ready owner makes the change (core/replica/apply-update.ts) and answers with the new state. The coordinator then sends
 * that state to the other owners (write.ts).
 */

import { utf8, Writer } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import { DEFAULT_HEDGE } from "../config/cluster.js";
import type { Level } from "../config/limits.js";
import { isEmptyContext } from "../crdt/causal-context.js";
import { BODY_BYTES, type ChangeId, type Op } from "../crdt/operation.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { NodeId } from "../ports.js";
import { AnswerAges } from "../replica/entry-age.js";
import { writeOp } from "../rpc/codec-fields.js";
import {
  isOverload,
  type ReadReply,
  type Refused,
  type RowChange,
  type Updated,
  type UpdateReply,
  type UpdateResult,
} from "../rpc/messages.js";
import {
  type CoordinatorParts,
  type FailureKind,
  hereOf,
  type MergedState,
  ownStampOf,
  type WriteRequest,
} from "./coordinator.js";
import { type Owner, planFor, quorumOf, ranked, readLevelBefore } from "./quorum.js";
import type { ReplicaCalls } from "./quorum-request.js";
import { readState } from "./read.js";

interface UpdateHost {
  /** Called when an owner has made the change, and stored it. */
  onUpdated(owner: NodeId, updated: Updated): void;
  /**
   * Called with the state that a quorum has, for a change with its own stamp, which the coordinator can make itself.
   */
  onRead(found: MergedState): void;
  /** Called when an owner has just answered, and was of no help. */
  onUncounted(owner: NodeId): void;
  /** Called when no owner made the change. */
  onNotUpdated(kind: FailureKind, detail: string): void;
}

/** Why an owner did not make the change. */
type Reason = Exclude<UpdateResult["status"], Updated["status"] | "refused"> | Refused["reason"];

/**
 * Finds one owner that makes the change: this node if it is a ready owner, otherwise the nearest one that is up.
 *
 * If an owner answers that it did nothing, the next one is asked. A silent owner may have made the change. Then no other is
 * asked, because a change that is made twice counts twice, and the client is told that the outcome is unknown. A change with
 * an id (core/crdt/idempotency.ts) counts once even if two owners make it, so there the next owner is asked as well, unless the
 * change removes whatever its owner has.
 *
 * Some changes need more than one owner's state: a delete covers all that was acknowledged, not only what one owner knows.
 * For these a quorum is read first (read.ts), and the merged state is sent along. The same is done if the owner has no copy
 * of the row (`OtherReplicas`).
 */
export class UpdatePath {
  /** Owners that were asked, and may have made the change. */
  private readonly undecided = new Set<NodeId>();
  private isUpdated = false;
  private readonly candidates: NodeId[];
  /** Why each owner did not make the change. */
  private readonly reasons = new Map<NodeId, Reason>();

  constructor(
    private readonly parts: CoordinatorParts,
    private readonly request: WriteRequest,
    private readonly row: Uint8Array,
    private readonly owners: readonly Owner[],
    private readonly calls: ReplicaCalls,
    private readonly host: UpdateHost,
  ) {
    const inOrder = request.op.kind === "edit-redis" ? ownersForRedis(parts, owners) : ranked(owners, hereOf(parts));
    this.candidates = inOrder.filter(({ alive }) => alive).map(({ node }) => node);
  }

  /** Whether an owner may have made the change. */
  get mayHaveUpdated(): boolean {
    return this.undecided.size > 0;
  }

  private get readLevel(): Level {
    return readLevelBefore(this.request.level, this.owners.length);
  }

  begin(): void {
    this.parts.budget.earn(DEFAULT_HEDGE.budgetPercent);
    const { op, context, bucket, id, found, follows } = this.request;
    const known = follows && { state: follows.encoded(), createdAtUs: follows.createdAtUs };
    const change = { row: this.row, op, context, id, known, hasRead: false };
    const lattice = this.parts.latticeOf(bucket);
    if (id !== undefined || lattice.readsFirst(op, context)) {
      if (found === undefined) this.readFirst(lattice, change);
      else this.askWith(lattice, change, found);
    } else this.askNext(change);
  }

  private readFirst(lattice: AnyLattice, change: RowChange): void {
    const { bucket, key, sort, op, level, follows } = this.request;
    // Every edit of the type `redis` reads first. Levels below a majority must stay writable without one.
    const isOptional = op.kind === "edit-redis" && WITHOUT_MAJORITY.includes(level);
    const deadlineMs = this.calls.remainingMs * (isOptional ? OPTIONAL_READ_SHARE : 1);
    const read = { bucket, key, sort, level: this.readLevel, deadlineMs, hedge: DEFAULT_HEDGE, readRepair: false };
    const known = follows && { states: [{ state: follows.state, isReady: true }], readAtUs: follows.createdAtUs };
    readState(this.parts, known === undefined ? read : { ...read, known }, (found) => {
      if (this.calls.isFinished) return;
      if (found.ok) this.askWith(lattice, change, found);
      else if (isOptional) this.askNext(change);
      else this.host.onNotUpdated(found.failure.kind, `this change must read the key first: ${found.failure.detail}`);
    });
  }

  /**
   * Asks an owner to make the change on the state that was read. A counter's increments that the client has seen are removed
   * here already: only this state shows how many they were, because the owner may have newer ones.
   */
  private askWith(lattice: AnyLattice, change: RowChange, found: MergedState): void {
    if (lattice.blind && ownStampOf(this.request) !== undefined) return this.host.onRead(found);
    const { state, createdAtUs } = found;
    let remaining = state;
    if (lattice.removeObserved !== undefined && !isEmptyContext(change.context)) {
      remaining = lattice.removeObserved(state, change);
      if (remaining === undefined) return this.host.onNotUpdated("outdated-context", OUTDATED);
    }
    const encoded = () => (remaining === state ? found.encoded() : lattice.encode(remaining));
    const known = remaining === lattice.bottom ? undefined : { state: encoded(), createdAtUs };
    this.askNext({ ...change, known, hasRead: true });
  }

  /** Reads the other owners for one that lacks the row, so that it can make the change on their merged state. */
  private readOtherReplicas(owner: NodeId, change: RowChange): void {
    const { parts, request, row, calls } = this;
    const { level } = request;
    const here = hereOf(parts);
    const isNear = (owner: Owner) => owner.datacenter === here.datacenter;
    const among = this.readLevel === "LOCAL_QUORUM" ? this.owners.filter(isNear) : this.owners;
    const others = among.filter(({ node }) => node !== owner);
    const majority = quorumOf(among.length);
    const isBelow = planFor(level, this.owners, here).required < majority;
    const needed = isBelow ? 0 : majority - (among.length - others.length);
    const read = { lattice: parts.latticeOf(request.bucket), row, others, needed, follows: request.follows };
    new OtherReplicas(parts, read, calls, {
      onRead: (known) => this.askOne(owner, { ...change, known, hasRead: true }),
      onUncounted: (other) => this.host.onUncounted(other),
      onUnread: (kind, detail) => this.host.onNotUpdated(kind, `${owner} ${detail}`),
    }).begin();
  }

  private askNext(change: RowChange): void {
    const owner = this.candidates.shift();
    if (owner === undefined) this.giveUp();
    else this.askOne(owner, change);
  }

  private askOne(owner: NodeId, change: RowChange): void {
    // The owner has gone down while the key was read. Asking it in vain would leave the outcome unknown.
    if (!this.parts.isAlive(owner) && !this.parts.isDraining?.(owner)) return this.askNext(change);
    const { further } = this.request;
    // An earlier release cannot read a message with further changes.
    if (further !== undefined && !this.parts.canMakeFurther(owner)) return this.askNext(change);
    this.undecided.add(owner);
    this.calls.ask(owner, "first", { kind: "update", changes: [change], further }, (reply) =>
      this.onReply(owner, change, reply),
    );
    if (this.isRepeatable) this.calls.after(this.parts.limits.mintRepeatAfterMs, () => this.onSilence(owner, change));
    if (change.op.kind === "edit-redis") this.watch(owner);
  }

  /** Gives up on an owner whose connection has ended: replies to Redis' clients keep their order, so one holds up all. */
  private watch(owner: NodeId): void {
    this.calls.after(this.parts.limits.mintRepeatAfterMs, () => {
      if (this.isUpdated || !this.undecided.has(owner)) return;
      if (this.parts.canEditRedis?.(owner) !== false) this.watch(owner);
      else this.host.onNotUpdated("timeout", `${owner} went down with this change`);
    });
  }

  /** Whether another owner may be asked while one is silent. */
  private get isRepeatable(): boolean {
    const { op, context, bucket, id } = this.request;
    return id !== undefined && this.parts.latticeOf(bucket).isRepeatable(op, context);
  }

  private onSilence(owner: NodeId, change: RowChange): void {
    if (this.isUpdated || !this.undecided.has(owner) || this.candidates.length === 0) return;
    this.parts.meter.count("murmur_updates_repeated_total");
    this.askNext(change);
  }

  private onReply(owner: NodeId, change: RowChange, reply: UpdateReply | Refused | undefined): void {
    // No reply: `onDeadline` reports this replica as late.
    if (reply === undefined || this.calls.isFinished || this.isUpdated) return;
    const result = reply.kind === "update-reply" ? reply.results[0] : undefined;
    if (result?.status === "updated" || result?.status === "answered") {
      this.isUpdated = true;
      return this.host.onUpdated(owner, result);
    }
    this.undecided.delete(owner);
    if (result?.status === "absent" && !change.hasRead) return this.readOtherReplicas(owner, change);
    this.calls.setState(owner, "failed");
    if (result?.status === "refused") return this.host.onNotUpdated(result.kind, result.detail);
    const reason = result?.status ?? (reply.kind === "refused" ? reply.reason : "malformed");
    this.reasons.set(owner, reason);
    this.host.onUncounted(owner);
    // After an overload the next try is paid from the budget for hedges: more requests would make it worse.
    const isBusy = reason === "overloaded" || isOverload(reply);
    if (isBusy && !this.parts.budget.spend()) this.giveUp();
    else this.askNext(change);
  }

  /** Fails the change, because no owner is left to ask. */
  private giveUp(): void {
    // A silent owner may have made the change.
    if (this.undecided.size > 0) return;
    const reasons = [...this.reasons].map(([node, reason]) => `${node} ${reason}`).join(", ");
    const problem =
      reasons === "" ? "no ready replica is reachable; ANY does not help here" : `none could do it: ${reasons}`;
    this.host.onNotUpdated(this.kindOfFailure(), `a bucket of this type is changed at a replica, and ${problem}`);
  }

  /** The kind of failure to report: of the owners' reasons, the one that may pass soonest. */
  private kindOfFailure(): FailureKind {
    const reasons = [...this.reasons.values()];
    if (reasons.includes("overloaded") || reasons.includes("expired")) return "overloaded";
    if (reasons.includes("disk-full")) return "disk-full";
    return reasons.every((reason) => MAY_PASS.has(reason)) ? "unavailable" : "failed";
  }
}

const WITHOUT_MAJORITY: readonly Level[] = ["ANY", "ONE", "LOCAL_ONE", 1];
/** A read that a change can do without gets this share of its time. */
const OPTIONAL_READ_SHARE = 0.25;

/**
 * The connected owners in preference order, those of this datacenter first. Redis' clients rely on answers such as "this
 * member is new". These are exact as long as all coordinators ask the same owner.
 */
function ownersForRedis(parts: CoordinatorParts, owners: readonly Owner[]): readonly Owner[] {
  const here = hereOf(parts);
  const distance = ({ datacenter }: Owner) => (datacenter === here.datacenter ? 0 : 1);
  return owners.filter(({ node }) => parts.canEditRedis?.(node) !== false).sort((a, b) => distance(a) - distance(b));
}

const OUTDATED =
  "a counter has changed since this context was read, and its older increments cannot be separated from the newer ones: read the key again and repeat this with the new context, or with none to remove whatever is there";

/** Reasons that pass by themselves, so the client may try again. */
const MAY_PASS: ReadonlySet<Reason> = new Set(["rebuilding", "clock-skew", "unconfirmed"]);

interface OtherReplicasRequest {
  readonly lattice: AnyLattice;
  readonly row: Uint8Array;
  readonly others: readonly Owner[];
  /** How many ready owners among them must answer. */
  readonly needed: number;
  readonly follows: WriteRequest["follows"];
}

interface OtherReplicasHost extends Pick<UpdateHost, "onUncounted"> {
  /** Called with the merged state of the other owners, or with undefined if none of them has the row. */
  onRead(known: RowChange["known"]): void;
  onUnread(kind: FailureKind, detail: string): void;
}

/**
 * Reads the other owners when the owner that makes the change has no copy of the row.
 *
 * Usually the key is new. But the disk may have lost the row without an error, for example because a bit of its key has
 * flipped. A change made from an empty state would then replace all that this owner had counted before, because it has the
 * same actor. So all other owners that are up are asked. A write that a majority acknowledged is at one of them at least, but
 * nobody knows at which; a majority that includes the owner without the row may miss it.
 *
 * A silent owner must not block new keys for long. After `mintReadMs` a majority, with the owner itself, is enough. At levels
 * below a majority no answer is needed then: an owner that is cut off still takes writes at ONE.
 */
class OtherReplicas {
  private readonly awaited: Set<NodeId>;
  private readonly answerAges: AnswerAges;
  private state: unknown;
  /** How many ready owners have answered. */
  private answered = 0;
  private isBusy = false;
  /** Whether all other owners are still awaited, as they are until `mintReadMs` have passed. */
  private awaitsAll = true;
  private isDone = false;

  constructor(
    private readonly parts: CoordinatorParts,
    private readonly request: OtherReplicasRequest,
    private readonly calls: ReplicaCalls,
    private readonly host: OtherReplicasHost,
  ) {
    this.answerAges = new AnswerAges(parts.entryAges, request.lattice);
    this.state = request.follows === undefined ? request.lattice.bottom : request.follows.state;
    this.answerAges.oldestUs = Math.min(this.answerAges.oldestUs, request.follows?.createdAtUs ?? Infinity);
    this.awaited = new Set(request.others.flatMap(({ node, alive }) => (alive ? [node] : [])));
  }

  begin(): void {
    const { parts, request, calls } = this;
    for (const node of [...this.awaited]) {
      calls.send(node, { kind: "read", rows: [request.row] }, (reply) => this.onAnswer(node, reply));
    }
    calls.after(parts.limits.mintReadMs, () => {
      this.awaitsAll = false;
      this.decide();
    });
    this.decide();
  }

  private onAnswer(node: NodeId, reply: ReadReply | Refused | undefined): void {
    // No reply: `onDeadline` reports this replica as late.
    if (reply === undefined || this.isDone || this.calls.isFinished) return;
    this.awaited.delete(node);
    const answer = reply.kind === "read-reply" ? reply.answers[0] : undefined;
    this.isBusy ||= isOverload(reply);
    if (answer?.isReady !== true) this.host.onUncounted(node);
    if (answer !== undefined && answer.status !== "damaged") {
      if (answer.isReady) this.answered++;
      this.merge(answer.state, answer.isReady);
    }
    this.decide();
  }

  private merge(bytes: Uint8Array | undefined, isReady: boolean): void {
    const { lattice, row } = this.request;
    if (bytes === undefined) return;
    const { state } = this.parts.collections.stateOf(row, lattice, bytes);
    if (this.answerAges.admits(state, isReady)) this.state = lattice.merge(this.state, state);
  }

  private decide(): void {
    if (this.isDone || this.calls.isFinished) return;
    const isEnough = this.answered >= this.request.needed;
    const isLast = this.awaited.size === 0;
    if (!(isLast || (isEnough && !this.awaitsAll))) return;
    this.isDone = true;
    if (isEnough) this.host.onRead(this.known());
    else this.host.onUnread(this.isBusy ? "overloaded" : "unavailable", this.shortfall());
  }

  private known(): RowChange["known"] {
    const { lattice } = this.request;
    if (this.state === lattice.bottom) return undefined;
    return { state: lattice.encode(this.state), createdAtUs: this.answerAges.oldestUs };
  }

  private shortfall(): string {
    return `does not have this key and must read the other replicas first; ${this.answered} of ${this.request.needed} answered`;
  }
}

const KEY_SEED = 0x69646b65;
const BODY_SEED = 0x6964626f;

/**
 * The id that owners keep of an `Idempotency-Key` and its operation: hashes, so that every id takes the same few bytes.
 *
 * The expiry time is left out. It is counted from the arrival of the request, so a retry has a later one.
 */
export function changeIdOf(key: string, op: Op): ChangeId {
  const writer = new Writer();
  writeOp(writer, op.kind === "put" ? { ...op, expiresAtMs: undefined } : op);
  return { id: hash128(KEY_SEED, utf8(key)), body: hash128(BODY_SEED, writer.finish()).subarray(0, BODY_BYTES) };
}
