/**
 * The gauges of a node's background jobs.
 */

import { JOB_NAMES, type JobStatus } from "../../core/jobs/job.js";
import type { Meter } from "../../core/ports.js";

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
