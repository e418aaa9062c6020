/**
 * Brings requests for one cell to agreement: the proposer of Paxos (Lamport 1998), for the state of one register (Rystsov,
 * "CASPaxos", 2018).
 *
 *   prepare   a majority promises to accept nothing under a lower ballot, and tells what it has. The state with the
 *             highest ballot is current, and the requests make the next one of it (agreed-change.ts)
 *   accept    once a majority has accepted the next state, it is decided, and the clients get their answers
 *   merge     the decided state goes into the rows of all owners (late-merges.ts), unless it only adds a lock
 *
 * With each state, the owners promise the ballot of the proposer's next change too. So that change begins with `accept`,
 * and takes one round trip.
 *
 * While the cell moves, the owners of one layout promise, and a majority in each of the two must accept. A ballot belongs
 * to one step of the topology: in the next one the proposer begins again.
 *
 * Two rules are easily broken:
 * - "Nothing changes" is answered only if the current state is decided, and no state of these requests is on its way.
 *   Otherwise a later reader could find another answer, with no write in between. So the current state is confirmed first.
 * - A state that was sent may be decided later, by another proposer that finds it. So a request goes on only if the present
 *   version shows that it was not made.
 */

import { timeLeftMs } from "../../util/request-time.js";
import { fraction } from "../../util/seeded-random.js";
import type { Limits } from "../config/limits.js";
import type { CoordinatorParts } from "../coordinator/coordinator.js";
import { quorumOf } from "../coordinator/quorum.js";
import { type Agreed, agreed } from "../crdt/agreed.js";
import { dueAtMs } from "../crdt/agreed-expiry.js";
import { compareStamps, type Stamp } from "../crdt/stamp.js";
import type { Cancel, Clock, Meter, NodeId, Random } from "../ports.js";
import type { EntryAges } from "../replica/entry-age.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import { bucketOfRow, partitionOfRow, placementOfRow } from "../replica/rows.js";
import { isDropped } from "../ring/generations.js";
import type { AgreementAnswer, AgreementReply, ProposeReply } from "../rpc/agreement-messages.js";
import type { Refused } from "../rpc/messages.js";
import type { Call } from "../rpc/rpc.js";
import { answerIn, reasonOf } from "./acceptor-replies.js";
import { confirmed, type JudgedBatch, judgeAll, type QueuedRequest, type RequestOutcome } from "./agreed-change.js";
import type { JudgingContext } from "./agreed-rules.js";
import type { AnswerTimes } from "./answer-times.js";
import type { IdPages } from "./id-pages.js";
import { outlineOf } from "./transactions/transaction-change.js";

type Ring = Pick<CoordinatorParts["ring"], "step" | "topology" | "partitions" | "writeOwnerSetsOf">;

/** Who decides the changes of a cell in one step of the topology. */
export interface Acceptors {
  readonly step: number;
  /** The owners of which a majority must promise a ballot. */
  readonly prepareSet: readonly NodeId[];
  /** The sets of owners in each of which a majority must accept a state. */
  readonly acceptSets: readonly (readonly NodeId[])[];
  /** The time that new ballots must exceed. */
  readonly aboveUs: number;
}

export function acceptorsOf(ring: Ring, row: Uint8Array): Acceptors {
  const acceptSets = ring.writeOwnerSetsOf(placementOfRow(row), partitionOfRow(row, ring.partitions));
  return { step: ring.step, prepareSet: acceptSets[0] ?? [], acceptSets, aboveUs: ring.topology.aboveUs };
}

export interface ProposalParts extends Pick<CoordinatorParts, "self" | "stepOf" | "isAlive"> {
  readonly ring: Ring;
  readonly call: Call;
  readonly clock: Clock;
  readonly random: Random;
  readonly meter: Meter;
  readonly limits: Limits;
  readonly hybridClock: Pick<HybridClock, "tick" | "observe" | "nowMs" | "latestSaneUs">;
  readonly entryAges: Pick<EntryAges, "nowUs" | "isClockOff">;
  /** Whether a node is connected and understands these messages. */
  readonly canAgree: (node: NodeId) => boolean;
  readonly answerTimes: AnswerTimes;
  readonly idPages: IdPages;
}

/** What a proposer knows after a change, for its next one: the owners have promised this ballot. */
export interface PromisedBallot {
  readonly ballot: Stamp;
  /** The step of the topology in which the owners promised the ballot. */
  readonly step: number;
  /**
   * The decided state, encoded. It is only a base for a change: whether it is still current shows when the next one is
   * accepted.
   */
  readonly state: Uint8Array;
}

