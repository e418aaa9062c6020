/**
 * The interface between the HTTP server and its node.
 *
 * Every callback is called exactly once, perhaps before the call returns.
 */
import type { LogApi } from "../../core/cluster-log/log-api.js";
import type { BatchOutcome, BatchRequest } from "../../core/coordinator/batch.js";
import type { ReadOutcome, ReadRequest, WriteOutcome, WriteRequest } from "../../core/coordinator/coordinator.js";
import type { ListOutcome, ListRequest } from "../../core/coordinator/list.js";
import type { RangeOutcome, RangeRequest } from "../../core/coordinator/range.js";
import type { MemberChange } from "../../core/membership/peers.js";
import type { NodeId } from "../../core/ports.js";
import type { PubSubApi } from "../../core/pubsub/pubsub.js";
import type { FlushOutcome, HintStatus } from "../../core/repair/hint-delivery.js";
import type { RepairOrder, RepairStatus } from "../../core/repair/repair.js";
import type { LossSummary } from "../../core/replica/lost-data.js";
import type * as reports from "./reports/reports.js";
import type { Missing } from "./reports/survey-reports.js";

export type * from "./reports/reports.js";

/** The table of access tokens that all nodes share: lines as in a tokens file, and the ids of revoked tokens. */
export interface SharedTokens {
  lines(): readonly string[];
  revokedIds(): readonly string[];
  /** Whether peers may have tokens that this node has not heard of since its start. */
  isBehind(): boolean;
  /** False: the table is full. `done` gets the nodes that have not stored the change yet. */
  add(line: string, done: (missing: readonly NodeId[]) => void): boolean;
  revoke(id: string, done: (missing: readonly NodeId[]) => void): void;
  /** Sets the one listener for changes. */
  follow(onChanged: () => void): void;
}

export interface PeerQuestion {
  readonly subject: string;
  readonly bucket: string | undefined;
  readonly itemsMax: number;
}

export type PeerAnswer = { readonly json: string } | { readonly missing: Missing["why"] };

/** How nodes ask each other for reports: see survey/survey.ts. */
export interface PeersApi {
  /** This node too, if it is a member. */
  members(): readonly { readonly node: NodeId; readonly isUp: boolean }[];
  ask(node: NodeId, question: PeerQuestion, timeoutMs: number, done: (answer: PeerAnswer) => void): void;
  /** Set by the one who answers the questions of peers. It returns JSON. */
  answer: (question: PeerQuestion) => string;
}

/** What the HTTP server asks of the node itself: see `Member` in core/node/node.ts. */
export interface NodeApi {
  readonly self: NodeId;
  read(request: ReadRequest, done: (outcome: ReadOutcome) => void): void;
  write(request: WriteRequest, done: (outcome: WriteOutcome) => void): void;
  batch(request: BatchRequest, done: (outcome: BatchOutcome) => void): void;
  list(request: ListRequest, done: (outcome: ListOutcome) => void): void;
  range(request: RangeRequest, done: (outcome: RangeOutcome) => void): void;
  /** Why this node does not know the type of a bucket: only peers' cluster files name it. Undefined: it knows it. */
  unknownBucket(bucket: string): string | undefined;
  hints(): readonly HintStatus[];
  /** Begins a repair; false when one is under way. */
  repair(order: RepairOrder): boolean;
  repairStatus(): RepairStatus;
  /**
   * Waits until all hints kept here are delivered. False when too many requests wait already: then `done` is never
   * called.
   */
  flushHints(timeoutMs: number, done: (outcome: FlushOutcome) => void): boolean;
  /**
   * Accepts that data is lost with replaced disks, so that reads answer "not found" again. Returns what was accepted.
   */
  acceptLoss(): LossSummary;
  tokens(): SharedTokens;
  readonly pubsub: PubSubApi;
  readonly peers: PeersApi;
  describe(): Condition;
  /** The one listener for changes of members. */
  onMemberChange: (node: NodeId, change: MemberChange) => void;
}

/** The part of a node's state that costs nothing to read. */
export interface Condition {
  /** Rows of its own replica. */
  readonly rows: number;
  /** Owned partitions in which this node's replica is not ready yet. */
  readonly rebuilding: number;
  /** Why the node coordinates no requests at present; undefined when it does. */
  readonly refusing: string | undefined;
  /** The latest stamp that a client may choose, in milliseconds since 1970. */
  readonly latestSaneMs: number;
}

/** The reports about a node that take more than one of its parts, or its process: see server/status.ts. */
export interface Reports {
  cluster(): reports.ClusterStatus;
  ring(): reports.RingStatus;
  /** Undefined: this node keeps none. */
  clusterLog(): LogApi | undefined;
  owners(bucket: string, key: Uint8Array): reports.OwnersStatus;
  /** What each owner of a key holds. */
  replicas(
    request: Pick<ReadRequest, "bucket" | "key" | "sort" | "deadlineMs">,
    done: (replicas: reports.ReplicasReport["replicas"]) => void,
  ): void;
  latency(): reports.LatencyReport;
  /** The last lost updates of registers through this node, of one bucket or of all. */
  conflicts(bucket: string | undefined, itemsMax: number): reports.ConflictsReport;
  top(): reports.TopReport;
  /** The node is ready if it waits for nothing. */
  readiness(): Omit<reports.ReadinessReport, "ready" | "draining">;
  /** Why most requests at a quorum would fail at this node; undefined: they would not. */
  cutOff(): string | undefined;
  /** By how much the rows of this node may still grow; undefined: not known. */
  roomBytes(): number | undefined;
  /** The function that stops this node's process in order, as SIGTERM does; undefined: no request may stop it. */
  stopper(): (() => void) | undefined;
}
