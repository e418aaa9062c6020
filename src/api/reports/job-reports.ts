/**
 * What a node reports of its background jobs: the response of /v1/jobs.
 */
import { z } from "zod";
import { JOB_NAMES } from "../../core/jobs/job.js";
import { count, number, report, type TypeOf, text } from "./fields.js";
import { NODE } from "./reports.js";

const FIGURES = {
  records: count("The records that the pass has read or deleted."),
  durationMs: count("How long it has taken, with its pauses."),
};

const JOB = report("Job", {
  name: text(`One of ${JOB_NAMES.join(", ")}. Later versions may add others.`),
  subject: text("For index-walk, the bucket and the index, with a slash between them.").optional(),
  state: z.enum(["busy", "blocked", "idle"]).describe("busy: a pass is under way. blocked: it cannot go on now."),
  waitsUntil: text("What a blocked job waits for.").optional(),
  pass: report("JobPass", {
    ...FIGURES,
    progress: number("The share that is done, from 0 to 1, if the job can know it.").optional(),
  }).optional(),
  lastPass: report("CompleteJobPass", {
    ...FIGURES,
    endedAgoMs: count("The time since its end. Passes before the node's start are not known."),
  }).optional(),
});

export type JobsReport = TypeOf<typeof JOBS>;
export const JOBS = report("Jobs", { node: NODE, jobs: z.array(JOB) });
