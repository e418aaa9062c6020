/**
 * The messages by which coordinators take tickets on contended keys (core/agreement/tickets/).
 */
import { message } from "./declaration.js";
import { bool, list, milliseconds, oneOf, optional, struct, type TypeOf, text, u53 } from "./fields.js";

const ticketKey = struct({
  /** A hash of the storage key. */
  name: text,
  isShared: bool,
  /** The time of the version that the request's condition needs, if it has one. It is 0 for a key without a value. */
  seenUs: optional(u53),
});

/** A call of a client that reads, computes and writes, and runs again if it is refused. */
const caller = struct({
  name: text,
  /** For how long the call has tried since its first run. */
  ageMs: milliseconds,
  /** How long its last run took to read and compute. */
  runMs: milliseconds,
});

/** Tickets save work, so an overloaded node does not refuse them. */
const TRAITS = { lane: "small", work: "control", isForAnyLayout: true } as const;

export const TICKET_MESSAGES = {
  "take-ticket": message({ code: 112, ...TRAITS, reply: "ticket-reply" }).of({
    /** The sender's number for this ticket. */
    number: u53,
    keys: list(ticketKey),
    /** Whether the request has been refused, and waits for the ticket of its client's next run. */
    hasLost: bool,
    caller: optional(caller),
    waitMs: milliseconds,
    /** After how long the ticket lapses. */
    holdMs: milliseconds,
  }),
  "ticket-reply": message({ code: 113, lane: "small" }).of({
    /**
     * - `granted`: the request has the ticket. With the others it has left the queue.
     * - `outdated`: a key seems to have a later version than its condition needs. A loser need not wait any longer.
     * - `late`: it has waited for as long as it may.
     * - `again`: its sender seemed dead, and has to ask again.
     */
    status: oneOf(["granted", "outdated", "late", "again"]),
    /** Whether others have wanted the same keys. */
    isContended: bool,
  }),
  /** Ends a ticket, or the wait for it. */
  "end-ticket": message({ code: 114, ...TRAITS }).of({
    number: u53,
    /** The time of the version that the request has committed. */
    madeUs: optional(u53),
    /** The keys whose conditions have failed. */
    unmet: list(ticketKey),
  }),
  /** Asks a coordinator to take tickets on these keys, although it has met no conflict itself. */
  "contended-keys": message({ code: 115, ...TRAITS }).of({ names: list(text) }),
};

export type TicketKey = TypeOf<typeof ticketKey>;
export type Caller = TypeOf<typeof caller>;
