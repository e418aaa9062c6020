/**
 * `murmur repair`: makes every node check its records against their checksums and run anti-entropy with its peers now,
 * and waits until all are done. The nodes do the work, so it goes on after Ctrl-C.
 */
import type { RepairReport } from "../../api/reports/reports.js";
import { sayIfUnknown } from "../connection/bucket-names.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { askEach, type ResponseOfNode, reportOf, sayFailures } from "../connection/each-node.js";
import { EXIT, type ExitCode, Waits } from "../exit.js";
import { counted, grouped, ProgressLine, paint, print, printJson, say, table } from "../output/terminal.js";

export interface RepairOptions extends ClusterOptions {
  readonly check?: boolean;
  readonly bucket?: string;
}

const EVERY_MS = 250;
/** After so many requests in a row without a response, a node is not waited for any more. */
const SILENT_TIMES_MAX = 8;

export async function repair(options: RepairOptions): Promise<ExitCode> {
  const query = { check: options.check ? "true" : undefined, bucket: options.bucket };
  const started = await askEach<RepairReport>(options, {
    method: "POST",
    path: "/v1/repair",
    isRepeatable: true,
    query,
  });
  for (const { target, status } of started) {
    if (status?.begun === false) say(`${target.node}: a repair was already running; waiting for that one`);
  }
  const responses = await follow(options, started);
  if (responses === undefined) {
    say("the repair goes on at the nodes; murmur repair waits for it again, GET /v1/repair shows the progress");
    return EXIT.failure;
  }
  if (options.json) printJson(responses.map(reportOf));
  else show(responses);
  if (options.bucket !== undefined) await sayIfUnknown(options.bucket, options);
  return responses.every(({ status }) => status !== undefined && isHealthy(status)) ? EXIT.ok : EXIT.failure;
}

/** Waits for the repairs. Returns the last report of every node, or undefined after Ctrl-C. */
async function follow(
  options: RepairOptions,
  started: readonly ResponseOfNode<RepairReport>[],
): Promise<readonly ResponseOfNode<RepairReport>[] | undefined> {
  let responses = started;
  using waits = new Waits(() => process.exit(EXIT.failure));
  using _progress = new ProgressLine(() => progressOf(responses.flatMap(({ status }) => status ?? [])));
  const silentTimes = new Map<string, number>();
  while (responses.some((each) => isAwaited(each, silentTimes))) {
    if (!(await waits.wait(EVERY_MS))) return undefined;
    responses = merged(responses, await askEach<RepairReport>(options, "/v1/repair"), silentTimes);
  }
  return responses;
}

/** A node that has not started a repair is not waited for. */
function isAwaited(
  { target, status, failure }: ResponseOfNode<RepairReport>,
  silentTimes: Map<string, number>,
): boolean {
  if (failure !== undefined) return (silentTimes.get(target.url) ?? SILENT_TIMES_MAX) < SILENT_TIMES_MAX;
  return status?.state === "running";
}

/** Replaces the reports of the nodes that are still waited for. */
function merged(
  before: readonly ResponseOfNode<RepairReport>[],
  now: readonly ResponseOfNode<RepairReport>[],
  silentTimes: Map<string, number>,
): ResponseOfNode<RepairReport>[] {
  return before.map((each, index) => {
    const next = now[index];
    if (next === undefined || !isAwaited(each, silentTimes)) return each;
    const times = next.failure === undefined ? 0 : (silentTimes.get(each.target.url) ?? 0) + 1;
    silentTimes.set(each.target.url, times);
    return next;
  });
}

function progressOf(reports: readonly RepairReport[]): { share: number; text: string } {
  const shares = reports.map(({ scrubbed, peers }) => {
    const compared = peers.filter(({ state }) => state === "complete" || state === "broken").length;
    return (scrubbed + compared) / (1 + peers.length);
  });
  const share = shares.reduce((sum, each) => sum + each, 0) / Math.max(1, shares.length);
  const sum = (of: (report: RepairReport) => number) => reports.reduce((total, report) => total + of(report), 0);
  const moved = sum((report) => total(report, "pulled") + total(report, "pushed"));
  const records = counted(
    sum(({ scrubbedRows }) => scrubbedRows),
    "record",
  );
  return { share, text: `${records} checked, ${grouped(moved)} moved, ${grouped(sum(damagedOf))} damaged` };
}

function show(responses: readonly ResponseOfNode<RepairReport>[]): void {
  const heads = ["node", "partitions", "differing", "pulled", "pushed", "records checked", "damaged", "repaired", ""];
  const rows = responses.flatMap(({ target, status }) => (status === undefined ? [] : [rowOf(target.node, status)]));
  print(table([heads.map((head) => paint("bold", head)), ...rows], [1, 2, 3, 4, 5, 6, 7]));
  sayFailures(responses);
  for (const { status } of responses) {
    const broken = status?.peers.filter(({ state }) => state === "broken") ?? [];
    if (broken.length > 0)
      say(`${status?.node}: the comparison did not finish with ${broken.map(({ node }) => node).join(", ")}`);
  }
}

function rowOf(target: string, report: RepairReport): string[] {
  const counts = (["partitions", "differing", "pulled", "pushed"] as const).map((name) => total(report, name));
  const figures = [...counts, report.scrubbedRows, damagedOf(report), report.healedRows];
  const verdict = isHealthy(report) ? paint("green", "whole") : paint("red", troubleOf(report));
  return [report.node ?? target, ...figures.map(grouped), verdict];
}

/** The node has compared and checked everything, and no difference or damage is left. */
function isHealthy(report: RepairReport): boolean {
  return !hasFaults(report) && report.state === "done" && report.peers.every((peer) => peer.state === "complete");
}

/** Why a node is not healthy. `incomplete` means that no fault was found, but not everything was checked. */
function troubleOf(report: RepairReport): string {
  if (!hasFaults(report)) return "incomplete";
  return report.check ? "differs" : "not whole";
}

function hasFaults(report: RepairReport): boolean {
  const { damagedRows, check, found } = report;
  return damagedRows > 0 || found.order > 0 || (check && (damagedOf(report) > 0 || total(report, "differing") > 0));
}

function total({ peers }: RepairReport, name: "partitions" | "differing" | "pulled" | "pushed"): number {
  return peers.reduce((sum, peer) => sum + peer[name], 0);
}

function damagedOf({ found }: RepairReport): number {
  return Object.values(found).reduce((sum: number, count = 0) => sum + count, 0);
}
