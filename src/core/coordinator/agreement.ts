/**
 * Reads and writes of agreed buckets, as the coordinator of a client's request.
 *
 * A read asks a majority of the owners what they have, and writes nothing. If the state with the highest ballot is
 * decided, it is the answer. That costs what any QUORUM read costs, and it is linearizable. Otherwise a change is under way
 * or was left half done, and the read queues up behind it.
 *
 * A write goes to the first owner in preference order that is up, where the changes of the cell queue (agreed-cells.ts).
 */

import { RequestTime } from "../../util/request-time.js";
import { type Agreed, agreed, contextOf, NO_VERSION } from "../crdt/agreed.js";
import { highestTimeUs, lastStampOf } from "../crdt/causal-context.js";
import type { Stamp } from "../crdt/stamp.js";
import type { NodeId } from "../ports.js";
import type {
  AgreedRequest,
  AgreementAnswer,
  AgreementReply,
  Propose,
  ProposeReply,
} from "../rpc/agreement-messages.js";
import type { Refused } from "../rpc/messages.js";
import type { AgreedCells } from "./agreed-cells.js";
import {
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
  refusalOf,
  type WriteOutcome,
  type WriteRequest,
} from "./coordinator.js";
import { acceptorsOf, answerIn, latestOf, reasonOf } from "./proposer.js";
import { type NoPlan, type Owner, type Plan, planFor, quorumOf } from "./quorum.js";
import { QuorumRequest, ReplicaCalls } from "./quorum-request.js";

/** Whether the changes of a bucket are agreed on. */
export function isAgreed(parts: Pick<CoordinatorParts, "latticeOf">, bucket: string): boolean {
  return parts.latticeOf(bucket).tag === agreed.tag;
}

/** Brings a cell to a decided state, if it has one that is only accepted. */
export function settle(cells: AgreedCells, row: Uint8Array, timeoutMs: number): void {
  cells.propose({ ...READING, row, version: NO_VERSION, isRepeated: false, timeoutMs }, () => {});
}

/** Where a cell lies. Owners that are not connected, or run an earlier release, count as down. */
export function locateAgreed(parts: CoordinatorParts, address: Parameters<typeof locate>[1]): RowLocation {
  const { row, owners, otherLayoutOwners } = locate(parts, address);
  const ifAble = (owner: Owner) => ({ ...owner, alive: owner.alive && parts.canAgree(owner.node) });
  return { row, owners: owners.map(ifAble), otherLayoutOwners: otherLayoutOwners?.map(ifAble) };
}

const READING: AgreedRequest = {
  op: undefined,
  condition: { kind: "always" },
  upTo: undefined,
  fence: undefined,
  id: undefined,
};

type AgreedReadRequest = Omit<ReadRequest, "readRepair">;

/** Makes a linearizable read. The plan must require at least a majority of all owners. */
export function readAgreed(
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
  protected beginAgain(again: RestartOptions): void {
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
    if (isDecided) return this.answerWith(current);
    this.parts.meter.count("murmur_agreement_reads_settled_total");
    const order = {
      wanted: READING,
      version: NO_VERSION,
      level: this.request.level,
      deadlineMs: this.calls.remainingMs,
    };
    new ForwardedProposal(this.parts, this.place, order, (end) => {
      if ("failure" in end) this.done({ ok: false, failure: { ...end.failure, mayHaveApplied: false } });
      else this.answerWith(end.state);
    }).begin();
  }

  private answerWith(state: Agreed | undefined): void {
    this.done({ ok: true, view: agreed.view(state, 0), replicas: this.calls.report(), repaired: [] });
  }
}

interface ProposalInput {
  readonly wanted: AgreedRequest;
  readonly version: Stamp;
  readonly level: ReadRequest["level"];
  readonly deadlineMs: number;
}

type ProposalEnd =
  | { readonly failure: Failure }
  | (Omit<ProposeReply, "state"> & { readonly state: Agreed | undefined });

/**
 * Forwards a change to one owner, which proposes it. If that owner refuses or goes down, the next one gets it. Both may
 * then be working on it: the version tells each whether the other has made the change.
 */
