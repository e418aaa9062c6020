/**
 * What a node reports of its background jobs: the answer of /v1/jobs, and the gauges of a scrape.
 */
import { z } from "zod";
import { JOB_NAMES, type JobStatus } from "../../core/jobs/job.js";
import type { Meter } from "../../core/ports.js";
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

/** Of several jobs with one name the worst figure counts, so that dropped indexes leave no series behind. */
export function gaugeJobs(meter: Pick<Meter, "gauge">, statuses: readonly JobStatus[], uptimeMs: number): void {
  for (const name of JOB_NAMES) {
    const jobs = statuses.filter((job) => job.name === name);
    const progress = Math.min(1, ...jobs.map(({ pass }) => (pass === undefined ? 1 : (pass.progress ?? 0))));
    const ageMs = Math.max(0, ...jobs.map(({ lastPass }) => lastPass?.endedAgoMs ?? uptimeMs));
    const durationMs = Math.max(0, ...jobs.map(({ lastPass }) => lastPass?.durationMs ?? 0));
    meter.gauge("murmur_job_progress_ratio", progress, { name });
    meter.gauge("murmur_job_blocked", jobs.some(({ state }) => state === "blocked") ? 1 : 0, { name });
    meter.gauge("murmur_job_last_pass_age_seconds", ageMs / 1000, { name });
    meter.gauge("murmur_job_last_pass_duration_seconds", durationMs / 1000, { name });
  }
}
