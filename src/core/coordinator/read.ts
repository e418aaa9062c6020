/**
 * Coordinates the read of one key: plan, send, tally, repair, and then succeed or fail.
 *
 * The plan (quorum.ts) says how many replicas are needed. That many are asked at once: the coordinator's own replica
 * first, because it costs no message, and then replicas that are not slow. If a response takes longer than usual, or
 * does not count, a spare replica is asked too (quorum-request.ts, hedging.ts).
 *
 * The client gets its result when enough replicas are known to hold the merged state durably (read-repair.ts). Later
 * responses are still merged, and their replicas repaired, but the client does not wait for them.
 */

import { assert } from "../../util/assert.js";
import { timeLeftMs } from "../../util/request-time.js";
import { DEFAULT_HEDGE } from "../config/cluster.js";
import type { Level } from "../config/limits.js";
import { converted } from "../crdt/agreement/converted.js";
import { hasExpiry } from "../crdt/lattice.js";
import { StateInBytes } from "../crdt/packed/partial-decoding.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { NodeId } from "../ports.js";
import { ResponseAges } from "../replica/entry-age.js";
import { bucketIn, keyIn, sortIn } from "../replica/storage-keys.js";
import type { Entry, ReadReply, RecordResponse, Refused, Reply } from "../rpc/messages.js";
import { type CoordinatorDeps, isAgreed } from "./deps.js";
import type { Conditional } from "./far/near-copies.js";
import { hereOf, locate, storageKeyOf } from "./locate.js";
import { readLike, withConditionalReads } from "./packed/conditional-read.js";
import { type Plan, planFor } from "./quorum.js";
import { type Repaired, RepairingRead } from "./read-repair.js";
import type { Failed, MergedState, ReadOutcome, ReadRequest, RestartOptions } from "./requests.js";
import { DATA_LOST_DETAIL, failureBeforeSending, refusalToBegin } from "./requests.js";
import { untrustedClockFailure } from "./untrusted-clock.js";

/** The merged state of a key, from the replicas that responded. */
export type StateOutcome = (Repaired & MergedState) | Failed;
type FoundState = (Repaired & Pick<MergedState, "state">) | Failed;

/** This node's durable state of a record; undefined if it cannot be had at once, or does not count toward a level. */
export type OwnResponse = (storageKey: Uint8Array, mayUseCache: boolean) => RecordResponse | undefined;

/** Reads one key; `done` is called exactly once. */
export function read(deps: CoordinatorDeps, request: ReadRequest, done: (outcome: ReadOutcome) => void): void {
  if (isAgreed(deps, request.bucket) && deps.agreement.beginsRead(deps, request, done)) return;
  const { topologyVersion } = deps.ring;
  const startedMs = deps.clock.nowMs();
  readState(deps, request, (found) => {
    const mayHaveSwitched =
      topologyVersion !== deps.ring.topologyVersion && deps.latticeOf(request.bucket) === converted;
    if (!mayHaveSwitched || !found.ok) return done(outcomeOf(deps, request, found));
    // The bucket may have been agreed at other nodes when this read began, and then the records alone do not tell.
    const level = request.level === "LOCAL_QUORUM" ? "QUORUM" : request.level;
    read(deps, { ...request, level, timeoutMs: timeLeftMs(startedMs + request.timeoutMs, deps.clock.nowMs()) }, done);
  });
}

/**
 * Reads a key from this node's own replica, with nothing to wait for, to hedge or to repair. The caller knows that one
 * replica meets the level. Returns undefined if this replica cannot serve the read at once.
 */
export function readOwnReplica(
  deps: CoordinatorDeps,
  request: ReadRequest,
  ownResponse: OwnResponse,
): ReadOutcome | undefined {
  const { self, clock } = deps;
  const { bucket, level, allowance, hedge } = request;
  // While memory is tight, `read` looks up the size of a record before it fetches the record.
  if (allowance?.isTight || isAgreed(deps, bucket)) return undefined;
  if (refusalToBegin(deps, request, deps.refusal()) !== undefined) return undefined;

  const askedMs = clock.nowMs();
  const storageKey = storageKeyOf(deps, request);
  const response = ownResponse(storageKey, request.isInParts === true);
  if (response === undefined || response.status === "damaged") return undefined;
  const noRoom = allowance?.take(response.state?.length ?? 0, "arrived");
  if (noRoom !== undefined) return { ok: false, failure: failureBeforeSending(noRoom.kind, level, noRoom.detail) };

  deps.budget.earn(hedge.budgetPercent);
  const lattice = deps.latticeOf(bucket);
  const { state } = request.isInParts
    ? deps.collections.stateOf(storageKey, lattice, response.state)
    : StateInBytes.of(lattice, response.state);
  const own = { node: self, askedMs: 0, respondedMs: clock.nowMs() - askedMs, role: "self", state: "same" } as const;
  return outcomeOf(deps, request, { ok: true, state, replicas: [own], repaired: [] });
}

/** Whether any one replica meets this level, provided that it is in the coordinator's datacenter. */
export function isLevelOne(level: Level): boolean {
  return level === "ONE" || level === "LOCAL_ONE";
}

