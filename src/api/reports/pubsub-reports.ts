/**
 * The responses of the routes that publish and subscribe.
 */
import { count, flag, report, text, texts } from "./fields.js";

export const PUBLISHED = report("Published", {
  receivers: count("The subscriptions that got the message, at all nodes that have answered."),
  unreached: texts("Nodes that are down or late."),
  cutOff: flag("This node reaches few others: publish through another one."),
});

export const CHANGED_STREAM = report("ChangedStream", { stream: text("Its id.") });
