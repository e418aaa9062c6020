/**
 * Reads and writes of a session: they come after all that it has seen of their key (core/crdt/seen.ts).
 *
 * A read is made as usual, and its result is compared with what the session has seen. If something is missing, all
 * replicas that are up are asked, in every datacenter. That second read ends in one of three ways:
 *
 *     the merged state has it                    the response, and read repair makes the next read cheap again
 *     every replica has replied, and none has it   the response, as a reset: the state was lost, collected or restored
 *     some replica has not replied                 the failure `behind`
 *
 * What a client says it has seen is only compared. Nobody waits for it, and it raises no stamp above a stored one or
 * the present time, so it needs no signature. Replicas know nothing of sessions.
 */

import { RequestTime } from "../../util/request-time.js";
import { DEFAULT_HEDGE, type Hedge } from "../config/cluster.js";
import { type Context, contextUpTo, highestTimeUs, isEmptyContext, lastStampOf } from "../crdt/causal-context.js";
import { hasValue, type View } from "../crdt/lattice.js";
import { ALL_REPLICAS, hasAllSeen, joinSeen, type Seen } from "../crdt/seen.js";
import type { NodeId } from "../ports.js";
import type { CoordinatorDeps } from "./deps.js";
import { hereOf, locate, type RecordLocation } from "./locate.js";
import { type Plan, planFor } from "./quorum.js";
import { outcomeOf, ReadPath, readState, type StateOutcome } from "./read.js";
import {
  type FailureKind,
  failureBeforeSending,
  ownStampOf,
  type ReadOutcome,
  type ReadRequest,
  type RestartOptions,
  refusalToBegin,
  type WriteOutcome,
  type WriteRequest,
} from "./requests.js";

type Run<Request, Outcome> = (request: Request, done: (outcome: Outcome) => void) => void;
type CaughtUp = StateOutcome & { readonly isReset?: boolean };

/** A silent replica may use this share of the time, so that the failure which names it reaches the client. */
const WAITING_SHARE = 0.75;
const NO_HEDGE: Hedge = { after: { kind: "never" }, budgetPercent: 0 };

/** What a session has seen once it has got this view. The context of a view with too many actors is empty. */
export function seenIn(view: View): Seen {
  return isEmptyContext(historyIn(view)) && hasValue(view) ? ALL_REPLICAS : historyIn(view);
}

function historyIn({ history, context }: View): Context {
  return history ?? context;
}

/** Whether the outcome of an ordinary read is also that of the read in its session. */
export function isFinal(deps: CoordinatorDeps, { bucket, seen }: ReadRequest, outcome: ReadOutcome): boolean {
  return seen === undefined || !outcome.ok || hasAllSeen(historyIn(outcome.view), seen, deps.latticeOf(bucket).blind);
}

/** Makes a read by `read`, and asks further if its session has seen more. */
export function readInSession(
  deps: CoordinatorDeps,
  request: ReadRequest,
  done: (outcome: ReadOutcome) => void,
  read: Run<ReadRequest, ReadOutcome>,
): void {
  const { seen } = request;
  if (seen === undefined) return read(request, done);
  const onCaughtUp = (found: CaughtUp) => {
    const outcome = outcomeOf(deps, request, found);
    done(outcome.ok ? { ...outcome, isReset: found.isReset } : outcome);
  };
  if (seen === ALL_REPLICAS) return catchUp(deps, request, seen, onCaughtUp);
  const time = new RequestTime(deps.clock, request.timeoutMs);
  read(request, (outcome) => {
    if (isFinal(deps, request, outcome)) done(outcome);
    else catchUp(deps, { ...request, timeoutMs: time.remainingMs }, seen, onCaughtUp);
  });
}

