/**
 * Reads and writes of agreed buckets, as the coordinator of a client's request.
 *
 * A read asks a majority of the replicas what they have, and writes nothing. If the state with the highest ballot is
 * decided, it is the response. That costs what any QUORUM read costs, and it is linearizable. Otherwise a change is
 * under way or was left half done, and the read queues up behind it. It does the same if the value is due to expire
 * (expire.ts).
 *
 * A write goes to the key's proposer (last-proposers.ts), where the changes of the cell queue (agreed-cells.ts).
 *
 * Both wait for the lock of a transaction, and finish that if it takes too long (transaction-finish.ts).
 */

import { RequestTime } from "../../util/request-time.js";
import type { Agreement } from "../coordinator/deps.js";
import type { Conditional } from "../coordinator/far/near-copies.js";
import { hereOf, locate, type RecordLocation } from "../coordinator/locate.js";
import { unlessPassed } from "../coordinator/passed-write.js";
import { type NoPlan, type Plan, planFor, quorumOf, type ReplicaNode } from "../coordinator/quorum.js";
import { QuorumRequest } from "../coordinator/quorum-request.js";
import type { ReplicaCalls } from "../coordinator/replica-calls.js";
import {
  DATA_LOST_DETAIL,
  type Failure,
  type FailureKind,
  failureBeforeSending,
  type ReadOutcome,
  type ReadRequest,
  type RestartOptions,
  refusalToBegin,
  refusalToStamp,
  type WriteOutcome,
  type WriteRequest,
} from "../coordinator/requests.js";
import { type Agreed, agreed, contextOf, NO_VERSION, transactedUsOf } from "../crdt/agreement/agreed.js";
import { isDue } from "../crdt/agreement/agreed-expiry.js";
import { hasWaitingChange, type Lock, type Slot } from "../crdt/agreement/slot.js";
import { highestTimeUs, isEmptyContext, lastStampOf } from "../crdt/causal-context.js";
import type { Expiry } from "../crdt/operation.js";
import { compareStamps, type Stamp } from "../crdt/stamp.js";
import type { NodeId } from "../ports.js";
import type { CachedValue } from "../replica/packed/collection-cache.js";
import { bucketIn } from "../replica/storage-keys.js";
import { versionsAboveUs } from "../ring/generations.js";
import type { AgreedRequest, AgreementReply, AgreementResponse, ProposeReply } from "../rpc/agreement-messages.js";
import type { Refused, Reply } from "../rpc/messages.js";
import { reasonOf, responseIn } from "./acceptor-replies.js";
import type { AgreedCells } from "./agreed-cells.js";
import type { AgreedDeps, NodeAgreement } from "./agreed-deps.js";
import { REFUSAL_DETAILS, unmetText } from "./agreed-rules.js";
import { prepareLike } from "./far-values.js";
import { ForwardedProposal, type ProposalEnd, READING, withConnectedReplicas } from "./forwarded-proposal.js";
import { readOf, withKnownValue } from "./known-value.js";
import { type Purpose, purposeOfWrite } from "./last-proposers.js";
import { acceptorsOf, latestOf } from "./proposer.js";
import { idFromVersion } from "./restamp.js";
import { touchRefusal } from "./touch.js";
import { isWorthPassing } from "./transactions/lock-passing.js";
import { finish, resolve, SlotWaiter } from "./transactions/transaction-finish.js";

/** Reads a cell as its proposer. That decides a state which is only accepted, and the expiry of a value that is due. */
export function proposeRead(
  cells: AgreedCells,
  storageKey: Uint8Array,
  timeoutMs: number,
  done: (reply: ProposeReply) => void,
): void {
  cells.propose({ ...READING, storageKey, version: NO_VERSION, isRepeated: false, timeoutMs }, done);
}

/**
 * Brings a cell to a decided state, if it has one that is only accepted, and finishes the transaction in its slot.
 * `onEnd` is called even if that fails, unless the node stops.
 */
export function settle(
  deps: AgreedDeps,
  cells: AgreedCells,
  storageKey: Uint8Array,
  timeoutMs: number,
  onEnd: () => void,
): void {
  const request = { ...READING, storageKey, version: NO_VERSION, isRepeated: false, timeoutMs, isSettling: true };
  cells.propose(request, ({ state }) => {
    const slot = state === undefined ? undefined : agreed.decode(state)?.slot;
    if (slot === undefined) onEnd();
    else finish(deps, storageKey, slot, new RequestTime(deps.clock, timeoutMs), onEnd);
  });
}

/** Where the coordinator's reads and writes of agreed buckets enter. */
export const AGREEMENT: Pick<NodeAgreement, keyof Agreement> = { beginsRead: beginsAgreedRead, write: writeAgreed };

