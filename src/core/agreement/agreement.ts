/**
 * Reads and writes of agreed buckets, as the coordinator of a client's request.
 *
 * A read asks a majority of the owners what they have, and writes nothing. If the state with the highest ballot is
 * decided, it is the answer. That costs what any QUORUM read costs, and it is linearizable. Otherwise a change is under way
 * or was left half done, and the read queues up behind it. It does the same if the value is due to expire (expire.ts).
 *
 * A write goes to the key's proposer (last-proposers.ts), where the changes of the cell queue (agreed-cells.ts).
 *
 * Both wait for the lock of a transaction, and finish that if it takes too long (transaction-finish.ts).
 */

import { RequestTime } from "../../util/request-time.js";
import {
  type Agreement,
  type CoordinatorParts,
  DATA_LOST_DETAIL,
  type Failure,
  type FailureKind,
  failureBeforeSending,
  hereOf,
  locate,
  type ReadOutcome,
  type ReadRequest,
  type RestartOptions,
  type RowLocation,
  refusalToBegin,
  type WriteOutcome,
  type WriteRequest,
} from "../coordinator/coordinator.js";
import { type NoPlan, type Owner, type Plan, planFor, quorumOf } from "../coordinator/quorum.js";
import { QuorumRequest, type ReplicaCalls } from "../coordinator/quorum-request.js";
import { type Agreed, agreed, contextOf, NO_VERSION } from "../crdt/agreed.js";
import { isDue } from "../crdt/agreed-expiry.js";
import { highestTimeUs, isEmptyContext, lastStampOf } from "../crdt/causal-context.js";
import { hasWaitingChange, type Lock, type Slot } from "../crdt/slot.js";
import type { Stamp } from "../crdt/stamp.js";
import type { NodeId } from "../ports.js";
import { bucketOfRow } from "../replica/rows.js";
import { versionsAboveUs } from "../ring/generations.js";
import type { AgreedRequest, AgreementAnswer, AgreementReply, ProposeReply } from "../rpc/agreement-messages.js";
import type { Refused } from "../rpc/messages.js";
import { answerIn, reasonOf } from "./acceptor-replies.js";
import type { AgreedCells } from "./agreed-cells.js";
import { REFUSAL_DETAILS, unmetText } from "./agreed-rules.js";
import { ForwardedProposal, type ProposalEnd, READING, withAbleOwners } from "./forwarded-proposal.js";
import { acceptorsOf, latestOf } from "./proposer.js";
import { idFromVersion } from "./restamp.js";
import { finish, SlotWaiter } from "./transactions/transaction-finish.js";

/** Reads a cell as its proposer. That decides a state which is only accepted, and the expiry of a value that is due. */
export function proposeRead(
  cells: AgreedCells,
  row: Uint8Array,
  timeoutMs: number,
  done: (reply: ProposeReply) => void,
): void {
  cells.propose({ ...READING, row, version: NO_VERSION, isRepeated: false, timeoutMs }, done);
}

/** Brings a cell to a decided state, if it has one that is only accepted, and finishes the transaction in its slot. */
export function settle(parts: CoordinatorParts, cells: AgreedCells, row: Uint8Array, timeoutMs: number): void {
  proposeRead(cells, row, timeoutMs, ({ state }) => {
    const slot = state === undefined ? undefined : agreed.decode(state)?.slot;
    if (slot !== undefined) finish(parts, row, slot, new RequestTime(parts.clock, timeoutMs), () => {});
  });
}

/** Where the coordinator's reads and writes of agreed buckets enter. */
export const AGREEMENT: Agreement = { beginsRead: beginsAgreedRead, write: writeAgreed };

/**
 * Begins a linearizable read. Returns false if the read is refused, or if its level needs less than a majority of all
 * owners, so that it may see an older value.
 */
function beginsAgreedRead(
  parts: CoordinatorParts,
  request: ReadRequest,
  done: (outcome: ReadOutcome) => void,
): boolean {
  if (refusalToBegin(parts, request, parts.refusal()) !== undefined) return false;
  const place = locateAgreed(parts, request);
  const plan = planFor(request.level, place.owners, hereOf(parts));
  if (plan.required < quorumOf(place.owners.length)) return false;
  const onRead = (outcome: ReadOutcome) => {
    // A key that was deleted has a context, and is not lost.
    const isUnknown = outcome.ok && isEmptyContext(outcome.view.context);
    if (!isUnknown || !parts.lostData.covers(() => place.row)) return done(outcome);
    const { replicas } = outcome;
    done({ ok: false, failure: { ...failureBeforeSending("data-lost", request.level, DATA_LOST_DETAIL), replicas } });
  };
  readAgreed(parts, request, place, plan, onRead);
  return true;
}

