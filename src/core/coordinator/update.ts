/**
 * Updates: changes that depend on the present value, of a counter, set, map or siblings.
 *
 * One ready replica makes the change (core/replica/apply-update.ts) and responds with the new state. The coordinator
 * then sends that state to the other replicas (write.ts).
 */

import { utf8, Writer } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import { DEFAULT_HEDGE } from "../config/cluster.js";
import type { Level } from "../config/limits.js";
import { isEmptyContext } from "../crdt/causal-context.js";
import {
  addsValue,
  BODY_BYTES,
  type ChangeId,
  expiryOf,
  NEVER_MS,
  type Op,
  type OpRefusal,
} from "../crdt/operation.js";
import { setsPlainField } from "../crdt/own-effects.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { NodeId } from "../ports.js";
import { writeOp } from "../rpc/codec-fields.js";
import {
  isOverload,
  type KeyChange,
  type Refused,
  type Updated,
  type UpdateReply,
  type UpdateResult,
} from "../rpc/messages.js";
import type { CoordinatorDeps } from "./deps.js";
import { nearestFirst } from "./far/distances.js";
import { hereOf } from "./locate.js";
import { OtherReplicas } from "./other-replicas.js";
import { levelIn, planFor, quorumOf, type ReplicaNode, ranked, readLevelBefore } from "./quorum.js";
import { readState } from "./read.js";
import type { ReplicaCalls } from "./replica-calls.js";
import { withLast } from "./replica-lag.js";
import {
  type FailureKind,
  type MergedState,
  opsOf,
  type ReadRequest,
  type ReplicaCall,
  type WriteRequest,
} from "./requests.js";
import { SeenExpiries } from "./seen-expiries.js";

interface UpdateHost {
  /**
   * Called when a replica has made the change, and stored it. With `mayHaveMissed`, the change must follow all that a
   * majority holds, and has not read that (unseen-changes.ts).
   */
  onUpdated(replica: NodeId, updated: Updated, mayHaveMissed: boolean): void;
  /** Called with the state that a quorum has, for the write of a register, which the coordinator can make itself. */
  onRead(found: MergedState): void;
  /** Called when a replica has just responded, and was of no help. */
  onUncounted(replica: NodeId): void;
  /** Called when no replica made the change. */
  onNotUpdated(kind: FailureKind, detail: string): void;
}

/** Why a replica did not make the change. */
type Reason = Exclude<UpdateResult["status"], Updated["status"] | "refused"> | Refused["reason"];

/**
 * Finds one replica that makes the change: this node if it is a ready replica, otherwise the nearest one that is up.
 * A replica that lags is asked last, even if it is this node (replica-lag.ts).
 *
 * If a replica replies that it did nothing, the next one is asked. A silent replica may have made the change. Then no
 * other is asked, because a change that is made twice counts twice, and the client is told that the outcome is unknown.
 * A change with an id (core/crdt/idempotency/idempotency.ts) counts once even if two replicas make it, so there the
 * next replica is asked as well, unless the change removes whatever its replica has.
 *
 * Some changes need more than one replica's state: a delete covers all that was acknowledged, not only what one replica
 * knows. For these a quorum is read first (read.ts), and the merged state is sent along. The same is done if the
 * replica has no copy of the record (other-replicas.ts), or refuses the change or is unsure of its expiry because of a state
 * that may be stale. Any other change of a counter, set or map learns from the replies to its write what it has missed.
 */
