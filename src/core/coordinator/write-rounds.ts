/**
 * The rounds of a put or delete of a register. This is the algorithm of Attiya, Bar-Noy and Dolev, with an optimistic
 * first round. It keeps this invariant, whatever the clocks say:
 *
 *     When a call has succeeded at a majority, a majority holds a stamp that is above all writes acknowledged before
 *     the call, and at least as high as any that another attempt of the call has, or can still get.
 *
 * The stamp of the first round is a guess from a clock. A replica that has a higher one is asked what it held when the
 * call began (core/replica/replaced-stamps.ts). If that was higher too, a second round goes right above it, and ends the
 * call. So a write never replaces what has followed it, although its attempts may arrive at any time.
 *
 * Only who knows that the call is still running may begin a second round. That is the client if it has chosen the stamp
 * (call-stamp.ts), and otherwise this node, which stamps the write on its arrival.
 */

import { DEFAULT_HEDGE } from "../config/cluster.js";
import { highestTimeUs } from "../crdt/causal-context.js";
import { CLIENT, compareStamps, type Stamp } from "../crdt/stamp.js";
import { VERSION } from "../membership/cluster-version.js";
import type { NodeId } from "../ports.js";
import { boundHeldByClocks } from "../previous-release.js";
import type { MergeResult, Refused } from "../rpc/messages.js";
import { aboveFirstRoundUs, type CallStamp, hasDoubtfulExpiry } from "./call-stamp.js";
import { AttemptPlace, TOO_LATE } from "./dated-attempts.js";
import type { CoordinatorDeps } from "./deps.js";
import { readLevelBefore } from "./quorum.js";
import { readState } from "./read.js";
import { cannotStamp, waitedMsOf } from "./repeated-write.js";
import type { ReplicaCalls } from "./replica-calls.js";
import type { FailureKind, WriteRequest } from "./requests.js";

/** What the rounds need of their write (write.ts). */
export interface RoundsHost {
  readonly storageKey: Uint8Array;
  readonly replicaCount: number;
  sendStamped(stamp: Stamp, createdAtUs: number): void;
  /** Forgets the replies so far. */
  endRound(): void;
  askForSecondRound(aboveUs: number): void;
  fail(kind: FailureKind, detail: string): void;
}

const US_PER_MS = 1000;