/** Where a cell lies. Owners that are not connected, or run an earlier release, count as down. */
function locateAgreed(parts: CoordinatorParts, address: Parameters<typeof locate>[1]): RowLocation {
  return withAbleOwners(parts, locate(parts, address));
}

interface AgreedReadRequest extends Omit<ReadRequest, "readRepair"> {
  /** The wait of a read that has met a lock. */
  readonly waiter?: SlotWaiter;
}

/** Makes a linearizable read. The plan must require at least a majority of all owners. */
function readAgreed(
  parts: CoordinatorParts,
  request: AgreedReadRequest,
  place: RowLocation,
  plan: Plan | NoPlan,
  done: (outcome: ReadOutcome) => void,
): void {
  if (plan.ok) new AgreedRead(parts, request, place, plan, done).begin();
  else done({ ok: false, failure: failureBeforeSending(plan.kind, request.level, plan.detail, plan) });
}

export class AgreedRead extends QuorumRequest<"prepare", ReadOutcome> {
  private readonly answers: AgreementAnswer[] = [];
  private readonly reasons = new Map<NodeId, string>();

  constructor(
    parts: CoordinatorParts,
    protected override readonly request: AgreedReadRequest,
    private readonly place: RowLocation,
    plan: Plan,
    done: (outcome: ReadOutcome) => void,
  ) {
    super(parts, request, plan, { kind: "prepare", rows: [{ row: place.row, ballot: undefined }] }, done);
  }

  protected onReply(node: NodeId, reply: AgreementReply | Refused): void {
    if (this.calls.isFinished) return;
    const answer = answerIn(reply);
    if (answer?.status === "ok") {
      this.answers.push(answer);
      return;
    }
    this.calls.setState(node, "failed");
    this.reasons.set(node, reasonOf(answer, reply));
    this.onUncounted(node, reply);
  }

  protected received(): number {
    return this.answers.length;
  }

  /**
   * Plans the read anew. With more owners than before, a level such as TWO may be no majority any more, and becomes
   * QUORUM.
   */
  protected beginAgain(again: RestartOptions & Pick<AgreedReadRequest, "waiter">): void {
    const { parts, request } = this;
    const place = locateAgreed(parts, request);
    const asked = planFor(request.level, place.owners, hereOf(parts));
    const plan =
      asked.required < quorumOf(place.owners.length) ? planFor("QUORUM", place.owners, hereOf(parts)) : asked;
    readAgreed(parts, { ...request, ...again }, place, plan, this.done);
  }

  protected override reasonOf(node: NodeId): string {
    return this.reasons.get(node) as string;
  }

  protected answer(): void {
    const { current, isDecided } = latestOf(this.answers, acceptorsOf(this.parts.ring, this.place.row));
    if (isDue(current, this.parts.hybridClock.nowMs())) return this.askProposer();
    if (isDecided) return this.answerWith(current);
    this.parts.meter.count("murmur_agreement_reads_settled_total");
    this.askProposer();
  }

  private askProposer(): void {
    const { level } = this.request;
    const order = { wanted: READING, version: NO_VERSION, level, deadlineMs: this.calls.remainingMs };
    new ForwardedProposal(this.parts, this.place, order, (end) => {
      if ("failure" in end) this.done({ ok: false, failure: { ...end.failure, mayHaveApplied: false } });
      else this.answerWith(end.state);
    }).begin();
  }

  private waitFor(lock: Lock): void {
    this.dropReplies();
    const time = new RequestTime(this.parts.clock, this.calls.remainingMs);
    const waiter = this.request.waiter ?? new SlotWaiter(this.parts, this.place.row, time);
    waiter.wait(lock, (failure) => {
      if (failure === undefined) this.beginAgain({ deadlineMs: time.remainingMs, waiter });
      else this.done({ ok: false, failure });
    });
  }

