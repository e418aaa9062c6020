/**
 * Reads the other replicas when the replica that makes the change has no copy of the record.
 *
 * Usually the key is new. But the disk may have lost the record without an error, for example because a bit of its key
 * has flipped. A change made from an empty state would then replace all that this replica had counted before, because
 * it has the same actor. So all other replicas that are up are asked. A write that a majority acknowledged is at one of
 * them at least, but nobody knows at which; a majority that includes the replica without the record may miss it.
 * Other datacenters are awaited only until so many replicas have responded that they overlap every majority.
 *
 * A silent replica must not block new keys for long. After `firstUpdateReadMs` a majority, with the replica itself, is
 * enough. At levels below a majority no response is needed then: a replica that is cut off still takes writes at ONE.
 * A replica that is known to lag gets only a short wait, which is enough if just its writes are slow.
 */

import type { AnyLattice } from "../crdt/registry.js";
import type { NodeId } from "../ports.js";
import { ResponseAges } from "../replica/entry-age.js";
import { isOverload, type KeyChange, type ReadReply, type Refused } from "../rpc/messages.js";
import type { CoordinatorDeps } from "./deps.js";
import type { ReplicaNode } from "./quorum.js";
import type { ReplicaCalls } from "./replica-calls.js";
import type { FailureKind, WriteRequest } from "./requests.js";

/** A key's first change waits for this share of `firstUpdateReadMs` for a replica that lags. */
const LAGGING_READ_SHARE = 0.1;

interface OtherReplicasRequest {
  readonly lattice: AnyLattice;
  readonly storageKey: Uint8Array;
  readonly others: readonly ReplicaNode[];
  /** How many ready replicas among them must respond. */
  readonly needed: number;
  /** How many of them include a replica of every majority. */
  readonly overlapping: number;
  readonly follows: WriteRequest["follows"];
}

interface OtherReplicasHost {
  /** Called when a replica has just responded, and was of no help. */
  onUncounted(replica: NodeId): void;
  /** Called with the merged state of the other replicas, or with undefined if none of them has the record. */
  onRead(known: KeyChange["known"], state: unknown): void;
  onUnread(kind: FailureKind, detail: string): void;
}

export class OtherReplicas {
  private readonly awaited: Set<NodeId>;
  private readonly responseAges: ResponseAges;
  private state: unknown;
  /** How many ready replicas have responded. */
  private responded = 0;
  private isBusy = false;
  /** Whether all other replicas are still awaited, as they are until `firstUpdateReadMs` have passed. */
  private awaitsAll = true;
  private awaitsLagging = true;
  private isDone = false;

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly request: OtherReplicasRequest,
    private readonly calls: ReplicaCalls,
    private readonly host: OtherReplicasHost,
  ) {
    this.responseAges = new ResponseAges(deps.entryAges, request.lattice);
    this.state = request.follows === undefined ? request.lattice.bottom : request.follows.state;
    this.responseAges.oldestUs = Math.min(this.responseAges.oldestUs, request.follows?.createdAtUs ?? Infinity);
    this.awaited = new Set(request.others.flatMap(({ node, alive }) => (alive ? [node] : [])));
  }

  begin(): void {
    const { deps, request, calls } = this;
    for (const node of [...this.awaited]) {
      calls.send(node, { kind: "read", storageKeys: [request.storageKey] }, (reply) => this.onResponse(node, reply));
    }
    calls.after(deps.limits.firstUpdateReadMs * LAGGING_READ_SHARE, () => {
      this.awaitsLagging = false;
      this.decide();
    });
    calls.after(deps.limits.firstUpdateReadMs, () => {
      this.awaitsAll = false;
      this.decide();
    });
    this.decide();
  }

  private onResponse(node: NodeId, reply: ReadReply | Refused | undefined): void {
    // No reply: `onDeadline` reports this replica as late.
    if (reply === undefined || this.isDone || this.calls.isFinished) return;
    this.awaited.delete(node);
    const response = reply.kind === "read-reply" ? reply.responses[0] : undefined;
    this.isBusy ||= isOverload(reply);
    if (response?.isReady !== true) this.host.onUncounted(node);
    if (response !== undefined && response.status !== "damaged") {
      if (response.isReady) this.responded++;
      this.merge(response.state, response.isReady);
    }
    this.decide();
  }

  private merge(bytes: Uint8Array | undefined, isReady: boolean): void {
    const { lattice, storageKey } = this.request;
    if (bytes === undefined) return;
    const { state } = this.deps.collections.stateOf(storageKey, lattice, bytes);
    if (this.responseAges.admits(state, isReady)) this.state = lattice.merge(this.state, state);
  }

  private decide(): void {
    if (this.isDone || this.calls.isFinished) return;
    const isEnough = this.responded >= this.request.needed;
    const isLast = this.awaited.size === 0;
    if (!(isLast || (isEnough && !this.isWorthWaiting))) return;
    this.isDone = true;
    if (isEnough) this.host.onRead(this.known(), this.state);
    else this.host.onUnread(this.isBusy ? "overloaded" : "unavailable", this.shortfall());
  }

  private get isWorthWaiting(): boolean {
    if (!this.awaitsAll) return false;
    const { others, overlapping } = this.request;
    const awaitsNear = others.some(({ node, distanceMs }) => distanceMs === undefined && this.awaited.has(node));
    if (this.responded >= overlapping && !awaitsNear) return false;
    return this.awaitsLagging || [...this.awaited].some((node) => !this.deps.replicaLag.lags(node));
  }

  private known(): KeyChange["known"] {
    const { lattice } = this.request;
    if (this.state === lattice.bottom) return undefined;
    return { state: lattice.encode(this.state), createdAtUs: this.responseAges.oldestUs };
  }

  private shortfall(): string {
    return `does not have this key and must read the other replicas first; ${this.responded} of ${this.request.needed} answered`;
  }
}
