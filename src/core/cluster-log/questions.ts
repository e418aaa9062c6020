/**
 * What nodes ask each other about the log, beside the messages of Raft.
 */

import { MalformedBytes } from "../../util/bytes.js";
import type { NodeId } from "../ports.js";
import type { Layout } from "../ring/layout.js";
import type { Rpc } from "../rpc/rpc.js";
import { decode, encode } from "./encoding.js";
import type { Report } from "./next-command.js";
import type { ClusterState, Position } from "./state.js";

export type Question =
  | { readonly kind: "report"; readonly withFacts: boolean }
  /** `state`: what the node has. `read`: what the leader has, after a majority has confirmed that it leads. */
  | { readonly kind: "state" | "read"; readonly known: Position }
  /** From a node with an empty folder. */
  | { readonly kind: "join" };

export interface Answer {
  readonly report?: Report;
  /** Left out unless it is later than the one that the asker knows. */
  readonly state?: ClusterState | undefined;
  /** The layout with which the cluster was created. */
  readonly first?: Layout;
}

/** `onAnswer` is called once; with undefined if no sound answer came in time. */
export function ask(
  rpc: Pick<Rpc, "call">,
  to: NodeId,
  question: Question,
  timeoutMs: number,
  onAnswer: (answer: Answer | undefined) => void,
): void {
  rpc.call(to, { kind: "log-ask", body: encode(question) }, timeoutMs, (reply) =>
    onAnswer(reply?.kind === "log-answer" ? answerIn(reply.body) : undefined),
  );
}

function answerIn(body: Uint8Array): Answer | undefined {
  try {
    return decode<Answer>(body);
  } catch (error) {
    if (error instanceof MalformedBytes) return undefined;
    throw error;
  }
}
