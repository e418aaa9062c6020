/**
 * The messages by which nodes learn who is up, whose clock is right (membership/), and which access tokens there are.
 */

import { digest, readyPartitions } from "./codec-fields.js";
import { message } from "./declaration.js";
import { added, bool, bytes, finite, milliseconds, text, u53, u64 } from "./fields.js";

/** Gossip about members: an encoded part of the member table (core/membership/member-table.ts). */
const gossip = bytes;
/** Whether the sender has lately coordinated normal requests (core/jobs/client-activity.ts). */
const hasClients = added(bool);
const MEMBERSHIP = { lane: "control", work: "control", isForAnyLayout: true } as const;

export const MEMBERSHIP_MESSAGES = {
  /** The probe of SWIM, which also carries gossip and compares the clocks of both nodes. */
  ping: message({ code: 0, ...MEMBERSHIP, reply: "pong" }).of({
    /** The incarnation of the sender's store. */
    actor: u64,
    /** The sender's stamps do not go beyond this time. */
    boundUs: u53,
    gossip,
    hasClients,
  }),
  pong: message({ code: 1, lane: "control" }).of({
    actor: u64,
    boundUs: u53,
    /** The replying node's wall clock. */
    wallMs: finite,
    /**
     * The highest `boundUs` that the replying node ever got from this incarnation. If the receiver knows only a lower
     * one, its disk was restored from an old copy.
     */
    rememberedBoundUs: u53,
    readyPartitions,
    gossip,
    hasClients,
  }),

  /** SWIM's indirect ping: `target` does not respond to the sender, so another node tries to reach it. */
  "ping-request": message({ code: 19, ...MEMBERSHIP, reply: "ping-request-reply" }).of({
    target: text,
    /** How long to wait for the target. A reply comes in any case: it shows the sender that its own messages arrive. */
    timeoutMs: milliseconds,
    gossip,
  }),
  "ping-request-reply": message({ code: 20, lane: "control" }).of({ reached: bool, gossip }),

  /** The sender stops. The reply comes when the receiver's running requests have ended: see core/node/drain.ts. */
  stopping: message({ code: 72, ...MEMBERSHIP, reply: "stopping-reply" }).of({ gossip }),
  "stopping-reply": message({ code: 73, lane: "control" }).of({}),

  /** Compares the member tables of two nodes, and brings both up to date. */
  "push-pull": message({ code: 21, ...MEMBERSHIP, lane: "bulk", work: "repair", reply: "push-pull-reply" }).of({
    /** The digest of the sender's whole member table. */
    digest,
    /** The entries that the receiver lacks; empty as long as its table is not known. */
    table: bytes,
  }),
  "push-pull-reply": message({ code: 22, lane: "bulk" }).of({
    /** The whole table of the replying node, or nothing if the digests agree. */
    table: bytes,
  }),

  /**
   * Compares the access tokens of two nodes (core/repair/access-tokens/token-exchange.ts). A revocation must arrive
   * whatever the load.
   */
  "sync-tokens": message({ code: 30, ...MEMBERSHIP, lane: "small", reply: "sync-tokens-reply" }).of({
    /** The digest of the sender's whole table of tokens. */
    digest,
    /** The sender's table, or empty to ask only whether the tables differ. */
    table: bytes,
  }),
  "sync-tokens-reply": message({ code: 31, lane: "small" }).of({
    /** Whether both tables are equal, after the replying node has merged what it was sent. */
    same: bool,
    /** The table of the replying node, if the tables are not equal. */
    table: bytes,
  }),
};
