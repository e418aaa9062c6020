/**
 * Shared edits: group commit for one set or map. Each write reads, stores and sends the whole collection, so edits that
 * wait together share one write. They stay separate changes (`WriteRequest.further`), as increments with ids do.
 *
 * - An edit that finds no other of its record under way begins at once. Later ones wait until those have ended, but only
 *   for about as long as a write of that size takes. So a small collection with far replicas is hardly delayed.
 * - edit-groups.ts decides which of the waiting edits share a write, and keeps their order.
 * - If a shared write is refused, its edits are written again in smaller groups, until the refused one is alone.
 * - An edit of a large record does not begin after a wait if its client has left, because that client may have gone on.
 *
 * Edits wait here before they enter the core (core/node/client-requests.ts), so a shared write is one request to the
 * request queue. Only `onAsked` runs within a turn.
 */

import { bytesToMapKey, equalBytes } from "../../util/bytes.js";
import { timeLeftMs } from "../../util/request-time.js";
import { Trampoline } from "../../util/trampoline.js";
import { TransientMap } from "../../util/transient-map.js";
import { withFields } from "../../util/with-fields.js";
import type { Level } from "../config/limits.js";
import type { CoordinatorDeps } from "../coordinator/deps.js";
import { storageKeyOf } from "../coordinator/locate.js";
import {
  type FailureKind,
  failureBeforeSending,
  type WriteOutcome,
  type WriteRequest,
} from "../coordinator/requests.js";
import { SLICE_WEIGHT, weightOf } from "../coordinator/slicing.js";
import { isEmptyContext } from "../crdt/causal-context.js";
import { seenText } from "../crdt/seen.js";
import type { Cancel, Clock } from "../ports.js";
import { bytesOfOp } from "../rpc/codec-fields.js";
import { Effects, Group, type Groupable, groupsOf, groupsWithoutBacklog, heldUntilMs } from "./edit-groups.js";
import type { Requester } from "./request-queue.js";

type OnWritten = (outcome: WriteOutcome) => void;
type Address = Pick<WriteRequest, "bucket" | "key" | "sort">;

export interface SharedEditsHost {
  readonly deps: CoordinatorDeps;
  /** Its callbacks come outside turns. */
  readonly clock: Pick<Clock, "nowMs" | "after">;
  /** The request with the stored name of its bucket, or undefined if it will be refused because of a drop. */
  stored(request: WriteRequest): WriteRequest | undefined;
  write(request: WriteRequest, done: OnWritten, requester: Requester | undefined): void;
}

interface Edit extends Groupable {
  readonly request: WriteRequest;
  readonly requester: Requester | undefined;
  readonly done: OnWritten;
  /** When it stops waiting for others to share its write. */
  readonly dueMs: number;
  /** Whether a silent replica may have made it, in a shared write that another replica has refused. */
  readonly mayHaveApplied: boolean;
}

/** An edit waits for the writes under way for this time, and longer by the size of its record. */
const WAIT_MS_MIN = 5;
const BYTES_PER_WAIT_MS = 2048;
/** It never waits for them longer than this share of its timeout. */
const WAIT_SHARE = 1 / 4;
/** The most edits in one write. Each one with an id copies the record's list of ids. */
const EDITS_MAX = 128;
const EDITS_WITH_IDS_MAX = 64;
/** The edits of a write that was refused are divided into so many groups. */
const PARTS_AFTER_REFUSAL = 4;
/** The refusals that a single edit of a shared write can cause. */
const CAUSED_BY_ONE: readonly FailureKind[] = [
  "too-large",
  "type-mismatch",
  "out-of-range",
  "id-reused",
  "too-many-ids",
];
const HAS_LEFT = "the client has left while this change waited; nothing was done";
/** At these levels the read before a removal needs no more replicas than the write itself. */
const WITH_MAJORITY: readonly Level[] = ["QUORUM", "LOCAL_QUORUM", "EACH_QUORUM", "ALL"];

export class SharedEdits {
  /** The queues of the records that have edits under way. */
  private readonly queues = new TransientMap<string, RecordQueue>();

  constructor(private readonly host: SharedEditsHost) {}

