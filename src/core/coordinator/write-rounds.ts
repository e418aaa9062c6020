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

import { highestTimeUs } from "../crdt/causal-context.js";
import { compareStamps, type Stamp } from "../crdt/stamp.js";
import type { NodeId } from "../ports.js";
import type { Refused } from "../rpc/messages.js";
import { aboveFirstRoundUs, type CallStamp, hasDoubtfulExpiry } from "./call-stamp.js";
import { stampOnTime } from "./commit-wait.js";
import type { CoordinatorDeps } from "./deps.js";
import { cannotStamp, waitedMsOf } from "./repeated-write.js";
import type { ReplicaCalls } from "./replica-calls.js";
import type { FailureKind, WriteRequest } from "./requests.js";

/** What the rounds need of their write (write.ts). */
export interface RoundsHost {
  readonly storageKey: Uint8Array;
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
  /** How long the call had certainly run when this attempt arrived. */
  private ageOnArrivalMs = 0;
  /** A time of this node's clock from after the arrival, and from before all stamps that it has made since. */
  private arrivalUs: number | undefined;

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly request: WriteRequest,
    private readonly calls: ReplicaCalls,
    private readonly host: RoundsHost,
  ) {
    this.arrivalUs = request.arrival?.stamp.timeUs;
  }

  begin(): void {
    const { callStamp, attempt } = this.request;
    if (attempt?.repeatedMs !== undefined) this.deps.meter.count("murmur_writes_repeated_total");
    if (callStamp !== undefined) return this.sendCallStamp(callStamp);
    this.ageOnArrivalMs = waitedMsOf(this.request);
    this.stampHere();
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

    const onHeld = (heldUs = higher.timeUs, wasStored = false) => {
      const aboveUs = Math.min(heldUs, higher.timeUs);
      if (heldUs >= guess.timeUs && aboveUs > this.aboveUs) this.aboveUs = aboveUs;
      onAnswered(wasStored);
    };
    const agoMs = this.ageOnArrivalMs + this.sinceArrivalMs;
    // Only the relay of its datacenter has reached that replica.
    if (!deps.isConnected(node)) return onHeld();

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
    const { deps, host, aboveUs } = this;
    if (this.guess === undefined || aboveUs === 0) return true;

    if (this.request.callStamp !== undefined) host.askForSecondRound(aboveUs);
    else {
      host.endRound();
      this.sendAsOld(deps.hybridClock.stampAfter(aboveUs), false);
    }
    return false;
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
    const { deps, ageOnArrivalMs } = this;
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

      // The write has arrived in its connection that long before it came here.
      if (ageOnArrivalMs > 0) {
        const arrivedUs = createdAtUs - Math.floor(ageOnArrivalMs * US_PER_MS);
        return this.sendAsOld(hybridClock.stampAfter(Math.max(seenUs, arrivedUs - 1)), true);
      }
      this.guess = ticked;
      this.host.sendStamped(ticked, createdAtUs);
    };
    const stamp = this.stampWithoutTick(seenUs);
    if (stamp !== undefined) onTicked(stamp);
    else hybridClock.tick(seenUs, onTicked);
  }

  /** The stamp from the write's arrival, or one of the present time. The changes of a Redis key all follow the ticks. */
  private stampWithoutTick(seenUs: number): Stamp | undefined {
    const { deps } = this;
    const { arrival, bucket } = this.request;
    const isRegister = deps.latticeOf(bucket).blind;
    const arrived = (isRegister ? arrival?.onTime : undefined) ?? arrival?.stamp;
    if (arrived !== undefined && arrived.timeUs > seenUs) return arrived;
    return isRegister ? stampOnTime(deps, seenUs) : undefined;
  }

  /** The entry counts as old as its stamp: a later delete may be collected, and feeds rely on the times of stamps. */
  private sendAsOld(stamp: Stamp, isGuess: boolean): void {
    this.guess = isGuess ? stamp : undefined;
    this.host.sendStamped(stamp, Math.min(stamp.timeUs, this.deps.entryAges.nowUs()));
  }
}
