/**
 * The coordinator is the node that receives a client's request and carries it out on the replicas of the key. Any node
 * can coordinate any request. This file has what read.ts and write.ts share: their dependencies, the requests, the
 * outcomes, and the lookup of a key's replicas.
 *
 * A write has three possible outcomes: it happened, it did not happen, or nobody can know yet. A timeout is the third,
 * and the client is told "not applied" only if nothing was sent. Failures are returned as values, and never thrown.
 */

import { NO_BYTES } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import type { TokenBucket } from "../../util/token-bucket.js";
import type { Hedge } from "../config/cluster.js";
import type { Level, Limits } from "../config/limits.js";
import { agreed } from "../crdt/agreement/agreed.js";
import { type Context, lastStampOf } from "../crdt/causal-context.js";
import type { View } from "../crdt/lattice.js";
import { type ChangeId, type Op, withoutRemovals } from "../crdt/operation.js";
import type { EditResponse } from "../crdt/redis/redis-value.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { Seen } from "../crdt/seen.js";
import { CLIENT, type Stamp, stampAfter } from "../crdt/stamp.js";
import type { Ability, Cancel, Clock, Meter, NodeId } from "../ports.js";
import type { EntryAges } from "../replica/entry-age.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import type { LostData } from "../replica/lost-data.js";
import type { CollectionCache } from "../replica/packed/collection-cache.js";
import type { Ownership } from "../replica/readiness.js";
import { encodeStorageKey, orderedToken, partitionIn, placementIn } from "../replica/storage-keys.js";
import type { Topology } from "../ring/topology.js";
import type { Condition } from "../rpc/agreement-messages.js";
import type { FurtherChange } from "../rpc/messages.js";
import type { RpcCall } from "../rpc/rpc.js";
import type { Caller } from "../rpc/ticket-messages.js";
import type { Allowance } from "./allowance.js";
import type { Copies } from "./batching/waiting-copies.js";
import type { LostUpdates } from "./diagnostics/lost-updates.js";
import type { Here, NoPlan, Plan, ReplicaNode } from "./quorum.js";
import type { Attempt } from "./repeated-write.js";
import type { Latencies } from "./replica-latency.js";
import type { DeadCells } from "./rows/dead-cells.js";

/** The replicas of each partition, and the placement of each bucket; see core/ring/ring.ts. */
interface Ring extends Ownership {
  readonly topologyVersion: number;
  readonly topology: Pick<Topology, "aboveUs" | "step" | "drops">;
  /** The sets of replicas that must hold a write; the first is the one that reads ask. */
  writeReplicaSetsOf(placement: number, partition: number): readonly (readonly NodeId[])[];
  placementOf(bucket: string): number;
  /** Nodes that can keep hints for a replica that is down, in an order that is fixed for each partition. */
  hintCandidates(placement: number, partition: number): Iterable<NodeId>;
  beforeTopology(listener: () => void): void;
}

/** Requests to buckets with `writes: agreed` leave read.ts and write.ts through this interface, for Paxos. */
export interface Agreement {
  /** Returns false if the read need not be linearizable, and takes the ordinary path. */
  beginsRead(deps: CoordinatorDeps, request: ReadRequest, done: (outcome: ReadOutcome) => void): boolean;
  write(deps: CoordinatorDeps, request: WriteRequest, done: (outcome: WriteOutcome) => void): void;
}

/** Which keys a step may take over: only those without a recent proposer, or also those between two transactions. */
export type Takeover = "idle" | "unlocked";

/** Who proposes the changes of agreed keys; see core/agreement/last-proposers.ts. */
export interface ProposerChoice {
  /** These replicas, in the order in which they are asked to propose. */
  ordered(storageKey: Uint8Array, replicas: NodeId[], isSingleWrite: boolean, takeover?: Takeover): NodeId[];
  /** Whether a higher ballot was sent, so that the promise of this one is worthless. */
  isOutbid(storageKey: Uint8Array, ballot: Stamp): boolean;
  /** Whether a write may meet a second proposer although no node fails. */
  expectsTakeovers(bucket: string): boolean;
}

/** What transactions wait for while a backup holds them; see core/agreement/transactions/backup-hold.ts. */
interface TransactionGate {
  beforeAttempt(begin: (onEnd: () => void) => void): Cancel;
  beforePhase(send: () => void): Cancel;
}

