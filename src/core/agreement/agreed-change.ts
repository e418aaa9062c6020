/**
 * What a request makes of an agreed register: the next state, or the reason why nothing changes. Pure.
 *
 * The versions of a cell rise strictly. So the present version tells whether an earlier attempt of the same change was
 * made: if it is the version of the change, it was; if it is lower, it was not. If it is higher, the change may have been
 * made and replaced, and only its id can tell.
 */

import { withFields } from "../../util/with-fields.js";
import { type Agreed, NO_VERSION } from "../crdt/agreement/agreed.js";
import { NO_CHANGES } from "../crdt/agreement/known-changes.js";
import { compareStamps, type Stamp } from "../crdt/stamp.js";
import type { Propose, ProposeReply } from "../rpc/agreement-messages.js";
import { findId, holds, type Judgement, type JudgingContext, OLD_IDS_MAX, UNTOUCHED, written } from "./agreed-rules.js";
import { expireIfDue } from "./expire.js";
import { restamped } from "./restamp.js";
import { judgePhase, keptCalls } from "./transactions/transaction-change.js";

/** A request that waits for its outcome. */
export interface QueuedRequest {
  readonly request: Omit<Propose, "kind">;
  readonly reply: (reply: ProposeReply) => void;
  /** When the request's sender gives up. */
  readonly untilMs: number;
  /** Whether a state with this change may have reached a replica. */
  isSent: boolean;
}

export interface RequestOutcome {
  readonly status: ProposeReply["status"];
  readonly version: Stamp;
  /** The state after this request. Others of the same batch may have changed it further. */
  readonly state: Agreed | undefined;
}

export interface JudgedBatch {
  readonly state: Agreed | undefined;
  readonly responses: ReadonlyMap<QueuedRequest, RequestOutcome>;
}

/**
 * What several requests make of a cell together: each is judged on the state that the one before it made. Only the last
 * state is decided, and with it all of them. The lowest version has to come first, because versions rise.
 */
export function judgeAll(
  current: Agreed | undefined,
  sorted: readonly QueuedRequest[],
  moment: JudgingContext,
): JudgedBatch {
  const responses = new Map<QueuedRequest, RequestOutcome>();
  let state = current;
  for (const waiting of sorted) {
    const { request, isSent } = waiting;
    state = expireIfDue(state, moment);
    // A change that has made the current version must learn so, even if that version has just expired.
    const verdict = judge(hasMade(request, current) ? current : state, request, moment);
    if (verdict.kind === "next") {
      state = verdict.state;
      responses.set(waiting, { status: "done", version: request.version, ...verdict.response, state });
      continue;
    }
    const isReplaced = request.step === undefined && compareStamps(current?.version ?? NO_VERSION, request.version) > 0;
    // Without an id, nobody can tell whether the change was made and replaced since.
    const status = isSent && request.id === undefined && isReplaced ? "unknown" : verdict.status;
    responses.set(waiting, { status, version: verdict.version, state });
  }
  return { state, responses };
}

function hasMade({ op, step: phase, version }: Omit<Propose, "kind">, current: Agreed | undefined): boolean {
  return op !== undefined && phase === undefined && compareStamps(current?.version ?? NO_VERSION, version) === 0;
}

function judge(current: Agreed | undefined, request: Omit<Propose, "kind">, moment: JudgingContext): Judgement {
  if (request.step !== undefined) return judgePhase(current ?? UNTOUCHED, request, request.step, moment);
  const { version, op, upTo, condition, id } = request;
  const present = current?.version ?? NO_VERSION;
  const same = (status: ProposeReply["status"], made = present): Judgement => ({ kind: "same", status, version: made });
  if (op !== undefined && compareStamps(present, version) === 0) return same("done");
  const known = id === undefined ? undefined : findId(current ?? UNTOUCHED, "known", id, moment);
  if (known !== undefined) return known === "other-body" ? same("id-reused") : same("done", known.version);
  // The responses above are about the past. All others depend on the value, which the lock's transaction may have
  // replaced.
  if (op !== undefined && current?.slot?.kind === "lock") return same("locked");
  const fence = request.fence ?? 0;
  if (request.fence !== undefined && fence < (current?.fence ?? 0)) return same("fenced");
  if (!holds(condition, current)) return same("unmet");
  if (op === undefined) return same("done");
  const isKept = current !== undefined && upTo !== undefined && compareStamps(present, upTo) > 0;
  const isGone = current?.tombstone !== false;
  const changesNothing = fence <= (current?.fence ?? 0) && id === undefined;
  if (op.kind === "delete" && (isKept || (isGone && changesNothing))) return same("done");
  // The time alone is the fencing token, so two versions never share it.
  if (version.timeUs <= present.timeUs)
    return judgeRestamped(current ?? UNTOUCHED, request, moment) ?? same("overtaken");
  const state = {
    ...written(current ?? UNTOUCHED, op, version, fence),
    stamp: moment.ballot,
    known: knownAfter(current, request, moment),
  };
  return { kind: "next", state: state.calls === undefined ? state : { ...state, calls: keptCalls(state, moment) } };
}

/** Judges an overtaken change with a new version, if it may get one. */
function judgeRestamped(
  current: Agreed,
  request: Omit<Propose, "kind">,
  moment: JudgingContext,
): Judgement | undefined {
  const version = restamped(current, request, moment);
  if (version === undefined) return undefined;
  const verdict = judge(current, { ...request, version }, moment);
  return verdict.kind === "next" ? { ...verdict, response: { status: "done", version } } : verdict;
}

function knownAfter(current: Agreed | undefined, { id, version }: Omit<Propose, "kind">, moment: JudgingContext) {
  const { idKeptMs, keptIdsMax, requestDeadlineMsMax } = moment.limits;
  const known = current?.known ?? NO_CHANGES;
  const isYoung = (untilMs: number) => untilMs - idKeptMs > moment.nowMs - requestDeadlineMsMax;
  const kept = known.without(
    (untilMs, index) => untilMs <= moment.nowMs || (index < known.count - OLD_IDS_MAX && !isYoung(untilMs)),
  );
  if (id === undefined) return kept;
  return kept.with(withFields(id, { version, untilMs: Math.floor(moment.nowMs + idKeptMs) }), keptIdsMax);
}

/** The state without a change, under a new ballot. */
export function confirmed(current: Agreed | undefined, ballot: Stamp): Agreed {
  return current === undefined ? { ...UNTOUCHED, stamp: ballot } : { ...current, stamp: ballot };
}
