/**
 * The messages of publish and subscribe (core/pubsub/pubsub.ts).
 */
import { message } from "./declaration.js";
import { bool, bytes, list, struct, text, u32, u53 } from "./fields.js";

const published = struct({ channel: text, bytes });

export const PUBSUB_MESSAGES = {
  /**
   * Delivers messages to the receiver's subscribers. Large ones take the bulk lane anyway, and small ones take it too,
   * so that they do not overtake those.
   */
  publish: message({ code: 50, lane: "bulk", work: "write", reply: "publish-reply", isForAnyLayout: true }).of({
    /** A number that differs for each process of the sender. */
    session: u53,
    /**
     * How many requests with messages that process has sent, this one included. A request without messages only reports
     * this number.
     */
    sequence: u53,
    /** Whether the channels of the messages are inboxes. */
    isDirect: bool,
    messages: list(published),
  }),
  /** Says how many subscriptions each message has matched. */
  "publish-reply": message({ code: 51, lane: "small" }).of({ receivers: list(u32) }),
};