export interface CoordinatorDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  /** Sends a request to a replica. */
  readonly call: RpcCall;
  /** Sends the copies of a write that waits for no peer. Without it they go through `call`, as those of a batch do. */
  readonly copies?: Copies | undefined;
  /** `Rpc.hurry`, for a request that has no others to share its messages with. */
  readonly hurry?: (() => void) | undefined;
  /** The topology version of a node's latest response. */
  readonly topologyVersionOf: (node: NodeId) => number;
  readonly meter: Meter;
  readonly limits: Limits;
  readonly hybridClock: HybridClock;
  readonly entryAges: EntryAges;
  readonly collections: Pick<CollectionCache, "expected" | "stateOf">;
  readonly latencies: Latencies;
  /** Pays for hedged requests: it keeps the extra load to a few percent (Dean and Barroso 2013). */
  readonly budget: TokenBucket;
  /** The budget of memory for writes that may still become hints; see `PendingHintBytes` in hinted-handoff.ts. */
  readonly pendingHintBytes: { enter(bytes: number): boolean; leave(bytes: number): void };
  readonly lostUpdates: LostUpdates;
  readonly deadCells: DeadCells;
  readonly agreement: Agreement;
  readonly lastProposers: ProposerChoice;
  readonly backupHold: TransactionGate;
  /** The committed attempts of transactions whose locks this node is resolving; see transaction-finish.ts. */
  readonly completing: Set<string>;
  readonly ring: Ring;
  /** The type of a bucket: how its states are merged, encoded and shown (core/crdt/lattice.ts). */
  readonly latticeOf: (bucket: string) => AnyLattice;
  readonly isAlive: (node: NodeId) => boolean;
  /** Whether a node is this one, or is connected and has named this ability. */
  readonly can: (node: NodeId, ability: Ability) => boolean;
  /** Partitions whose replicas all had their disks replaced at once: a missing key may have existed there. */
  readonly lostData: Pick<LostData, "covers">;
  /** Why this node's clock forbids it to coordinate now; undefined when it may. */
  readonly refusal: () => string | undefined;
  /** Why this node must not coordinate writes now, which it would have to stamp; undefined when it may. */
  readonly stampRefusal: () => string | undefined;
  /** The most by which the clocks of this node and its peers differ. */
  readonly clockSpreadMs: () => number;
  /** Whether this node's clock has jumped, so that a stamp above `timeUs` may have been made before that time. */
  readonly hasClockJumpedSince: (timeUs: number) => boolean;
  /** Whether reads have switched to the replicas of another layout since that time, or this node has restarted. */
  readonly haveReplicasChangedSince: (timeUs: number) => boolean;
  /** Why a bucket cannot be used now: a node that is up does not know it yet. Undefined when all nodes know it. */
  readonly bucketRefusal: (bucket: string) => string | undefined;
  /** Whether a node is of a release without consensus, which takes agreed buckets for ordinary ones. */
  readonly isBeforeAgreement: (node: NodeId) => boolean;
  /** Why values of agreed buckets cannot have a `ttl` yet; undefined when they can. */
  readonly expiryRefusal: () => string | undefined;
  /** Whether a node counts as down because it stops, and still serves the requests that are running here. */
  readonly isDraining?: (node: NodeId) => boolean;
  /** The size of this node's copy of a record, or 0 if that cannot be told at once. */
  readonly storedBytesOf?: (storageKey: Uint8Array) => number;
  /** Runs a callback later in this turn of the node; see turn.ts. */
  readonly later: (callback: () => void) => void;
}

/** A storage key or a position, and its replicas in preference order. */
export interface RecordLocation {
  readonly storageKey: Uint8Array;
  /** The replicas that reads ask. */
  readonly replicas: readonly ReplicaNode[];
  /** While the record moves, its replicas in the other layout, where a write must meet its level too. */
  readonly otherLayoutReplicas: readonly ReplicaNode[] | undefined;
}

type CellAddress = Pick<ReadRequest, "bucket" | "key" | "sort">;

/** The storage key of a key or cell, and its replicas in preference order. */
export function locate(deps: CoordinatorDeps, address: CellAddress, lateNode?: NodeId): RecordLocation {
  return locateRecord(deps, storageKeyOf(deps, address), lateNode);
}