  /** Makes any write, and calls `done` exactly once. */
  write(request: WriteRequest, done: OnWritten, requester: Requester | undefined): void {
    const { host, queues } = this;
    const { kind } = request.op;
    const isEdit = kind === "edit-set" || kind === "edit-map";
    // A background request may wait for seconds, and must not take others along.
    const isConcerned = (isEdit || kind === "delete") && requester?.background === undefined;
    const stored = isConcerned ? host.stored(request) : undefined;
    const lattice = stored && host.deps.latticeOf(stored.bucket);
    const isOfCollection = lattice !== undefined && (lattice.accepts("edit-set") || lattice.accepts("edit-map"));
    if (stored === undefined || !isOfCollection) return host.write(request, done, requester);

    const name = nameOf(request);
    const known = queues.get(name);
    const queue = known ?? new RecordQueue(host, request, stored, () => queues.delete(name));
    if (known === undefined) queues.set(name, queue);
    const { deps, clock } = host;
    const { op, context, id, seen, isMinimal, level, timeoutMs } = request;
    const { checkedAtVersion = deps.ring.topologyVersion } = request;
    const removesLatest = lattice.readsFirst(op, context);
    const nowMs = clock.nowMs();
    queue.add({
      // A drop while the edit waits must not send it to the next generation of its bucket.
      request: checkedAtVersion === request.checkedAtVersion ? request : { ...request, checkedAtVersion },
      requester,
      done,
      kind:
        isEdit && lattice.accepts(kind) && isSharable(stored)
          ? kindOf(request, removesLatest, checkedAtVersion)
          : undefined,
      groupMax: id === undefined ? EDITS_MAX : EDITS_WITH_IDS_MAX,
      effects: Effects.of(op),
      bytes: bytesOfOp(op),
      readsFirst: removesLatest || id !== undefined || seen !== undefined,
      level,
      isLarge: !queue.isSmall,
      isShown: isMinimal !== true,
      timeoutMs,
      deadlineMs: nowMs + timeoutMs,
      dueMs: nowMs + Math.min(queue.waitMs, WAIT_SHARE * timeoutMs),
      mayHaveApplied: false,
    });
  }

  /** Begins the waiting edits of these records, so that the writes of a batch do not pass them. */
  beginBefore(writes: readonly WriteRequest[]): void {
    if (this.queues.size === 0) return;
    for (const write of writes) if (write.op.kind !== "put") this.queues.get(nameOf(write))?.beginWaiting();
  }

  /** Begins the waiting edits of all cells of a key. Without a key, it begins those of all records. */
  beginAll(row?: Pick<Address, "bucket" | "key">): void {
    for (const queue of [...this.queues.values()]) {
      const { bucket, key } = queue.address;
      if (row === undefined || (row.bucket === bucket && equalBytes(row.key, key))) queue.beginWaiting();
    }
  }
}

/** All changes of a write have one context, so only edits without one can share it. */
function isSharable({ context, sawNothing }: WriteRequest): boolean {
  return isEmptyContext(context) && sawNothing !== true;
}

/** The changes of one record that wait or are under way. */
class RecordQueue {
  private waiting: Edit[] = [];
  private readonly underWay: Group<Edit>[] = [];
  /** The writes in `underWay` that have yet to begin. They keep their order if a caller writes again meanwhile. */
  private readonly starting = new Trampoline();
  private timer: { readonly atMs: number; readonly cancel: Cancel } | undefined;
  private knownBytes: number | undefined;

  constructor(
    private readonly host: SharedEditsHost,
    readonly address: Address,
    private readonly stored: Address,
    private readonly onEmpty: () => void,
  ) {}

  get waitMs(): number {
    return this.isIdle ? 0 : WAIT_MS_MIN + this.recordBytes / BYTES_PER_WAIT_MS;
  }

  /** Until a write has succeeded, which it may not in an overload, the size is that in this node's own replica. */
  private get recordBytes(): number {
    const { deps } = this.host;
    this.knownBytes ??= deps.storedBytesOf?.(storageKeyOf(deps, this.stored)) ?? 0;
    return this.knownBytes;
  }