export function outcomeOf(deps: CoordinatorDeps, request: ReadRequest, found: FoundState): ReadOutcome {
  if (!found.ok) return found;

  const { state, replicas, repaired } = found;
  const lattice = deps.latticeOf(request.bucket);
  if (state === lattice.bottom && deps.lostData.covers(() => storageKeyOf(deps, request))) {
    return { ok: false, failure: { ...failureBeforeSending("data-lost", request.level, DATA_LOST_DETAIL), replicas } };
  }

  if (deps.entryAges.isClockOff && hasExpiry(lattice, state))
    return { ok: false, failure: untrustedClockFailure(request.level) };

  const viewOf = (request.isInParts === true && lattice.viewInParts) || lattice.view;
  return { ok: true, view: viewOf(state, deps.hybridClock.nowMs()), replicas, repaired };
}

/** Reads the merged state itself, for callers that change it. */
export function readState(deps: CoordinatorDeps, request: ReadRequest, done: (found: StateOutcome) => void): void {
  const refusal = refusalToBegin(deps, request, deps.refusal());
  if (refusal !== undefined) return done({ ok: false, failure: refusal });

  const { storageKey, replicas, otherLayoutReplicas } = locate(deps, request, request.lateNode);
  const plan = planFor(request.level, replicas, hereOf(deps), request.readRepair ? otherLayoutReplicas : undefined);
  if (!plan.ok) return done({ ok: false, failure: failureBeforeSending(plan.kind, request.level, plan.detail, plan) });

  new ReadPath(deps, request, storageKey, plan, done).begin();
}

/** Reads a record from all its replicas, only to repair those that are behind. */
export function repairByRead(deps: CoordinatorDeps, storageKey: Uint8Array, onDone: () => void): void {
  const address = { bucket: bucketIn(storageKey), key: keyIn(storageKey), sort: sortIn(storageKey) };
  const timeoutMs = deps.limits.requestDeadlineMs;
  readState(deps, { ...address, level: "ALL", timeoutMs, hedge: DEFAULT_HEDGE, readRepair: true }, onDone);
}

/**
 * One read on its way. The base classes send, hedge and repair, and this class handles the state of a single record.
 */
export class ReadPath extends RepairingRead<"read", unknown, Repaired & MergedState> {
  declare protected readonly lattice: AnyLattice;
  private readonly responseAges: ResponseAges;
  private readonly isOfCachedCollection: boolean;

  constructor(
    deps: CoordinatorDeps,
    protected override readonly request: ReadRequest,
    private readonly storageKey: Uint8Array,
    plan: Plan,
    done: (found: StateOutcome) => void,
  ) {
    const lattice = deps.latticeOf(request.bucket);
    const reading = request.isInParts === true ? withConditionalReads(deps, storageKey) : deps;
    super(reading, request, plan, { kind: "read", storageKeys: [storageKey] }, lattice, done);
    this.responseAges = new ResponseAges(deps.entryAges, lattice);
    this.isOfCachedCollection = reading !== deps;
    if (request.known === undefined) return;

    this.responseAges.oldestUs = Math.min(this.responseAges.oldestUs, request.known.readAtUs);
    for (const { state, isReady } of request.known.states) {
      if (this.responseAges.admits(state, isReady)) this.tally.include(state);
    }
  }

  protected onReply(node: NodeId, reply: ReadReply | Refused): void {
    // The lattice of registers cannot decode what a replica has after the switch. The read begins again instead.
    if (this.lattice !== converted && this.deps.latticeOf(this.request.bucket) === converted) return;

    const response = reply.kind === "read-reply" ? reply.responses[0] : undefined;
    const isReadable = response !== undefined && response.status !== "damaged";
    if (isReadable) this.tally.onResponded(node, this.stateIn(response), response.isReady);
    else this.calls.setState(node, "failed");

    if (isReadable && !response.isReady) this.deps.meter.count("murmur_uncounted_answers_total");
    if (!isReadable || !response.isReady) this.onUncounted(node, reply);
    this.repairBehind();
  }

  /** A cached collection is compared already, without being hashed for each read. */
  protected override conditionalOn(nearReply: Reply): Conditional | undefined {
    return this.isOfCachedCollection ? undefined : readLike(this.deps, this.storageKey, nearReply);
  }

  protected override decode(bytes: Uint8Array): unknown {
    const { deps, request, storageKey, lattice } = this;
    return request.isInParts ? deps.collections.stateOf(storageKey, lattice, bytes).state : lattice.decode(bytes);
  }

  protected received(): number {
    return this.tally.received;
  }

  protected respond(): void {
    const { merged: state } = this.tally;
    const { replicas, repaired } = this.report();
    const { oldestUs: createdAtUs } = this.responseAges;
    this.done({ ok: true, state, encoded: () => this.encoded(state), createdAtUs, replicas, repaired });
  }

  protected beginAgain(again: RestartOptions): void {
    readState(this.deps, { ...this.request, ...again }, this.done);
  }

  protected entriesFor(): Entry[] {
    const { merged } = this.tally;
    assert(merged !== this.lattice.bottom, "no owner is behind an empty state");
    return [{ storageKey: this.storageKey, state: this.encoded(merged), createdAtUs: this.responseAges.oldestUs }];
  }

  /**
   * The state in a response. An old state of a replica that is not ready counts as empty: the key may have been deleted
   * since, and all other replicas may have collected the tombstone.
   */
  private stateIn({ state: bytes, isReady }: RecordResponse): unknown {
    const state = this.decoded(bytes);
    return this.responseAges.admits(state, isReady) ? state : this.lattice.bottom;
  }
}