/** Makes a write by `write`, after all that its session has seen. */
export function writeInSession(
  deps: CoordinatorDeps,
  request: WriteRequest,
  seen: Seen,
  write: Run<WriteRequest, WriteOutcome>,
  done: (outcome: WriteOutcome) => void,
): void {
  const isRegister = deps.latticeOf(request.bucket).blind;
  const writeAfter = (asked: WriteRequest, before: Seen, isReset?: boolean) =>
    write(isRegister && before !== ALL_REPLICAS ? stampedAbove(asked, before) : asked, (outcome) =>
      done(outcome.ok ? { ...outcome, seen: seenAfter(before, outcome, isRegister), isReset } : outcome),
    );
  // A register's write needs only a higher stamp, and nearly always the clock has passed what the session has seen.
  const needsNoRead =
    seen !== ALL_REPLICAS && (isRegister ? highestTimeUs(seen) <= deps.hybridClock.nowUs() : isEmptyContext(seen));
  if (needsNoRead) return writeAfter(request, seen);
  const time = new RequestTime(deps.clock, request.timeoutMs);
  readBeforeWrite(deps, request, seen, (found) => {
    if (!found.ok) return done({ ok: false, failure: { ...found.failure, level: request.level } });
    const isKnown = !isRegister && found.state !== deps.latticeOf(request.bucket).bottom;
    const asked = { ...request, timeoutMs: time.remainingMs, follows: isKnown ? found : undefined };
    // The read has only confirmed what the session says. The stored value may have followed another attempt of this write.
    if (isRegister && seen !== ALL_REPLICAS && found.isReset !== true) return writeAfter(asked, seen, found.isReset);
    writeAfter(asked, seenIn(viewOf(deps, request.bucket, found.state)), found.isReset);
  });
}

/** Gives a register's write the context above which it is stamped. A write with a stamp of its own keeps that. */
function stampedAbove(request: WriteRequest, seen: Context): WriteRequest {
  const { op, context, sawNothing, takesLatest } = request;
  const isEmptyDelete = op.kind === "delete" && sawNothing === true && takesLatest !== true;
  if (ownStampOf(request) !== undefined || isEmptyDelete || hasAllSeen(context, seen, true)) return request;
  const last = lastStampOf(seen);
  return last === undefined ? request : { ...request, context: contextUpTo(last), takesLatest: true };
}

function seenAfter(before: Seen, { context, replicas }: WriteOutcome & { ok: true }, isRegister: boolean): Seen {
  // Unless there was nothing to do, an empty context is one with too many actors.
  if (isEmptyContext(context)) return replicas.length === 0 ? before : ALL_REPLICAS;
  return hasAllSeen(context, before, isRegister) ? context : joinSeen(before, context);
}

/** Finds a state that has all that a session has seen. That is mostly the one of this node. */
function readBeforeWrite(
  deps: CoordinatorDeps,
  { bucket, key, sort, level: writeLevel, timeoutMs }: WriteRequest,
  seen: Seen,
  done: (found: CaughtUp) => void,
): void {
  const level = writeLevel === "LOCAL_ONE" || writeLevel === "LOCAL_QUORUM" ? "LOCAL_ONE" : "ONE";
  const request = { bucket, key, sort, level, timeoutMs, hedge: DEFAULT_HEDGE, readRepair: true } as const;
  if (seen === ALL_REPLICAS) return catchUp(deps, request, seen, done);
  const time = new RequestTime(deps.clock, timeoutMs);
  const onFound = (found: StateOutcome) => {
    if (!found.ok || isInState(deps, bucket, found.state, seen)) done(found);
    else catchUp(deps, { ...request, timeoutMs: time.remainingMs }, seen, done);
  };
  readState(deps, request, onFound);
}

function viewOf(deps: CoordinatorDeps, bucket: string, state: unknown): View {
  const lattice = deps.latticeOf(bucket);
  return (lattice.viewInParts ?? lattice.view)(state, deps.hybridClock.nowMs());
}