  add(edit: Edit): void {
    const gainsNothing = this.isIdle || (edit.kind === undefined && !this.couldOvertake(edit));
    if (gainsNothing) return this.begin([new Group(edit)], (group) => this.writeAsItCame(group));

    this.waiting.push(edit);
    // The long wait for a large record must not look like an overload, nor take the place of a small request.
    const hasMemory = this.isSmall || edit.requester?.joinQueue?.() !== false;
    if (hasMemory) this.wakeAt(edit.dueMs);
    else this.beginWaiting();
  }

  /** Begins all edits but those that have to stay back. */
  beginWaiting(): void {
    if (!this.isSmall) this.refuseAbandoned();
    const grouping = this.isSmall ? groupsWithoutBacklog : groupsOf;
    const { groups, held } = grouping(this.waiting, this.underWay, this.host.clock.nowMs());
    this.waiting = held;
    this.timer?.cancel();
    this.timer = undefined;
    if (held.length > 0) this.wakeAt(held.reduce((atMs, edit) => Math.min(atMs, heldUntilMs(edit)), Infinity));
    this.begin(groups, (group) => this.writeAfterWait(group));
  }

  get isSmall(): boolean {
    return weightOf(this.recordBytes) <= SLICE_WEIGHT;
  }

  private get isIdle(): boolean {
    return this.underWay.length === 0 && this.waiting.length === 0;
  }

  /** Refuses the waiting edits whose clients have left, all in one pass, because there may be thousands. */
  private refuseAbandoned(): void {
    const abandoned = this.waiting.filter(hasLeft);
    if (abandoned.length === 0) return;
    this.waiting = this.waiting.filter((edit) => !hasLeft(edit));
    if (this.isIdle) this.onEmpty();
    for (const edit of abandoned) {
      const failure = failureBeforeSending("overloaded", edit.level, HAS_LEFT);
      edit.done(outcomeFor(edit, { ok: false, failure }));
    }
  }

  private couldOvertake(edit: Edit): boolean {
    const comesBefore = ({ effects }: Edit) => effects.isOrderedWith(edit.effects);
    return this.waiting.some(comesBefore) || this.underWay.some((group) => group.holdsBack(edit));
  }

  private wakeAt(atMs: number): void {
    if (this.timer !== undefined && this.timer.atMs <= atMs) return;
    const { clock } = this.host;
    this.timer?.cancel();
    this.timer = { atMs, cancel: clock.after(Math.max(0, atMs - clock.nowMs()), () => this.beginWaiting()) };
  }

  private begin(groups: readonly Group<Edit>[], write: (group: Group<Edit>) => void): void {
    for (const group of groups) {
      this.underWay.push(group);
      this.starting.add(() => write(group));
    }
    this.starting.drain();
  }

  private writeAsItCame(group: Group<Edit>): void {
    const [{ request, requester }] = group.changes;
    this.write(group, request, requester);
  }

  private writeAfterWait(group: Group<Edit>): void {
    const { host } = this;
    const edits = group.changes;
    const nowMs = host.clock.nowMs();
    if (edits.length > 1) host.deps.meter.count("murmur_edits_coalesced_total", undefined, edits.length - 1);
    const requester = requesterOf(edits, nowMs);
    requester.onWaited(0);
    this.write(group, requestOf(edits, nowMs), requester);
  }

  private write(group: Group<Edit>, request: WriteRequest, requester: Requester | undefined): void {
    const [{ readsFirst, isLarge }] = group.changes;
    const mayHoldBack = group.changes.length === 1 && (readsFirst || isLarge);
    const watched = mayHoldBack ? withFields(request, { followers: { onAsked: () => this.onAsked(group) } }) : request;
    this.host.write(watched, (outcome) => this.onWritten(group, outcome), requester);
  }

  /** The edits that have stayed back for this write need not wait for its commits. */
  private onAsked(group: Group<Edit>): void {
    const held = this.waiting.find((edit) => group.holdsBack(edit));
    group.hasAsked = true;
    if (held !== undefined) this.wakeAt(held.dueMs);
  }

  private onWritten(group: Group<Edit>, outcome: WriteOutcome): void {
    const edits = group.changes;
    this.underWay.splice(this.underWay.indexOf(group), 1);
    if (outcome.ok) this.knownBytes = outcome.stateBytes ?? 0;
    const { ended, again } = fatesOf(edits, outcome);
    if (again.length > 0) this.waiting = [...again, ...this.waiting];
    if (this.isIdle) this.onEmpty();
    for (const edit of ended) edit.done(outcomeFor(edit, outcome));

    const nowMs = this.host.clock.nowMs();
    if (this.waiting.some(({ dueMs }) => dueMs <= nowMs || this.underWay.length === 0)) this.beginWaiting();
  }
}