class ForwardedProposal {
  private readonly calls: ReplicaCalls;
  private readonly candidates: NodeId[];
  /** The owners that were asked and may still be working on the change. */
  private readonly undecided = new Set<NodeId>();
  private isRepeated = false;
  private mayHaveApplied = false;
  private detail = "";

  constructor(
    private readonly parts: CoordinatorParts,
    private readonly place: RowLocation,
    private readonly order: ProposalInput,
    private readonly done: (end: ProposalEnd, calls: ReplicaCalls) => void,
  ) {
    this.candidates = place.owners.flatMap(({ node, alive }) => (alive ? [node] : []));
    this.calls = new ReplicaCalls(parts, order.deadlineMs, () => this.fail("timeout"));
  }

  begin(): void {
    this.askNext();
  }

  private askNext(): void {
    const node = this.candidates.shift();
    if (node === undefined) {
      if (this.undecided.size === 0) this.fail("unavailable");
      return;
    }
    // The owner has gone down since this request began. Asking it in vain would leave the outcome open.
    if (!this.parts.isAlive(node)) return this.askNext();
    const { wanted, version } = this.order;
    const { remainingMs } = this.calls;
    const isRepeated = this.isRepeated && wanted.op !== undefined;
    this.undecided.add(node);
    const propose: Propose = {
      kind: "propose",
      row: this.place.row,
      version,
      isRepeated,
      timeoutMs: remainingMs,
      ...wanted,
    };
    this.calls.ask(node, "first", propose, (reply) => this.onReply(node, reply));
    this.watch(node);
  }

  /**
   * Asks the next owner when this one goes down. While it is up it may have a long queue, and a second proposer would make
   * that worse.
   */
  private watch(node: NodeId): void {
    this.calls.after(this.parts.limits.mintRepeatAfterMs, () => {
      if (!this.undecided.has(node)) return;
      if (this.parts.isAlive(node) || this.parts.isDraining?.(node)) return this.watch(node);
      this.isRepeated = true;
      this.askNext();
    });
  }

  private onReply(node: NodeId, reply: ProposeReply | Refused | undefined): void {
    // No reply: the deadline ends the request.
    if (reply === undefined || this.calls.isFinished) return;
    if (reply.kind !== "refused" && reply.status === "timeout") {
      this.mayHaveApplied ||= reply.mayHaveApplied;
      this.undecided.delete(node);
      this.detail = reply.detail;
      return this.fail("timeout");
    }
    if (reply.kind === "refused" || reply.status === "failed") {
      const hasTried = reply.kind !== "refused" && reply.mayHaveApplied;
      this.mayHaveApplied ||= hasTried;
      this.isRepeated ||= hasTried;
      this.detail = reply.kind === "refused" ? `${node} refused (${reply.reason})` : reply.detail;
      this.calls.setState(node, "failed");
      this.undecided.delete(node);
      return this.askNext();
    }
    const isSure = reply.status === "done" || (!this.isRepeated && this.undecided.size === 1);
    if (reply.status === "unknown" || !isSure) {
      this.mayHaveApplied = true;
      return this.fail("timeout", UNKNOWN);
    }
    this.calls.finish();
    this.done({ ...reply, state: stateIn(reply) }, this.calls);
  }

  private fail(kind: FailureKind, detail?: string): void {
    const { owners } = this.place;
    const required = quorumOf(owners.length);
    const alive = owners.filter((owner) => owner.alive).length;
    const isOpen = this.undecided.size > 0 || this.mayHaveApplied;
    const waited = `no majority of the replicas reached consensus in ${Math.round(this.order.deadlineMs)} ms`;
    const failure = {
      kind: isOpen ? ("timeout" as const) : kind,
      detail: detail ?? (this.detail === "" ? waited : `no majority of the replicas reached consensus: ${this.detail}`),
      level: this.order.level,
      required,
      received: 0,
      alive,
      mayHaveApplied: isOpen,
    };
    this.calls.finish();
    this.done({ failure: { ...failure, replicas: this.calls.report() } }, this.calls);
  }
}

const UNKNOWN =
  "a replica went down with this change, which may have been made and replaced since; send an Idempotency-Key to be sure";