/**
 * Begins a linearizable read. Returns false if the read is refused, or if its level needs less than a majority of all
 * replicas, so that it may see an older value.
 */
function beginsAgreedRead(deps: AgreedDeps, request: ReadRequest, done: (outcome: ReadOutcome) => void): boolean {
  if (refusalToBegin(deps, request, deps.refusal()) !== undefined) return false;
  const place = locateAgreed(deps, request);
  const plan = planFor(request.level, place.replicas, hereOf(deps));
  if (plan.required < quorumOf(place.replicas.length)) return false;
  const onRead = (outcome: ReadOutcome) => {
    // A key that was deleted has a context, and is not lost.
    const isUnknown = outcome.ok && isEmptyContext(outcome.view.context);
    if (!isUnknown || !deps.lostData.covers(() => place.storageKey)) return done(outcome);
    const { replicas } = outcome;
    done({ ok: false, failure: { ...failureBeforeSending("data-lost", request.level, DATA_LOST_DETAIL), replicas } });
  };
  readAgreed(deps, request, place, plan, onRead);
  return true;
}

/** Where a cell lies. Replicas that are not connected count as down. */
function locateAgreed(deps: AgreedDeps, address: Parameters<typeof locate>[1]): RecordLocation {
  return withConnectedReplicas(deps, locate(deps, address));
}

interface AgreedReadRequest extends Omit<ReadRequest, "readRepair"> {
  /** The wait of a read that has met a lock. */
  readonly waiter?: SlotWaiter;
  /** The attempt that had not taken effect at a moment of this read: see transactions/lock-passing.ts. */
  readonly passes?: Stamp;
}

/** Makes a linearizable read. The plan must require at least a majority of all replicas. */
function readAgreed(
  deps: AgreedDeps,
  request: AgreedReadRequest,
  place: RecordLocation,
  plan: Plan | NoPlan,
  done: (outcome: ReadOutcome) => void,
): void {
  const known = request.isInParts === true ? deps.collections.agreedValue(place.storageKey) : undefined;
  if (plan.ok) new AgreedRead(deps, request, place, plan, done, known).begin();
  else done({ ok: false, failure: failureBeforeSending(plan.kind, request.level, plan.detail, plan) });
}

export class AgreedRead extends QuorumRequest<"prepare", ReadOutcome> {
  declare protected readonly deps: AgreedDeps;
  private readonly responses: AgreementResponse[] = [];
  private readonly reasons = new Map<NodeId, string>();

  constructor(
    deps: AgreedDeps,
    protected override readonly request: AgreedReadRequest,
    private readonly place: RecordLocation,
    plan: Plan,
    done: (outcome: ReadOutcome) => void,
    /** The read holds the value that it has named, because the cache may evict it meanwhile. */
    private readonly known?: CachedValue,
  ) {
    super(deps, request, plan, readOf(place.storageKey, known), done);
  }

  protected onReply(node: NodeId, reply: AgreementReply | Refused): void {
    if (this.calls.isFinished) return;
    const response = responseIn(reply);
    if (response?.status === "ok" || response?.status === "same") {
      this.responses.push(response);
      if (this.known !== undefined) this.onCompared(this.known, response.status === "same");
      return;
    }
    this.calls.setState(node, "failed");
    this.reasons.set(node, reasonOf(response, reply));
    this.onUncounted(node, reply);
  }

  protected override conditionalOn(nearReply: Reply): Conditional | undefined {
    return prepareLike(this.deps, this.question, nearReply);
  }

  private onCompared({ json }: CachedValue, isSame: boolean): void {
    this.deps.meter.count("murmur_conditional_reads_total", { outcome: isSame ? "same" : "changed" });
    if (isSame) this.takeRoom(json.bytes.length, "arrived");
  }

  protected received(): number {
    return this.responses.length;
  }

  /**
   * Plans the read again. With more replicas than before, a level such as TWO may be no majority any more, and becomes
   * QUORUM.
   */
  protected beginAgain(again: RestartOptions & Pick<AgreedReadRequest, "waiter" | "passes">): void {
    const { deps, request } = this;
    const place = locateAgreed(deps, request);
    const asked = planFor(request.level, place.replicas, hereOf(deps));
    const plan =
      asked.required < quorumOf(place.replicas.length) ? planFor("QUORUM", place.replicas, hereOf(deps)) : asked;
    readAgreed(deps, { ...request, ...again }, place, plan, this.done);
  }

  protected override reasonOf(node: NodeId): string {
    return this.reasons.get(node) as string;
  }