/** The name is unique, because that of a bucket has no slash. */
function nameOf({ bucket, key, sort }: Address): string {
  return `${bucket}/${key.length}/${bytesToMapKey(key)}${sort === undefined ? "" : `/${bytesToMapKey(sort)}`}`;
}

/**
 * What the edits of one write have in common. Additions stay apart from removals where they would lose by the company:
 * below a majority they need no read, and with an id they may be sent to a second replica.
 */
function kindOf({ op, level, id, seen }: WriteRequest, removesLatest: boolean, checkedAtVersion: number): string {
  const isApart = removesLatest && (id !== undefined || !WITH_MAJORITY.includes(level));
  const session = seen === undefined ? "none" : `:${seenText(seen)}`;
  return `${op.kind}/${level}/${id !== undefined}/${isApart}/${checkedAtVersion}/${session}`;
}

function requestOf(edits: readonly [Edit, ...Edit[]], nowMs: number): WriteRequest {
  const [{ request }, ...others] = edits;
  const timeoutMs = timeLeftMs(Math.min(...edits.map(({ deadlineMs }) => deadlineMs)), nowMs);
  if (others.length === 0) return { ...request, timeoutMs };
  const further = others.map(({ request: { op, id } }) => ({ op, id }));
  return { ...request, timeoutMs, further, isMinimal: !edits.some(({ isShown }) => isShown) };
}

/** Stands for the clients of edits that have waited until `nowMs`. */
function requesterOf(edits: readonly Edit[], nowMs: number): Requester {
  return {
    size: edits.find(({ requester }) => requester?.size === "large")?.requester?.size,
    get hasLeft() {
      return edits.some(hasLeft);
    },
    joinQueue: () => edits.every(({ requester }) => requester?.joinQueue?.() !== false),
    onWaited(queuedMs) {
      for (const { requester, deadlineMs, timeoutMs } of edits) {
        const waitedMs = nowMs - (deadlineMs - timeoutMs) + queuedMs;
        if (waitedMs >= 1) requester?.onWaited(waitedMs);
      }
    },
  };
}

function hasLeft({ requester }: Edit): boolean {
  return requester?.hasLeft === true;
}

/** Divides the edits of a write into those that get its outcome, and those that are written again. */
function fatesOf(edits: readonly Edit[], outcome: WriteOutcome): { ended: readonly Edit[]; again: Edit[] } {
  const isUnsent = !outcome.ok && outcome.failure.kind === "overloaded" && !outcome.failure.mayHaveApplied;
  if (isUnsent && edits.some(hasLeft))
    return {
      ended: edits.filter(hasLeft),
      again: edits.flatMap((edit) => (hasLeft(edit) ? [] : { ...edit, dueMs: -Infinity })),
    };
  const again = editsToRepeat(edits, outcome);
  return { ended: again.length === 0 ? edits : [], again };
}

/** The edits of a shared write that one of them may have got refused, ready to be written in smaller groups. */
function editsToRepeat(edits: readonly Edit[], outcome: WriteOutcome): Edit[] {
  if (outcome.ok || edits.length === 1 || !CAUSED_BY_ONE.includes(outcome.failure.kind)) return [];
  // Only edits with ids go to a second replica while the first is silent, and their ids allow the repeat.
  const { mayHaveApplied } = outcome.failure;
  const groupMax = Math.ceil(edits.length / PARTS_AFTER_REFUSAL);
  return edits.map((edit) => ({
    ...edit,
    groupMax,
    dueMs: -Infinity,
    mayHaveApplied: edit.mayHaveApplied || mayHaveApplied,
  }));
}

function outcomeFor({ isShown, mayHaveApplied }: Edit, outcome: WriteOutcome): WriteOutcome {
  if (!outcome.ok) return mayHaveApplied ? { ok: false, failure: { ...outcome.failure, mayHaveApplied } } : outcome;
  if (isShown || outcome.view === undefined) return outcome;
  const { view: _, ...minimal } = outcome;
  return minimal;
}