export class WriteRounds {
  /** The stamp of the first round; undefined if no round may follow the present one. */
  private guess: Stamp | undefined;
  /** The time that a second round must exceed, or 0 while none is needed. */
  private aboveUs = 0;
  /** When a replica has named a stamp of at least that time, by this node's wall clock. */
  private metMs = 0;
  /** How long the call had certainly run when this attempt arrived. */
  private ageOnArrivalMs = 0;
  /** A time of this node's clock from after the arrival, and from before all stamps that it has made since. */
  private arrivalUs: number | undefined;
  private dated: AttemptPlace | undefined;
  /** Set in the round of `yieldOrFail`. `isPassed` says whether all replies so far have had a stamp above that time. */
  private yielding: { readonly heldUs: number; isPassed?: boolean } | undefined;

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly request: WriteRequest,
    private readonly calls: ReplicaCalls,
    private readonly host: RoundsHost,
  ) {
    this.arrivalUs = request.arrival?.stamp.timeUs;
  }

  begin(): void {
    const { callStamp, attempt, arrival, timeoutMs } = this.request;
    if (attempt?.repeatedMs !== undefined) this.deps.meter.count("murmur_writes_repeated_total");
    if (callStamp !== undefined) return this.sendCallStamp(callStamp);
    if (attempt !== undefined) {
      const arrivedMs = this.deps.hybridClock.nowMs() - this.sinceArrivalMs;
      this.dated = new AttemptPlace(attempt, arrival?.timeoutMs ?? timeoutMs, arrivedMs, arrival !== undefined);
    }
    this.ageOnArrivalMs = this.dated?.ageOnArrivalMs ?? waitedMsOf(this.request);
    if (attempt !== undefined && this.dated?.isLateFirst) this.readBeforeLateAttempt(attempt.begunUs);
    else this.stampHere();
  }

  /** A replica holds the stamp of this round, or a higher one. */
  onStored({ status, stamp }: MergeResult): void {
    const { yielding } = this;
    if (yielding === undefined || yielding.isPassed === false) return;
    yielding.isPassed = status === "superseded" && stamp !== undefined && stamp.timeUs > yielding.heldUs;
  }

  /**
   * Asks a replica whose stamp `higher` has superseded this round what it held when the call began. Its reply counts only
   * with that answer. `wasStored` says that another attempt had stored this write there.
   */
  onSuperseded(node: NodeId, higher: Stamp, onAnswered: (wasStored: boolean, refused?: Refused) => void): void {
    const { deps, calls, guess, arrivalUs } = this;
    if (guess === undefined || calls.isFinished) return onAnswered(false);
    // Another attempt has the same stamp, and may have stripped or expired bytes.
    if (compareStamps(higher, guess) === 0) return onAnswered(true);
    // The second round goes above that stamp anyway, so the answer is not worth a round trip.
    if (higher.timeUs <= this.aboveUs) return onAnswered(false);

    const metMs = deps.hybridClock.nowMs();
    const onHeld = (heldUs = higher.timeUs, wasStored = false) => {
      const aboveUs = Math.min(heldUs, higher.timeUs);
      if (heldUs >= guess.timeUs && aboveUs > this.aboveUs) {
        this.aboveUs = aboveUs;
        this.metMs = metMs;
      }
      onAnswered(wasStored);
    };
    const agoMs = this.ageOnArrivalMs + this.sinceArrivalMs;
    const version = node === deps.self ? VERSION : deps.versionOf(node);
    // Only the relay of its datacenter has reached that replica.
    if (version === undefined) return onHeld();
    if (version < VERSION) {
      const beganUs = Math.max(0, Math.floor((deps.hybridClock.nowMs() - agoMs) * US_PER_MS));
      const ask = (onAnswer: (wereRight: boolean) => void) =>
        calls.send(node, { kind: "clock-check", sinceUs: beganUs }, (reply) => {
          if (reply !== undefined) onAnswer(reply.kind === "clock-check-reply" && reply.wereRight);
        });
      return boundHeldByClocks(higher.timeUs, beganUs, ask, onHeld);
    }

    const clockAtArrival = arrivalUs === undefined ? undefined : { timeUs: arrivalUs, actor: deps.hybridClock.actor };
    const { storageKey } = this.host;
    // The caller may have claimed any age.
    const agoUs = Math.min(Math.floor(agoMs * US_PER_MS), Number.MAX_SAFE_INTEGER);
    calls.send(node, { kind: "held", storageKey, stamp: guess, agoUs, clockAtArrival }, (reply) => {
      if (reply?.kind === "held-reply") onHeld(reply.heldUs, reply.wasStored);
      else if (reply?.kind === "refused") onAnswered(false, reply);
    });
  }

  /**
   * Enough replicas have replied, so their answers cover every write that was acknowledged before the call. Returns true
   * if the write is done. Otherwise this has begun what follows.
   */
  onEnough(): boolean {
    const { deps, host, dated, aboveUs } = this;
    if (this.yielding !== undefined && this.yielding.isPassed !== true) {
      host.fail("timeout", TOO_LATE);
      return false;
    }
    if (this.guess === undefined || aboveUs === 0) return true;

    if (this.request.callStamp !== undefined) host.askForSecondRound(aboveUs);
    else if (dated?.mayReplace(aboveUs, this.metMs) === false) this.yieldOrFail(this.guess);
    else {
      host.endRound();
      this.sendAsOld(deps.hybridClock.stampAfter(aboveUs + (dated?.rankUs ?? 0)), false);
    }
    return false;
  }

  /**
   * The stamp was met too late for a second round, as with far replicas. But a busy key may meanwhile have a value above
   * all that it held when the call began, and the write then counts as replaced by that. Sending it again finds that out.
   * A retry must end above the earlier attempts of its call, of which the replies say nothing.
   */
  private yieldOrFail(guess: Stamp): void {
    if (this.request.attempt?.repeatedMs !== undefined) return this.host.fail("timeout", TOO_LATE);
    this.yielding = { heldUs: this.aboveUs };
    this.host.endRound();
    this.sendAsOld(guess, false);
  }

  /**
   * The stamp that a write returns if it has yielded. Its own is below values that it has followed, so a session would
   * still accept those.
   */
  get yieldedStamp(): Stamp | undefined {
    return this.yielding && { timeUs: this.yielding.heldUs + 1, actor: CLIENT };
  }

  /** This time needs no wall clock, and is never too long. */
  private get sinceArrivalMs(): number {
    const { arrival } = this.request;
    return arrival === undefined ? this.calls.elapsedMs : this.deps.clock.nowMs() - arrival.atMs;
  }

  private sendCallStamp({ stamp, isSecond }: CallStamp): void {
    const { deps, request } = this;
    this.ageOnArrivalMs = request.attempt?.repeatedMs ?? 0;
    if (hasDoubtfulExpiry(deps, request)) this.aboveUs = aboveFirstRoundUs(stamp);
    // A session may have seen more than the context from which the stamp is made.
    const seenUs = highestTimeUs(request.context);
    if (seenUs >= stamp.timeUs) this.aboveUs = seenUs;
    this.sendAsOld(stamp, !isSecond);
  }

  private stampHere(): void {
    const { deps, dated, ageOnArrivalMs } = this;
    const { hybridClock } = deps;
    const { arrival, context } = this.request;
    const seenUs = highestTimeUs(context);
    // The age is taken before the clock ticks, so that the entry never seems younger than it is.
    const createdAtUs = arrival?.createdAtUs ?? deps.entryAges.nowUs();

    const onTicked = (ticked: Stamp | undefined) => {
      if (this.calls.isFinished) return;
      if (ticked === undefined) return this.host.fail("disk-full", cannotStamp(deps.self));
      // A stamp of another actor, such as one above an insane stamp, says nothing about the order of this actor's stamps.
      this.arrivalUs ??= ticked.actor === hybridClock.actor ? ticked.timeUs : undefined;

      let placeUs = dated?.placeUs(ticked.timeUs, seenUs);
      if (dated === undefined && ageOnArrivalMs > 0)
        placeUs = Math.max(seenUs + 1, createdAtUs - Math.floor(ageOnArrivalMs * US_PER_MS));
      if (placeUs !== undefined) return this.sendAsOld(hybridClock.stampAfter(placeUs - 1), dated?.isHedge !== true);
      this.guess = ticked;
      this.host.sendStamped(ticked, createdAtUs);
    };
    if (arrival !== undefined && arrival.stamp.timeUs > seenUs) onTicked(arrival.stamp);
    else hybridClock.tick(seenUs, onTicked);
  }

  /** A caller whose clock is behind must hear that nothing was applied, or it would not send the items of a batch again. */
  private readBeforeLateAttempt(begunUs: number): void {
    const { deps, calls, host } = this;
    const { bucket, key, sort, context } = this.request;
    const level = readLevelBefore(this.request.level, host.replicaCount);
    const timeoutMs = calls.remainingMs / 2;
    readState(deps, { bucket, key, sort, level, timeoutMs, hedge: DEFAULT_HEDGE, readRepair: true }, (found) => {
      if (calls.isFinished) return;
      const lastUs = found.ok ? (deps.latticeOf(bucket).lastStamp(found.state)?.timeUs ?? 0) : 0;
      if (lastUs > Math.max(begunUs, highestTimeUs(context))) host.fail("timeout", TOO_LATE);
      else this.stampHere();
    });
  }

  /** The entry counts as old as its stamp: a later delete may be collected, and feeds rely on the times of stamps. */
  private sendAsOld(stamp: Stamp, isGuess: boolean): void {
    this.guess = isGuess ? stamp : undefined;
    this.host.sendStamped(stamp, Math.min(stamp.timeUs, this.deps.entryAges.nowUs()));
  }
}
