/**
 * Shared changes: group commit for one record. Each write of a set or map reads, stores and sends the whole collection, and
 * each increment with an id all ids of its counter. So changes that wait together share one write. They stay separate
 * changes (`WriteRequest.further`), and each has its own outcome.
 *
 * - A change that finds no other of its record under way begins at once. Later ones wait until those have ended, but only
 *   for about as long as a write of that size takes. So a small record with far replicas is hardly delayed.
 * - change-groups.ts decides which of the waiting changes share a write. Changes of different writes have no order.
 * - A write of edits ends at their first deadline, so that the request queue refuses it in time for all. A write of
 *   increments lasts until their last deadline, and each of them fails at its own.
 * - If a shared write is refused, its changes are written again in smaller groups, until the refused one is alone.
 * - A change of a large record does not begin after a wait if its client has left, because that client may have gone on.
 *
 * Edits of sets and maps wait before the request queue, to which a shared write is then one request
 * (core/node/shared-edits.ts). Increments wait behind it, where the items of batches join them (coalesced-increments.ts).
 */

import { bytesToMapKey } from "../../../util/bytes.js";
import { timeLeftMs } from "../../../util/request-time.js";
import { TransientMap } from "../../../util/transient-map.js";
import type { Level } from "../../config/limits.js";
import { isEmptyContext } from "../../crdt/causal-context.js";
import { seenText } from "../../crdt/seen.js";
import type { Cancel, Clock } from "../../ports.js";
import { bytesOfOp } from "../../rpc/codec-fields.js";
import type { CoordinatorDeps } from "../deps.js";
import { hereOf, locate, storageKeyOf } from "../locate.js";
import { planFor } from "../quorum.js";
import { type FailureKind, failureBeforeSending, type WriteOutcome, type WriteRequest } from "../requests.js";
import { SLICE_WEIGHT, weightOf } from "../slicing.js";
import { setsExpiry } from "../untrusted-clock.js";
import type { WaitingClient } from "../waiting-client.js";
import { type Groupable, groupsOf } from "./change-groups.js";

type OnWritten = (outcome: WriteOutcome) => void;
type Write = (request: WriteRequest, done: OnWritten, requester: WaitingClient | undefined) => void;
type Address = Pick<WriteRequest, "bucket" | "key" | "sort">;

export interface SharedChangesHost {
  readonly deps: CoordinatorDeps;
  readonly clock: Pick<Clock, "nowMs" | "after">;
  /** Makes a write whose changes have waited. */
  readonly write: Write;
}

export interface OfferedChange {
  readonly request: WriteRequest;
  /** Its record, with the stored name of the bucket. */
  readonly stored: Address;
  readonly requester: WaitingClient | undefined;
  readonly done: OnWritten;
}

interface Change extends Groupable, Omit<OfferedChange, "stored"> {
  /** Whether a silent replica may have made it, in a shared write that another replica has refused. */
  readonly mayHaveApplied: boolean;
}

type Group = readonly [Change, ...Change[]];

/** A change waits for the writes under way for this time, and longer by the size of its record. */
const WAIT_MS_MIN = 5;
const BYTES_PER_WAIT_MS = 2048;
/** It never waits for them longer than this share of its timeout. */
const WAIT_SHARE = 1 / 4;
/** The most changes in one write. */
const CHANGES_MAX = 128;
/** The changes of a write that was refused are divided into so many groups. */
const PARTS_AFTER_REFUSAL = 4;
/** The refusals that a single change of a shared write can cause. */
const CAUSED_BY_ONE: readonly FailureKind[] = [
  "too-large",
  "type-mismatch",
  "out-of-range",
  "id-reused",
  "too-many-ids",
  "permanent-key",
  "expired",
];
const HAS_LEFT = "the client has left while this change waited; nothing was done";
/** At these levels the read before a removal needs no more replicas than the write itself. */
const WITH_MAJORITY: readonly Level[] = ["QUORUM", "LOCAL_QUORUM", "EACH_QUORUM", "ALL"];

/** All changes of a write have one context, so only those without one can share it. */
export function isSharable({ context, sawNothing }: WriteRequest): boolean {
  return isEmptyContext(context) && sawNothing !== true;
}

export class SharedChanges {
  /** The queues of the records that have changes under way. */
  private readonly queues = new TransientMap<string, RecordQueue>();

  constructor(private readonly host: SharedChangesHost) {}

  /** Makes a change that `isSharable`, and calls its `done` exactly once. One that need not wait goes to `writeNow`. */
  add(offered: OfferedChange, writeNow: Write = this.host.write): void {
    const { host, queues } = this;
    const name = nameOf(offered.stored);
    const known = queues.get(name);
    if (known !== undefined) return known.add(offered);

    const queue = new RecordQueue(host, offered.stored, () => queues.delete(name));
    queues.set(name, queue);
    queue.beginFirst(offered, writeNow);
  }

  /** Ends all waits, because the node stops. */
  beginAll(): void {
    for (const queue of [...this.queues.values()]) queue.beginWaiting();
  }
}