function stateIn({ state }: ProposeReply): Agreed | undefined {
  return state === undefined ? undefined : agreed.decode(state);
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
  const refusal = refusalOf(parts, request, parts.stampRefusal());
  if (refusal !== undefined) return refuse(refusal);
  if (op.kind !== "put" && op.kind !== "delete") {
    return refuse(failureBeforeSending("type-mismatch", level, `a register has no operation "${op.kind}"`));
  }
  if (request.id === undefined && request.attempt?.repeatedMs !== undefined)
    return refuse({ ...failureBeforeSending("timeout", level, UNSURE), mayHaveApplied: true });
  const place = locateAgreed(parts, request);
  const old = locate(parts, request).owners.filter(({ node, alive }) => alive && parts.isBeforeAgreement(node));
  if (old.length > 0) return refuse(failureBeforeSending("unavailable", level, earlierReleaseText(old)));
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
  const write = new AgreedWrite(parts, request, place, { ...wanted, op }, done);
  const isConditional = wanted.condition.kind !== "always" || wanted.fence !== undefined;
  const begin = () => write.send(highestTimeUs(request.context));
  if (isConditional && parts.lostData.covers(() => place.row)) write.ifKnown(begin);
  else begin();
}

function earlierReleaseText(old: readonly Owner[]): string {
  const names = old.map(({ node }) => node).join(", ");
  return `${names} cannot take part in consensus yet: it runs an earlier release and has to be updated, or has just started`;
}

/** Why a write may not have its level, if so: a majority of all owners decides, and no other number. */
function levelRefusal(parts: CoordinatorParts, { level }: WriteRequest, owners: readonly Owner[]): string | undefined {
  const asked = planFor(level, owners, hereOf(parts));
  const isLocal = level === "ANY" || (typeof level === "string" && level.startsWith("LOCAL_"));
  // Any majority decides. It may lack a majority of one datacenter.
  const isApart = level === "EACH_QUORUM" && owners.some(({ datacenter }) => datacenter !== owners[0]?.datacenter);
  const isBeyond = isApart || (!isLocal && asked.required > quorumOf(owners.length));
  if (!isLocal && !isBeyond) return undefined;
  return `the writes of an agreed bucket are decided by a majority of all replicas; use QUORUM, not ${level}`;
}

class AgreedWrite {
  private readonly time: RequestTime;
  private tries = 0;

  constructor(
    private readonly parts: CoordinatorParts,
    private readonly request: WriteRequest,
    private readonly place: RowLocation,
    private readonly wanted: AgreedRequest,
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
    const order = {
      wanted: READING,
      version: NO_VERSION,
      level: this.request.level,
      deadlineMs: this.time.remainingMs,
    };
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
      const order = { wanted: this.wanted, version, level: this.request.level, deadlineMs: this.time.remainingMs };
      new ForwardedProposal(this.parts, this.place, order, (end, calls) => {
        if ("failure" in end) this.done({ ok: false, failure: end.failure });
        else this.onDecided(end, calls);
      }).begin();
    });
  }

  private onDecided(end: Exclude<ProposalEnd, { failure: Failure }>, calls: ReplicaCalls): void {
    const { status, state, version = NO_VERSION } = end;
    const present = state?.version ?? NO_VERSION;
    if (status === "done") return this.done({ ok: true, context: contextOf(version), replicas: calls.report() });
    if (status === "overtaken") {
      this.parts.hybridClock.observe(present);
      if (this.tries >= VERSIONS_MAX) return this.fail("timeout", "others changed this key all the time", false);
      return this.send(present.timeUs);
    }
    const kind = status === "id-reused" || status === "fenced" ? status : "unmet";
    const detail = kind === "unmet" ? unmetText(this.wanted, state) : DETAILS[kind];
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

function unmetText({ condition }: AgreedRequest, state: Agreed | undefined): string {
  if (state?.tombstone !== false) return "the key has no value";
  return condition.kind === "absent" ? "the key has a value already" : "the key has another version now";
}

const DETAILS = {
  fenced: "the key has seen a higher fencing token: another holder has the lock now",
  "id-reused": "this Idempotency-Key was used for another operation on this key: use a new one",
} as const;