  protected respond(): void {
    const { responses, known } = this;
    const { current: latest, isDecided } = latestOf(responses, acceptorsOf(this.deps.ring, this.place.storageKey));
    const current = latest && known ? withKnownValue(latest, responses, known) : latest;
    if (this.request.isRescue) return this.succeed(current, this.deps.hybridClock.nowMs());
    if (isDue(current, this.deps.hybridClock.nowMs())) return this.askProposer();
    if (isDecided) return this.respondWith(current);
    if (this.plan.groups.some((group) => this.canReplaceLimping(group))) return this.readWithoutLimping();
    this.deps.meter.count("murmur_agreement_reads_settled_total");
    this.askProposer();
  }

  /** A replica with a slow disk lacks new values, which the others can show to be decided sooner than a proposer. */
  private readWithoutLimping(): void {
    const { deps, request, place } = this;
    const replicas = place.replicas.map((each) => (each.limps ? { ...each, limps: false, avoided: true } : each));
    const plan = planFor(this.plan.required, replicas, hereOf(deps));
    this.dropReplies();
    readAgreed(deps, { ...request, timeoutMs: this.calls.remainingMs }, place, plan, this.done);
  }

  private askProposer(): void {
    const { level } = this.request;
    const order = { wanted: READING, version: NO_VERSION, level, timeoutMs: this.calls.remainingMs };
    new ForwardedProposal(this.deps, this.place, order, (end) => {
      if ("failure" in end) this.done({ ok: false, failure: { ...end.failure, mayHaveApplied: false } });
      else this.respondWith(end.state);
    }).begin();
  }

  private pass(lock: Lock): void {
    const { deps } = this;
    const { attempt } = lock;
    this.dropReplies();
    const time = new RequestTime(deps.clock, this.calls.remainingMs);
    deps.agreement.firstKeyLooks.look(deps, lock, time, (progress) => {
      // With no time left, the wait fails at once, and aborts nothing.
      const mayLookAgain = progress === "late" && time.remainingMs > 2;
      if (mayLookAgain) return this.beginAgain({ timeoutMs: time.remainingMs });
      if (progress === "unknown" || progress === "late") return this.waitWithin(time, lock);
      if (progress === "open") return this.beginAgain({ timeoutMs: time.remainingMs, passes: attempt });
      // The coordinator may have hundreds of other locks to resolve first.
      resolve(deps, { storageKeys: [this.place.storageKey], attempt, isCommitted: true }, time, (failure) => {
        if (failure === undefined) this.beginAgain({ timeoutMs: time.remainingMs });
        else this.done({ ok: false, failure: { ...failure, mayHaveApplied: false } });
      });
    });
  }

  private waitFor(lock: Lock): void {
    this.dropReplies();
    this.waitWithin(new RequestTime(this.deps.clock, this.calls.remainingMs), lock);
  }

  private waitWithin(time: RequestTime, lock: Lock): void {
    const waiter = this.request.waiter ?? new SlotWaiter(this.deps, this.place.storageKey, time);
    waiter.wait(lock, (failure) => {
      if (failure === undefined) this.beginAgain({ timeoutMs: time.remainingMs, waiter });
      else this.done({ ok: false, failure });
    });
  }

  private respondWith(state: Agreed | undefined): void {
    const slot = state?.slot;
    // A lock without a change matters only if it holds up an expiry.
    const isExpiring = isDue(state, this.deps.hybridClock.nowMs());
    const mayBeOutdated = hasWaitingChange(slot) || isExpiring;
    // Another lock than the one that was met has come during this read, so the value below it is new enough.
    if (slot?.kind === "lock" && mayBeOutdated && this.request.waiter?.isWaitingFor(slot) !== false) {
      if (isExpiring || !isWorthPassing(this.deps, slot)) return this.waitFor(slot);
      if (compareStamps(slot.attempt, this.request.passes ?? NO_VERSION) !== 0) return this.pass(slot);
    }
    this.succeed(state, 0);
  }

  /** A value that is due at `nowMs` is hidden. At the time 0 none is due. */
  private succeed(state: Agreed | undefined, nowMs: number): void {
    const { deps, request, place } = this;
    const plain = agreed.view(state, nowMs);
    const transactedUs = state === undefined ? 0 : transactedUsOf(state);
    const whole = transactedUs === 0 ? plain : { contents: plain.contents, context: plain.context, transactedUs };
    const cached = state && request.isInParts === true && deps.collections.onAgreedValue(place.storageKey, state);
    const view = cached ? { ...whole, indexed: cached.json } : whole;
    this.done({ ok: true, view, replicas: this.calls.report(), repaired: [] });
  }
}