/** The changes of one record that wait or are under way. Changes wait only while a write is under way. */
class RecordQueue {
  private waiting: Change[] = [];
  private writesUnderWay = 0;
  private timer: { readonly atMs: number; readonly cancel: Cancel } | undefined;
  private knownBytes: number | undefined;

  constructor(
    private readonly host: SharedChangesHost,
    private readonly stored: Address,
    private readonly onEmpty: () => void,
  ) {}

  /** Until a write has succeeded, which it may not in an overload, the size is that in this node's own replica. */
  private get recordBytes(): number {
    const { deps } = this.host;
    this.knownBytes ??= deps.storedBytesOf?.(storageKeyOf(deps, this.stored)) ?? 0;
    return this.knownBytes;
  }

  private get isSmall(): boolean {
    return weightOf(this.recordBytes) <= SLICE_WEIGHT;
  }

  beginFirst({ request, requester, done }: OfferedChange, write: Write): void {
    this.writesUnderWay++;
    const onWritten = (outcome: WriteOutcome) => {
      done(outcome);
      this.onEnded(outcome);
    };
    write(request, onWritten, requester);
  }

  add(offered: OfferedChange): void {
    const { deps, clock } = this.host;
    const nowMs = clock.nowMs();
    this.waiting.push(changeOf(deps, offered, nowMs));
    // The long wait for a large record must not look like an overload, nor take the place of a small request.
    const hasMemory = this.isSmall || offered.requester?.joinQueue?.() !== false;
    if (!hasMemory) return this.beginWaiting();

    const waitMs = Math.min(WAIT_MS_MIN + this.recordBytes / BYTES_PER_WAIT_MS, WAIT_SHARE * offered.request.timeoutMs);
    if (this.timer !== undefined && this.timer.atMs <= nowMs + waitMs) return;
    this.timer?.cancel();
    this.timer = { atMs: nowMs + waitMs, cancel: clock.after(waitMs, () => this.beginWaiting()) };
  }

  beginWaiting(): void {
    const { waiting } = this;
    this.waiting = [];
    this.timer?.cancel();
    this.timer = undefined;
    this.begin(waiting);
  }

  private begin(changes: readonly Change[]): void {
    const isAbandoned = (change: Change) => hasLeft(change) && !this.isSmall;
    const abandoned = changes.filter(isAbandoned);
    const groups = groupsOf(changes.filter((change) => !isAbandoned(change)));
    // All writes are counted before the first begins, because that one may end at once.
    this.writesUnderWay += groups.length;
    if (this.writesUnderWay === 0) this.onEmpty();
    for (const group of groups) this.write(group);
    for (const change of abandoned) {
      finish(change, { ok: false, failure: failureBeforeSending("overloaded", change.request.level, HAS_LEFT) });
    }
  }

  private write(group: Group): void {
    const { host } = this;
    const nowMs = host.clock.nowMs();
    const metric = group[0].op.kind === "add" ? "murmur_increments_coalesced_total" : "murmur_edits_coalesced_total";
    if (group.length > 1) host.deps.meter.count(metric, undefined, group.length - 1);
    const requester = requesterOf(group, nowMs);
    requester.onWaited(0);

    const deadlines = group.map(({ deadlineMs }) => deadlineMs);
    const untilMs = group[0].op.kind === "add" ? Math.max(...deadlines) : Math.min(...deadlines);
    const early = new EarlyDeadlines(host, group, untilMs);
    const request = requestOf(group, timeLeftMs(untilMs, nowMs));
    host.write(request, (outcome) => this.onWritten(group, outcome, early), requester);
  }

  private onWritten(group: Group, outcome: WriteOutcome, early: EarlyDeadlines): void {
    early.cancel();
    const { ended, again } = fatesOf(group, outcome);
    const isOpen = (change: Change) => change.deadlineMs > early.passedMs;
    for (const change of ended.filter(isOpen)) finish(change, outcome);
    if (again.length > 0) this.begin(again.filter(isOpen));
    this.onEnded(outcome);
  }

  private onEnded(outcome: WriteOutcome): void {
    if (outcome.ok) this.knownBytes = outcome.stateBytes ?? 0;
    if (--this.writesUnderWay > 0) return;
    if (this.waiting.length === 0) this.onEmpty();
    else this.beginWaiting();
  }
}

/** Fails each change of a write at its own deadline, if that is before `untilMs`, when the write ends. */
class EarlyDeadlines {
  /** The changes whose deadlines are not after this time have failed. */
  passedMs = Number.NEGATIVE_INFINITY;
  cancel: Cancel = () => {};

  constructor(
    private readonly host: SharedChangesHost,
    private readonly group: Group,
    private readonly untilMs: number,
  ) {
    this.awaitNext();
  }

  private awaitNext(): void {
    const { host, group, untilMs, passedMs } = this;
    const nextMs = Math.min(...group.map(({ deadlineMs }) => (deadlineMs > passedMs ? deadlineMs : untilMs)));
    if (nextMs >= untilMs) return;
    this.cancel = host.clock.after(Math.max(0, nextMs - host.clock.nowMs()), () => {
      this.passedMs = nextMs;
      this.awaitNext();
      for (const { deadlineMs, request, done } of group)
        if (deadlineMs === nextMs) done(timeoutInCompany(host.deps, request));
    });
  }
}