const NO_STAMP: Stamp = { timeUs: 0, actor: 0n };
/** The first wait after a refused ballot; it grows with each try. */
const PAUSE_MS = 4;
/** Slow owners get so many times the usual wait, or half of the requests' time. The rest is kept for another try. */
const SLOW_WAITS = 5;
/** After so many ballots, an outbid proposer leaves the steps of transactions to the key's first replica. */
const RIVAL_TRIES_MAX = 2;
const GIVES_WAY = "another replica proposes for this key";
const CLOCK_OFF = "a replica whose clock is off cannot tell whether the key has expired";
const DROPPED = "the bucket has just been dropped";
const PAGE_MISSING =
  "no replica that answers has the recent idempotency keys of this key: start the replicas that are down, or try again in a minute";

export class Proposer {
  private acceptors: Acceptors;
  private readonly timers = new Set<Cancel>();
  /** The requests that have no answer yet, the one with the lowest version first. */
  private waiting: readonly QueuedRequest[];
  /** The number of the present round of messages. Answers to an earlier round do not count. */
  private round = 0;
  private tries = 0;
  /** The highest ballot that an owner has told. */
  private above = NO_STAMP;
  /** Whether the owners have refused a ballot from the future, so that this proposer does without those who need one. */
  private avoidsFuture = false;
  /** The states that this proposer has sent to be accepted. */
  private readonly sent: Sent[] = [];
  private isOver = false;
  private readonly reasons = new Map<NodeId, string>();

  constructor(
    private readonly parts: ProposalParts,
    private readonly row: Uint8Array,
    batch: readonly QueuedRequest[],
    /** Called when all requests have their answers. */
    private readonly onEnd: (promised: PromisedBallot | undefined) => void,
  ) {
    this.waiting = [...batch].sort((a, b) => compareStamps(a.request.version, b.request.version));
    this.acceptors = acceptorsOf(parts.ring, row);
    this.watchDeadlines();
  }

  /** Begins to decide the requests. `promised` is what the last proposer of this cell has left, if anything. */
  begin(promised: PromisedBallot | undefined): void {
    if (this.isInDroppedBucket) return this.tryAgain();
    if (promised?.step !== this.acceptors.step || this.isSent) return this.tryAgain();
    // Acceptors check only ballots against their clocks. Under the old ballot they would take a version from a wrong
    // clock, and then refuse all later ballots, which must be above that version.
    if (this.isInFuture(this.waiting.at(-1)?.request.version)) return this.tryAgain();
    const { ballot } = promised;
    const known = agreed.decode(promised.state);
    if (this.lacksClockFor(known)) return this.fail(CLOCK_OFF);
    if (this.lacksPagesOf(known)) return this.loadPages(known, () => this.begin(promised));
    const { state, answers } = judgeAll(known, this.waiting, this.judgingContextOf(ballot));
    if (state === undefined || state === known) this.readWithoutPromise(promised);
    else this.accept(state, answers, onlyAddsLock(known, state));
  }

  /**
   * Reads the cell without a promise, for requests that probably change nothing: then a majority that has the same
   * decided state is enough. Nothing is written, and the promise is kept for the next change.
   */
  private readWithoutPromise(promised: PromisedBallot): void {
    this.askToPrepare(undefined, (found) => {
      const { current, isDecided } = this.latestIn(found);
      if (this.lacksClockFor(current)) return this.fail(CLOCK_OFF);
      if (this.lacksPagesOf(current)) return this.tryAgain();
      const { state, answers } = judgeAll(current, this.waiting, this.judgingContextOf(promised.ballot));
      if (state !== current || !isDecided) this.tryAgain();
      else this.finish(answers, promised);
    });
  }

  /**
   * Stops without an answer, because this node stops. The coordinators hear nothing, and take the outcome for unknown.
   */
  stop(): void {
    this.isOver = true;
    for (const cancel of this.timers) cancel();
  }

  private tryAgain(): void {
    const { hybridClock } = this.parts;
    this.acceptors = acceptorsOf(this.parts.ring, this.row);
    if (this.endsAtDrop()) return;
    const aboveUs = Math.max(
      this.acceptors.aboveUs,
      this.above.timeUs,
      this.waiting.at(-1)?.request.version.timeUs ?? 0,
    );
    this.round++;
    this.tries++;
    const { step } = this.acceptors;
    hybridClock.tick(aboveUs, (ballot) => {
      if (this.isOver || step !== this.acceptors.step) return;
      if (ballot === undefined) this.fail("this node cannot stamp, because its disk is full or has failed");
      else this.prepare(ballot);
    });
  }