/** A *storage key* is the address of a record: placement, token, bucket, key and sort key. The key is hashed here. */
export function storageKeyOf({ ring }: CoordinatorDeps, { bucket, key, sort = NO_BYTES }: CellAddress): Uint8Array {
  return encodeStorageKey({
    placement: ring.placementOf(bucket),
    token: orderedToken(tokenOf(key)),
    bucket,
    key,
    sort,
  });
}

/** The replicas of a record, or of a position. For `lateNode`, see `ReadRequest`. */
export function locateRecord(deps: CoordinatorDeps, storageKey: Uint8Array, lateNode?: NodeId): RecordLocation {
  const { ring } = deps;
  const nowMs = deps.clock.nowMs();
  const canHedge = deps.budget.canSpend;
  const replicaOf = (node: NodeId) => ({
    node,
    datacenter: ring.datacenterOf(node),
    alive: deps.isAlive(node),
    avoided: node !== deps.self && (node === lateNode || deps.latencies.isAvoided(node, nowMs, canHedge)),
  });

  const [asked = [], other] = ring.writeReplicaSetsOf(
    placementIn(storageKey),
    partitionIn(storageKey, ring.partitions),
  );
  return { storageKey, replicas: asked.map(replicaOf), otherLayoutReplicas: other?.map(replicaOf) };
}

/** Whether a bucket has `writes: agreed`, so that its writes go through Paxos. */
export function isAgreed(deps: Pick<CoordinatorDeps, "latticeOf">, bucket: string): boolean {
  return deps.latticeOf(bucket).tag === agreed.tag;
}

/**
 * The most expiries that a range, a listing or an index query decides at once. Each costs a write, and between two
 * batches the request can respond with what it has before its deadline.
 */
export const EXPIRIES_AT_ONCE_MAX = 100;

/** This node and its datacenter, for `planFor`. */
export function hereOf({ self, ring }: CoordinatorDeps): Here {
  return { self, datacenter: ring.datacenterOf(self) };
}

type Counts = Pick<Plan | NoPlan, "required" | "alive">;

/** The detail of a failure of the kind `data-lost`. */
export const DATA_LOST_DETAIL: string =
  "no replica has this key, but all their disks were replaced at the same time, so it may be lost: write it again from a backup, or run `murmur accept-data-loss`, and missing keys are answered as not found";

/** A failure before anything was sent. */
export function failureBeforeSending(
  kind: FailureKind,
  level: Failure["level"],
  detail: string,
  counts?: Counts,
): Failure {
  const { required, alive } = counts ?? { required: 0, alive: 0 };
  return { kind, detail, level, required, alive, received: 0, mayHaveApplied: false, replicas: [] };
}

/** Why this request must not begin; undefined when it may. `skew` is why this node's clock does not allow it. */
export function refusalToBegin(
  deps: CoordinatorDeps,
  { bucket, level }: Pick<ReadRequest, "bucket" | "level">,
  skew: string | undefined,
): Failure | undefined {
  if (skew !== undefined) return failureBeforeSending("clock-skew", level, skew);
  const unknown = deps.bucketRefusal(bucket);
  return unknown === undefined ? undefined : failureBeforeSending("unavailable", level, unknown);
}

/** A request that was checked against the settings of its buckets, and may have waited since. */
export interface Checked {
  /**
   * The topology version at the time of the checks, by default the present one. The node refuses the request if its
   * bucket has since been dropped, or has got another type.
   */
  readonly checkedAtVersion?: number | undefined;
}

export interface ReadRequest extends Checked {
  readonly bucket: string;
  /** The partition key's bytes (UTF-8). */
  readonly key: Uint8Array;
  /** The sort key of a cell (UTF-8); a plain key has none. */
  readonly sort?: Uint8Array | undefined;
  readonly level: Level;
  /** How long the read may take, in milliseconds from now. */
  readonly timeoutMs: number;
  readonly hedge: Hedge;
  /** Whether replicas that are behind are repaired. If not, the read takes the first responses that the level needs. */
  readonly readRepair: boolean;
  /** Whether the caller looks at parts of a collection only. The view is then that of `Lattice.viewInParts`. */
  readonly isInParts?: boolean | undefined;
  /** A node for which the client has waited in vain. Other replicas are asked first, to avoid a second wait. */
  readonly lateNode?: NodeId | undefined;
  /** How often the read has waited to begin again; see `Restarts` in quorum-request.ts. */
  readonly restarts?: number;
  readonly known?: KnownStates | undefined;
  /** What the read's session has seen of the key; see sessions.ts. */
  readonly seen?: Seen | undefined;
  /** The memory that the read may take. Without it there is no bound. */
  readonly allowance?: Allowance | undefined;
}

