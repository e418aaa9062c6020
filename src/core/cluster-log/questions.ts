/**
 * The bodies of the cluster log's messages: what a node tells another one, what it asks, and what they reply.
 */

import { MalformedBytes } from "../../util/bytes.js";
import type { NodeId } from "../ports.js";
import type { Layout } from "../ring/layout.js";
import type { Rpc } from "../rpc/rpc.js";
import type { Envelope } from "./driver.js";
import { decode, encode } from "./encoding.js";
import type { ProgressReport } from "./next-command.js";
import type { Reservation } from "./reservations.js";
import { fromReleasedSpelling, toReleasedSpelling } from "./spelling.js";
import type { ClusterState, Decision, Position } from "./state.js";

/** What a node sends without waiting for a response: a message of Raft, or a proposal for the leader. */
export type Told = Envelope | Decision;

/** Asks for the node's `ProgressReport`, with its holdings of `buckets`. */
export interface ReportQuestion {
  readonly kind: "report";
  readonly withFacts: boolean;
  readonly buckets?: readonly string[] | undefined;
  /** The node makes this reservation first. The previous release ignores it. */
  readonly reservation?: Reservation;
}

export type ClusterLogQuestion =
  | ReportQuestion
  /**
   * Asks for a state later than `known`. For `state` the node responds with its own. For `read` the leader responds,
   * after a majority has confirmed that it still leads.
   */
  | { readonly kind: "state" | "read"; readonly known: Position }
  /** A node with an empty data directory asks for the state and the first layout. */
  | { readonly kind: "join" };

export interface ClusterLogResponse {
  readonly report?: ProgressReport;
  /** The state of the node that responds. It is left out unless it is later than the one that the asker knows. */
  readonly state?: ClusterState | undefined;
  /** The layout with which the cluster was created. */
  readonly first?: Layout;
}

/**
 * A question or its response may be lost while a link comes up. So nobody waits longer, however long peers may be
 * silent.
 */
const RESPONSE_MS_MAX = 30_000;

/** Sends a question. `onResponse` is called once, with undefined if no intact response came in time. */
export function ask(
  rpc: Pick<Rpc, "call">,
  to: NodeId,
  question: ClusterLogQuestion,
  timeoutMs: number,
  onResponse: (response: ClusterLogResponse | undefined) => void,
): void {
  rpc.call(to, { kind: "log-ask", body: encode(question) }, Math.min(timeoutMs, RESPONSE_MS_MAX), (reply) =>
    onResponse(reply?.kind === "log-answer" ? decodeResponse(reply.body) : undefined),
  );
}

export function encodeTold(told: Told): Uint8Array {
  return encode("message" in told ? { ...told, message: toReleasedSpelling(told.message) } : told);
}

/** Throws MalformedBytes if the body is damaged. */
export function decodeTold(body: Uint8Array): Told {
  const told = decode<Told>(body);
  return "message" in told ? { ...told, message: fromReleasedSpelling(told.message) } : told;
}

export function encodeResponse(response: ClusterLogResponse): Uint8Array {
  return encode(
    response.report === undefined ? response : { ...response, report: toReleasedSpelling(response.report) },
  );
}

/** Returns undefined if the body is damaged. */
export function decodeResponse(body: Uint8Array): ClusterLogResponse | undefined {
  try {
    const response = decode<ClusterLogResponse | undefined>(body);
    return response?.report ? { ...response, report: fromReleasedSpelling(response.report) } : response;
  } catch (error) {
    if (error instanceof MalformedBytes) return undefined;
    throw error;
  }
}