  private get isInDroppedBucket(): boolean {
    const { topology } = this.parts.ring;
    return topology.drops !== undefined && isDropped(topology, bucketOfRow(this.row));
  }

  /**
   * Refuses new values, locks and commits in a dropped bucket, and returns whether no request is left. Acceptors that
   * know of the drop refuse a proposer that does not, by its step.
   */
  private endsAtDrop(): boolean {
    if (!this.isInDroppedBucket) return false;
    const isNew = ({ request }: QueuedRequest) => request.op !== undefined || request.step?.kind === "lock";
    this.failSome(isNew, DROPPED);
    return this.isOver;
  }

  private prepare(ballot: Stamp): void {
    this.askToPrepare(ballot, (found) => this.onPromised(ballot, found));
  }

  private askToPrepare(ballot: Stamp | undefined, onMajority: OnMajority): void {
    const { row } = this;
    const ask = (node: NodeId, onReply: OnReply) =>
      this.parts.call(node, { kind: "prepare", rows: [{ row, ballot }] }, this.remainingMs, onReply);
    this.askAcceptors([this.acceptors.prepareSet], ask, onMajority, () => {});
  }

  /** Goes on after a majority has promised the ballot, and told what it has. */
  private onPromised(ballot: Stamp, found: readonly AgreementAnswer[]): void {
    const { current, isDecided } = this.latestIn(found);
    if (this.lacksClockFor(current)) return this.fail(CLOCK_OFF);
    if (this.lacksPagesOf(current)) return this.loadPages(current, () => this.onPromised(ballot, found));
    // A state of an earlier try has all that these requests have changed, and their answers are known.
    const own = this.sent.find((sent) => current !== undefined && compareStamps(sent.ballot, current.stamp) === 0);
    const { state, answers } = own ?? judgeAll(current, this.waiting, this.judgingContextOf(ballot));
    if (own === undefined && state !== undefined && state !== current)
      this.accept(state, answers, isDecided && onlyAddsLock(current, state));
    // An owner outside of this majority may wait for a decision above the commit that it alone has accepted.
    else if (this.isInDroppedBucket) this.accept(confirmed(current, ballot), answers);
    else if (isDecided && !this.isSent) this.finish(answers);
    else this.accept(confirmed(current, ballot), answers);
  }

  /**
   * The latest state in the answers. If it is decided but no owner knows that yet, its proposer may be gone, so this
   * one tells the owners.
   */
  private latestIn(found: readonly AgreementAnswer[]): LatestState {
    const latest = latestOf(found, this.acceptors);
    const { current, isDecided, isKnown } = latest;
    if (current !== undefined && isDecided && !isKnown) this.broadcastDecided(agreed.encode(current));
    return latest;
  }

  private lacksPagesOf(state: Agreed | undefined): boolean {
    return state?.pages !== undefined && this.waiting.some(hasId) && !this.parts.idPages.hasAll(this.row, state.pages);
  }

  /** Reads the pages of ids that a state names. If one cannot be had, only the requests without an id go on. */
  private loadPages(state: Agreed | undefined, goOn: () => void): void {
    this.round++;
    // A silent owner must leave time for the requests that need no page.
    this.parts.idPages.load(this.row, state?.pages as Uint8Array, this.remainingMs / 2, (hasAll) => {
      if (this.isOver) return;
      if (!hasAll) this.failSome(hasId, PAGE_MISSING);
      if (!this.isOver) goOn();
    });
  }

  private accept(judged: Agreed, answers: Answers, isOnlyLock = false): void {
    const next = this.parts.idPages.shrunk(this.row, judged);
    this.round++;
    const { round, row } = this;
    this.parts.hybridClock.tick(next.stamp.timeUs, (ballot) => {
      if (this.isOver || round !== this.round) return;
      const state = agreed.encode(next);
      const ask = (node: NodeId, onReply: OnReply) =>
        this.parts.call(node, { kind: "accept", proposals: [{ row, state, next: ballot }] }, this.remainingMs, onReply);
      const onOutbidByAll = this.noteSent(next, answers);
      const { acceptSets, step } = this.acceptors;
      const onAccepted = () => {
        // A replica that misses a lock gets it only through the rows, and needs it to resolve it on a full disk.
        const isMissed = () => this.reasons.size > 0 || !allOf(acceptSets).every((node) => this.isUp(node));
        if (!isOnlyLock || isMissed()) this.broadcastDecided(state);
        this.parts.idPages.onDecided(row, next);
        this.finish(answers, ballot === undefined ? undefined : { ballot, step, state });
      };
      this.askAcceptors(acceptSets, ask, onAccepted, onOutbidByAll);
    });
  }