/** How often a change gets a new version because the cell was changed meanwhile. */
const VERSIONS_MAX = 8;

/** Changes one cell; `done` is called exactly once. */
export function writeAgreed(deps: AgreedDeps, request: WriteRequest, done: (outcome: WriteOutcome) => void): void {
  unlessPassed(deps, request, beginWrite, done);
}

function beginWrite(deps: AgreedDeps, request: WriteRequest, done: (outcome: WriteOutcome) => void): void {
  const refuse = (failure: Failure) => done({ ok: false, failure });
  const { op, level } = request;
  const refusal = refusalToStamp(deps, request);
  if (refusal !== undefined) return refuse(refusal);
  if (op.kind !== "put" && op.kind !== "delete" && op.kind !== "touch") {
    return refuse(failureBeforeSending("type-mismatch", level, `a register has no operation "${op.kind}"`));
  }
  if (request.id === undefined && request.attempt?.repeatedMs !== undefined)
    return refuse({ ...failureBeforeSending("timeout", level, UNSURE), mayHaveApplied: true });
  const place = withConnectedReplicas(deps, locate(deps, request));
  const plan = planFor("QUORUM", place.replicas, hereOf(deps), place.otherLayoutReplicas);
  const badLevel = levelRefusal(deps, request, place.replicas);
  if (badLevel !== undefined) return refuse(failureBeforeSending("bad-level", level, badLevel));
  if (!plan.ok) return refuse(failureBeforeSending(plan.kind, level, plan.detail, plan));
  const wanted = {
    op,
    condition: request.condition ?? READING.condition,
    upTo: op.kind === "delete" && request.takesLatest !== true ? lastStampOf(request.context) : undefined,
    fence: request.fence,
    id: request.id,
  };
  const write = new AgreedWrite(deps, request, place, wanted, done);
  const isConditional = wanted.condition.kind !== "always" || wanted.fence !== undefined;
  const droppedUs = versionsAboveUs(deps.ring.topology.drops, request.bucket);
  const begin = () => write.send(Math.max(highestTimeUs(request.context), droppedUs));
  if (isConditional && deps.lostData.covers(() => place.storageKey)) write.ifKnown(begin);
  else begin();
}

/** Why a write may not have its level, if so: a majority of all replicas decides, and no other number. */
function levelRefusal(deps: AgreedDeps, { level }: WriteRequest, replicas: readonly ReplicaNode[]): string | undefined {
  const here = hereOf(deps);
  const asked = planFor(level, replicas, here);
  const isSpread = replicas.some(({ datacenter }) => datacenter !== replicas[0]?.datacenter);
  // A local level promises to wait for one datacenter alone, which holds only if all replicas are in the same one.
  const isTooNear = (level === "LOCAL_ONE" || level === "LOCAL_QUORUM") && isSpread;
  // Any majority decides. It may lack a majority of one datacenter.
  const isApart = level === "EACH_QUORUM" && isSpread;
  const isBeyond = isApart || asked.required > quorumOf(replicas.length);
  if (level !== "ANY" && !isTooNear && !isBeyond) return undefined;
  return `the writes of an agreed bucket are decided by a majority of all replicas; use QUORUM, not ${level}`;
}

class AgreedWrite {
  private readonly time: RequestTime;
  private tries = 0;
  private waiter: SlotWaiter | undefined;

  constructor(
    private readonly deps: AgreedDeps,
    private readonly request: WriteRequest,
    private readonly place: RecordLocation,
    private wanted: AgreedRequest,
    private readonly done: (outcome: WriteOutcome) => void,
  ) {
    this.time = new RequestTime(deps.clock, request.timeoutMs);
  }

  /**
   * Calls `begin` only if the key has a state. This is for a key whose replicas have all lost their disks: without a
   * state now, it may have had a value or a higher fencing token, and nobody can tell whether the condition holds.
   */
  ifKnown(begin: () => void): void {
    this.readPresent((state) => {
      if ((state?.version.timeUs ?? 0) === 0) this.fail("data-lost", DATA_LOST_DETAIL);
      else begin();
    });
  }

  private readPresent(onState: (state: Agreed | undefined) => void): void {
    const { level } = this.request;
    const order = { wanted: READING, version: NO_VERSION, level, timeoutMs: this.time.remainingMs };
    new ForwardedProposal(this.deps, this.place, order, (end) => {
      if ("failure" in end) this.done({ ok: false, failure: end.failure });
      else onState(end.state);
    }).begin();
  }