export class UpdatePath {
  /** Replicas that were asked, and may have made the change. */
  private readonly undecided = new Set<NodeId>();
  private isUpdated = false;
  /** What a quorum had before the change, if it was read. */
  private found: MergedState | undefined;
  private hasReadAll = false;
  private readonly candidates: NodeId[];
  /** Only an edit that gives a Redis key an expiry has this. */
  private readonly expiries: SeenExpiries | undefined;
  /** Why each replica did not make the change. */
  private readonly reasons = new Map<NodeId, Reason>();

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly request: WriteRequest,
    private readonly storageKey: Uint8Array,
    private readonly replicas: readonly ReplicaNode[],
    private readonly calls: ReplicaCalls,
    private readonly host: UpdateHost,
  ) {
    this.candidates = candidatesFor(deps, request, replicas);
    this.expiries = SeenExpiries.of(deps, request, storageKey);
  }

  /** What a quorum had before the change, if it was read. */
  get stateBefore(): Uint8Array | undefined {
    const { found } = this;
    return found?.state === this.deps.latticeOf(this.request.bucket).bottom ? undefined : found?.encoded();
  }

  /** Whether a replica may have made the change. */
  get mayHaveUpdated(): boolean {
    return this.undecided.size > 0;
  }

  /**
   * The indexes of the changes of a shared write whose ids the record has no room for, by the state that was read. To find
   * them by writing ever smaller groups would read that large record once more for each change.
   */
  changesWithoutRoom(): number[] {
    const { deps, request, found } = this;
    const { bucket, context, further } = request;
    if (further === undefined || found === undefined) return [];
    const lattice = deps.latticeOf(bucket);
    const stamp = deps.hybridClock.last;
    return [request, ...further].flatMap(({ op, id }, index) =>
      lattice.refusal(found.state, { op, id, context, stamp }, deps.limits)?.kind === "too-many-ids" ? [index] : [],
    );
  }

  /** The operations of all changes that share this write. */
  private get ops(): readonly Op[] {
    return opsOf(this.request);
  }

  private get readLevel(): Level {
    const level = levelIn(hereOf(this.deps).datacenter, this.request.level, this.replicas);
    return readLevelBefore(level, this.replicas.length);
  }

  /** The replicas of which `readLevel` needs a majority. */
  private get readReplicas(): readonly ReplicaNode[] {
    if (this.readLevel !== "LOCAL_QUORUM") return this.replicas;
    const here = hereOf(this.deps);
    return this.replicas.filter(({ datacenter }) => datacenter === here.datacenter);
  }

  /** Whether the write's own level needs a majority, so that a read before it costs no availability. */
  private get needsMajority(): boolean {
    const { required } = planFor(this.request.level, this.replicas, hereOf(this.deps));
    return required >= quorumOf(this.readReplicas.length);
  }

  begin(): void {
    this.deps.budget.earn(DEFAULT_HEDGE.budgetPercent);
    const { op, context, bucket, id, found, follows } = this.request;
    const known = follows && { state: follows.encoded(), createdAtUs: follows.createdAtUs };
    const change = { storageKey: this.storageKey, op, context, id, known, hasRead: false };
    const lattice = this.deps.latticeOf(bucket);
    if (found !== undefined) this.askWith(lattice, change, found);
    else if (id !== undefined || this.readsFirst(lattice)) this.readFirst(lattice, change);
    else this.askNext(change);
  }

  /** Whether the change must follow all that a majority holds. */
  private get followsMajority(): boolean {
    const { kind } = this.request.op;
    return (kind === "add" || kind === "edit-set" || kind === "edit-map") && this.needsMajority;
  }

  private readsFirst(lattice: AnyLattice): boolean {
    // Replicas of the previous release do not say what they hold beyond a write.
    if (!this.deps.clusterVersion.has(13) && this.followsMajority) return true;
    // The reply to a session's change has no time of another replica's clock, by which a raise could be bounded.
    const isSessionElsewhere = this.request.follows !== undefined && this.candidates[0] !== this.deps.self;
    if (isSessionElsewhere && this.ops.some(setsPlainField) && this.needsMajority) return true;
    if (!this.ops.some((op) => lattice.readsFirst(op, this.request.context))) return false;
    // Siblings stay deletable without a majority. Such a delete removes what its one replica has.
    return lattice.name !== "siblings" || this.needsMajority;
  }

  private readFirst(lattice: AnyLattice, change: KeyChange): void {
    const { bucket, key, sort, op, level, follows } = this.request;
    // Every edit of the type `redis` reads first. Levels below a majority must stay writable without one.
    const isOptional = op.kind === "edit-redis" && WITHOUT_MAJORITY.includes(level);
    const timeoutMs = this.calls.remainingMs * (isOptional ? OPTIONAL_READ_SHARE : 1);
    const read = { bucket, key, sort, level: this.readLevel, timeoutMs, hedge: DEFAULT_HEDGE, readRepair: false };
    readState(this.deps, follows === undefined ? read : { ...read, known: knownOf(follows) }, (found) => {
      if (this.calls.isFinished) return;
      if (found.ok) this.askWith(lattice, change, found, found.replicas);
      else if (isOptional) this.askNext(change);
      else this.host.onNotUpdated(found.failure.kind, `this change must read the key first: ${found.failure.detail}`);
    });
  }

  /**
   * Asks a replica to make the change on the state that was read. A counter's increments that the client has seen are
   * removed here already: only this state shows how many they were, because the replica may have newer ones.
   */
  private askWith(lattice: AnyLattice, change: KeyChange, found: MergedState, from: readonly ReplicaCall[] = []): void {
    if (lattice.blind) return this.host.onRead(found);
    if (this.followsPermanentValue(lattice, found.state)) return this.readAll(lattice, change);
    const refusal = this.refusalIfPermanent(lattice, found.state);
    if (refusal !== undefined) return this.host.onNotUpdated(refusal.kind, refusal.detail);
    this.expiries?.onQuorumRead(found.state, from);
    this.found = found;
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

  /** Whether the change gives an absent key a value with an expiry. */
  private get createsExpiring(): boolean {
    return this.ops.some((op) => (expiryOf(op)?.atMs ?? NEVER_MS) !== NEVER_MS && addsValue(op));
  }

  /**
   * Whether the change would give an expiry to a key that some replica may still take for permanent. The tombstones of the
   * previous release do not tell that, and an upgrade takes down one replica after the other.
   */
  private followsPermanentValue(lattice: AnyLattice, state: unknown): boolean {
    const { clusterVersion, hybridClock } = this.deps;
    if (this.hasReadAll || !this.createsExpiring || !clusterVersion.has(13)) return false;
    return lattice.lives?.wasPermanent?.(state, hybridClock.nowMs()) === true && this.needsMajority;
  }

  /** The replica may have got a delete since the read. It would then accept the expiry, before all have that delete. */
  private refusalIfPermanent(lattice: AnyLattice, state: unknown): OpRefusal | undefined {
    const { request, deps } = this;
    if (!this.createsExpiring || (lattice.deadFromMs?.(state) || NEVER_MS) !== NEVER_MS) return undefined;
    const { context, further = [] } = request;
    const stamp = deps.hybridClock.last;
    return [request, ...further]
      .map(({ op, id }) => lattice.refusal(state, { op, id, context, stamp }, deps.limits))
      .find((refusal) => refusal?.kind === "permanent-key");
  }

  /** Has all replicas store the delete of a permanent value, before the key gets an expiry (core/crdt/lives/permanence.ts). */
  private readAll(lattice: AnyLattice, change: KeyChange): void {
    const { bucket, key, sort, follows } = this.request;
    const timeoutMs = this.calls.remainingMs * READ_OF_ALL_SHARE;
    const read = { bucket, key, sort, level: "ALL", timeoutMs, hedge: DEFAULT_HEDGE, readRepair: true } as const;
    this.hasReadAll = true;
    readState(this.deps, { ...read, known: knownOf(follows) }, (found) => {
      if (this.calls.isFinished) return;
      if (found.ok) this.askWith(lattice, change, found);
      else this.host.onNotUpdated("unavailable", `${WAS_PERMANENT} (${found.failure.detail})`);
    });
  }

  /** Reads the other replicas for one that lacks the record, so that it can make the change on their merged state. */
  private readOtherReplicas(replica: NodeId, change: KeyChange): void {
    const { deps, request, storageKey, calls } = this;
    const among = this.readReplicas;
    const others = among.filter(({ node }) => node !== replica);
    const needed = this.needsMajority ? quorumOf(among.length) - (among.length - others.length) : 0;
    const overlapping = among.length - quorumOf(among.length) + 1;
    const { bucket, follows } = request;
    const read = { lattice: deps.latticeOf(bucket), storageKey, others, needed, overlapping, follows };
    new OtherReplicas(deps, read, calls, {
      onRead: (known, state) => {
        if (this.followsPermanentValue(read.lattice, state)) {
          this.candidates.unshift(replica);
          return this.readAll(read.lattice, change);
        }
        this.expiries?.onRead(known?.state);
        this.askOne(replica, { ...change, known, hasRead: true });
      },
      onUncounted: (other) => this.host.onUncounted(other),
      onUnread: (kind, detail) => this.host.onNotUpdated(kind, `${replica} ${detail}`),
    }).begin();
  }

  private askNext(change: KeyChange): void {
    const replica = this.candidates.shift();
    if (replica === undefined) this.giveUp();
    else this.askOne(replica, change);
  }

  private askOne(replica: NodeId, change: KeyChange): void {
    // The replica has gone down while the key was read. Asking it in vain would leave the outcome unknown.
    if (!this.deps.isAlive(replica) && !this.deps.isDraining?.(replica)) return this.askNext(change);
    const { expiries } = this;
    if (expiries?.hasRead(replica) === false) {
      const onFailed = (refusal?: Refused) => (refusal ? this.onReply(replica, change, refusal) : this.askNext(change));
      return expiries.read(replica, this.calls, () => this.askOne(replica, change), onFailed);
    }
    const { raise, further = raise && [] } = this.request;
    const sent = expiries === undefined ? change : { ...change, op: expiries.toOp() };
    this.undecided.add(replica);
    this.calls.ask(
      replica,
      "first",
      { kind: "update", changes: [sent], further, raisesUntilUs: raise?.untilUs },
      (reply) => this.onReply(replica, change, reply),
    );
    if (this.isRepeatable) this.calls.after(this.deps.limits.updateRetryAfterMs, () => this.onSilence(replica, change));
    if (change.op.kind === "edit-redis") this.watch(replica);
  }

  /**
   * Gives up on a replica whose connection has ended: replies to Redis' clients keep their order, so one holds up all.
   */
  private watch(replica: NodeId): void {
    this.calls.after(this.deps.limits.updateRetryAfterMs, () => {
      if (this.isUpdated || !this.undecided.has(replica)) return;
      if (this.deps.isConnected(replica)) this.watch(replica);
      else this.host.onNotUpdated("timeout", `${replica} went down with this change`);
    });
  }

  /** Whether another replica may be asked while one is silent. */
  private get isRepeatable(): boolean {
    const { op, context, bucket, id } = this.request;
    return id !== undefined && this.deps.latticeOf(bucket).isRepeatable(op, context);
  }

  private onSilence(replica: NodeId, change: KeyChange): void {
    if (this.isUpdated || !this.undecided.has(replica) || this.candidates.length === 0) return;
    this.deps.meter.count("murmur_updates_repeated_total");
    this.askNext(change);
  }

  private onReply(replica: NodeId, change: KeyChange, reply: UpdateReply | Refused | undefined): void {
    // No reply: `onDeadline` reports this replica as late.
    if (reply === undefined || this.calls.isFinished || this.isUpdated) return;
    const result = reply.kind === "update-reply" ? reply.results[0] : undefined;
    if (result?.status === "updated" || result?.status === "answered") {
      this.isUpdated = true;
      return this.host.onUpdated(replica, result, !change.hasRead && this.followsMajority);
    }
    this.undecided.delete(replica);
    if (result?.status === "absent" && !change.hasRead) return this.readOtherReplicas(replica, change);
    if (result?.status === "unsure" && !change.hasRead) return this.onUnsure(replica, change);
    this.calls.setState(replica, "failed");
    if (result?.status === "refused") return this.onRefused(replica, change, result);
    const reason = result?.status ?? (reply.kind === "refused" ? reply.reason : "malformed");
    this.reasons.set(replica, reason);
    this.host.onUncounted(replica);
    // After an overload the next try is paid from the budget for hedges: more requests would make it worse.
    const isBusy = reason === "overloaded" || isOverload(reply);
    if (isBusy && !this.deps.budget.spend()) this.giveUp();
    else this.askNext(change);
  }

  /**
   * A replica that has missed an extension would begin a new life, and one that has missed a delete would keep a deadline
   * that has ended. Levels below a majority accept that, and stay writable without a read.
   */
  private onUnsure(replica: NodeId, change: KeyChange): void {
    if (!this.needsMajority) return this.askOne(replica, { ...change, hasRead: true });
    this.candidates.unshift(replica);
    this.readFirst(this.deps.latticeOf(this.request.bucket), change);
  }

  /**
   * A replica may refuse a valid change because it has missed a write, such as the delete that made room. So at levels
   * that need a majority it is asked once more, with the state of a quorum.
   */
  private onRefused(replica: NodeId, change: KeyChange, { kind, detail }: OpRefusal): void {
    const lattice = this.deps.latticeOf(this.request.bucket);
    // The changes of a shared write are made again in parts, until the refused one is alone.
    if (this.request.further !== undefined) return this.host.onNotUpdated(kind, detail);
    const isFinal = change.hasRead || !this.needsMajority || this.isRefusedForNewKey(lattice, change);
    if (isFinal) return this.host.onNotUpdated(kind, detail);
    this.candidates.unshift(replica);
    this.readFirst(lattice, change);
  }

  /** Whether the change itself is at fault, as with an element that is too long. No other state would help it. */
  private isRefusedForNewKey(lattice: AnyLattice, { op, context }: KeyChange): boolean {
    const { hybridClock, limits } = this.deps;
    if (!lattice.accepts(op.kind)) return true;
    return lattice.refusal(lattice.bottom, { op, context, stamp: hybridClock.last }, limits) !== undefined;
  }

  /** Fails the change, because no replica is left to ask. */
  private giveUp(): void {
    // A silent replica may have made the change.
    if (this.undecided.size > 0) return;
    const reasons = [...this.reasons].map(([node, reason]) => `${node} ${reason}`).join(", ");
    const problem =
      reasons === "" ? "no ready replica is reachable; ANY does not help here" : `none could do it: ${reasons}`;
    this.host.onNotUpdated(this.kindOfFailure(), `a bucket of this type is changed at a replica, and ${problem}`);
  }

  /** The kind of failure to report: of the replicas' reasons, the one that may pass soonest. */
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
/** A read of all replicas gets this share, so that the refusal which names the silent one reaches the client. */
const READ_OF_ALL_SHARE = 0.75;

/** The replicas that may make a change, in the order in which they are asked. */
function candidatesFor(deps: CoordinatorDeps, request: WriteRequest, replicas: readonly ReplicaNode[]): NodeId[] {
  const { op, raise } = request;
  const { replicaLag, ring } = deps;
  const here = hereOf(deps);
  const level = levelIn(here.datacenter, request.level, replicas);
  const isRedis = op.kind === "edit-redis";
  const inOrder = isRedis ? replicasForRedis(deps, replicas) : ranked(replicas, here);
  const nodes = inOrder.filter(({ alive }) => alive).map(({ node }) => node);

  if (raise !== undefined) return withLast(nodes, (node) => node !== raise.replica);

  // Coordinators differ on who is merely slow, and two replicas would give two callers of INCR the same number.
  const isBehind = (node: NodeId): boolean => (isRedis ? replicaLag.hangs(node) : replicaLag.lags(node));
  if (!nodes.some(isBehind)) return nodes;

  // A local level gains nothing from a replica in another datacenter.
  const isLocal = level === "LOCAL_ONE" || level === "LOCAL_QUORUM";
  return withLast(nodes, (node) => isBehind(node) || (isLocal && ring.datacenterOf(node) !== here.datacenter));
}

/**
 * The connected replicas in preference order, those of this datacenter or the nearest one first. Redis' clients rely on
 * results such as "this member is new". These are exact as long as all coordinators ask the same replica.
 */
function replicasForRedis(deps: CoordinatorDeps, replicas: readonly ReplicaNode[]): readonly ReplicaNode[] {
  const here = hereOf(deps);
  const distance = ({ datacenter }: ReplicaNode) => (datacenter === here.datacenter ? 0 : 1);
  const connected = replicas.filter(({ node }) => deps.isConnected(node));
  return nearestFirst(connected).toSorted((a, b) => distance(a) - distance(b));
}

/** What a read must include, because the write's session has seen it. */
function knownOf(follows: WriteRequest["follows"]): ReadRequest["known"] {
  return follows && { states: [{ state: follows.state, isReady: true }], readAtUs: follows.createdAtUs };
}

const WAS_PERMANENT =
  "this key was permanent until its delete, and a replica that has missed that delete could make it permanent again: create it with an expiry when all its replicas are up, or use another key";

const OUTDATED =
  "a counter has changed since this context was read, and its older increments cannot be separated from the newer ones: to take away exactly what you have read, subtract it by adding its negative, with an Idempotency-Key; a repeat without a context also removes the increments that you have not read";

/** Reasons that pass by themselves, so the client may try again. */
const MAY_PASS: ReadonlySet<Reason> = new Set(["rebuilding", "clock-skew", "unconfirmed"]);

const KEY_SEED = 0x69646b65;
const BODY_SEED = 0x6964626f;
const ANY_TOUCH: Op = { kind: "touch", expiry: { atMs: 0, isDefault: false } };

/**
 * The id that replicas keep of an `Idempotency-Key` and its operation: hashes, so that every id takes the same few
 * bytes.
 *
 * The expiry time is left out. It is counted from the arrival of the request, so a retry has a later one.
 */
export function changeIdOf(key: string, op: Op): ChangeId {
  const writer = new Writer();
  writeOp(writer, op.kind === "put" ? { ...op, expiresAtMs: undefined } : op.kind === "touch" ? ANY_TOUCH : op);
  return { id: hash128(KEY_SEED, utf8(key)), body: hash128(BODY_SEED, writer.finish()).subarray(0, BODY_BYTES) };
}
