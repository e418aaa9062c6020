/**
 * The messages by which the owners of a cell agree on its changes: `prepare` and `accept` of Paxos, `propose`, which
 * hands a change to the owner where the changes of the cell queue, and `agreement-records`, by which an owner that has
 * lost its disk asks what it may have promised. The rules are in core/replica/acceptor.ts.
 *
 * They are sent only to peers that understand them: the ability `agreement` (ports.ts).
 */

import { changeId, serial, stamp, VALUE_OPS } from "./codec-fields.js";
import { message } from "./declaration.js";
import {
  bool,
  bytes,
  bytesOrNone,
  list,
  milliseconds,
  omissible,
  oneOf,
  optional,
  struct,
  type TypeOf,
  text,
  u53,
  type ValuesOf,
  variant,
} from "./fields.js";
import type { MessageOf } from "./messages.js";

const preparedRow = struct({
  row: bytes,
  /** Undefined: only asks, without a promise. */
  ballot: optional(stamp),
});

const proposal = struct({
  row: bytes,
  /** An encoded state of core/crdt/agreed.ts. */
  state: bytes,
  /** The ballot of the proposer's next change, to be promised together with this one; undefined: none. */
  next: optional(stamp),
});

const agreementAnswer = struct({
  /**
   * - `ok`: done, and durable.
   * - `behind`: a ballot above `above` is needed.
   * - `not-member`: this owner may have forgotten a promise, or does not own the row.
   * - `other-writes`: this node does not know the bucket as agreed.
   * - The others: as in merges and updates.
   */
  status: oneOf([
    "ok",
    "behind",
    "not-member",
    "other-writes",
    "clock-skew",
    "unconfirmed",
    "overloaded",
    "disk-full",
    "damaged",
    "malformed",
  ]),
  /** For `behind`. */
  above: optional(stamp),
  /** After a `prepare`: the state with the highest ballot that this owner has; undefined: none. */
  state: bytesOrNone,
  /** Whether `state` is known to be decided. If not, a majority may or may not have accepted it. */
  isDecided: bool,
});

/** What a client wants of a cell. */
const agreedRequest = {
  /** Undefined: only reads. */
  op: optional(variant("kind", VALUE_OPS)),
  /** When a change is made: only if the cell has no value, if it has one, or if it has one of these versions. */
  condition: variant("kind", { always: {}, absent: {}, present: {}, versions: { versions: list(stamp) } }),
  /** For a delete: removes nothing later than this version; undefined: whatever is there. */
  upTo: optional(stamp),
  /** A fencing token; undefined: none. */
  fence: optional(u53),
  id: optional(changeId),
};

const agreementRecord = struct({ row: bytes, promised: stamp, accepted: bytesOrNone });

/** Half of an agreement is wasted work, so its second message is not refused before the first. */
const AGREES = { lane: "small", work: "write", writes: true } as const;

export const AGREEMENT_MESSAGES = {
  /** Asks what an owner has accepted, and for the promise to accept nothing under a lower ballot. */
  prepare: message({ code: 32, ...AGREES, reply: "agreement-reply" }).of({ rows: list(preparedRow) }),
  /** Asks an owner to accept these states. Each has the ballot as its stamp. */
  accept: message({ code: 33, ...AGREES, reply: "agreement-reply" }).of({ proposals: list(proposal) }),
  "agreement-reply": message({ code: 34, lane: "small" }).of({ answers: list(agreementAnswer) }),

  /** Asks an owner to bring a change to agreement. It chooses the acceptors by its own topology. */
  propose: message({ code: 35, ...AGREES, isForAnyLayout: true, reply: "propose-reply" }).of({
    /** The frame must not be handled twice; rpc.ts sets it. */
    serial: omissible(serial),
    row: bytes,
    /** The version that the change will make. It tells whether another attempt has made it already. */
    version: stamp,
    /** Another owner was asked to make this change, and may be at it. */
    isRepeated: bool,
    /** How long the sender waits. */
    timeoutMs: milliseconds,
    ...agreedRequest,
  }),
  "propose-reply": message({ code: 36, lane: "small" }).of({
    /**
     * - `done`: the change is decided, or there was nothing to change.
     * - `unmet`: the condition does not hold. `fenced`: the cell has seen a higher fencing token.
     * - `id-reused`: its Idempotency-Key was used for another operation.
     * - `overtaken`: not made, because the cell has a later version than the change would make.
     * - `unknown`: an earlier attempt may have been made, and replaced since.
     * - `timeout`, `failed`: too few owners took part; see `mayHaveApplied`.
     */
    status: oneOf(["done", "unmet", "fenced", "id-reused", "overtaken", "unknown", "timeout", "failed"]),
    /** The decided state of the cell after the request; undefined: none, not known, or the change was made. */
    state: bytesOrNone,
    /** For `done`: the version that the change made. A repeated change gets that of the first. */
    version: optional(stamp),
    mayHaveApplied: bool,
    /** Why owners did not take part, for people; empty: they did. */
    detail: text,
  }),

  /** Raises the receiver's floor, and then asks for its records of the rows that both nodes own, from a position on. */
  "agreement-records": message({ code: 37, lane: "bulk", work: "repair", reply: "agreement-records-reply" }).of({
    /** Ballots up to this time must not be taken any more, in microseconds since 1970. */
    floorUs: u53,
    from: bytes,
  }),
  "agreement-records-reply": message({ code: 38, lane: "bulk" }).of({
    /** Whether the replying node takes part in agreements itself. */
    isMember: bool,
    records: list(agreementRecord),
    /** Where the next page begins; undefined: this was the last. */
    next: bytesOrNone,
  }),
};

export type PreparedRow = TypeOf<typeof preparedRow>;
export type Proposal = TypeOf<typeof proposal>;
export type AgreementAnswer = TypeOf<typeof agreementAnswer>;
export type AgreementStatus = AgreementAnswer["status"];
export type AgreedRequest = ValuesOf<typeof agreedRequest>;
export type Condition = AgreedRequest["condition"];
export type AgreementRecord = TypeOf<typeof agreementRecord>;
export type Prepare = MessageOf<"prepare">;
export type Accept = MessageOf<"accept">;
export type AgreementReply = MessageOf<"agreement-reply">;
export type Propose = MessageOf<"propose">;
export type ProposeReply = MessageOf<"propose-reply">;
export type AskRecords = MessageOf<"agreement-records">;
export type RecordsReply = MessageOf<"agreement-records-reply">;
