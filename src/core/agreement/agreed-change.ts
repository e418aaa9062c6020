/**
 * What a request makes of an agreed register: the next state, or the reason why nothing changes. Pure.
 *
 * The versions of a cell rise strictly. So the present version tells whether an earlier attempt of the same change was
 * made: if it is the version of the change, it was; if it is lower, it was not. If it is higher, the change may have been
 * made and replaced, and only its id can tell.
 */

import { type Agreed, NO_VERSION } from "../crdt/agreement/agreed.js";
import type { Delete, Put } from "../crdt/operation.js";
import { compareStamps, type Stamp } from "../crdt/stamp.js";
import type { Propose, ProposeReply } from "../rpc/agreement-messages.js";
import {
  type Found,
  findId,
  holds,
  type Judgement,
  type JudgingContext,
  OLD_IDS_MAX,
  UNTOUCHED,
  written,
} from "./agreed-rules.js";
import { expireIfDue } from "./expire.js";
import { restamped } from "./restamp.js";
import { expiryAfterTouch, isNeedlessTouch, withKeptExpiry } from "./touch.js";
import { judgePhase, keptCalls, type PhaseRequest } from "./transactions/transaction-change.js";

/** A request that waits for its outcome. */
export interface QueuedRequest {
  readonly request: Omit<Propose, "kind"> & {
    /** Whether this read must leave a decision under a new ballot. Only the node's own upkeep asks for that. */
    readonly isSettling?: boolean;
  };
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

/** What a single read, put, delete or touch meets in a cell. The first of these that applies counts. */
export type Ruling =
  /** The cell has the version of this change, so an earlier attempt has made it. */
  | "made"
  /** The cell knows the id of this change, so an earlier attempt has made it. */
  | "repeated"
  /** The cell knows the id from a change with another body. */
  | "id-reused"
  /** The change must wait for the transaction that has locked the cell. */
  | "locked"
  /** The cell has seen a higher fencing token. */
  | "fenced"
  /** The request's condition does not hold. */
  | "unmet"
  /** The request only reads, or is a delete or a touch that has nothing to do. */
  | "no-change"
  /** The cell's version is not below that of the change, which so needs a new one. */
  | "overtaken"
  | "write";

/** `known` is what the cell knows under the request's id. */
export function rulingOn(cell: Agreed, request: Omit<Propose, "kind">, known: Found): Ruling {
  const { op, fence, condition, version } = request;
  if (hasMade(request, cell)) return "made";
  if (known !== undefined) return known === "other-body" ? "id-reused" : "repeated";

  // The rulings above are about the past. All others depend on the value, which the lock's transaction may have
  // replaced.
  if (op !== undefined && cell.slot?.kind === "lock") return "locked";
  if (fence !== undefined && fence < cell.fence) return "fenced";
  if (!holds(condition, cell)) return "unmet";
  if (op === undefined || (op.kind === "delete" && isNeedlessDelete(cell, request))) return "no-change";
  if (op.kind === "touch" && isNeedlessTouch(cell, op.expiry, request.id)) return "no-change";
  // The time alone is the fencing token, so two versions never share it. A touch makes no version, but a late copy of it
  // must not extend a value that was written since.
  return version.timeUs <= cell.version.timeUs ? "overtaken" : "write";
}

/** Whether a delete must spare the present version, or finds no value and has no token or id to leave in the cell. */
function isNeedlessDelete(cell: Agreed, { upTo, fence = 0, id }: Omit<Propose, "kind">): boolean {
  const isSpared = upTo !== undefined && compareStamps(cell.version, upTo) > 0;
  return isSpared || (cell.tombstone && fence <= cell.fence && id === undefined);
}

function judge(current: Agreed | undefined, asked: Omit<Propose, "kind">, moment: JudgingContext): Judgement {
  const cell = current ?? UNTOUCHED;
  const request = withKeptExpiry(asked, cell);
  if (request.step !== undefined) {
    // No transaction touches a key, so only a faulty peer sends that.
    if (request.op?.kind === "touch") return same("barred", cell);
    return judgePhase(cell, request as PhaseRequest, request.step, moment);
  }

  const known = request.id === undefined ? undefined : findId(cell, "known", request.id, moment);
  const ruling = rulingOn(cell, request, known);
  switch (ruling) {
    case "write":
      return { kind: "next", state: stateAfter(cell, request, moment) };
    case "overtaken":
      return judgeRestamped(cell, request, moment) ?? same("overtaken", cell);
    case "repeated":
      return same("done", known as Exclude<Found, "other-body" | undefined>);
    case "made":
    case "no-change":
      return same("done", cell);
    default:
      return same(ruling, cell);
  }
}

function same(status: ProposeReply["status"], { version }: { readonly version: Stamp }): Judgement {
  return { kind: "same", status, version };
}

/** The state that a put, a delete or a touch makes. */
function stateAfter(cell: Agreed, request: Omit<Propose, "kind">, moment: JudgingContext): Agreed {
  if (request.op?.kind === "touch") {
    const expiresAtMs = expiryAfterTouch(cell, request.op.expiry);
    const known = knownAfter(cell, { ...request, version: cell.version }, moment);
    return { ...cell, stamp: moment.ballot, expiresAtMs, known, fence: Math.max(cell.fence, request.fence ?? 0) };
  }
  const state = {
    ...written(cell, request.op as Put | Delete, request.version, request.fence ?? 0),
    stamp: moment.ballot,
    known: knownAfter(cell, request, moment),
  };
  return state.calls === undefined ? state : { ...state, calls: keptCalls(state, moment) };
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

function knownAfter({ known }: Agreed, { id, version }: Omit<Propose, "kind">, moment: JudgingContext) {
  const { idKeptMs, keptIdsMax, requestDeadlineMsMax } = moment.limits;
  const isYoung = (untilMs: number) => untilMs - idKeptMs > moment.nowMs - requestDeadlineMsMax;
  const kept = known.without(
    (untilMs, index) => untilMs <= moment.nowMs || (index < known.count - OLD_IDS_MAX && !isYoung(untilMs)),
  );
  if (id === undefined) return kept;
  return kept.with({ ...id, version, untilMs: Math.floor(moment.nowMs + idKeptMs) }, keptIdsMax);
}

/** The state without a change, under a new ballot. */
export function confirmed(current: Agreed | undefined, ballot: Stamp): Agreed {
  return current === undefined ? { ...UNTOUCHED, stamp: ballot } : { ...current, stamp: ballot };
}