/** The outcome of an increment whose deadline has come before the end of its shared write. */
export function timeoutInCompany(deps: CoordinatorDeps, request: WriteRequest): WriteOutcome {
  const { level, timeoutMs } = request;
  const plan = planFor(level, locate(deps, request).replicas, hereOf(deps));
  const detail = `this increment was written together with others, and not acknowledged in ${Math.round(timeoutMs)} ms; it may still be applied`;
  return { ok: false, failure: { ...failureBeforeSending("timeout", level, detail, plan), mayHaveApplied: true } };
}

/** The name is unique, because that of a bucket has no slash. */
function nameOf({ bucket, key, sort }: Address): string {
  return `${bucket}/${key.length}/${bytesToMapKey(key)}${sort === undefined ? "" : `/${bytesToMapKey(sort)}`}`;
}

function changeOf(deps: CoordinatorDeps, { request, stored, requester, done }: OfferedChange, nowMs: number): Change {
  const { op, context, isMinimal, timeoutMs, checkedAtVersion = deps.ring.topologyVersion } = request;
  return {
    // A drop while the change waits must not send it to the next generation of its bucket.
    request: checkedAtVersion === request.checkedAtVersion ? request : { ...request, checkedAtVersion },
    requester,
    done,
    kind: kindOf(request, deps.latticeOf(stored.bucket).readsFirst(op, context), checkedAtVersion),
    groupMax: CHANGES_MAX,
    op,
    bytes: bytesOfOp(op),
    isShown: isMinimal !== true,
    timeoutMs,
    deadlineMs: nowMs + timeoutMs,
    mayHaveApplied: false,
  };
}

/**
 * What the changes of one write have in common. Additions stay apart from removals where they would lose by the company:
 * below a majority they need no read, and with an id they may be sent to a second replica. An expiry may be refused
 * for the whole write.
 */
function kindOf({ op, level, id, seen }: WriteRequest, removesLatest: boolean, checkedAtVersion: number): string {
  const isApart = removesLatest && (id !== undefined || !WITH_MAJORITY.includes(level));
  const session = seen === undefined ? "none" : `:${seenText(seen)}`;
  return `${op.kind}/${level}/${id !== undefined}/${isApart}/${setsExpiry(op)}/${checkedAtVersion}/${session}`;
}

function requestOf(group: Group, timeoutMs: number): WriteRequest {
  const [{ request }, ...others] = group;
  if (others.length === 0) return { ...request, timeoutMs };
  const further = others.map(({ request: { op, id } }) => ({ op, id }));
  return { ...request, timeoutMs, further, isMinimal: !group.some(({ isShown }) => isShown) };
}

/** Stands for the clients of changes that have waited until `nowMs`. */
function requesterOf(group: Group, nowMs: number): WaitingClient {
  return {
    size: group.find(({ requester }) => requester?.size === "large")?.requester?.size,
    get hasLeft() {
      return group.some(hasLeft);
    },
    joinQueue: () => group.every(({ requester }) => requester?.joinQueue?.() !== false),
    onWaited(queuedMs) {
      for (const { requester, deadlineMs, timeoutMs } of group) {
        const waitedMs = nowMs - (deadlineMs - timeoutMs) + queuedMs;
        if (waitedMs >= 1) requester?.onWaited(waitedMs);
      }
    },
  };
}

function hasLeft({ requester }: Change): boolean {
  return requester?.hasLeft === true;
}

/** Divides the changes of a write into those that get its outcome, and those that are written again. */
function fatesOf(group: Group, outcome: WriteOutcome): { ended: readonly Change[]; again: readonly Change[] } {
  if (outcome.ok) return { ended: group, again: [] };
  const { kind, mayHaveApplied, refusedChanges = [] } = outcome.failure;
  const isUnsent = kind === "overloaded" && !mayHaveApplied;
  if (isUnsent && group.some(hasLeft)) {
    return { ended: group.filter(hasLeft), again: group.filter((change) => !hasLeft(change)) };
  }
  if (group.length === 1 || !CAUSED_BY_ONE.includes(kind)) return { ended: group, again: [] };

  // Only changes with ids go to a second replica while the first is silent, and their ids allow the repeat.
  const groupMax = Math.ceil(group.length / PARTS_AFTER_REFUSAL);
  const again = group
    .filter((_, index) => !refusedChanges.includes(index))
    .map((change) => ({ ...change, groupMax, mayHaveApplied: change.mayHaveApplied || mayHaveApplied }));
  return { ended: group.filter((_, index) => refusedChanges.includes(index)), again };
}

function finish({ done, isShown, mayHaveApplied }: Change, outcome: WriteOutcome): void {
  if (!outcome.ok)
    return done(mayHaveApplied ? { ok: false, failure: { ...outcome.failure, mayHaveApplied } } : outcome);
  if (isShown || outcome.view === undefined) return done(outcome);
  const { view: _, ...minimal } = outcome;
  done(minimal);
}
