/**
 * The messages by which a backup takes and releases the hold on transactions at each node (core/agreement/transactions/backup-hold.ts).
 */
import { message } from "./declaration.js";
import { list, oneOf, text } from "./fields.js";

export const HOLD_MESSAGES = {
  hold: message({ code: 110, lane: "small", work: "control", isForAnyLayout: true, reply: "hold-reply" }).of({
    action: oneOf(["take", "release"]),
    /** The name of the holder. */
    name: text,
    /** With `take`, the nodes whose snapshots the hold waits for. With `release`, those whose snapshots are open. */
    nodes: list(text),
  }),
  /** `progress` names the node's process and the number of steps of transactions that it has sent. */
  "hold-reply": message({ code: 111, lane: "small" }).of({ progress: text }),
};