/** States that a read must include in its result. They do not count toward its level. */
interface KnownStates {
  /** Each state, and whether the replica was ready when it read it. */
  readonly states: readonly { readonly state: unknown; readonly isReady: boolean }[];
  readonly readAtUs: number;
}

/** What differs when a read begins again. */
export type RestartOptions = Pick<ReadRequest, "timeoutMs" | "restarts">;

/** The merged state that a read has found. */
export interface MergedState {
  readonly state: unknown;
  /** The encoded state. Do not call this for bottom, which has no encoding. */
  encoded(): Uint8Array;
  /** When the oldest of the merged states was stamped or read from a ready replica, in microseconds since 1970. */
  readonly createdAtUs: number;
}

export interface WriteRequest extends Checked {
  readonly bucket: string;
  readonly key: Uint8Array;
  readonly sort?: Uint8Array | undefined;
  readonly op: Op;
  /**
   * What the client has read. The write is stamped above it, and a delete removes that and no more. It is empty if the
   * client sent no context.
   */
  readonly context: Context;
  /** Whether the client sent a context that covers nothing, so that there is nothing for this write to remove. */
  readonly sawNothing?: boolean | undefined;
  /** Whether a delete removes whatever is there. The context then only says which writes it comes after. */
  readonly takesLatest?: boolean | undefined;
  /** The state, if it was read just now: a change that reads first need not read it again. */
  readonly found?: MergedState;
  /** What the write's session has seen of the key; see sessions.ts. */
  readonly seen?: Seen | undefined;
  /** A state that the replica must merge before it makes the change. Unlike `found`, it replaces no read. */
  readonly follows?: MergedState | undefined;
  /** The client's own timestamp, in microseconds since 1970, if a register's bucket allows it. It is never raised. */
  readonly stampUs?: number | undefined;
  /** Whether a node has chosen `stampUs` in the recent past. The write then counts as old as its stamp, as feeds need. */
  readonly isBackdated?: boolean | undefined;
  /**
   * The identity of the change, if it has an idempotency key. A change that is sent again with the same id counts once.
   */
  readonly id?: ChangeId | undefined;
  /** Other clients' increments, which are applied after this one and share its outcome (coalesced-increments.ts). */
  readonly further?: readonly FurtherChange[];
  /** The condition under which the change is made. Only agreed buckets have conditions. */
  readonly condition?: Condition | undefined;
  /** With a condition, the client's call, if it reads and tries again after a refusal. */
  readonly caller?: Caller | undefined;
  /** A fencing token, in agreed buckets only. The change is refused if the cell has seen a higher one. */
  readonly fence?: number | undefined;
  /**
   * Which attempt this is, for a put or delete of a register that the client repeats if it gets no response; see
   * repeated-write.ts.
   */
  readonly attempt?: Attempt | undefined;
  /** When the client sent a write without `attempt`, by the cluster's clock. A write from before a drop is refused. */
  readonly sentUs?: number | undefined;
  /** Whether the caller does without the new value, so that the outcome has no view. */
  readonly isMinimal?: boolean | undefined;
  readonly level: Level;
  readonly timeoutMs: number;
}

/** The operation without removals of values that the client has not seen; undefined if nothing is left to do. */
export function remainingOp({ op, sawNothing, takesLatest, stampUs }: WriteRequest): Op | undefined {
  const takesSeen = takesLatest !== true && stampUs === undefined;
  return sawNothing === true && takesSeen ? withoutRemovals(op) : op;
}

/**
 * The stamp that a write to a register brings along and keeps, even if a newer write is there. Returns undefined for a
 * write that the coordinator stamps.
 *
 * A delete of what its client has read is stamped right after that value. So it removes that value, and every later
 * write wins over it, as with a delete in Cassandra that has its own timestamp.
 */
export function ownStampOf({ op, context, takesLatest, stampUs }: WriteRequest): Stamp | undefined {
  if (stampUs !== undefined) return { timeUs: stampUs, actor: CLIENT };
  const seen = op.kind === "delete" && takesLatest !== true ? lastStampOf(context) : undefined;
  return seen === undefined ? undefined : stampAfter(seen);
}