  send(aboveUs: number): void {
    this.tries++;
    this.deps.hybridClock.tick(aboveUs, (version) => {
      if (version === undefined)
        return this.fail("disk-full", "this node cannot give the write a timestamp, because its disk is full");
      const purpose = purposeOfWrite(this.deps, this.place.storageKey);
      if (this.needsId(purpose)) this.wanted = { ...this.wanted, id: idFromVersion(version) };
      const { wanted, request, time } = this;
      const order = { wanted, version, level: request.level, timeoutMs: time.remainingMs, purpose };
      new ForwardedProposal(this.deps, this.place, order, (end, calls) => {
        if ("failure" in end) this.done({ ok: false, failure: end.failure });
        else if (end.status === "locked" && end.state?.slot !== undefined) this.waitFor(end.state.slot, version);
        else if (end.status === "overtaken") this.onOvertaken(version, end.state?.version ?? NO_VERSION);
        else this.onDecided(end, calls);
      }).begin();
    });
  }

  /**
   * Without an id, a write that a second proposer outbids may never learn its outcome. Where rivals are rare, a plain
   * delete gets none, because with one it would leave a tombstone for each key that does not exist.
   */
  private needsId(purpose: Purpose): boolean {
    const { id, op, condition } = this.wanted;
    if (id !== undefined) return false;
    if (purpose === "far-write") return true;
    if (op?.kind === "delete" && condition.kind === "always") return false;
    const { self, ring, agreement, replicaLag } = this.deps;
    // Coordinators do not all notice a lag at the same moment.
    const first = this.place.replicas[0]?.node;
    if (first !== undefined && replicaLag.isSuspect(first)) return true;
    if (first === self && replicaLag.areAllLateIn(ring.datacenterOf(self))) return true;
    return agreement.lastProposers.expectsTakeovers(bucketIn(this.place.storageKey));
  }

  private waitFor(lock: Slot, version: Stamp): void {
    // The deadline limits these tries.
    this.tries = 0;
    this.waiter ??= new SlotWaiter(this.deps, this.place.storageKey, this.time, version);
    this.waiter.wait(lock, (failure) => {
      if (failure === undefined) this.send(Math.max(version.timeUs, lock.attempt.timeUs));
      else this.done({ ok: false, failure });
    });
  }

  private onOvertaken(version: Stamp, present: Stamp): void {
    this.deps.hybridClock.observe(present);
    if (this.tries >= VERSIONS_MAX) return this.fail("timeout", "others changed this key all the time", false);
    // With an id, the proposer can give the write a new version itself.
    this.wanted = { ...this.wanted, id: this.wanted.id ?? idFromVersion(version) };
    this.send(present.timeUs);
  }

  private onDecided(end: Exclude<ProposalEnd, { failure: Failure }>, calls: ReplicaCalls): void {
    const { status, state, version = NO_VERSION } = end;
    const present = state?.version ?? NO_VERSION;
    if (status === "done") this.renewCachedValue();
    const { op } = this.wanted;
    if (status === "done" && op?.kind === "touch") return this.onTouched(state, op.expiry, calls);
    if (status === "done") return this.done({ ok: true, context: contextOf(version), replicas: calls.report() });
    const kind = status === "id-reused" || status === "fenced" ? status : "unmet";
    const detail = kind === "unmet" ? unmetText(this.wanted.condition, state) : REFUSAL_DETAILS[kind];
    const failure = failureBeforeSending(kind, this.request.level, detail);
    this.done({ ok: false, failure: { ...failure, context: contextOf(present), replicas: calls.report() } });
  }

  /** The next read of a cached collection then need not fetch what this node has just written. */
  private renewCachedValue(): void {
    const { collections } = this.deps;
    const { storageKey } = this.place;
    const { op } = this.request;
    if (op.kind === "put" && collections.agreedValue(storageKey)) collections.onAgreedValue(storageKey, op);
  }

  /** The state is an outline, so the view tells only whether there is a value, and when it expires. */
  private onTouched(state: Agreed | undefined, expiry: Expiry, calls: ReplicaCalls): void {
    const refusal = touchRefusal(state, expiry);
    if (refusal !== undefined) return this.fail(refusal.kind, refusal.detail);
    const view = agreed.view(state, 0);
    this.done({ ok: true, context: view.context, view, replicas: calls.report() });
  }

  private fail(kind: FailureKind, detail: string, mayHaveApplied = false): void {
    const failure = failureBeforeSending(kind, this.request.level, detail);
    this.done({ ok: false, failure: { ...failure, mayHaveApplied } });
  }
}

/**
 * The detail for a repeated change without an id: clocks do not tell exactly enough whether it was made. Our client
 * sends an id with each change.
 */
const UNSURE =
  "this change was sent before, and may have been made: read the key, or send an Idempotency-Key with each change";