  /** Notes which changes an owner may have from now on. Returns a function that takes this note back. */
  private noteSent(state: Agreed, answers: Answers): () => void {
    const changes = this.waiting.filter((waiting) => !waiting.isSent && isMade(waiting, answers.get(waiting)));
    for (const waiting of changes) waiting.isSent = true;
    this.sent.push({ ballot: state.stamp, state, answers });
    return () => {
      for (const waiting of changes) waiting.isSent = false;
    };
  }

  private get isSent(): boolean {
    return this.waiting.some(({ isSent }) => isSent);
  }

  /** Sends the decided state to all owners. An owner that misses it gets it by a sync. */
  private broadcastDecided(state: Uint8Array): void {
    const { call, entryAges, limits } = this.parts;
    const entries = [{ row: this.row, state, createdAtUs: entryAges.nowUs() }];
    for (const node of allOf(this.acceptors.acceptSets)) {
      call(node, { kind: "merge", cause: "read-repair", entries }, limits.requestDeadlineMs, () => {});
    }
  }

  /**
   * Asks all owners, and begins again under a higher ballot when a set can have no majority any more, or is late.
   * `onOutbidByAll` is called if none of the owners has done anything, nor will.
   */
  private askAcceptors(
    sets: Acceptors["acceptSets"],
    ask: (node: NodeId, onReply: OnReply) => void,
    onMajority: OnMajority,
    onOutbidByAll: () => void,
  ): void {
    const { ring, stepOf, canAgree, clock, answerTimes } = this.parts;
    const { step } = this.acceptors;
    if (ring.step !== step) {
      onOutbidByAll();
      return this.tryAgain();
    }
    this.round++;
    const { round } = this;
    const owners = allOf(sets);
    const asked = owners.filter((node) => canAgree(node));
    const possible = new Set(asked);
    const agreeing = new Map<NodeId, AgreementAnswer>();
    let outbid = 0;
    let isOutOfStep = false;
    let isSkewed = false;
    if (!areMajorities(sets, possible)) {
      for (const node of owners) if (!possible.has(node)) this.reasons.set(node, "is not connected");
      return this.isSent ? this.pause() : this.fail();
    }
    const askedMs = clock.nowMs();
    for (const node of asked) {
      ask(node, (reply) => {
        if (reply?.kind === "agreement-reply") answerTimes.note(node, clock.nowMs() - askedMs);
        if (round !== this.round || this.isOver) return;
        const answer = answerIn(reply);
        if (answer?.status === "ok") {
          if (areMajorities(sets, agreeing)) return;
          agreeing.set(node, answer);
          return areMajorities(sets, agreeing) ? onMajority([...agreeing.values()]) : undefined;
        }
        possible.delete(node);
        isOutOfStep ||= reply !== undefined && stepOf(node) !== step;
        isSkewed ||= answer?.status === "clock-skew";
        if (answer?.status !== "behind") this.reasons.set(node, reasonOf(answer, reply));
        else if (this.avoidsFuture && this.isInFuture(answer.above)) this.reasons.set(node, PROMISED_FUTURE);
        else {
          outbid++;
          this.noteHigherBallot(answer.above);
        }
        if (outbid === owners.length) onOutbidByAll();
        if (areMajorities(sets, possible)) return;
        if (isSkewed && this.isInFuture(this.above)) this.returnToPresent();
        else if (outbid === 0 && !this.isSent && !isOutOfStep) this.fail();
        else this.pause();
      });
    }
    this.watchRound(round, () => [...possible].filter((node) => !agreeing.has(node)));
  }