/** One call to a replica, for Server-Timing, the envelope and `--trace`. */
export interface ReplicaCall {
  readonly node: NodeId;
  /** When the replica was asked, in milliseconds since the request began. */
  readonly askedMs: number;
  /** When the replica responded, in milliseconds since the request began; undefined while there is no response. */
  readonly respondedMs: number | undefined;
  /**
   * - `first`: asked at once.
   * - `hedge`: a spare.
   * - `self`: the coordinator's own replica.
   * - `late`: no response yet when the client got its own.
   * - `hint`: a node that keeps the write for a replica that did not store it.
   */
  readonly role: "first" | "hedge" | "self" | "late" | "hint";
  /**
   * - `same`: has what the client got.
   * - `behind`: had less, and is repaired.
   * - `failed`: refused or damaged.
   * - `pending`: no response yet.
   */
  readonly state: "same" | "behind" | "failed" | "pending";
  /** The replica for which this node was asked to keep a hint. */
  readonly hintFor?: NodeId;
}

export type FailureKind =
  /** Too few replicas are reachable, and nothing was sent. */
  | "unavailable"
  /** Too few replicas responded before the deadline. */
  | "timeout"
  /** None of the replicas that have responded has what the session has seen. */
  | "behind"
  /** So many replicas refused (a full disk, a damaged record) that the level cannot be met any more. */
  | "failed"
  /** No replica has the key, but the disks of all of them were replaced at the same time: it may have existed. */
  | "data-lost"
  /** This node or the replicas are too busy. The request may be sent again later. */
  | "overloaded"
  /** This node's clock is too far from its peers' to stamp anything. */
  | "clock-skew"
  /** The level cannot be met, and a disk is full: that of a replica, or that of this node, which then cannot stamp. */
  | "disk-full"
  /** The bucket cannot meet this level: it has too few replicas, or none in this datacenter. */
  | "bad-level"
  /** The bucket's type does not know this operation. */
  | "type-mismatch"
  /** The key has the largest allowed number of concurrent values, and this write replaces none of them. */
  | "too-many-siblings"
  /** The key would grow beyond the largest state. Or, in a batch: the value has no room beside the others. */
  | "too-large"
  /** A sum would leave the safe integers. */
  | "out-of-range"
  /** The counter has changed: what this context covers can no longer be separated from newer increments. */
  | "outdated-context"
  /** This Idempotency-Key was used for another operation. */
  | "id-reused"
  /** The condition of a change does not hold. */
  | "unmet"
  /** The cell has seen a higher fencing token. */
  | "fenced"
  /** The bucket has no index of this name. */
  | "no-such-index"
  /** Too few replicas have built the index so far. */
  | "index-building"
  /** The key has the largest allowed number of Idempotency-Keys. */
  | "too-many-ids";

export interface Failure {
  readonly kind: FailureKind;
  readonly detail: string;
  readonly level: Level;
  /** The number of responses that the level needs. */
  readonly required: number;
  /** The number of responses that have arrived and count. */
  readonly received: number;
  /** The number of replicas that seem alive. */
  readonly alive: number;
  /** False only when it is certain that no replica has or will have this write. Always false for reads. */
  readonly mayHaveApplied: boolean;
  readonly replicas: readonly ReplicaCall[];
  /** With the kinds `unmet` and `fenced`, the context of the present value. */
  readonly context?: Context | undefined;
  /** With the kind `unmet`, whether the client may try again now, if the refusal has waited for that. */
  readonly turn?: "now" | "later";
}

export interface Failed {
  readonly ok: false;
  readonly failure: Failure;
}

export type ReadOutcome =
  | {
      readonly ok: true;
      readonly view: View;
      readonly replicas: readonly ReplicaCall[];
      /** Replicas that were sent the merged state because they were behind. */
      readonly repaired: readonly NodeId[];
      /** Whether all replicas have lost what the read's session had seen. */
      readonly isReset?: boolean | undefined;
    }
  | Failed;

export type WriteOutcome =
  | {
      readonly ok: true;
      readonly context: Context;
      /** The value after an add or an edit; a put or a delete does not return it. */
      readonly view?: View;
      /** The response to each edit of an `edit-redis`, which has these in place of a view. */
      readonly responses?: readonly EditResponse[];
      /** What the write's session has seen now, and whether all replicas have lost what it had seen before. */
      readonly seen?: Seen;
      readonly isReset?: boolean | undefined;
      readonly replicas: readonly ReplicaCall[];
    }
  | Failed;
