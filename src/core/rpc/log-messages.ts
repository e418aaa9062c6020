/**
 * The messages of the cluster log. Their bodies are JSON (core/cluster-log/encoding.ts). They pass whatever the step and
 * the load, because they bring the steps.
 */
import { message } from "./declaration.js";
import { bytes } from "./fields.js";

const LOG = { lane: "small", work: "control", isForAnyLayout: true } as const;

export const LOG_MESSAGES = {
  /** A message of Raft, or a proposal for the leader. */
  "log-tell": message({ code: 45, ...LOG }).of({ body: bytes }),
  /** Asks for a node's report, or for its state. */
  "log-ask": message({ code: 46, ...LOG, reply: "log-answer" }).of({ body: bytes }),
  "log-answer": message({ code: 47, lane: "small" }).of({ body: bytes }),
};