  /** Begins again when the answers of the `awaited` owners are overdue. */
  private watchRound(round: number, awaited: () => readonly NodeId[]): void {
    const { limits, answerTimes } = this.parts;
    const usualMs = limits.mintRepeatAfterMs * Math.max(1, this.tries);
    const look = (waitedMs: number): void => {
      if (round !== this.round || this.isOver) return;
      const longestMs = Math.max(SLOW_WAITS * usualMs, (waitedMs + this.remainingMs) / 2);
      if (waitedMs >= Math.min(longestMs, answerTimes.overdueAfterMs(awaited()))) this.tryAgain();
      else this.after(usualMs, () => look(waitedMs + usualMs));
    };
    this.after(usualMs, () => look(usualMs));
  }

  private noteHigherBallot(above: Stamp | undefined): void {
    if (above !== undefined && compareStamps(above, this.above) > 0) this.above = above;
  }

  private isInFuture(ballot: Stamp | undefined): boolean {
    return ballot !== undefined && ballot.timeUs > this.parts.hybridClock.latestSaneUs();
  }

  /**
   * Tries again with a ballot of the present. An owner has asked for one from the future, which the others refuse, and
   * these may be a majority without it. The choice of a ballot never matters for safety.
   */
  private returnToPresent(): void {
    this.avoidsFuture = true;
    this.above = NO_STAMP;
    this.reasons.clear();
    this.tryAgain();
  }

  /** Waits for a random time, so that two proposers do not outbid one another for ever. */
  private pause(): void {
    const { round } = this;
    this.after(PAUSE_MS * (1 + this.tries) * fraction(this.parts.random), () => {
      if (round !== this.round || this.isOver) return;
      // The coordinator of a step then asks the first replica. A step may be made twice, unlike a single write.
      if (this.shouldGiveWay) this.failSome(({ request }) => request.step !== undefined, GIVES_WAY);
      if (!this.isOver) this.tryAgain();
    });
  }

  private get shouldGiveWay(): boolean {
    if (this.tries < RIVAL_TRIES_MAX || this.above === NO_STAMP) return false;
    return this.acceptors.prepareSet.find((node) => this.isUp(node)) !== this.parts.self;
  }

  private isUp(node: NodeId): boolean {
    return this.parts.canAgree(node) && this.parts.isAlive(node);
  }

  /** Whether the value expires and this node cannot tell when, so that the next owner must be the proposer. */
  private lacksClockFor(state: Agreed | undefined): boolean {
    return state !== undefined && dueAtMs(state) !== undefined && this.parts.entryAges.isClockOff;
  }

  private judgingContextOf(ballot: Stamp): JudgingContext {
    const { hybridClock, limits, idPages } = this.parts;
    return { ballot, nowMs: hybridClock.nowMs(), limits, pages: idPages.indexOf(this.row) };
  }

  private get remainingMs(): number {
    const untilMs = this.waiting.reduce((latest, waiting) => Math.max(latest, waiting.untilMs), 0);
    return timeLeftMs(untilMs, this.parts.clock.nowMs());
  }

  private after(delayMs: number, fn: () => void): void {
    const cancel = this.parts.clock.after(delayMs, () => {
      this.timers.delete(cancel);
      fn();
    });
    this.timers.add(cancel);
  }

  /** Answers each request at its own deadline. The others go on. */
  private watchDeadlines(): void {
    const nowMs = this.parts.clock.nowMs();
    const nextMs = this.waiting.reduce((first, { untilMs }) => Math.min(first, untilMs), Number.POSITIVE_INFINITY);
    // After a pause of the process, the next deadline may have passed too.
    this.after(Math.max(0, nextMs - nowMs), () => {
      const late = this.waiting.filter(({ untilMs }) => untilMs <= nextMs);
      this.waiting = this.waiting.filter(({ untilMs }) => untilMs > nextMs);
      for (const waiting of late) waiting.reply(this.failure("timeout", waiting));
      if (this.waiting.length === 0) this.end();
      else this.watchDeadlines();
    });
  }

  private fail(detail?: string): void {
    for (const waiting of this.waiting) waiting.reply(this.failure("failed", waiting, detail));
    this.end();
  }

  private failSome(isFailing: (waiting: QueuedRequest) => boolean, detail: string): void {
    for (const waiting of this.waiting.filter(isFailing)) waiting.reply(this.failure("failed", waiting, detail));
    this.waiting = this.waiting.filter((waiting) => !isFailing(waiting));
    if (this.waiting.length === 0) this.end();
  }