  private answerWith(state: Agreed | undefined): void {
    const slot = state?.slot;
    // A lock without a change matters only if it holds up an expiry.
    const mayBeOutdated = hasWaitingChange(slot) || isDue(state, this.parts.hybridClock.nowMs());
    // Another lock than the one that was met has come during this read, so the value below it is new enough.
    if (slot?.kind === "lock" && mayBeOutdated && this.request.waiter?.isWaitingFor(slot) !== false)
      return this.waitFor(slot);
    this.done({ ok: true, view: agreed.view(state, 0), replicas: this.calls.report(), repaired: [] });
  }
}

/** How often a change gets a new version because the cell was changed meanwhile. */
const VERSIONS_MAX = 8;

/** Changes one cell; `done` is called exactly once. */
export function writeAgreed(
  parts: CoordinatorParts,
  request: WriteRequest,
  done: (outcome: WriteOutcome) => void,
): void {
  const refuse = (failure: Failure) => done({ ok: false, failure });
  const { op, level } = request;
  const refusal = refusalToBegin(parts, request, parts.stampRefusal());
  if (refusal !== undefined) return refuse(refusal);
  if (op.kind !== "put" && op.kind !== "delete") {
    return refuse(failureBeforeSending("type-mismatch", level, `a register has no operation "${op.kind}"`));
  }
  if (request.id === undefined && request.attempt?.repeatedMs !== undefined)
    return refuse({ ...failureBeforeSending("timeout", level, UNSURE), mayHaveApplied: true });
  const located = locate(parts, request);
  const place = withAbleOwners(parts, located);
  const old = located.owners.filter(({ node, alive }) => alive && parts.isBeforeAgreement(node));
  if (old.length > 0) return refuse(failureBeforeSending("unavailable", level, earlierReleaseText(old)));
  const tooEarly = op.kind === "put" && op.expiresAtMs !== undefined ? parts.expiryRefusal() : undefined;
  if (tooEarly !== undefined) return refuse(failureBeforeSending("unavailable", level, tooEarly));
  const plan = planFor("QUORUM", place.owners, hereOf(parts), place.otherLayoutOwners);
  const badLevel = levelRefusal(parts, request, place.owners);
  if (badLevel !== undefined) return refuse(failureBeforeSending("bad-level", level, badLevel));
  if (!plan.ok) return refuse(failureBeforeSending(plan.kind, level, plan.detail, plan));
  const wanted = {
    op,
    condition: request.condition ?? READING.condition,
    upTo: op.kind === "delete" && request.takesLatest !== true ? lastStampOf(request.context) : undefined,
    fence: request.fence,
    id: request.id,
  };
  const write = new AgreedWrite(parts, request, place, wanted, done);
  const isConditional = wanted.condition.kind !== "always" || wanted.fence !== undefined;
  const droppedUs = versionsAboveUs(parts.ring.topology.drops, request.bucket);
  const begin = () => write.send(Math.max(highestTimeUs(request.context), droppedUs));
  if (isConditional && parts.lostData.covers(() => place.row)) write.ifKnown(begin);
  else begin();
}

function earlierReleaseText(old: readonly Owner[]): string {
  const names = old.map(({ node }) => node).join(", ");
  return `${names} cannot take part in consensus yet: it runs an earlier release and has to be updated, or has just started`;
}

/** Why a write may not have its level, if so: a majority of all owners decides, and no other number. */
function levelRefusal(parts: CoordinatorParts, { level }: WriteRequest, owners: readonly Owner[]): string | undefined {
  const here = hereOf(parts);
  const asked = planFor(level, owners, here);
  // A local level promises not to wait for another datacenter, which holds only if all owners are in this one.
  const isLocal = level === "LOCAL_ONE" || level === "LOCAL_QUORUM";
  const isTooNear = isLocal && owners.some(({ datacenter }) => datacenter !== here.datacenter);
  // Any majority decides. It may lack a majority of one datacenter.
  const isApart = level === "EACH_QUORUM" && owners.some(({ datacenter }) => datacenter !== owners[0]?.datacenter);
  const isBeyond = isApart || asked.required > quorumOf(owners.length);
  if (level !== "ANY" && !isTooNear && !isBeyond) return undefined;
  return `the writes of an agreed bucket are decided by a majority of all replicas; use QUORUM, not ${level}`;
}

