/**
 * The messages of publish and subscribe (core/pubsub/pubsub.ts).
 */
import { message } from "./declaration.js";
import { bool, bytes, list, struct, text, u32, u53 } from "./fields.js";

const published = struct({ channel: text, bytes });

export const PUBSUB_MESSAGES = {
  /** Large messages take the bulk lane anyway. Small ones take it too, so that they do not overtake those. */
  publish: message({ code: 50, lane: "bulk", work: "write", reply: "publish-reply", isForAnyLayout: true }).of({
    /** Differs for each process of the sender. */
    session: u53,
    /** How many requests with messages that process has sent, this one included. One without messages only says that. */
    sequence: u53,
    /** The channels are inboxes. */
    isDirect: bool,
    messages: list(published),
  }),
  /** For each message: how many subscriptions it has matched. */
  "publish-reply": message({ code: 51, lane: "small" }).of({ receivers: list(u32) }),
};