function isInState(deps: CoordinatorDeps, bucket: string, state: unknown, seen: Seen): boolean {
  return hasAllSeen(historyIn(viewOf(deps, bucket, state)), seen, deps.latticeOf(bucket).blind);
}

function catchUp(deps: CoordinatorDeps, request: ReadRequest, seen: Seen, done: (found: CaughtUp) => void): void {
  const timeoutMs = request.timeoutMs * WAITING_SHARE;
  askAllReplicas(deps, { ...request, timeoutMs, hedge: NO_HEDGE }, seen, (found) => {
    const outcome = found.ok ? (found.isReset ? "reset" : "found") : "failed";
    deps.meter.count("murmur_session_catch_ups_total", { outcome });
    done(found);
  });
}

function askAllReplicas(
  deps: CoordinatorDeps,
  request: ReadRequest,
  seen: Seen,
  done: (found: CaughtUp) => void,
): void {
  const refusal = refusalToBegin(deps, request, deps.refusal());
  if (refusal !== undefined) return done({ ok: false, failure: refusal });
  const place = locate(deps, request);
  const plan = planFor(request.level, place.replicas, hereOf(deps), place.otherLayoutReplicas);
  if (plan.ok) new CatchUp(deps, request, seen, place, plan, done).begin();
  else done({ ok: false, failure: failureBeforeSending(plan.kind, request.level, plan.detail, plan) });
}

/** A read that asks all replicas, and needs what its session has seen beside the responses of its level. */
class CatchUp extends ReadPath {
  private readonly replicas: RecordLocation["replicas"];

  constructor(
    deps: CoordinatorDeps,
    request: ReadRequest,
    private readonly seen: Seen,
    { storageKey, replicas }: RecordLocation,
    plan: Plan,
    private readonly onDone: (found: CaughtUp) => void,
  ) {
    super(deps, request, storageKey, plan, (found) => onDone(this.judged(found)));
    this.replicas = replicas;
  }

  override begin(): void {
    super.begin();
    for (const { node, alive } of this.replicas) {
      if (alive && !this.calls.isFinished && !this.calls.hasAsked(node)) this.ask(node, "first");
    }
  }

  protected override isEnough(): boolean {
    return super.isEnough() && this.isSettled;
  }

  protected override get canSucceed(): boolean {
    const isAwaited = (node: NodeId) => this.calls.hasAsked(node) && !this.calls.hasResponded(node);
    return super.canSucceed && (this.missing.some(isAwaited) || this.isSettled);
  }

  protected override beginAgain(again: RestartOptions): void {
    askAllReplicas(this.deps, { ...this.request, ...again }, this.seen, this.onDone);
  }

  /** The replicas whose state is not known. One that is being rebuilt may still lack what it had. */
  private get missing(): NodeId[] {
    return this.replicas.flatMap(({ node }) => (this.tally.hasResponded(node) ? [] : node));
  }

  private get isFound(): boolean {
    return isInState(this.deps, this.request.bucket, this.tally.merged, this.seen);
  }

  /** Whether no further replica is needed for the session's sake. */
  private get isSettled(): boolean {
    return this.missing.length === 0 || this.isFound;
  }

  private judged(found: StateOutcome): CaughtUp {
    if (found.ok) return this.seen === ALL_REPLICAS || this.isFound ? found : { ...found, isReset: true };
    const { failure } = found;
    if (!OF_MISSING_REPLICAS.includes(failure.kind) || this.isSettled) return found;
    const needed =
      this.seen === ALL_REPLICAS
        ? "this session has used more keys than it can keep, so it needs every replica of this one"
        : "no replica that has answered has what this session has seen of the key";
    const detail = `${needed}; missing: ${this.missing.join(", ")}. Try again when they are back, or go on without the session`;
    return { ok: false, failure: { ...failure, kind: "behind", detail } };
  }
}

const OF_MISSING_REPLICAS: readonly FailureKind[] = ["failed", "timeout"];