class AgreedWrite {
  private readonly time: RequestTime;
  private tries = 0;
  private waiter: SlotWaiter | undefined;

  constructor(
    private readonly parts: CoordinatorParts,
    private readonly request: WriteRequest,
    private readonly place: RowLocation,
    private wanted: AgreedRequest,
    private readonly done: (outcome: WriteOutcome) => void,
  ) {
    this.time = new RequestTime(parts.clock, request.deadlineMs);
  }

  /**
   * Calls `begin` only if the key has a state. This is for a key whose owners have all lost their disks: without a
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
    const order = { wanted: READING, version: NO_VERSION, level, deadlineMs: this.time.remainingMs };
    new ForwardedProposal(this.parts, this.place, order, (end) => {
      if ("failure" in end) this.done({ ok: false, failure: end.failure });
      else onState(end.state);
    }).begin();
  }

  send(aboveUs: number): void {
    this.tries++;
    this.parts.hybridClock.tick(aboveUs, (version) => {
      if (version === undefined)
        return this.fail("disk-full", "this node cannot give the write a timestamp, because its disk is full");
      if (this.needsId) this.wanted = { ...this.wanted, id: idFromVersion(version) };
      const order = { wanted: this.wanted, version, level: this.request.level, deadlineMs: this.time.remainingMs };
      new ForwardedProposal(this.parts, this.place, order, (end, calls) => {
        if ("failure" in end) this.done({ ok: false, failure: end.failure });
        else if (end.status === "locked" && end.state?.slot !== undefined) this.waitFor(end.state.slot, version);
        else if (end.status === "overtaken") this.onOvertaken(version, end.state?.version ?? NO_VERSION);
        else this.onDecided(end, calls);
      }).begin();
    });
  }

  /**
   * Without an id, a write that a second proposer outbids may never learn its outcome. A plain delete gets none, because
   * with one it would leave a tombstone for each key that does not exist.
   */
  private get needsId(): boolean {
    const { id, op, condition } = this.wanted;
    if (id !== undefined || (op?.kind === "delete" && condition.kind === "always")) return false;
    return this.parts.lastProposers.expectsTakeovers(bucketOfRow(this.place.row));
  }

  private waitFor(lock: Slot, version: Stamp): void {
    // The deadline limits these tries.
    this.tries = 0;
    this.waiter ??= new SlotWaiter(this.parts, this.place.row, this.time, version);
    this.waiter.wait(lock, (failure) => {
      if (failure === undefined) this.send(Math.max(version.timeUs, lock.attempt.timeUs));
      else this.done({ ok: false, failure });
    });
  }

  private onOvertaken(version: Stamp, present: Stamp): void {
    this.parts.hybridClock.observe(present);
    if (this.tries >= VERSIONS_MAX) return this.fail("timeout", "others changed this key all the time", false);
    // With an id, the proposer can give the write a new version itself.
    this.wanted = { ...this.wanted, id: this.wanted.id ?? idFromVersion(version) };
    this.send(present.timeUs);
  }

  private onDecided(end: Exclude<ProposalEnd, { failure: Failure }>, calls: ReplicaCalls): void {
    const { status, state, version = NO_VERSION } = end;
    const present = state?.version ?? NO_VERSION;
    if (status === "done") return this.done({ ok: true, context: contextOf(version), replicas: calls.report() });
    const kind = status === "id-reused" || status === "fenced" ? status : "unmet";
    const detail = kind === "unmet" ? unmetText(this.wanted.condition, state) : REFUSAL_DETAILS[kind];
    const failure = failureBeforeSending(kind, this.request.level, detail);
    this.done({ ok: false, failure: { ...failure, context: contextOf(present), replicas: calls.report() } });
  }

  private fail(kind: FailureKind, detail: string, mayHaveApplied = false): void {
    const failure = failureBeforeSending(kind, this.request.level, detail);
    this.done({ ok: false, failure: { ...failure, mayHaveApplied } });
  }
}

/**
 * The detail for a repeated change without an id: clocks do not tell exactly enough whether it was made. Clients of
 * this release send an id with each change.
 */
const UNSURE =
  "this change was sent before, and may have been made: read the key, or send an Idempotency-Key with each change";
