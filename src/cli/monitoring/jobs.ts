/**
 * `murmur jobs`: the background jobs of each node, with the pass that is under way and the last complete one.
 */
import type { JobsReport } from "../../api/reports/job-reports.js";
import { askJson, type ClusterOptions } from "../connection/cluster.js";
import { eachNode, exitCodeOfAll, reportOf, sayFailures } from "../connection/each-node.js";
import type { ExitCode } from "../exit.js";
import { visible } from "../output/one-line.js";
import { counted, grouped, paint, print, printJson, span, table } from "../output/terminal.js";

type Job = JobsReport["jobs"][number];

const HEADINGS = ["node", "job", "state", "done", "records", "last pass", "took"];

export async function jobs(options: ClusterOptions & { readonly all?: boolean }): Promise<ExitCode> {
  const responses = await eachNode(options, 0, (node) => askJson<JobsReport>(node, "/v1/jobs"));
  if (options.json) {
    printJson(responses.map(reportOf));
    return exitCodeOfAll(responses);
  }
  const all = responses.flatMap(({ status }) => status?.jobs.map((job) => ({ node: status.node, job })) ?? []);
  const headings = HEADINGS.map((heading) => paint("bold", heading));
  const shown = all.filter(({ job }) => options.all || job.state !== "idle");
  if (shown.length > 0) print(table([headings, ...shown.map(({ node, job }) => [node, ...cellsOf(job)])], [3, 4], 1));
  if (shown.length < all.length)
    print(`${counted(all.length - shown.length, "job is", "jobs are")} idle; --all shows each with its last pass`);
  for (const { node, job } of all) {
    if (job.waitsUntil !== undefined) print(`${node}: ${titleOf(job)} waits until ${visible(job.waitsUntil)}`);
  }
  sayFailures(responses);
  return exitCodeOfAll(responses);
}

function titleOf({ name, subject }: Job): string {
  return visible(subject === undefined ? name : `${name} ${subject}`);
}

function cellsOf(job: Job): string[] {
  const { state, pass, lastPass } = job;
  const records = (pass ?? lastPass)?.records;
  return [
    titleOf(job),
    state === "blocked" ? paint("yellow", state) : state,
    pass?.progress === undefined ? "-" : `${Math.floor(pass.progress * 100)} %`,
    records === undefined ? "-" : grouped(records),
    lastPass === undefined ? "-" : `${span(lastPass.endedAgoMs)} ago`,
    lastPass === undefined ? "-" : span(lastPass.durationMs),
  ];
}