  private failure(status: "timeout" | "failed", { isSent }: QueuedRequest, detail?: string): ProposeReply {
    const reasons = [...this.reasons].map(([node, reason]) => `${node} ${reason}`).join(", ");
    const outcome = { status, state: undefined, version: undefined, mayHaveApplied: isSent };
    return { kind: "propose-reply", ...outcome, detail: detail ?? reasons };
  }

  private finish(answers: Answers, promised?: PromisedBallot): void {
    for (const waiting of this.waiting) {
      const { status, version, state } = answers.get(waiting) as RequestOutcome;
      const bytes = state === undefined ? undefined : stateForReply(waiting, status, state);
      const mayHaveApplied = status === "unknown";
      waiting.reply({ kind: "propose-reply", status, state: bytes, version, mayHaveApplied, detail: "" });
    }
    this.end(promised);
  }

  private end(promised?: PromisedBallot): void {
    this.isOver = true;
    for (const cancel of this.timers) cancel();
    this.onEnd(promised);
  }
}

type Answers = JudgedBatch["answers"];

interface Sent extends JudgedBatch {
  readonly ballot: Stamp;
}

/** As much of a state as the sender of a request needs. */
function stateForReply(
  { request }: QueuedRequest,
  status: RequestOutcome["status"],
  state: Agreed,
): Uint8Array | undefined {
  if (request.step !== undefined || status === "locked") return agreed.encode(outlineOf(state));
  return request.op === undefined || status !== "done" ? agreed.encode(state) : undefined;
}

/** Whether the state after this answer has the change, so that nobody else has to make it. */
function isMade({ request }: QueuedRequest, answer: RequestOutcome | undefined): boolean {
  // Most steps of transactions make no version, so each counts as a change.
  if (request.step !== undefined) return true;
  if (request.op === undefined || answer?.status !== "done") return false;
  // A change with an id may have got another version: see restamp.ts.
  return request.id !== undefined || compareStamps(answer.version, request.version) === 0;
}

/**
 * Whether a state has a new lock and no new value. Rows can do without it, because whoever must see a lock also reads
 * the acceptors' records. A lock that stays gets into the rows with the next proposer that finds it.
 */
function onlyAddsLock(before: Agreed | undefined, next: Agreed): boolean {
  const hasSameValue = compareStamps(next.version, before?.version ?? NO_STAMP) === 0;
  return hasSameValue && next.slot?.kind === "lock" && before?.slot?.kind !== "lock";
}

function hasId({ request }: QueuedRequest): boolean {
  return request.id !== undefined;
}

export function allOf(sets: Acceptors["acceptSets"]): readonly NodeId[] {
  return sets.length === 1 ? (sets[0] as readonly NodeId[]) : [...new Set(sets.flat())];
}

export function areMajorities(sets: Acceptors["acceptSets"], nodes: { has(node: NodeId): boolean }): boolean {
  return sets.every((set) => set.filter((node) => nodes.has(node)).length >= quorumOf(set.length));
}

/** Called with the answers once a majority of each set has given them. */
type OnMajority = (answers: readonly AgreementAnswer[]) => void;

type OnReply = (reply: AgreementReply | Refused | undefined) => void;

const PROMISED_FUTURE = "made a promise while a clock was far ahead, and takes part again when that time has come";

export interface LatestState {
  /** The state with the highest ballot. */
  readonly current: Agreed | undefined;
  /** Whether that state is decided: an owner knows it as decided, or a majority has accepted it. */
  readonly isDecided: boolean;
  /** Whether an owner knows that state as decided. */
  readonly isKnown: boolean;
}

export function latestOf(
  answers: readonly AgreementAnswer[],
  { prepareSet, acceptSets, aboveUs }: Acceptors,
): LatestState {
  let current: Agreed | undefined;
  let isKnown = true;
  let owners = 0;
  for (const answer of answers) {
    if (answer.state === undefined) continue;
    const state = agreed.decode(answer.state) as Agreed;
    const order = current === undefined ? 1 : compareStamps(state.stamp, current.stamp);
    if (order > 0) {
      current = state;
      isKnown = answer.isDecided;
      owners = 1;
    } else if (order === 0) {
      isKnown ||= answer.isDecided;
      owners++;
    }
  }
  // A state from before the last move may have been copied to these owners, and not accepted by them.
  const isTheirs = acceptSets.length === 1 && (current?.stamp.timeUs ?? 0) > aboveUs;
  const majority = quorumOf(prepareSet.length);
  return { current, isDecided: isKnown || (isTheirs && owners >= majority), isKnown };
}
