/**
 * The messages by which a node asks its peers for their reports (server/survey/survey.ts). They pass whatever the step
 * and the load, because an operator needs them most when something is wrong.
 */
import { message } from "./declaration.js";
import { longText, optional, text, u32 } from "./fields.js";

export const SURVEY_MESSAGES = {
  survey: message({ code: 52, lane: "small", work: "control", isForAnyLayout: true, reply: "survey-reply" }).of({
    /** The name of the report. It is a text, so that later releases can add more. */
    subject: text,
    bucket: optional(text),
    itemsMax: u32,
  }),
  /** The report that was asked for. `json` is empty if the node has no such report. */
  "survey-reply": message({ code: 53, lane: "small" }).of({ json: longText }),
};
